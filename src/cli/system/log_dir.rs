//! Whether there is a log in a directory, and the failure if there is none: `--dir` may name the wrong directory, or
//! its volume may not be mounted.

use std::fs::DirEntry;
use std::path::{Path, PathBuf};

use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::output::{counted, quoted};
use crate::error::StableCode;
use crate::log::copies::backup::promotion_plan::PromotionStage;
use crate::log::node::wal::MemberLog;
use crate::log::{self, CatalogReader, LogError, LogReader};

/// The number of subdirectories that are searched for logs.
const MAX_DIRECTORIES: usize = 1000;

/// The number of names that are read in each of them.
const MAX_NAMES: usize = 1000;

/// Whether there is a log at this path: a directory with a store, or with the bounds of lost ones.
pub(crate) fn is_log(path: impl AsRef<Path>) -> bool {
    has_store(path.as_ref(), usize::MAX)
}

/// Whether there is a log at this path that belongs to no node.
pub(crate) fn is_standalone(dir: &Path) -> bool {
    is_log(dir) && !MemberLog::exists_in(dir).unwrap_or(true)
}

/// The directory of the node that has this log: as its default log, as a named one, or as its WAL.
pub(crate) fn node_of(log: &Path) -> Option<&Path> {
    let is_member = |dir: &Path| MemberLog::exists_in(dir).unwrap_or(false);
    let above = match log.parent() {
        Some(folder) if folder.ends_with("logs") && !is_member(log) => folder.parent(),
        node if log.ends_with("wal") => node,
        _ => None,
    };
    let above = above.map(|dir| if dir.as_os_str().is_empty() { Path::new(".") } else { dir });
    above.into_iter().chain([log]).find(|dir| is_member(dir) || is_member(&dir.join("wal")))
}

/// Fails if a directory has no segment. Every log has one, because the writer that starts it creates the first at once.
pub(crate) fn check(log: &LogReader, dir: &Path) -> Result<(), Failure> {
    if has_log(log) { Ok(()) } else { Err(failure(dir)) }
}

/// Fails if a directory is a first backup or a restore that hasn't finished. It would pass for a whole one.
pub(crate) fn check_complete(dir: &Path) -> Result<(), Failure> {
    if !log::copies::backup::is_incomplete(dir) {
        return Ok(());
    }
    check_not_half_promoted(dir)?;
    let name = dir.display();
    let message =
        format!("the copy into {name} hasn't finished: records, logs and cursors may be missing");
    Err(Failure::new(StableCode::IncompleteCopy, message)
        .hint(finish_copy(dir))
        .field("dir", name.to_string()))
}

/// Fails if the promotion of a directory was interrupted, so that only some of its logs may have their gaps.
pub(crate) fn check_not_half_promoted(dir: &Path) -> Result<(), Failure> {
    if PromotionStage::of(dir) != Some(PromotionStage::Begun) {
        return Ok(());
    }
    let name = dir.display();
    let message = format!("the promotion of {name} hasn't finished");
    Err(Failure::new(StableCode::IncompleteCopy, message)
        .hint(finish_copy(dir))
        .field("dir", name.to_string()))
}

/// The advice for a copy that hasn't finished.
pub(crate) fn finish_copy(dir: &Path) -> String {
    if PromotionStage::of(dir) == Some(PromotionStage::Begun) {
        return format!(
            "run the same `promote` again to finish it; if damage stops it, `proglog -d {} repair` shows the remedy",
            quoted(dir.as_os_str())
        );
    }
    format!(
        "run the same `restore` or `backup` again to finish it; if its source is gone or damaged, \
         `proglog -d {} repair --yes --accept-loss` accepts it without the records, logs and cursors that it lacks",
        quoted(dir.as_os_str())
    )
}

/// Checks a directory for a command that waits for records. An empty one is accepted, because a log may still be
/// started in it. Returns whether it is empty.
pub(crate) fn check_waiting(log: &LogReader, dir: &Path) -> Result<bool, Failure> {
    match has_log(log) {
        true => Ok(false),
        false if n_other_files(dir) == 0 && logs_below(dir).is_empty() => Ok(true),
        false => Err(failure(dir)),
    }
}

/// Whether the reader has found a log. A running writer counts, because it may be about to create the first segment.
fn has_log(log: &LogReader) -> bool {
    !log.segments().is_empty() || !log.recovery().is_clean() || log.has_writer()
}

/// The number of files that belong neither to a log nor to the system. Without a segment, these are all that `verify`
/// finds.
fn n_other_files(dir: &Path) -> u64 {
    log::verify(dir, &|_| {}).map_or(0, |report| report.findings.len() as u64)
}

/// The failure for a directory without a log. It names what the directory holds instead.
pub(crate) fn failure(dir: &Path) -> Failure {
    // A node that has lost all of its segments.
    if let Err(error @ (LogError::NodeDamaged { .. } | LogError::MemberDamaged { .. })) =
        MemberLog::summary(dir)
    {
        return Failure::from(&error);
    }

    let name = dir.display();
    if CatalogReader::open(dir).is_ok_and(|reader| reader.is_backup()) {
        let message = format!("the segments of the default log are missing from the backup {name}");
        return Failure::new(StableCode::LogMissing, message).hint(
            "put those files back, or run the backup again while its source has the records",
        );
    }
    let (message, hint) = match (logs_below(dir).as_slice(), n_other_files(dir)) {
        ([], 0) => (
            format!("{name} is empty: there is no log in it"),
            "if a volume belongs there, check that it is mounted; `proglog append` starts a new log"
                .to_owned(),
        ),
        ([], n_files) => (
            format!("{name} holds no log, but {}", counted(n_files, "other file")),
            "name the directory of a log with --dir".to_owned(),
        ),
        ([log], _) => (
            format!("{name} holds no log, but {} does", log.display()),
            format!("name it with --dir {}", quoted(log.as_os_str())),
        ),
        (logs @ [first, ..], _) => (
            format!(
                "{name} holds no log, but {} directories in it do",
                logs.len()
            ),
            format!("name the one that you mean, such as --dir {}", quoted(first.as_os_str())),
        ),
    };
    Failure::new(StableCode::NoSuchLog, message)
        .exit(Exit::Failed)
        .hint(hint)
        .field("dir", name.to_string())
}

/// The subdirectories that hold a log. One that can't be read is skipped.
fn logs_below(dir: &Path) -> Vec<PathBuf> {
    let Ok(entries) = dir.read_dir() else { return Vec::new() };
    let below = entries.flatten().map(|entry| entry.path()).filter(|path| path.is_dir());
    let mut logs: Vec<PathBuf> =
        below.take(MAX_DIRECTORIES).filter(|path| has_store(path, MAX_NAMES)).collect();
    logs.sort();
    logs
}

/// Whether a store or a log's bounds are among the first `max_names` names in a directory.
fn has_store(dir: &Path, max_names: usize) -> bool {
    let is_store = |entry: DirEntry| {
        let name = entry.file_name();
        let base = name.to_str().and_then(|name| name.strip_suffix(".store"));
        base.is_some_and(|base| base.parse::<u64>().is_ok()) || name == log::BOUNDS_FILE
    };
    dir.read_dir().is_ok_and(|entries| entries.flatten().take(max_names).any(is_store))
}

//! Finds the segments that a backup has lost, before a restore copies anything.

use std::path::Path;

use crate::backup::Source;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::suggestions::log_flag;
use crate::cli::target::Target;
use crate::error::StableCode;
use crate::log::{LogEntry, Offset};
use crate::text::words::{counted, offset_range, quoted};

/// The most logs that the failure names.
const MAX_NAMED: usize = 10;

/// What one log of a backup has lost.
struct Loss {
    /// The lost offsets and their log, in words.
    text: String,
    /// If its first segments are among them: where the log begins now.
    start: Option<Offset>,
}

/// Fails if a log of the backup in `from` lacks segments. With `accepts_loss`, it warns of each such log instead.
pub(super) fn check(
    backup: &Target,
    from: &Path,
    to: &Path,
    accepts_loss: bool,
) -> Result<(), Failure> {
    // The restore itself reports an unfinished copy, and logs that can't be listed.
    let Ok(logs) = backup.check_complete().and_then(|()| backup.list(None)) else { return Ok(()) };
    let losses = Vec::from_iter(logs.iter().filter_map(|log| Some((log, find(backup, log)?))));
    if accepts_loss {
        losses.iter().for_each(|(log, loss)| warn(log, loss, to));
        return Ok(());
    }
    let Some((first, _)) = losses.first() else { return Ok(()) };

    let mut texts = Vec::from_iter(losses.iter().take(MAX_NAMED).map(|it| it.1.text.clone()));
    if losses.len() > MAX_NAMED {
        let others = counted((losses.len() - MAX_NAMED) as u64, "more log");
        texts.push(format!("records of {others}"));
    }
    let dir = quoted(from.as_os_str());
    let message = format!("{dir} lacks {}, so nothing was restored", texts.join("; "));
    let hint = format!(
        "use an intact or an older backup, or add --accept-loss to restore all other records. `proglog -d {dir} verify \
         --all` lists the damage"
    );
    Err(Failure::new(StableCode::BackupLacksRecords, message)
        .hint(hint)
        .field("log", first.name.as_str()))
}

/// `None` if no segment is missing. The restore itself reports any other damage.
fn find(backup: &Target, log: &LogEntry) -> Option<Loss> {
    let bounds = match backup.bounds_to_copy(log, Offset(0)) {
        Err(error) if error.code() == StableCode::LogMissing => {
            return Some(Loss { text: format!("all segments of {}", log.name), start: None });
        }
        bounds => bounds.ok()?,
    };
    let lost_start = bounds.removed_to..bounds.offsets.start;
    let start = (!lost_start.is_empty()).then_some(lost_start.end);

    let mut lost = backup.missing_files(log).unwrap_or_default().offsets;
    lost.insert(0, lost_start);
    let ranges = Vec::from_iter(lost.iter().filter(|it| !it.is_empty()).map(offset_range));
    if ranges.is_empty() {
        return None;
    }
    Some(Loss { text: format!("{} of {}", ranges.join(" and "), log.name), start })
}

fn warn(log: &LogEntry, loss: &Loss, to: &Path) {
    let mut text = format!("the backup lacks {}, so the restored log lacks them, too", loss.text);
    if log.settings.compact {
        text += ". The log is compacted, so keys may be missing or outdated";
    }
    if let Some(start) = loss.start {
        text += &format!(
            ". `verify` reports its lost start until `proglog -d {} truncate --before {start}{}` accepts that",
            quoted(to.as_os_str()),
            log_flag(&log.name)
        );
    }
    tracing::warn!("{text}");
}

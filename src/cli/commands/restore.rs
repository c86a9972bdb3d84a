//! `proglog restore`: copies a backup into a new directory, or says how to use one.

#[cfg(feature = "program")]
mod bucket;
pub(super) mod removed;
pub(super) mod source;

use std::io::Write;
use std::path::{Path, PathBuf};

use clap::Args;

use super::backup;
use crate::backup::Source;
#[cfg(feature = "program")]
use crate::bucket::BucketUrl;
use crate::cli::parsing::settings::home;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::copy_time;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::output::quoted;
use crate::cli::reporting::retention_notes::note_restored_retention;
use crate::cli::reporting::suggestions::log_flag;
use crate::cli::system::{log_dir, rescue};
use crate::cli::target::Target;
use crate::error::StableCode;
use crate::log::copies::backup::is_incomplete;
use crate::log::{LogChoice, LogEntry, Offset};
use crate::text::words::{counted, offset_range};

const DETAILS: &str = "\
Copies all logs with their settings and cursors into the directory of --dir, which has to be new or
empty, and verifies every record. Until the copy has finished, `verify` reports it and `serve` rejects
it; the same command continues it. Transactions that were open at the time of the backup are aborted.
The copy can be read at once, but `serve` and `append` need `proglog promote` first.
Without BACKUP it changes nothing, and exits with 2. `proglog topics restore` brings single topics
back into a running server. Records that come from a bucket are all stored compressed.

Examples:
  proglog -d /var/lib/proglog restore /backup/proglog
  proglog -d drill restore s3://backups/proglog --at -2h --log orders
  proglog -d /var/lib/proglog restore s3://backups/proglog --take-over --yes
  proglog restore                                       the steps from a backup to a server";

/// Copy a backup into a new or empty directory
#[derive(Args, Clone, Debug)]
#[command(after_long_help = DETAILS)]
pub(crate) struct RestoreArgs {
    /// The directory of the backup, or its URL in a bucket: s3://NAME/PREFIX
    #[arg(value_name = "BACKUP")]
    backup: Option<PathBuf>,

    /// Compress the sealed segments of the default log, and of named logs without a setting of their own
    ///
    /// This flag also rewrites batches of lz4 and snappy. A server with --retain-bytes needs that, or it keeps fewer
    /// records.
    #[arg(long)]
    compress: bool,

    /// From a directory: also restore the records that a Kafka client has deleted, as far as the backup has them
    #[arg(long)]
    include_deleted: bool,

    /// Succeed although the backup has lost segments, --include-deleted could bring back deleted keys or aborted
    /// records, a log wasn't uploaded whole to the bucket, or --take-over finds that packs are lost
    #[arg(long)]
    accept_loss: bool,

    #[cfg(feature = "program")]
    #[command(flatten)]
    bucket: bucket::BucketArgs,

    /// The log that `--log` names, which may be the default one.
    #[arg(skip)]
    pub(crate) only: Option<LogChoice>,

    /// The directory to restore it to, instead of --dir
    #[arg(value_name = "DIR")]
    pub(crate) target: Option<PathBuf>,
}

pub(crate) fn run(
    args: &RestoreArgs,
    context: &Context,
    out: &mut impl Write,
) -> anyhow::Result<Exit> {
    let from = args.backup.as_ref().ok_or_else(advice)?;
    log_dir::check_not_half_promoted(&context.root)?;
    #[cfg(feature = "program")]
    match from.to_str().filter(|text| BucketUrl::is_meant(text)) {
        Some(_) if args.include_deleted => {
            let failure = Failure::usage("--include-deleted is for a backup in a directory");
            return Err(failure.hint("give --at a time before the deletion").into());
        }
        Some(url) => {
            let only = args.only.as_ref();
            return args.bucket.restore(url, only, args.compress, args.accept_loss, context, out);
        }
        None => args.bucket.check_unused()?,
    }
    if let Some(log) = &args.only {
        let backup = quoted(from.as_os_str());
        let dir = quoted(context.root.as_os_str());
        let hint =
            format!("`proglog -d {backup} backup {dir} --log {log}` copies one log of a directory");
        return Err(Failure::usage("--log is for a restore from a bucket").hint(hint).into());
    }

    let from = &home::directory(from);
    let choice = source::Choice {
        topics: &[],
        ids: &[],
        includes_deleted: args.include_deleted,
        accepts_loss: args.accept_loss,
    };
    let open = || -> Result<_, Failure> {
        let (target, _) = source::open(from, &choice, context)?;
        check(&target, from, &context.root, args.accept_loss)?;
        removed::warn_of_all(&target, from)?;
        Ok(target)
    };

    backup::restore(from, open, args.compress, args.accept_loss, context, out).map_err(
        |error| match error.downcast() {
            Ok(failure) => explain(failure, from, &context.root).into(),
            Err(error) => error,
        },
    )?;

    copy_time::note(context);
    note_restored_retention(context);
    match rescue::check_intact(from) {
        // The restore has warned of such a log.
        Err(failure) if args.accept_loss && failure.code == StableCode::LogMissing => {}
        checked => checked.map_err(|failure| failure.about(from))?,
    }
    note_next_steps(context, "");
    Ok(Exit::Done)
}

/// Says how the copy gets into service. `flags` are those that its server needs.
fn note_next_steps(context: &Context, flags: &str) {
    let advice = copy_time::promote_first(&context.root, false);
    context.note(&format!("the copy takes no records until it is promoted: {advice}"));
    context.note(&format!(
        "after that, `proglog -d {} serve{flags}` serves it; add your other flags, such as --kafka-addr",
        quoted(context.root.as_os_str())
    ));
}

/// Replaces hints that would be taken to be about the directory of `--dir`.
fn explain(failure: Failure, from: &Path, to: &Path) -> Failure {
    match failure.code {
        StableCode::NoSuchLog if !is_incomplete(to) => failure.hint("name the DEST of a `backup`"),
        StableCode::BackupLacksRecords => failure,
        _ if failure.exit == Exit::Damaged && is_incomplete(to) => failure.hint(format!(
            "`proglog -d {} verify --all` lists the damage: repair it there and run this again, or accept the copy \
             without the records, logs and cursors that it lacks, with `proglog -d {} repair --yes --accept-loss`",
            quoted(from.as_os_str()),
            quoted(to.as_os_str())
        )),
        _ => failure.about(from),
    }
}

/// A failure, so that no script takes the advice for a restore.
fn advice() -> Failure {
    Failure::usage("nothing was restored: name a backup").hint(
        "stop the `backup` that writes to it, then\
         \n  proglog -d BACKUP verify --all  # check it\
         \n  proglog -d DIR restore BACKUP  # copy it\
         \n  proglog -d DIR promote --yes && proglog -d DIR serve  # serve the copy\
         \n  proglog -d DIR promote --yes --node-name a  # or make the copy a cluster",
    )
}

// Finds the segments that a backup has lost, before a restore copies anything.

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
fn check(backup: &Target, from: &Path, to: &Path, accepts_loss: bool) -> Result<(), Failure> {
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

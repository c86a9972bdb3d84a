//! Says how current a copy is, and keeps writers from it until it is promoted.

use std::path::Path;

use serde::Serialize;

use super::context::Context;
use super::output::quoted;
use crate::log::copies::backup::as_of::{AsOf, HiddenLogs};
use crate::log::{CatalogReader, LogError};
use crate::text::time::{display_time, now_us};
use crate::text::words::{counted, named_up_to};

/// The most stalled logs that a sentence names. JSON has them all.
const MAX_NAMED_LOGS: usize = 10;

/// What is wrong with a copy that was to get all logs, and didn't.
pub(crate) const LACKS_HIDDEN: &str = "the copy lacks the logs that its source's ACL has hidden";

/// A copy's time as `info` shows it.
#[derive(Debug, Serialize)]
pub(crate) struct CopyTime {
    /// `null` if the time is unknown.
    as_of: Option<String>,
    stalled: Vec<String>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    lacks_hidden_logs: bool,
    #[serde(skip)]
    pub(crate) sentence: String,
}

impl From<AsOf> for CopyTime {
    fn from(as_of: AsOf) -> CopyTime {
        CopyTime {
            as_of: as_of.time_us.map(display_time),
            stalled: as_of.stalled.iter().map(ToString::to_string).collect(),
            lacks_hidden_logs: as_of.hidden == HiddenLogs::Missing,
            sentence: sentence(&as_of),
        }
    }
}

/// `as of 2027-01-04T17:50:00.000000Z (12 seconds ago)`, or `as of an unknown time`.
pub(crate) fn describe(as_of: &AsOf, now_us: u64) -> String {
    let Some(time_us) = as_of.time_us else { return "as of an unknown time".to_owned() };
    let age = match now_us.saturating_sub(time_us) / 1_000_000 {
        seconds @ ..120 => counted(seconds, "second"),
        seconds @ ..7200 => counted(seconds / 60, "minute"),
        seconds @ ..172_800 => counted(seconds / 3600, "hour"),
        seconds => counted(seconds / 86_400, "day"),
    };
    format!("as of {} ({age} ago)", display_time(time_us))
}

/// `the log clicks has stalled, and the others are as of TIME`. `None` if no log has stalled.
pub(crate) fn stalled(as_of: &AsOf) -> Option<String> {
    let names = Vec::from_iter(as_of.stalled.iter().map(|log| log.as_str()));
    let logs = named_up_to("log", &names, MAX_NAMED_LOGS)?;
    let verb = if names.len() == 1 { "has" } else { "have" };
    let others =
        as_of.last_pass_us.map(|time| format!(", and the others are as of {}", display_time(time)));
    Some(format!("the {logs} {verb} stalled{}", others.unwrap_or_default()))
}

/// The time, what the copy leaves out, and the stalled logs, to follow words such as "the copy is".
pub(crate) fn sentence(as_of: &AsOf) -> String {
    let mut time = describe(as_of, now_us());
    let excluded = Vec::from_iter(as_of.excluded.iter().map(|log| log.as_str()));
    time.extend(as_of.only.as_ref().map(|only| format!(", for {only} only")));
    time.extend(
        named_up_to("log", &excluded, MAX_NAMED_LOGS).map(|logs| format!(", without the {logs}")),
    );
    match as_of.hidden {
        HiddenLogs::None => {}
        HiddenLogs::Unwanted => time += ", for the visible logs only",
        HiddenLogs::Missing => time += ", because its source's ACL hides logs",
    }
    match stalled(as_of) {
        Some(stalled) => format!("{time}; {stalled}"),
        None => time,
    }
}

/// What a directory states about itself as a copy, if anything.
pub(crate) fn read(dir: &Path) -> Option<AsOf> {
    CatalogReader::open(dir).ok()?.as_of()
}

/// Prints the time of the command's directory, if that is a copy.
pub(crate) fn note(context: &Context) {
    if let Some(as_of) = read(&context.root) {
        context.note(&format!("this copy is {}", sentence(&as_of)));
        if as_of.hidden == HiddenLogs::Missing {
            context.warn(LACKS_HIDDEN);
        }
    }
}

/// Fails for a backup or a restored copy that nobody has promoted. Other problems are left to whoever opens it.
pub(crate) fn check_promoted(dir: &Path) -> Result<(), LogError> {
    CatalogReader::open(dir).map_or(Ok(()), |reader| reader.check_promoted())
}

/// What to do with a copy before it gets a writer.
pub(crate) fn promote_first(dir: &Path, is_backup: bool) -> String {
    let name = quoted(dir.as_os_str());
    let promote = format!("proglog -d {name} promote --yes");
    if !is_backup {
        return format!(
            "if it replaces a lost server or log, run `{promote}`, which leaves a gap for the lost offsets. For a move \
             or a trial, run `{promote} --skip-offsets 0`"
        );
    }
    let advice = format!(
        "restore it into a new directory first, with `proglog -d NEW_DIR restore {name}`. Only for a takeover, \
         `{promote}` promotes it in place, which ends the backup"
    );
    if CatalogReader::open(dir).is_ok_and(|reader| reader.is_of_kafka()) {
        return format!(
            "to finish the move, run `backup --kafka` with --final, for all topics of the copy. For a trial, {advice}"
        );
    }
    advice
}

/// Removes the mark from a copy that has got a writer of its own, and returns the sentence that says so. The caller
/// holds the directory's lock, for which it may have waited while a backup marked the directory.
pub(crate) fn remove(dir: &Path) -> Result<Option<String>, LogError> {
    check_promoted(dir)?;
    match CatalogReader::open(dir).and_then(|reader| reader.take_as_of()) {
        Ok(as_of) => Ok(as_of.map(|it| format!("this directory was a copy {}", sentence(&it)))),
        Err(error) => {
            tracing::warn!("backups of this directory will seem older than they are: {error}");
            Ok(None)
        }
    }
}

/// Like [`remove`], and prints that sentence.
pub(crate) fn note_removal(context: &Context) -> Result<(), LogError> {
    if let Some(sentence) = remove(&context.root)? {
        context.note(&sentence);
    }
    Ok(())
}

//! Checks the catalog, and each log of a directory or of a topic.

use super::{check_exists, with_progress};
use crate::cli::reporting::context::Context;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::streams::stderr;
use crate::cli::reporting::topic_notes::note_holes;
use crate::cli::system::log_dir;
use crate::log::{CatalogReader, LogEntry, LogError, LogName, Report, Verdict};

/// The result of one log's check.
pub(super) struct LogExit {
    pub(super) log: LogName,
    pub(super) exit: Exit,
}

/// Checks each log, or each one of a topic, even after one has failed. `take` gets each report with the context of its
/// log, and returns its exit code.
pub(super) fn verify(
    topic: Option<&LogName>,
    context: &Context,
    mut take: impl FnMut(Report, &Context) -> anyhow::Result<Exit>,
) -> anyhow::Result<Vec<LogExit>> {
    let reader = CatalogReader::open(&context.root)?;
    let catalog = reader.load()?;
    let logs = match topic {
        Some(topic) => catalog.topic(topic).map_err(LogError::from)?,
        None => catalog.logs().collect(),
    };
    let mut exits = Vec::new();
    for &entry in &logs {
        let context =
            Context { dir: reader.path_of(entry), log: entry.name.clone(), ..context.clone() };
        let report = check(&reader, entry, &context);
        let is_sound = report.as_ref().is_ok_and(|report| report.verdict() == Verdict::Sound);
        if !is_sound && is_deleted(&reader, entry) {
            context.note(&format!("log {} was deleted during the check", entry.name));
            continue;
        }
        let verified = report.map_err(Into::into).and_then(|report| {
            let exit = take(report, &context)?;
            note_cursors(&reader, entry, &context)?;
            Ok(exit)
        });
        let exit = match verified.map_err(Failure::from_error) {
            Ok(exit) => exit,
            Err(Some(failure)) => failure.report(context.output, &mut stderr()),
            // Nobody reads the output, but the exit code still counts.
            Err(None) => Exit::Failed,
        };
        exits.push(LogExit { log: context.log, exit });
    }
    if topic.is_none() {
        note_unlisted(&reader, context)?;
    }
    note_holes(logs.iter().map(|log| &log.name), context);
    Ok(exits)
}

/// The exit code of a check of several logs.
pub(super) fn worst(exits: &[LogExit]) -> Exit {
    let exits = Vec::from_iter(exits.iter().map(|checked| checked.exit));
    let worst = [Exit::Damaged, Exit::Failed, Exit::NeedsRecovery]
        .into_iter()
        .find(|exit| exits.contains(exit));
    worst.or_else(|| exits.into_iter().find(|exit| *exit != Exit::Done)).unwrap_or(Exit::Done)
}

fn check(reader: &CatalogReader, entry: &LogEntry, context: &Context) -> Result<Report, Failure> {
    let report = with_progress(context, |progress| reader.verify(entry, progress))?;
    check_exists(&report, context)?;
    Ok(report)
}

/// Whether the catalog no longer has a log. A server may delete one at any time, and its missing files are no damage.
fn is_deleted(reader: &CatalogReader, entry: &LogEntry) -> bool {
    reader.load().is_ok_and(|catalog| catalog.find(&entry.name, Some(entry.id)).is_err())
}

/// Reports the directories of logs that the catalog doesn't have.
pub(super) fn note_unlisted(reader: &CatalogReader, context: &Context) -> Result<(), LogError> {
    let advice = match log_dir::node_of(&context.root) {
        Some(_) => "isn't in the node's checkpoint, and wasn't checked; leave it to the node",
        None => {
            "isn't in the catalog, and wasn't checked; --dir reads it. It may be the only copy of its records, such as \
             one that a backup has set aside"
        }
    };
    for path in reader.unlisted()? {
        context.note(&format!("{} {advice}", path.display()));
    }
    Ok(())
}

/// Reports cursors beyond the end of their log, as after segments were restored from an older backup.
fn note_cursors(
    reader: &CatalogReader,
    entry: &LogEntry,
    context: &Context,
) -> Result<(), LogError> {
    if entry.cursors().next().is_none() {
        return Ok(());
    }
    let next = reader.read(entry)?.append_offset();
    for cursor in entry.cursors().filter(|cursor| cursor.offset > next) {
        let name = &cursor.name;
        let log = &entry.name;
        let offset = cursor.offset;
        context.note(&format!(
            "cursor {name:?} of log {log} is at {offset}, but the log ends before {next}"
        ));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::cli::args::Cli;
    use crate::log::{LogConfig, LogSet, LogSettings};

    #[test]
    fn a_log_that_is_deleted_during_the_check_is_no_damage() {
        let dir = tempfile::tempdir().expect("a directory");
        let set = LogSet::open(dir.path(), LogConfig::default()).expect("opened");
        let [first, second] = ["a", "b"].map(|name| LogName::new(name).expect("a name"));
        for name in [&first, &second] {
            set.create(name, LogSettings::default()).expect("created");
        }
        let words = ["proglog", "-q", "verify", "-d", dir.path().to_str().expect("text")];
        let exits = verify(None, &Cli::parse_from(words).global.context(), |_, context| {
            if context.log == first {
                set.delete(&second)?;
            }
            Ok(Exit::Done)
        });
        let exits = exits.expect("checked");
        assert_eq!(worst(&exits), Exit::Done);
        assert_eq!(exits.last().map(|checked| &checked.log), Some(&first));
    }
}

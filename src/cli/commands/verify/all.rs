//! Checks the catalog, and each log of a directory or of a topic.

use std::io;

use super::{Checked, check, exit_of};
use crate::cli::reporting::context::Context;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::topic_notes::note_holes;
use crate::cli::system::named_log;
use crate::log::{CatalogReader, LogEntry, LogError, LogName, Verdict};

/// The result of one log's check.
pub(super) struct LogExit {
    pub(super) log: LogName,
    pub(super) exit: Exit,
}

/// Checks each log, or each one of a topic, even after one has failed. `take` gets each result with the context of its
/// log.
pub(super) fn verify(
    topic: Option<&LogName>,
    context: &Context,
    mut take: impl FnMut(Checked, &Context) -> io::Result<()>,
) -> anyhow::Result<Vec<LogExit>> {
    let reader = CatalogReader::open(&context.root)?;
    let catalog = reader.load()?;
    let logs = match topic {
        Some(topic) => catalog.topic(topic).map_err(LogError::from)?,
        None => catalog.logs().collect(),
    };

    let mut exits = Vec::new();
    for &entry in &logs {
        let context = Context { dir: reader.path_of(entry), ..context.of_log(&entry.name) };
        let checked = check(&reader, entry, &context);
        let is_sound = checked.as_ref().is_ok_and(|it| it.report.verdict() == Verdict::Sound);
        if !is_sound && is_deleted(&reader, entry) {
            context.note(&format!("log {} was deleted during the check", entry.name));
            continue;
        }

        let exit = match checked {
            Ok(checked) if checked.missing.is_some() => {
                checked.report_missing(&context);
                take(checked, &context)?;
                Exit::Damaged
            }
            Ok(checked) => {
                let exit = exit_of(&checked.report);
                take(checked, &context)?;
                match note_cursors(&reader, entry, &context) {
                    Ok(()) => exit,
                    Err(error) => Exit::worst([exit, context.report(error.into())]),
                }
            }
            Err(failure) => context.report(failure),
        };
        exits.push(LogExit { log: context.log, exit });
    }

    if topic.is_none() {
        named_log::note_unlisted(&reader, context)?;
    }
    note_holes(logs.iter().map(|log| &log.name), context);
    Ok(exits)
}

/// Whether the catalog no longer has a log. A server may delete one at any time, and its missing files are no damage.
fn is_deleted(reader: &CatalogReader, entry: &LogEntry) -> bool {
    reader.load().is_ok_and(|catalog| catalog.find(&entry.name, Some(entry.id)).is_err())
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
                set.delete(&second).expect("deleted");
            }
            Ok(())
        });
        let exits = exits.expect("checked");
        assert!(exits.iter().all(|checked| checked.exit == Exit::Done));
        assert_eq!(exits.last().map(|checked| &checked.log), Some(&first));
    }
}

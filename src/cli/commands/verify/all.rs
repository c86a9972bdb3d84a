//! `verify --all` and `--topic`: checks the catalog, and each log of a directory or of a topic.

use std::io::Write;

use crate::cli::reporting::context::Context;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::streams::stderr;
use crate::cli::reporting::topic_notes::note_holes;
use crate::cli::system::log_dir;
use crate::log::{CatalogReader, LogEntry, LogError, LogName, Report};

/// Verifies one log, and reports its progress.
type Verify<'a> = dyn Fn(&(dyn Fn(u64) + Sync)) -> Result<Report, LogError> + 'a;

/// Checks each log, or each one of a topic, with `verify_one`, even after one has failed. The exit code is the worst one.
pub(super) fn verify<W: Write>(
    topic: Option<&LogName>,
    context: &Context,
    out: &mut W,
    verify_one: impl Fn(&Context, &Verify<'_>, &mut W) -> anyhow::Result<Exit>,
) -> anyhow::Result<Exit> {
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
        let verified = reader.locate(entry).map_err(Into::into).and_then(|_| {
            let exit = verify_one(&context, &|progress| reader.verify(entry, progress), out)?;
            note_cursors(&reader, entry, &context)?;
            Ok(exit)
        });
        exits.push(match verified.map_err(Failure::from_error) {
            Ok(exit) => exit,
            Err(Some(failure)) => failure.report(context.output, &mut stderr()),
            // Nobody reads the output, but the exit code still counts.
            Err(None) => Exit::Failed,
        });
    }
    if topic.is_none() {
        note_unlisted(&reader, context)?;
    }
    note_holes(logs.iter().map(|log| &log.name), context);
    let worst = [Exit::Damaged, Exit::Failed, Exit::NeedsRecovery]
        .into_iter()
        .find(|exit| exits.contains(exit));
    Ok(worst.or_else(|| exits.into_iter().find(|exit| *exit != Exit::Done)).unwrap_or(Exit::Done))
}

/// Reports the directories of logs that the catalog doesn't have.
fn note_unlisted(reader: &CatalogReader, context: &Context) -> Result<(), LogError> {
    let advice = match log_dir::node_of(&context.root) {
        Some(_) => "isn't in the node's checkpoint, and wasn't checked; leave it to the node",
        None => "isn't in the catalog; --dir reads it, and you may remove it",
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

//! The failures for a backup that lacks a part of a topic, although its directory is complete.

use std::path::Path;

use super::log_dir::finish_copy;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::output::quoted;
use crate::cli::reporting::suggestions::fill_name;
use crate::error::StableCode;
use crate::log::{CatalogReader, LogEntry, Offset};

/// Fails if a directory has a topic whose first copy hasn't finished, and warns if it is a backup that ends before
/// one of its cursors. Other problems are left to whoever opens it.
pub(crate) fn check_all(dir: &Path) -> Result<(), Failure> {
    let Ok(reader) = CatalogReader::open(dir) else { return Ok(()) };
    let Ok(catalog) = reader.load() else { return Ok(()) };
    catalog.logs().try_for_each(|log| check(&reader, dir, log))?;
    if reader.is_backup() {
        for log in catalog.logs().filter(|log| log.cursors().next().is_some()) {
            if let Ok(opened) = reader.read(log)
                && let Err(failure) = check_end(&reader, dir, log, opened.append_offset())
            {
                tracing::warn!("{}", failure.message);
            }
        }
    }
    Ok(())
}

/// Fails if the first copy of this log's topic hasn't finished.
pub(crate) fn check(reader: &CatalogReader, dir: &Path, log: &LogEntry) -> Result<(), Failure> {
    if !reader.is_unfinished(log) {
        return Ok(());
    }
    let topic = log.name.topic();
    let message = format!(
        "the copy of topic {topic} in {} is unfinished: partitions, records and cursors may be missing",
        dir.display()
    );
    Err(Failure::new(StableCode::IncompleteCopy, message)
        .hint(finish_copy(dir))
        .field("topic", topic))
}

/// Fails if the catalog of a backup shows that a log, which ends at `end`, has had further records.
pub(crate) fn check_end(
    reader: &CatalogReader,
    dir: &Path,
    log: &LogEntry,
    end: Offset,
) -> Result<(), Failure> {
    let end = end.max(log.deleted_to);
    let Some(cursor) = log.cursors().find(|cursor| cursor.offset > end) else { return Ok(()) };
    // A server accepts such offsets from Kafka's clients, so they prove nothing in its own directory.
    if !reader.is_backup() {
        return Ok(());
    }
    let message = format!(
        "the copy of {} is incomplete: it ends at offset {end}, but its cursor {:?} is at {}",
        log.name, cursor.name, cursor.offset
    );
    let hint = format!(
        "use an intact copy of the backup. To accept this one as it is, run `proglog -d {} --log {} cursors set NAME \
         end`, and the same for each other such cursor",
        quoted(dir.as_os_str()),
        log.name.alone()
    );
    Err(Failure::new(StableCode::IncompleteCopy, message)
        .hint(fill_name(&hint, &cursor.name))
        .field("topic", log.name.topic()))
}

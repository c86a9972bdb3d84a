//! Finds the logs that `--log` or `--topic` names in a directory.

use std::path::Path;

use super::{log_files, rescue};
use crate::cli::reporting::context::Context;
use crate::cli::reporting::output::counted;
use crate::cli::reporting::topic_notes::note_holes;
use crate::log::{
    CatalogError, CatalogReader, Log, LogConfig, LogEntry, LogError, LogName, LogSet,
};

/// Points the context at the segments of its log.
pub(crate) fn locate(context: &mut Context) -> anyhow::Result<()> {
    if !context.log.is_default() {
        let (catalog, entry) = find(&context.root, &context.log)?;
        context.dir = catalog.locate(&entry)?;
    }
    Ok(())
}

/// Like [`locate`], also for a log that has lost all of its segments.
pub(crate) fn locate_for_repair(context: &mut Context) -> anyhow::Result<()> {
    if !context.log.is_default() {
        let (catalog, entry) = find(&context.root, &context.log)?;
        context.dir = catalog.locate_for_repair(&entry)?;
    }
    Ok(())
}

/// Like [`locate`], but also finds the log of a damaged catalog, for a command that only prints records.
pub(crate) fn locate_to_print(context: &mut Context) -> anyhow::Result<()> {
    locate(context).or_else(|error| {
        let find =
            |reader: CatalogReader| reader.locate(reader.load().ok()?.get(&context.log).ok()?).ok();
        context.dir = rescue::by_folders(&context.root).and_then(find).ok_or(error)?;
        Ok(())
    })
}

/// A context for each partition of a topic, in their order.
pub(crate) fn partitions(context: &Context, topic: &LogName) -> anyhow::Result<Vec<Context>> {
    let reader = CatalogReader::open(&context.root)?;
    let catalog = reader.load()?;
    let mut partitions = Vec::new();
    for entry in catalog.topic(topic).map_err(LogError::from)? {
        let dir = reader.locate(entry)?;
        log_files::check_output(&dir)?;
        partitions.push(Context { dir, log: entry.name.clone(), ..context.clone() });
    }
    note_holes(partitions.iter().map(|partition| &partition.log), context);
    Ok(partitions)
}

/// The catalog of the directory, and the log in it.
pub(crate) fn find(root: &Path, name: &LogName) -> Result<(CatalogReader, LogEntry), LogError> {
    let catalog = match CatalogReader::open(root) {
        Err(LogError::NoSuchLog { .. }) if !name.is_default() => {
            return Err(CatalogError::NoSuchLog { name: name.to_string() }.into());
        }
        opened => opened?,
    };
    let entry = catalog.load()?.get(name)?.clone();
    Ok((catalog, entry))
}

/// Keeps a server out while a named log is written. The default log's own lock does that for it.
pub(crate) fn lock(context: &Context, config: &LogConfig) -> Result<Option<LogSet>, LogError> {
    (!context.log.is_default()).then(|| LogSet::open(&context.root, config.clone())).transpose()
}

/// Opens a log for writing, with its own settings, and the lock to keep meanwhile.
pub(crate) fn open(
    root: &Path,
    name: &LogName,
    config: &LogConfig,
) -> Result<(Log, Option<LogSet>), LogError> {
    if name.is_default() {
        return Ok((Log::open(root, config.clone())?, None));
    }
    let logs = LogSet::open(root, config.clone())?;
    Ok((logs.get(name)?, Some(logs)))
}

/// The number of named logs, for a command that is about the default one; otherwise 0.
pub(crate) fn n_others(context: &Context) -> Result<u64, LogError> {
    match context.log.is_default() {
        true => Ok(CatalogReader::open(&context.root)?.load()?.n_named()),
        false => Ok(0),
    }
}

/// Mentions other logs, if there are any.
pub(crate) fn mention(n_others: u64) -> Option<String> {
    (n_others > 0).then(|| format!("{}; see `proglog logs list`", counted(n_others, "named log")))
}

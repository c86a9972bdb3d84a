//! Finds the log that `--log` names in a directory.

use crate::cli::reporting::context::Context;
use crate::cli::reporting::output::counted;
use crate::log::{CatalogError, CatalogReader, Log, LogConfig, LogEntry, LogError, LogSet};

/// Points the context at the segments of its log.
pub(crate) fn locate(context: &mut Context) -> anyhow::Result<()> {
    if !context.log.is_default() {
        let (catalog, entry) = find(context)?;
        context.dir = catalog.locate(&entry)?;
    }
    Ok(())
}

/// The catalog of the directory, and the log in it.
pub(crate) fn find(context: &Context) -> Result<(CatalogReader, LogEntry), LogError> {
    let catalog = match CatalogReader::open(&context.root) {
        Err(LogError::NoSuchLog { .. }) if !context.log.is_default() => {
            return Err(CatalogError::NoSuchLog { name: context.log.to_string() }.into());
        }
        opened => opened?,
    };
    let entry = catalog.load()?.get(&context.log)?.clone();
    Ok((catalog, entry))
}

/// Keeps a server out while a named log is written. The default log's own lock does that for it.
pub(crate) fn lock(context: &Context, config: &LogConfig) -> Result<Option<LogSet>, LogError> {
    (!context.log.is_default()).then(|| LogSet::open(&context.root, config.clone())).transpose()
}

/// Opens the log for writing, with its own settings, and the lock to keep meanwhile.
pub(crate) fn open(
    context: &Context,
    config: &LogConfig,
) -> Result<(Log, Option<LogSet>), LogError> {
    match lock(context, config)? {
        Some(logs) => Ok((logs.get(&context.log)?, Some(logs))),
        None => Ok((Log::open(&context.dir, config.clone())?, None)),
    }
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

//! Finds the logs that `--log` or `--topic` names in a directory.

use std::path::{Path, PathBuf};

use super::{log_dir, log_files, rescue};
use crate::cli::reporting::context::Context;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::output::counted;
use crate::cli::reporting::suggestions::Scope;
use crate::cli::reporting::topic_notes::note_holes;
use crate::log::{
    CatalogError, CatalogReader, Log, LogConfig, LogEntry, LogError, LogName, LogSet, Purpose,
};

/// Points the context at the segments of its log. `find_dir` decides how much of a named log may be missing.
pub(crate) fn locate(
    context: &mut Context,
    find_dir: fn(&CatalogReader, &LogEntry) -> Result<PathBuf, LogError>,
) -> anyhow::Result<()> {
    if !context.log.is_default() {
        let (catalog, entry) = find(&context.root, &context.log)?;
        context.dir = find_dir(&catalog, &entry)?;
    }
    Ok(())
}

/// Like [`locate`], but also finds the log of a damaged catalog, for a command that only prints records.
pub(crate) fn locate_to_print(context: &mut Context) -> anyhow::Result<()> {
    locate(context, CatalogReader::locate).or_else(|error| {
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
        partitions.push(Context { dir, ..context.of_log(&entry.name) });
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

/// Like [`find`], for the context's log. The default log is found even if the catalog is damaged.
pub(crate) fn entry(context: &Context) -> Result<(CatalogReader, LogEntry), LogError> {
    if context.log.is_default() {
        return Ok((CatalogReader::open(&context.root)?, LogEntry::default()));
    }
    find(&context.root, &context.log)
}

/// The named log whose file a failure is about, if the command wasn't given one.
pub(crate) fn of_failure(failure: &Failure, context: &Context) -> Option<LogName> {
    let path = Path::new(failure.fields.get("path")?.as_str()?);
    if !context.log.is_default() || !path.starts_with(&context.root) {
        return None;
    }
    let reader = CatalogReader::open(&context.root).ok()?;
    let catalog = reader.load().ok()?;
    let mut named = catalog.logs().filter(|log| !log.name.is_default());
    named.find(|log| path.starts_with(reader.path_of(log))).map(|log| log.name.clone())
}

/// Opens a log for writing, with its own settings, and the lock to keep meanwhile.
pub(crate) fn open(
    purpose: Purpose,
    root: &Path,
    name: &LogName,
    config: &LogConfig,
) -> Result<(Log, Option<LogSet>), LogError> {
    if name.is_default() {
        return Ok((Log::open_for(purpose, root, config.clone())?, None));
    }
    let logs = LogSet::open(root, config.clone())?;
    Ok((logs.get_for(purpose, name)?, Some(logs)))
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

/// Says that a command which was given the default log would otherwise cover the named ones, too.
pub(crate) fn note_others(command: &str, context: &Context) {
    if context.scope != Scope::Unnamed
        && let Some(others) = n_others(context).ok().and_then(mention)
    {
        context.note(&format!("without --log, `{command}` also checks {others}"));
    }
}

/// Reports the directories of logs that the catalog doesn't have.
pub(crate) fn note_unlisted(reader: &CatalogReader, context: &Context) -> Result<(), LogError> {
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

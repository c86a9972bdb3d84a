//! The cursors of one log, in a directory or on a server.

#[cfg(feature = "program")]
use super::blocking_client::BlockingClient;
use super::{log_dir, named_log};
use crate::cli::reporting::context::Context;
use crate::cli::reporting::failure::Failure;
use crate::log::{
    CatalogReader, CursorStatus, CursorUpdate, Expected, LogEntry, LogError, LogReader, Offset,
};
use crate::text::offset_spec::OffsetSpec;
use crate::text::read_range::{ReadRange, resolve};
use crate::text::time::now_us;

/// A log with its cursors. It is bound to the log's id.
pub(crate) enum CursorStore {
    Directory {
        catalog: CatalogReader,
        entry: LogEntry,
        log: Box<LogReader>,
    },
    #[cfg(feature = "program")]
    Server(BlockingClient),
}

fn failed(error: LogError) -> Failure {
    match error {
        LogError::ClusterMember { .. } => {
            Failure::from(&error).hint("start the node, and add --server HOST:PORT")
        }
        _ => Failure::from(&error),
    }
}

impl CursorStore {
    pub(crate) fn in_directory(context: &Context) -> Result<CursorStore, Failure> {
        let (catalog, entry) = named_log::find(context).map_err(failed)?;
        catalog.check_standalone().map_err(failed)?;
        let log = Box::new(catalog.read(&entry).map_err(failed)?);
        log_dir::check(&log, &catalog.path_of(&entry))?;
        Ok(CursorStore::Directory { catalog, entry, log })
    }

    /// The offsets that `spec` stands for now.
    pub(crate) fn resolve(&self, spec: OffsetSpec) -> Result<ReadRange, Failure> {
        let now_us = now_us();
        match self {
            CursorStore::Directory { log, .. } => {
                log.refresh().and_then(|_| resolve(spec, &**log, true, now_us))
            }
            #[cfg(feature = "program")]
            CursorStore::Server(server) => {
                resolve(spec, &server.bounds(spec.times(now_us))?, true, now_us)
            }
        }
        .map_err(failed)
    }

    /// All cursors, or the one of this name if it exists.
    pub(crate) fn list(&self, only: Option<&str>) -> Result<Vec<CursorStatus>, Failure> {
        match self {
            CursorStore::Directory { catalog, entry, log } => {
                let catalog = catalog.load().map_err(failed)?;
                log.refresh().map_err(failed)?;
                let entry = catalog
                    .find(&entry.name, Some(entry.id))
                    .map_err(|error| failed(error.into()))?;
                let cursors =
                    entry.cursors().filter(|cursor| only.is_none_or(|only| cursor.name == only));
                Ok(cursors
                    .map(|cursor| CursorStatus::of(cursor.clone(), log.next_offset()))
                    .collect())
            }
            #[cfg(feature = "program")]
            CursorStore::Server(server) => match only {
                Some(name) => server.call(server.client.cursor(name)).map(Vec::from_iter),
                None => server.call(server.client.cursors()),
            },
        }
    }

    pub(crate) fn set(&self, update: CursorUpdate) -> Result<CursorStatus, Failure> {
        match self {
            CursorStore::Directory { catalog, entry, log } => Ok(CursorStatus::of(
                catalog.set_cursor(entry, update).map_err(failed)?,
                log.next_offset(),
            )),
            #[cfg(feature = "program")]
            CursorStore::Server(server) => server.call(server.client.set_cursor(update)),
        }
    }

    pub(crate) fn delete(&self, name: &str, expected: Option<Offset>) -> Result<(), Failure> {
        match self {
            CursorStore::Directory { catalog, entry, .. } => catalog
                .delete_cursor(entry, name, expected.map_or(Expected::Any, Expected::At))
                .map_err(failed),
            #[cfg(feature = "program")]
            CursorStore::Server(server) => server.call(server.client.delete_cursor(name, expected)),
        }
    }
}

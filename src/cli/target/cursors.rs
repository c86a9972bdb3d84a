//! Lists, sets and deletes the cursors of a target's logs.

use super::Target;
use super::directory::Directory;
use crate::cli::reporting::failure::Failure;
use crate::cli::system::named_log;
use crate::log::{
    Change, Cursor, CursorStatus, CursorUpdate, Expected, LogEntry, LogError, LogName, Offset,
};

impl Target {
    /// Finds a log in order to use its cursors. Rejects the directory of a node, where they may be stale.
    pub(crate) fn log_for_cursors(&self, name: &LogName) -> Result<LogEntry, Failure> {
        match self {
            Target::Directory(dir) => {
                let (catalog, log) = named_log::find(&dir.root, name)?;
                catalog.check_standalone().map_err(Directory::rejected)?;
                dir.existing(&log)?;
                Ok(log)
            }
            #[cfg(feature = "program")]
            Target::Server(_) if name.is_default() => Ok(LogEntry::default()),
            #[cfg(feature = "program")]
            Target::Server(_) => Ok(self.logs(Some(name))?.remove(0)),
        }
    }

    /// All cursors of a log as they are now; with `only`, just that one if it exists.
    pub(crate) fn cursors(
        &self,
        log: &LogEntry,
        only: Option<&str>,
    ) -> Result<Vec<CursorStatus>, Failure> {
        match self {
            Target::Directory(dir) => {
                let catalog = dir.catalog()?.load()?;
                let reader = dir.refreshed(log)?;
                let next = reader.append_offset();
                let gaps = reader.gaps();
                let log = catalog.find(&log.name, Some(log.id)).map_err(LogError::from)?;
                let cursors = log.cursors().filter(|it| only.is_none_or(|only| it.name == only));
                Ok(cursors.map(|cursor| CursorStatus::among(cursor.clone(), next, &gaps)).collect())
            }
            #[cfg(feature = "program")]
            Target::Server(server) => match only {
                Some(name) => server.call(server.of(log).cursor(name)).map(Vec::from_iter),
                None => server.call(server.of(log).cursors()),
            },
        }
    }

    /// Fails if a cursor is the offset of a consumer group that has members, or that the caller may not use.
    pub(crate) fn check_movable(&self, log: &LogEntry, cursor: &Cursor) -> Result<(), Failure> {
        let name = &cursor.name;
        let checked = match self {
            Target::Directory(dir) => dir.catalog()?.load()?.check_movable(&log.name, name),
            // Asking about any other cursor would be logged as a denial.
            #[cfg(feature = "program")]
            Target::Server(_) if !cursor.is_group => Ok(()),
            #[cfg(feature = "program")]
            Target::Server(_) => match self.group(name)?.summary.n_members {
                0 => Ok(()),
                n_members => {
                    Err(crate::log::CatalogError::GroupActive { name: name.clone(), n_members })
                }
            },
        };
        Ok(checked.map_err(LogError::from)?)
    }

    pub(crate) fn set_cursor(
        &self,
        log: &LogEntry,
        update: CursorUpdate,
    ) -> Result<CursorStatus, Failure> {
        match self {
            Target::Directory(dir) => {
                let cursor = dir.catalog()?.set_cursor(log, update).map_err(Directory::rejected)?;
                let reader = dir.reader(log)?;
                Ok(CursorStatus::among(cursor, reader.append_offset(), &reader.gaps()))
            }
            #[cfg(feature = "program")]
            Target::Server(server) => server.call(server.of(log).set_cursor(update)),
        }
    }

    /// Sets cursors of many logs. A signal doesn't interrupt this, since it is the last step of a reader that stops.
    pub(crate) fn set_cursors(&self, updates: &[(&LogEntry, CursorUpdate)]) -> Result<(), Failure> {
        match self {
            _ if updates.is_empty() => {}
            Target::Directory(dir) => {
                let catalog = dir.catalog()?;
                catalog.check_standalone().map_err(Directory::rejected)?;
                let mut cursors = Vec::new();
                for (log, update) in updates {
                    dir.refreshed(log)?.sync_before(update.offset)?;
                    cursors.push((log.name.clone(), log.id, update.clone()));
                }
                catalog.change_cursors(&Change::SetCursors(cursors))?;
            }
            #[cfg(feature = "program")]
            Target::Server(server) => {
                let set = server.block_on(server.of(updates[0].0).set_cursors(updates));
                set.map_err(|error| Failure::from(&error))?;
            }
        }
        Ok(())
    }

    pub(crate) fn delete_cursor(
        &self,
        log: &LogEntry,
        name: &str,
        expected: Option<Offset>,
    ) -> Result<(), Failure> {
        match self {
            Target::Directory(dir) => {
                let expected = expected.map_or(Expected::Any, Expected::At);
                dir.catalog()?.delete_cursor(log, name, expected).map_err(Directory::rejected)
            }
            #[cfg(feature = "program")]
            Target::Server(server) => server.call(server.of(log).delete_cursor(name, expected)),
        }
    }
}

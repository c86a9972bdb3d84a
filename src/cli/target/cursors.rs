//! The methods of `Target` for what it keeps for its clients: cursors, consumer groups and transactions.

use super::Target;
use super::directory::Directory;
use crate::cli::reporting::failure::Failure;
use crate::cli::system::named_log;
use crate::log::{
    Ballast, Catalog, Change, Cursor, CursorStatus, CursorUpdate, Destination, Expected,
    GroupChange, GroupReader, GroupReset, GroupStatus, GroupSummary, LogEntry, LogError, LogName,
    Offset, ResetOptions, ResetPlan, ResetTo, TransactionChange,
};
use crate::text::transaction_summary::TransactionSummary;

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

/// Lists, describes, resets and deletes the consumer groups of a target.
impl Target {
    pub(crate) fn groups(&self) -> Result<Vec<GroupSummary>, Failure> {
        match self {
            Target::Directory(dir) => dir.read_groups(|catalog, mut reader| {
                Ok(catalog.group_names("").map(|name| reader.summary(name)).collect())
            }),
            #[cfg(feature = "program")]
            Target::Server(server) => server.call(server.client.list_groups()),
        }
    }

    pub(crate) fn group(&self, name: &str) -> Result<GroupStatus, Failure> {
        match self {
            Target::Directory(dir) => dir.read_groups(|_, mut reader| Ok(reader.status(name)?)),
            #[cfg(feature = "program")]
            Target::Server(server) => server.call(server.client.describe_group(name)),
        }
    }

    pub(crate) fn reset_group(
        &self,
        name: &str,
        topic: &LogName,
        options: ResetOptions,
    ) -> Result<GroupReset, Failure> {
        match self {
            Target::Directory(dir) => {
                Ok(dir.reset_group(&*dir.standalone_catalog()?, name, topic, options)?)
            }
            #[cfg(feature = "program")]
            Target::Server(server) => server.call(server.client.reset_group(name, topic, options)),
        }
    }

    pub(crate) fn delete_group(&self, name: &str, force: bool) -> Result<(), Failure> {
        match self {
            Target::Directory(dir) => {
                let logs = dir.standalone_catalog()?.logs_of_group(name).map_err(LogError::from)?;
                let change = Change::Group(name.into(), GroupChange::Delete { logs, force });
                dir.catalog()?.change_cursors(&change)?;
                Ok(())
            }
            #[cfg(feature = "program")]
            Target::Server(server) => server.call(server.client.delete_group(name, force)),
        }
    }

    pub(crate) fn delete_group_offsets(
        &self,
        name: &str,
        topic: &LogName,
        force: bool,
    ) -> Result<(), Failure> {
        match self {
            Target::Directory(dir) => {
                let change = dir.standalone_catalog()?.plan_offset_deletion(name, topic, force);
                dir.catalog()?.change_cursors(&change.map_err(LogError::from)?)?;
                Ok(())
            }
            #[cfg(feature = "program")]
            Target::Server(server) => {
                server.call(server.client.delete_group_offsets(name, topic, force))
            }
        }
    }
}

impl Directory {
    fn read_groups<T>(
        &self,
        read: impl FnOnce(&Catalog, GroupReader<'_>) -> Result<T, LogError>,
    ) -> Result<T, Failure> {
        let catalog = self.standalone_catalog()?;
        let offsets_of = |log: &LogEntry| {
            let reader = self.refreshed(log)?;
            let start = log.eviction.first_retained(reader.first_readable());
            Ok((start..reader.append_offset(), reader.gaps()))
        };
        Ok(read(&catalog, GroupReader::new(&catalog, &offsets_of, &|_| true))?)
    }

    fn reset_group(
        &self,
        catalog: &Catalog,
        name: &str,
        topic: &LogName,
        options: ResetOptions,
    ) -> Result<GroupReset, LogError> {
        let (mut plan, logs) = ResetPlan::begin(catalog, name, topic, options)?;
        for log in logs {
            let reader = self.refreshed(log)?;
            let end = match options.to {
                ResetTo::End => reader.stable_offset(),
                _ => reader.append_offset(),
            };
            let offset = match plan.destination(log, reader.log_start()?..end) {
                Destination::Offset(offset) => offset,
                Destination::Time(timestamp_us) => reader.offset_at_time(timestamp_us)?,
            };
            if !options.dry_run {
                reader.sync_before(offset)?;
            }
            plan.add(log, offset, reader.append_offset(), &reader.gaps());
        }
        let (change, reset) = plan.finish();
        if !options.dry_run {
            self.catalog()?.change_cursors(&change)?;
        }
        Ok(reset)
    }
}

/// Lists and aborts the transactions of a target.
impl Target {
    /// The open transactions that the caller may see, sorted by id; with `all`, also the ids that have none.
    pub(crate) fn transactions(&self, all: bool) -> Result<Vec<TransactionSummary>, Failure> {
        match self {
            Target::Directory(dir) => {
                let catalog = dir.standalone_catalog()?;
                let ids = catalog.transactions_after("");
                let wanted = ids.filter(|(_, state)| all || state.open.is_some());
                Ok(wanted.map(|(id, state)| TransactionSummary::of(&catalog, id, state)).collect())
            }
            #[cfg(feature = "program")]
            Target::Server(server) => server.call(server.client.list_transactions(all)),
        }
    }

    /// Aborts the open transaction of an id, and fences its producer.
    pub(crate) fn abort_transaction(&self, id: &str) -> Result<(), Failure> {
        match self {
            Target::Directory(dir) => {
                dir.standalone_catalog()?;
                let change = Change::Transaction(id.to_owned(), TransactionChange::abort_any());
                // The lock keeps a server out, whose logs wouldn't learn of the abort.
                dir.change(None, |logs| {
                    let file = &logs.catalog().file;
                    // On a full disk, the server's ballast makes room for the change.
                    Ballast::of_catalog(file)
                        .retry_keeping(0, || file.change(change.clone()))
                        .map(drop)
                })
            }
            #[cfg(feature = "program")]
            Target::Server(server) => server.call(server.client.abort_transaction(id)),
        }
    }
}

//! A request to change the catalog, and its results.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::access::{AccessChange, AccessEdit};
use super::baseline::Baselines;
use super::bucket::{BucketState, Eviction};
use super::cursor::{Cursor, CursorUpdate, Expected};
use super::definition::{Definition, DefinitionChange};
use super::entry::LogEntry;
use super::feature::StoredFeature;
use super::members::GENERATION_FLOOR;
use super::settings::{LogSettings, SettingsChange};
use super::successor::Successor;
use super::transaction::{TransactionChange, TransactionState};
use crate::log::transactions::NumberEdit;
use crate::log::types::{CatalogError, LogId, LogName, Offset};

/// A change of the catalog. It names a log by name and id, so that it never reaches a re-created one.
#[derive(Clone, Debug)]
pub(crate) enum Change {
    Create {
        name: LogName,
        id: LogId,
        settings: LogSettings,
        max_logs: u64,
    },
    Configure {
        name: LogName,
        id: LogId,
        change: SettingsChange,
    },
    /// Changes the definition of the topic whose partition 0 this log is.
    Define {
        name: LogName,
        id: LogId,
        change: DefinitionChange,
    },
    Delete {
        name: LogName,
        id: LogId,
    },
    /// Creates a staged log, which has no cursors yet.
    Stage(Box<LogEntry>),
    /// Publishes all staged logs of some topics, with the cursors of these entries.
    Publish(Vec<LogEntry>),
    /// Publishes all staged logs of some topics in place of their `live` logs, unless those have changed. The caller
    /// has to compare the ends of the logs, and keep appends out meanwhile.
    Replace {
        successors: Vec<Successor>,
        live: Vec<LogEntry>,
    },
    /// Drops the mark of a deleted log whose directory is gone.
    Forget(LogId),
    /// Sets cursors atomically: all or none.
    SetCursors(Vec<(LogName, LogId, CursorUpdate)>),
    DeleteCursor {
        name: LogName,
        id: LogId,
        cursor: String,
        expected: Expected,
    },
    /// Stores the state of a consumer group, or removes it.
    SetGroup(String, Option<Arc<[u8]>>),
    /// Replaces the state of a group. It gets `NoSuchGroup` if a forced reset or deletion has overtaken it.
    UpdateGroup(String, Arc<[u8]>),
    /// Applies changes in order: all or none.
    All(Vec<Change>),
    /// Changes the offsets of the group of this name: all or none.
    Group(String, GroupChange),
    /// Changes the state of a transactional id, together with its logs' numbers and its cursors: all or none.
    Transaction(String, TransactionChange),
    /// Drops aborts that the log's file has durably.
    ForgetAborts(LogName, LogId, Vec<u64>),
    /// Replaces the state of the server's bucket.
    SetBucket(Arc<BucketState>),
    /// Replaces the range of a log's evicted records.
    SetEviction(LogName, LogId, Eviction),
    /// Deletes the records of a log below an offset. They have to be durable.
    DeleteRecords(LogName, LogId, Offset),
    /// Resets a log's `swap_end`, since a client has truncated it.
    ForgetSwap(LogName, LogId),
    /// Notes that logs may have this feature from now on, so that an older version doesn't open them.
    Use(StoredFeature),
    /// Replaces the baselines of all logs. Packs have counts from the first such change on.
    SetBaselines(Baselines),
    /// Changes ACL rules or users. Its entries have outcomes of their own, so it never fails as a whole.
    Access(AccessChange),
}

/// The new state of a group's cursor in a log; `None` deletes it.
pub(crate) type OffsetUpdate = (LogName, LogId, Option<CursorUpdate>);

/// A change of a consumer group's offsets. With `force`, its members are removed instead of being an obstacle.
#[derive(Clone, Debug)]
pub(crate) enum GroupChange {
    /// The coordinator sets and marks cursors, or deletes those without an update.
    Commit {
        updates: Vec<OffsetUpdate>,
        /// A member's commit gets `NoSuchGroup` if a forced reset or deletion has overtaken it.
        needs_members: bool,
    },
    /// The last member has gone: removes the members, and renews the cursors' time, from which expiry counts.
    Vacate,
    /// Deletes the offsets of a group without members, if all were set before this Unix time.
    Expire {
        before_us: u64,
    },
    Reset {
        offsets: Vec<(LogName, LogId, Offset)>,
        force: bool,
    },
    Delete {
        logs: Vec<(LogName, LogId)>,
        force: bool,
    },
    /// Deletes offsets in topics that no member consumes. The members stay.
    DeleteUnused {
        logs: Vec<(LogName, LogId)>,
    },
}

/// One result of a change. The rules have been checked, so whoever gets it only has to store it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Edit {
    Create(LogName, LogId, LogSettings),
    /// The new settings of a log. If the log has a definition, that comes with them, without the texts that they have
    /// outdated.
    Configure(LogName, LogSettings, Option<Definition>),
    Define(LogName, Definition),
    /// Removes the log with its cursors, and marks its id as deleted.
    Delete(LogName),
    Stage(Box<LogEntry>),
    /// Replaces a staged log by this published one.
    Publish(Box<LogEntry>),
    /// Like `Delete`, for a staged log beside a live topic. Only the id tells it from the live log of its name.
    Unstage(LogName, LogId),
    /// Deletes all live logs of some topics, and replaces their staged logs by these published ones.
    Replace(Vec<LogEntry>),
    /// Drops the mark of a deleted log.
    Forget(LogId),
    SetCursor(LogName, Cursor),
    DeleteCursor(LogName, String),
    SetGroup(String, Option<Arc<[u8]>>),
    SetTransaction(String, Option<Arc<TransactionState>>),
    Number(LogName, NumberEdit),
    SetBucket(Arc<BucketState>),
    SetEviction(LogName, Eviction),
    DeleteRecords(LogName, Offset),
    ForgetSwap(LogName),
    Use(StoredFeature),
    SetBaselines(Baselines),
    /// The results of one change of rules or users, which take effect together.
    Access(Vec<AccessEdit>),
}

impl Edit {
    /// The id of the log that this edit creates or stages.
    pub(super) fn added_log(&self) -> Option<LogId> {
        match self {
            Edit::Create(_, id, _) => Some(*id),
            Edit::Stage(log) => Some(log.id),
            _ => None,
        }
    }

    /// Whether this edit changes only a cursor, or the members of a group.
    pub(super) const fn is_commit(&self) -> bool {
        matches!(self, Edit::SetCursor(..) | Edit::DeleteCursor(..) | Edit::SetGroup(..))
    }

    /// Names the log of an edit that a round carries, if that edit concerns a single log.
    pub(crate) fn in_log(mut self, name: &LogName) -> Edit {
        if let Edit::SetCursor(log, _)
        | Edit::DeleteCursor(log, _)
        | Edit::Number(log, _)
        | Edit::SetEviction(log, _)
        | Edit::ForgetSwap(log)
        | Edit::DeleteRecords(log, _) = &mut self
        {
            log.clone_from(name);
        }
        self
    }

    /// The log that has to exist before this edit. `None` if the edit creates its log, or concerns no listed log.
    pub(crate) const fn existing_log(&self) -> Option<&LogName> {
        match self {
            Edit::Configure(log, ..)
            | Edit::Define(log, _)
            | Edit::Delete(log)
            | Edit::SetCursor(log, _)
            | Edit::DeleteCursor(log, _)
            | Edit::Number(log, _)
            | Edit::SetEviction(log, _)
            | Edit::ForgetSwap(log)
            | Edit::DeleteRecords(log, _) => Some(log),
            Edit::Create(..)
            | Edit::Forget(_)
            | Edit::Stage(_)
            | Edit::Publish(_)
            | Edit::Unstage(..)
            | Edit::Replace(_)
            | Edit::SetGroup(..)
            | Edit::SetTransaction(..)
            | Edit::Use(_)
            | Edit::SetBaselines(_)
            | Edit::Access(_)
            | Edit::SetBucket(_) => None,
        }
    }
}

impl GroupChange {
    pub(crate) fn parse_name(name: &str) -> Result<String, CatalogError> {
        GroupChange::check_name(name).map(|()| name.to_owned())
    }

    /// A group's name is that of its cursors.
    pub(crate) fn check_name(name: &str) -> Result<(), CatalogError> {
        let reserved = (name == GENERATION_FLOOR).then_some("its name is reserved for proglog");
        match Cursor::flaw_in_name(name).or(reserved) {
            Some(reason) => Err(CatalogError::bad_group(name, reason)),
            None => Ok(()),
        }
    }
}

impl Change {
    /// The cursors that the caller of this change gets back from its `edits`. Only `SetCursors` returns any.
    pub(crate) fn returned_cursors(&self, edits: &[Edit]) -> Vec<Cursor> {
        if !matches!(self, Change::SetCursors(_)) {
            return Vec::new();
        }
        let cursor = |edit: &Edit| match edit {
            Edit::SetCursor(_, cursor) => Some(cursor.clone()),
            _ => None,
        };
        edits.iter().filter_map(cursor).collect()
    }

    /// Rejects what no state of the catalog can make acceptable.
    pub(crate) fn validate(&self) -> Result<(), CatalogError> {
        match self {
            Change::Create { settings, .. } => settings.validate(),
            Change::Configure { name, change, .. } => {
                reject_default(name, "the default log has the settings of its writer's flags")?;
                LogSettings::default().changed(*change).validate()
            }
            Change::Define { name, .. } => {
                reject_default(name, "the default log has no definition")
            }
            Change::Delete { name, .. } => {
                reject_default(name, "the default log can't be deleted, only truncated")
            }
            Change::Forget(_)
            | Change::Stage(_)
            | Change::Publish(_)
            | Change::Replace { .. }
            | Change::ForgetAborts(..)
            | Change::SetBucket(_)
            | Change::Use(_)
            | Change::SetBaselines(_)
            | Change::Access(_)
            | Change::ForgetSwap(..)
            | Change::DeleteRecords(..)
            | Change::SetEviction(..) => Ok(()),
            Change::Transaction(id, _) => Ok(TransactionChange::check_id(id)?),
            Change::All(changes) => changes.iter().try_for_each(Change::validate),
            Change::SetCursors(updates) => {
                let mut seen = BTreeSet::new();
                updates.iter().try_for_each(|(_, id, update)| {
                    match seen.insert((id, &update.name)) {
                        true => update.validate(),
                        false => {
                            Err(CatalogError::bad_cursor(&update.name, "the request sets it twice"))
                        }
                    }
                })
            }
            Change::DeleteCursor { cursor: name, .. } | Change::SetGroup(name, _) => {
                Cursor::check_name(name)
            }
            Change::UpdateGroup(name, _) | Change::Group(name, _) => GroupChange::check_name(name),
        }
    }
}

fn reject_default(name: &LogName, reason: &'static str) -> Result<(), CatalogError> {
    if name.is_default() { Err(CatalogError::bad_log_name(name.as_str(), reason)) } else { Ok(()) }
}

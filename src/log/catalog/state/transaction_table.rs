//! The transactional ids of a catalog, with indexes, so that no request or clock has to look at all of them.

use std::ops::Bound;
use std::sync::Arc;

use rpds::{RedBlackTreeMapSync, RedBlackTreeSetSync};

use crate::log::catalog::transaction::{OpenTransaction, TransactionState};
use crate::log::types::LogName;

/// Upper bounds on the encoding of an id, and of a log or a pending cursor of its transaction, without their text.
const BYTES_PER_ID: u64 = 64;
const BYTES_PER_PART: u64 = 64;

/// The states of all transactional ids.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct TransactionTable {
    states: RedBlackTreeMapSync<String, Arc<TransactionState>>,
    /// The ids that have an open transaction.
    open: RedBlackTreeSetSync<String>,
    /// The other ids, by the time of their last use.
    idle: RedBlackTreeSetSync<(u64, String)>,
    /// The group, the log and the transactional id of each pending cursor.
    pending: RedBlackTreeSetSync<[String; 3]>,
    /// An upper bound on the size of the encoded ids, without their open transactions.
    pub(super) id_bytes: u64,
}

impl TransactionTable {
    pub(super) fn get(&self, id: &str) -> Option<&TransactionState> {
        self.states.get(id).map(|state| &**state)
    }

    pub(super) fn len(&self) -> u64 {
        self.states.size() as u64
    }

    /// An upper bound on the size of the encoded ids, with their open transactions.
    pub(super) fn n_bytes(&self) -> u64 {
        let open = self.open().filter_map(|(_, state)| state.open.as_ref());
        self.id_bytes + open.map(open_bytes).sum::<u64>()
    }

    pub(super) fn after<'a>(
        &'a self,
        after: &str,
    ) -> impl Iterator<Item = (&'a str, &'a TransactionState)> + use<'a> {
        let later = self.states.range((Bound::Excluded(after.to_owned()), Bound::Unbounded));
        later.map(|(id, state)| (&**id, &**state))
    }

    pub(super) fn open(&self) -> impl Iterator<Item = (&str, &TransactionState)> {
        self.open.iter().filter_map(|id| Some((&**id, self.get(id)?)))
    }

    pub(super) fn idle_before(&self, before_us: u64) -> impl Iterator<Item = &str> {
        self.idle.iter().take_while(move |(used_us, _)| *used_us < before_us).map(|(_, id)| &**id)
    }

    /// Whether a group has a pending cursor in this log, or in any log.
    pub(super) fn has_pending(&self, group: &str, log: Option<&LogName>) -> bool {
        if self.pending.is_empty() {
            return false;
        }
        let log = log.map(LogName::as_str);
        let start = [group, log.unwrap_or_default(), ""].map(str::to_owned);
        let first = self.pending.range(start..).next();
        first.is_some_and(|[found, at, _]| found == group && log.is_none_or(|log| at == log))
    }

    /// Replaces or removes the state of an id.
    pub(super) fn put(&mut self, id: &str, state: Option<Arc<TransactionState>>) {
        if let Some(old) = self.states.get(id).cloned() {
            self.id_bytes -= id_bytes(id);
            self.open.remove_mut(id);
            self.idle.remove_mut(&(old.used_us, id.to_owned()));
            for key in pending_keys(id, &old) {
                self.pending.remove_mut(&key);
            }
        }
        let Some(state) = state else {
            self.states.remove_mut(id);
            return;
        };
        self.id_bytes += id_bytes(id);
        match state.open {
            Some(_) => self.open.insert_mut(id.to_owned()),
            None => self.idle.insert_mut((state.used_us, id.to_owned())),
        }
        pending_keys(id, &state).for_each(|key| self.pending.insert_mut(key));
        self.states.insert_mut(id.to_owned(), state);
    }
}

fn pending_keys<'a>(
    id: &'a str,
    state: &'a TransactionState,
) -> impl Iterator<Item = [String; 3]> + 'a {
    let keys = state.open.iter().flat_map(|open| open.cursors.keys());
    keys.map(move |(group, log)| [group, log.as_str(), id].map(str::to_owned))
}

pub(super) const fn id_bytes(id: &str) -> u64 {
    BYTES_PER_ID + id.len() as u64
}

/// An upper bound on the size of an encoded id. A pending cursor counts more than a cursor does, so a commit never
/// grows the catalog.
pub(super) fn state_bytes(id: &str, state: Option<&TransactionState>) -> u64 {
    state.map_or(0, |state| id_bytes(id) + state.open.as_ref().map_or(0, open_bytes))
}

fn open_bytes(open: &OpenTransaction) -> u64 {
    let logs = open.logs.keys().map(|log| log.as_str().len());
    let cursors = open.cursors.iter();
    let cursors =
        cursors.map(|((group, log), it)| group.len() + log.as_str().len() + it.note.len());
    logs.chain(cursors).map(|text_bytes| BYTES_PER_PART + text_bytes as u64).sum()
}

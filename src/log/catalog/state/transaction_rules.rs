//! The rules for transactions. They are the same for a standalone server and for a cluster.
//!
//! Each rule turns a request into edits, which are stored in one step. So the end of a transaction closes its numbers
//! in all logs and sets all its cursors, or does nothing.

use std::sync::Arc;

use super::transaction_table::{id_bytes, state_bytes};
use super::{Catalog, MAX_BYTES, MAX_BYTES_FOR_NEW_NAMES};
use crate::log::catalog::change::{Edit, GroupChange};
use crate::log::catalog::cursor::{CursorUpdate, unix_micros};
use crate::log::catalog::transaction::{
    OpenTransaction, PendingCursor, ProducerEpoch, TransactionChange, TransactionState,
};
use crate::log::transactions::{NumberEdit, TransactionOutcome};
use crate::log::types::{CatalogError, LogId, LogName, Offset, TransactionError};

/// The part of the catalog that transactional ids may take. Some clients make a new id for each transaction.
const MAX_ID_BYTES: u64 = 8 << 20;

type Edits = Result<Vec<Edit>, CatalogError>;

impl Catalog {
    /// The results of a change of a transactional id. A retry has none.
    pub(crate) fn edits_of_transaction(&self, id: &str, change: &TransactionChange) -> Edits {
        TransactionChange::check_id(id)?;

        let edits = match change {
            TransactionChange::Init { timeout_ms, named, new_producer_id, max_timeout_ms } => {
                if !(1..=*max_timeout_ms).contains(timeout_ms) {
                    return Err(TransactionError::BadTimeout { max_ms: *max_timeout_ms }.into());
                }
                match self.transaction(id) {
                    Some(old) => self.restart(id, old, *named, *timeout_ms, *new_producer_id)?,
                    None => self.add_id(id, *timeout_ms, *new_producer_id, *max_timeout_ms)?,
                }
            }
            TransactionChange::Join { producer, logs } => self.join(id, *producer, logs)?,
            TransactionChange::SetCursors { producer, group, cursors, needs_members } => {
                self.add_cursors(id, *producer, group, cursors, *needs_members)?
            }
            TransactionChange::End { producer, outcome } => self.end(id, *producer, *outcome)?,
            TransactionChange::Abort { started_us, new_producer_id } => {
                self.abort(id, *started_us, *new_producer_id)?
            }
            TransactionChange::Expire { before_us } => {
                let is_idle = |it: &TransactionState| it.open.is_none() && it.used_us < *before_us;
                let expires = self.transaction(id).is_some_and(is_idle);
                Vec::from_iter(expires.then(|| Edit::SetTransaction(id.to_owned(), None)))
            }
        };

        if cfg!(debug_assertions) {
            edits.iter().for_each(|edit| self.assert_atomic(change, edit, &edits));
        }
        Ok(edits)
    }

    /// Asserts that one of the `edits` of a change lets no transaction take effect in part.
    fn assert_atomic(&self, change: &TransactionChange, edit: &Edit, edits: &[Edit]) {
        let outcome = match change {
            TransactionChange::End { outcome, .. } => Some(*outcome),
            _ => None,
        };
        if let Edit::SetCursor(..) = edit {
            debug_assert_eq!(
                outcome,
                Some(TransactionOutcome::Commit),
                "a group would skip records whose results aren't committed"
            );
        }
        let Edit::SetTransaction(id, new) = edit else { return };
        let Some(TransactionState { producer, open: Some(open), .. }) = self.transaction(id) else {
            return;
        };
        let keeps_producer = new.as_ref().is_some_and(|new| new.producer == *producer);
        if new.as_ref().is_some_and(|new| new.open.is_some()) {
            debug_assert!(keeps_producer, "a producer would commit the records of its predecessor");
            return;
        }
        let closed =
            edits.iter().filter(|it| matches!(it, Edit::Number(_, NumberEdit::Close { .. })));
        debug_assert_eq!(closed.count(), open.logs.len(), "readers would wait forever");
        debug_assert!(
            outcome.is_some() || !keeps_producer,
            "a producer would commit the rest of an aborted transaction"
        );
    }

    /// Adds an id. If the ids have no room left, it replaces those that have been idle for the longest time.
    fn add_id(&self, id: &str, timeout_ms: u32, producer_id: i64, max_timeout_ms: u32) -> Edits {
        let mut edits = Vec::new();
        let mut removed_bytes = 0;
        // A producer may still repeat the end of its last transaction, until the longest timeout has passed.
        let idle_since_us = unix_micros().saturating_sub(u64::from(max_timeout_ms) * 1000);
        let mut idle = self.idle_ids(idle_since_us);
        while self.transactions.id_bytes + id_bytes(id) - removed_bytes > MAX_ID_BYTES {
            let oldest = idle.next().ok_or(TransactionError::TooManyIds)?;
            removed_bytes += id_bytes(oldest);
            edits.push(Edit::SetTransaction(oldest.to_owned(), None));
        }
        self.check_size(id_bytes(id), removed_bytes, MAX_BYTES_FOR_NEW_NAMES)?;
        let state = TransactionState {
            producer: ProducerEpoch { id: producer_id, epoch: 0 },
            previous: None,
            timeout_ms,
            last_outcome: None,
            used_us: 0,
            open: None,
        };
        edits.push(store(id, state));
        Ok(edits)
    }

    /// Gives a known id its next epoch. A producer that names an older epoch is fenced, unless it only retries, or
    /// only a timeout has fenced it.
    fn restart(
        &self,
        id: &str,
        old: &TransactionState,
        named: Option<ProducerEpoch>,
        timeout_ms: u32,
        new_producer_id: i64,
    ) -> Edits {
        if named.is_some_and(|named| named != old.producer && !old.has_timed_out(named)) {
            let is_retry = named == old.previous;
            return if is_retry { Ok(Vec::new()) } else { Err(TransactionError::Fenced.into()) };
        }
        let (mut edits, state) = self.close(old, TransactionOutcome::Abort)?;
        let producer = old.producer.successor(new_producer_id);
        let previous = named.or(old.retired_producer());
        edits.push(store(
            id,
            TransactionState { producer, previous, timeout_ms, last_outcome: None, ..state },
        ));
        Ok(edits)
    }

    fn join(&self, id: &str, producer: ProducerEpoch, logs: &[(LogName, LogId, Offset)]) -> Edits {
        let old = self.check_producer(id, producer)?;
        let mut state = old.clone();
        let open = state.open.get_or_insert_with(|| OpenTransaction {
            started_us: time_after(old.used_us),
            ..OpenTransaction::default()
        });
        let mut edits = Vec::new();
        for (name, log_id, end) in logs {
            if name.is_default() {
                return Err(TransactionError::DefaultLog.into());
            }
            let number = self.find(name, Some(*log_id))?.numbers.next();
            if !open.logs.contains_key(name) {
                open.logs.insert(name.clone(), (*log_id, number));
                edits.push(Edit::Number(name.clone(), NumberEdit::Join { number, end: *end }));
            }
        }
        edits.extend(self.grow(id, old, state, MAX_BYTES)?);
        Ok(edits)
    }

    fn add_cursors(
        &self,
        id: &str,
        producer: ProducerEpoch,
        group: &str,
        cursors: &[(LogName, PendingCursor)],
        needs_members: bool,
    ) -> Edits {
        let old = self.check_producer(id, producer)?;
        let mut state = old.clone();
        let open = state.open.as_mut().ok_or(TransactionError::NotOpen)?;
        GroupChange::check_name(group)?;
        if needs_members && !self.has_members(group) {
            return Err(CatalogError::NoSuchGroup { name: group.to_owned() });
        }
        for (log, cursor) in cursors {
            self.find(log, Some(cursor.id))?;
            update_of(group, cursor).validate()?;
            open.cursors.insert((group.to_owned(), log.clone()), cursor.clone());
        }
        Ok(Vec::from_iter(self.grow(id, old, state, self.max_bytes_for(group))?))
    }

    /// The edit that stores a state with more logs or cursors, if the catalog has room. `None` if nothing is new.
    fn grow(
        &self,
        id: &str,
        old: &TransactionState,
        state: TransactionState,
        max_bytes: u64,
    ) -> Result<Option<Edit>, CatalogError> {
        self.check_size(state_bytes(id, Some(&state)), state_bytes(id, Some(old)), max_bytes)?;
        Ok((state != *old).then(|| store(id, state)))
    }

    fn end(&self, id: &str, producer: ProducerEpoch, outcome: TransactionOutcome) -> Edits {
        // A timeout fences a producer only so that it can't commit the rest of its transaction. Once it aborts, it gets
        // its epoch back, because the response has no field for a new one.
        if outcome == TransactionOutcome::Abort
            && let Some(old) = self.transaction(id)
            && old.has_timed_out(producer)
        {
            let state =
                TransactionState { producer, previous: Some(old.next_mark()), ..old.clone() };
            return Ok(vec![store(id, state)]);
        }
        let old = self.check_producer(id, producer)?;
        if old.open.is_none() {
            let is_retry = old.last_outcome == Some(outcome);
            return if is_retry { Ok(Vec::new()) } else { Err(TransactionError::NotOpen.into()) };
        }
        let (mut edits, state) = self.close(old, outcome)?;
        edits.push(store(id, state));
        Ok(edits)
    }

    fn abort(&self, id: &str, started_us: Option<u64>, new_producer_id: i64) -> Edits {
        let old = self.transaction(id);
        let found_us = old.and_then(|old| old.open.as_ref()).map(|open| open.started_us);
        if started_us.is_some() && started_us != found_us {
            return Ok(Vec::new());
        }
        let old = old.ok_or_else(|| TransactionError::NoSuchId { id: id.to_owned() })?;
        found_us.ok_or_else(|| TransactionError::NothingOpen { id: id.to_owned() })?;
        let (mut edits, state) = self.close(old, TransactionOutcome::Abort)?;
        let producer = old.producer.successor(new_producer_id);
        let is_timeout = started_us.is_some();
        let previous = if is_timeout { Some(old.next_mark()) } else { old.retired_producer() };
        edits.push(store(id, TransactionState { producer, previous, ..state }));
        Ok(edits)
    }

    /// The edits of logs and cursors that end the open transaction, if there is one, and the state afterwards. No size
    /// is checked, so that a full catalog never keeps a transaction from ending.
    fn close(
        &self,
        old: &TransactionState,
        outcome: TransactionOutcome,
    ) -> Result<(Vec<Edit>, TransactionState), CatalogError> {
        let state = TransactionState { last_outcome: Some(outcome), open: None, ..*old };
        let Some(open) = &old.open else { return Ok((Vec::new(), state)) };
        let mut edits = Vec::from_iter(open.logs.iter().map(|(name, (_, number))| {
            Edit::Number(name.clone(), NumberEdit::Close { number: *number, outcome })
        }));
        if outcome == TransactionOutcome::Commit {
            for ((group, name), pending) in &open.cursors {
                let current = self.find(name, Some(pending.id))?.cursor(group);
                let mut cursor = update_of(group, pending).apply(current)?;
                cursor.is_group = true;
                edits.push(Edit::SetCursor(name.clone(), cursor));
            }
        }
        Ok((edits, state))
    }
}

fn update_of(group: &str, pending: &PendingCursor) -> CursorUpdate {
    CursorUpdate { note: Some(pending.note.clone()), ..CursorUpdate::new(group, pending.offset) }
}

/// The edit that stores a state, and notes that the id was used.
fn store(id: &str, state: TransactionState) -> Edit {
    let state = TransactionState { used_us: time_after(state.used_us), ..state };
    Edit::SetTransaction(id.to_owned(), Some(Arc::new(state)))
}

/// The present Unix time, but later than `before_us` even if the clock was set back. So the times of an id ascend.
fn time_after(before_us: u64) -> u64 {
    unix_micros().max(before_us.saturating_add(1))
}

#[cfg(test)]
mod tests;

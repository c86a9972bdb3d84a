//! Lookups of a catalog's transactions, and changes to which no rule applies.

use std::sync::Arc;

use super::Catalog;
use super::transaction_table::state_bytes;
use crate::log::catalog::transaction::{ProducerEpoch, TransactionState};
use crate::log::transactions::{NumberEdit, Numbers};
use crate::log::types::{CatalogError, LogId, LogName, TransactionError};

impl Catalog {
    pub(crate) fn transaction(&self, id: &str) -> Option<&TransactionState> {
        self.transactions.get(id)
    }

    /// The transactional ids that are greater than `after`, sorted.
    pub(crate) fn transactions_after<'a>(
        &'a self,
        after: &str,
    ) -> impl Iterator<Item = (&'a str, &'a TransactionState)> + use<'a> {
        self.transactions.after(after)
    }

    /// The ids that have an open transaction, sorted.
    pub(crate) fn open_transactions(&self) -> impl Iterator<Item = (&str, &TransactionState)> {
        self.transactions.open()
    }

    pub(crate) fn n_transactional_ids(&self) -> u64 {
        self.transactions.len()
    }

    /// Whether a producer has used a transactional id in this directory. The ids that a backup has copied don't count.
    pub(crate) fn has_own_transactional_ids(&self) -> bool {
        self.transactions_after("").any(|(_, state)| !state.producer.is_retired())
    }

    /// The ids without an open transaction that were last used before this Unix time, the longest idle one first.
    pub(crate) fn idle_ids(&self, before_us: u64) -> impl Iterator<Item = &str> {
        self.transactions.idle_before(before_us)
    }

    /// The state of an id, unless the producer isn't its current instance.
    pub(crate) fn check_producer(
        &self,
        id: &str,
        producer: ProducerEpoch,
    ) -> Result<&TransactionState, CatalogError> {
        let knows = |state: &&TransactionState| {
            state.producer.id == producer.id
                || state.retired_producer() == Some(ProducerEpoch::retired(producer.id))
        };
        match self.transaction(id).filter(knows) {
            Some(state) if state.producer == producer => Ok(state),
            Some(_) => Err(TransactionError::Fenced.into()),
            None => Err(TransactionError::UnknownProducer.into()),
        }
    }

    /// Whether a timeout has fenced this producer, and no other one has started with its id since.
    pub(crate) fn has_timed_out(&self, id: &str, producer: ProducerEpoch) -> bool {
        self.transaction(id).is_some_and(|state| state.has_timed_out(producer))
    }

    /// The number that a producer's open transaction has in a log.
    pub(crate) fn number_in(
        &self,
        id: &str,
        producer: ProducerEpoch,
        log: &LogName,
        log_id: LogId,
    ) -> Result<u64, CatalogError> {
        let open = self.check_producer(id, producer)?.open.as_ref();
        match open.and_then(|open| open.logs.get(log)) {
            Some((joined, number)) if *joined == log_id => Ok(*number),
            _ => Err(TransactionError::NotOpen.into()),
        }
    }

    pub(crate) fn has_pending_cursor(&self, group: &str, log: &LogName) -> bool {
        self.transactions.has_pending(group, Some(log))
    }

    pub(crate) fn has_pending_cursors(&self, group: &str) -> bool {
        self.transactions.has_pending(group, None)
    }

    /// Makes this copy drop a log's aborts whenever its numbers change. A leader's decider never learns that they were
    /// saved, so they would pile up in its copy.
    pub(crate) const fn forget_all_aborts(&mut self) {
        self.discards_aborts = true;
    }

    pub(in crate::log) fn put_transaction(
        &mut self,
        id: &str,
        state: Option<Arc<TransactionState>>,
    ) {
        self.n_bytes += state_bytes(id, state.as_deref());
        self.n_bytes -= state_bytes(id, self.transaction(id));
        self.transactions.put(id, state);
    }

    /// Gives a catalog without transactional ids those of another one. They are shared, not copied.
    pub(super) fn with_transactions_of(mut self, other: &Catalog) -> Catalog {
        self.transactions = other.transactions.clone();
        self.n_bytes += self.transactions.n_bytes();
        self
    }

    pub(in crate::log) fn put_numbers(&mut self, name: &LogName, numbers: Numbers) {
        if let Some(log) = self.logs.get_mut(name) {
            log.numbers = numbers;
        }
    }

    pub(super) fn edit_numbers(&mut self, name: &LogName, edit: &NumberEdit) {
        let Some(log) = self.logs.get_mut(name) else { return };
        log.numbers.apply(edit);
        if self.discards_aborts {
            log.numbers = log.numbers.without_aborts();
        }
    }

    /// Takes a deleted log and its pending cursors out of their transactions, which can still commit.
    pub(super) fn leave_transactions(&mut self, name: &LogName) {
        let changed = Vec::from_iter(self.open_transactions().filter_map(|(id, state)| {
            let open = state.open.as_ref()?;
            let has_log =
                open.logs.contains_key(name) || open.cursors.keys().any(|(_, log)| log == name);
            has_log.then(|| (id.to_owned(), state.clone()))
        }));
        for (id, mut state) in changed {
            if let Some(open) = &mut state.open {
                open.logs.remove(name);
                open.cursors.retain(|(_, log), _| log != name);
            }
            self.put_transaction(&id, Some(Arc::new(state)));
        }
    }
}

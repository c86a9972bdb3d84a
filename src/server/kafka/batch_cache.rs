//! Keeps the newest stored batches as their producers have compressed them. A consumer that keeps up gets those
//! again, so its fetches neither read the log nor compress.
//!
//! Nothing is ever invalidated. A batch is filed under the [`Revision`] that its log had before the append, and a fetch
//! looks under the revision that the log has now. After anything that may have changed records, the older batches are
//! thus out of reach, until newer ones push them out.
//!
//! A batch of a transaction enters the cache before its outcome is known. It keeps the transaction's number, by which a
//! fetch asks the log whether it has committed.
//!
//! An append wakes waiting fetches before its outcome is known here. So a batch is *expected* from before its append
//! until that outcome has arrived, and a fetch can wait for it. A task of its own receives the outcome, because the
//! producer's connection may be stuck or gone.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use tokio::sync::Notify;

use crate::locks::Mutex;
use crate::log::{BatchCodec, Offset, Revision};
use crate::service::{LogHandle, PendingAppend, Receipt, ServiceError};
use crate::wire::kafka::fetched::Batches;
use crate::wire::kafka::resendable::Resendable;

/// The most memory of the cache, for all topics together.
const MAX_BYTES: usize = 16 << 20;

/// The part of that memory which expected batches may take. They pile up while a disk stalls.
const MAX_EXPECTED_BYTES: usize = MAX_BYTES / 2;

/// An upper bound on the memory of an entry apart from the bytes of its batch.
const BYTES_PER_ENTRY: usize = 320;

/// The batches of one revision of a log that have one codec.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Series(Revision, u8);

impl Series {
    /// The series in which a log's batches are now. `None` if the log isn't open, or if its topic has `LogAppendTime`,
    /// which replaces the timestamps that the producers have compressed.
    pub(super) fn of(log: &LogHandle, codec: BatchCodec) -> Option<Series> {
        let revision = log.revision().filter(|_| !log.time_rules().is_append_time)?;
        Some(Series(revision, codec as u8))
    }
}

/// A place in a series.
pub(super) type Key = (Series, Offset);

/// A batch in the cache.
#[derive(Clone, Debug)]
pub(super) struct Cached {
    pub(super) batch: Arc<Batches>,
    /// The number of its transaction in its log, or 0 if it belongs to none.
    pub(super) transaction: u64,
}

/// What the cache has at an offset.
pub(super) enum Lookup {
    /// The batch that begins there.
    Hit(Cached),
    /// The outcome of an append is still to come, and its batch may begin there.
    Expected,
    /// No batch begins there. The next one that is cached begins at this offset, if there is one.
    Miss(Option<Offset>),
}

#[derive(Debug, Default)]
pub(super) struct BatchCache {
    state: Mutex<State>,
    /// Notified whenever a batch ceases to be expected.
    settled: Notify,
}

#[derive(Debug, Default)]
struct State {
    batches: BTreeMap<Key, Cached>,
    /// The key and the memory of each batch, the oldest first.
    order: VecDeque<(Key, usize)>,
    n_bytes: usize,
    /// For each expected batch, the lowest offset at which it can begin, and a number that tells it from others.
    expected: BTreeSet<(Key, u64)>,
    n_expected_bytes: usize,
    next_number: u64,
}

/// Makes a batch expected until this is dropped.
struct Expectation {
    cache: Arc<BatchCache>,
    id: (Key, u64),
    n_bytes: usize,
}

impl Drop for Expectation {
    fn drop(&mut self) {
        let mut state = self.cache.state.lock();
        state.expected.remove(&self.id);
        state.n_expected_bytes -= self.n_bytes;
        drop(state);
        self.cache.settled.notify_waiters();
    }
}

impl BatchCache {
    /// Runs `submit`, which hands the records of `batch` to the log, and keeps the batch if they are appended. That
    /// happens before the returned append completes.
    pub(super) async fn keep(
        self: &Arc<Self>,
        log: &LogHandle,
        batch: Option<Resendable>,
        transaction: u64,
        submit: impl Future<Output = Result<PendingAppend, ServiceError>>,
    ) -> Result<PendingAppend, ServiceError> {
        let expected = batch.and_then(|batch| {
            let series = Series::of(log, batch.codec)?;
            Some((self.expect((series, log.append_offset()), batch.memory_bytes())?, series, batch))
        });
        let Some((expectation, series, batch)) = expected else { return submit.await };
        let pending = submit.await?;
        let (answer, forwarded) = PendingAppend::new();
        let log = log.clone();
        tokio::spawn(async move {
            let receipt = pending.receipt().await;
            // The log has only the first attempt of a duplicate. And it applies the topic's rules for timestamps during
            // the append, by when they may have changed.
            if let Ok(Receipt { appended, is_duplicate: false }) = receipt
                && !log.time_rules().is_append_time
            {
                let key = (series, appended.first_offset);
                let batch = batch.at(appended.first_offset);
                expectation.cache.state.lock().insert(key, batch, transaction);
            }
            drop(expectation);
            answer.give_receipt(receipt);
        });
        Ok(forwarded)
    }

    /// Returns `None` if there is no room for a batch of `n_bytes`.
    fn expect(self: &Arc<Self>, lowest: Key, n_bytes: usize) -> Option<Expectation> {
        let mut state = self.state.lock();
        if state.n_expected_bytes + n_bytes > MAX_EXPECTED_BYTES {
            return None;
        }
        state.make_room(n_bytes);
        state.n_expected_bytes += n_bytes;
        let id = (lowest, state.next_number);
        state.next_number += 1;
        state.expected.insert(id);
        Some(Expectation { cache: Arc::clone(self), id, n_bytes })
    }

    pub(super) fn look_up(&self, key: Key) -> Lookup {
        let (series, offset) = key;
        let state = self.state.lock();
        let mut expected = state.expected.range(((series, Offset(0)), 0)..=(key, u64::MAX));
        match state.batches.range(key..=(series, Offset(u64::MAX))).next() {
            Some(((_, first), batch)) if *first == offset => Lookup::Hit(batch.clone()),
            _ if expected.next().is_some() => Lookup::Expected,
            later => Lookup::Miss(later.map(|((_, first), _)| *first)),
        }
    }

    /// Waits until no batch is expected at this key any more.
    pub(super) async fn wait_for(&self, key: Key) {
        loop {
            let settled = self.settled.notified();
            if !matches!(self.look_up(key), Lookup::Expected) {
                return;
            }
            settled.await;
        }
    }
}

impl State {
    fn make_room(&mut self, n_bytes: usize) {
        while self.n_bytes + self.n_expected_bytes + n_bytes > MAX_BYTES
            && let Some((oldest, freed_bytes)) = self.order.pop_front()
        {
            self.batches.remove(&oldest);
            self.n_bytes -= freed_bytes;
        }
    }

    fn insert(&mut self, key: Key, batch: Batches, transaction: u64) {
        let n_bytes = batch.bytes.capacity() + BYTES_PER_ENTRY;
        self.make_room(n_bytes);
        self.batches.insert(key, Cached { batch: Arc::new(batch), transaction });
        self.order.push_back((key, n_bytes));
        self.n_bytes += n_bytes;
    }
}

#[cfg(test)]
mod tests;

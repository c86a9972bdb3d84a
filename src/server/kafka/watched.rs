//! Remembers the partitions that a connection fetches, between its requests.
//!
//! A consumer names the same partitions in every fetch, and most of them usually have no new records. So each partition
//! has an entry that keeps its log and its waiter, which is a future that completes when the log's stable offset grows.
//! An unchanged partition then needs neither a lookup nor a new waiter.
//!
//! Invariants
//! - Permissions and leadership are checked for each request. When the catalog has changed, all entries are checked
//!   against it, so that a deleted log isn't served.
//! - There are at most three times as many entries as the last request had partitions. Between requests the entries
//!   count towards a memory budget, and they are dropped if that budget has no room.

use std::collections::HashMap;
use std::future::pending;
use std::sync::{Arc, Weak};

use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;

use super::call::{Call, partition_entry};
use crate::log::{Catalog, LogId, Offset};
use crate::server::admission::Need;
use crate::server::limits::byte_budget::{ByteBudget, Reservation};
use crate::service::{LogHandle, ServiceError};
use crate::wire::kafka::error_code::Failure;
use crate::wire::kafka::reader::Topics;
use crate::wire::kafka::request::FetchPartition;

/// An estimate of the memory of an entry, with its handle, its waiter and its topic's name.
const BYTES_PER_ENTRY: usize = 2 << 10;

/// The index of an entry in [`Watched::entries`], and the entry's log.
pub(super) type WatchedLog = (usize, LogHandle);

/// A future that returns the index of its entry once the log has a record at the awaited offset.
type Waiter = BoxFuture<'static, Result<usize, ServiceError>>;

#[derive(Default)]
pub(super) struct Watched {
    /// The index of each entry, by topic and partition.
    numbers: HashMap<String, HashMap<i32, usize>>,
    entries: Vec<WatchedEntry>,
    waiters: FuturesUnordered<Waiter>,
    /// The catalog against which the entries were last checked.
    catalog: Weak<Catalog>,
    memory: Reservation,
    /// This outlasts the entries, since it isn't merely a cache.
    pub(super) order: ReadOrder,
}

struct WatchedEntry {
    log: LogHandle,
    /// The offset that the entry's waiter waits for, if there is a waiter. It may stem from an earlier fetch. The log
    /// has already reached this offset, so a fetch that wants a lower one needn't wait.
    armed: Option<Offset>,
    /// The offset that the current fetch waits for.
    wanted: Option<Offset>,
}

impl Watched {
    /// Returns the logs of all partitions of a request, in its order. Only partitions without an entry are looked up.
    pub(super) async fn resolve(
        &mut self,
        call: &Call<'_>,
        topics: &Topics<FetchPartition>,
    ) -> Vec<Result<WatchedLog, Failure>> {
        let n_partitions = topics.iter().map(|(_, partitions)| partitions.len()).sum();
        self.drop_if_stale(call, n_partitions);

        let mut logs = Vec::with_capacity(n_partitions);
        let mut missing = Vec::new();
        for (name, partitions) in topics {
            let numbers = match self.numbers.get(name) {
                Some(numbers) if call.led_topic(name, Need::Read).is_ok() => Some(numbers),
                _ => None,
            };
            let mut unknown = Vec::new();
            for FetchPartition { index, .. } in partitions {
                let number = numbers.and_then(|numbers| numbers.get(index));
                if number.is_none() {
                    unknown.push((logs.len(), *index));
                }
                logs.push(number.map(|&number| Ok((number, self.entries[number].log.clone()))));
            }
            if !unknown.is_empty() {
                missing.push((name.clone(), unknown));
            }
        }

        let mut found =
            call.consumed_partitions(&missing, Need::Read, |&(_, index)| index).await.into_iter();
        for (name, unknown) in &missing {
            for (&(position, index), log) in unknown.iter().zip(found.by_ref()) {
                logs[position] = Some(log.map(|log| self.insert(name, index, log)));
            }
        }
        logs.into_iter().flatten().collect()
    }

    fn insert(&mut self, topic: &str, index: i32, log: LogHandle) -> WatchedLog {
        let numbers = self.numbers.entry(topic.to_owned()).or_default();
        let number = *numbers.entry(index).or_insert_with(|| {
            self.entries.push(WatchedEntry { log, armed: None, wanted: None });
            self.entries.len() - 1
        });
        (number, self.entries[number].log.clone())
    }

    /// Drops all entries if the log of any entry was deleted, or if the request has fewer than half as many partitions
    /// as there are entries.
    fn drop_if_stale(&mut self, call: &Call<'_>, n_partitions: usize) {
        let catalog = call.set.backend.cached_catalog();
        let is_current = |catalog: &Arc<Catalog>| {
            Arc::as_ptr(catalog) == self.catalog.as_ptr() || self.agrees_with(call, catalog)
        };
        if self.entries.len() > 2 * n_partitions || !catalog.as_ref().is_some_and(is_current) {
            self.drop_entries();
        }
        self.catalog = catalog.as_ref().map(Arc::downgrade).unwrap_or_default();
    }

    fn agrees_with(&self, call: &Call<'_>, catalog: &Catalog) -> bool {
        self.numbers.iter().all(|(topic, numbers)| {
            let Ok(topic) = call.topic_name(topic) else { return false };
            numbers.iter().all(|(&index, &number)| {
                let id = partition_entry(catalog, &topic, index).map(|entry| entry.id);
                id == Some(self.entries[number].log.id)
            })
        })
    }

    /// Waits until the log of one of these entries has a record at the given offset. No offset may be greater than its
    /// log's stable offset.
    pub(super) async fn wait_for_any(
        &mut self,
        awaited: &[(usize, Offset)],
    ) -> Result<(), ServiceError> {
        self.entries.iter_mut().for_each(|entry| entry.wanted = None);
        for &(number, offset) in awaited {
            self.entries[number].wanted = Some(offset);
            match self.entries[number].armed {
                Some(armed) if armed > offset => return Ok(()),
                Some(_) => {}
                None => self.arm(number, offset),
            }
        }
        while let Some(woken) = self.waiters.next().await {
            // An entry whose waiter has failed would never wake a fetch again. Clearing `numbers` makes `keep_within`
            // drop all entries.
            let number = woken.inspect_err(|_| self.numbers.clear())?;
            let entry = &mut self.entries[number];
            match (entry.armed.take(), entry.wanted) {
                (Some(armed), Some(wanted)) if armed < wanted => self.arm(number, wanted),
                (_, Some(_)) => return Ok(()),
                (_, None) => {}
            }
        }
        pending().await
    }

    fn arm(&mut self, number: usize, offset: Offset) {
        let entry = &mut self.entries[number];
        entry.armed = Some(offset);
        let log = entry.log.clone();
        self.waiters.push(Box::pin(async move { log.wait_for(offset).await.map(|()| number) }));
    }

    /// Ends a request. The entries are kept for the next one, unless a waiter has failed or the budget has no room.
    pub(super) fn keep_within(&mut self, budget: &ByteBudget) {
        let fits = budget.resize_exactly(&mut self.memory, self.entries.len() * BYTES_PER_ENTRY);
        if !fits || self.numbers.is_empty() {
            self.drop_entries();
        }
    }

    fn drop_entries(&mut self) {
        *self = Watched { order: std::mem::take(&mut self.order), ..Watched::default() };
    }
}

// Decides in which order a fetch reads its partitions, so that a backlog in one doesn't starve the others.
//
// A response has room for only so many records, and some clients always name their partitions in the same order. So a
// connection remembers the logs that were passed over, and its next fetches read those first.

/// How many more logs may wait than a request has partitions. A client needn't name all of its partitions each time.
const N_SPARE: usize = 1024;

/// The logs that wait for their turn on one connection.
#[derive(Default)]
pub(super) struct ReadOrder {
    /// The number of the response that first passed each log over.
    waiting_since: HashMap<LogId, u64>,
    n_responses: u64,
}

impl ReadOrder {
    /// The key by which partitions are sorted. The log that has waited longest has the lowest one.
    pub(super) fn rank(&self, log: LogId) -> u64 {
        self.waiting_since.get(&log).copied().unwrap_or(u64::MAX)
    }

    /// Notes that a response to a request for `n_partitions` is sent.
    pub(super) fn note_response(
        &mut self,
        n_partitions: usize,
        served: &[LogId],
        passed_over: &[LogId],
    ) {
        // Logs that the client no longer fetches would otherwise pile up.
        if self.waiting_since.len() > n_partitions + N_SPARE {
            self.waiting_since = HashMap::new();
        }
        self.n_responses += 1;
        for log in served {
            self.waiting_since.remove(log);
        }
        for log in passed_over {
            self.waiting_since.entry(*log).or_insert(self.n_responses);
        }
    }
}

//! The partitions that a connection fetches, kept between its requests, so that an unchanged one needs neither a lookup
//! nor a new waiter.
//!
//! Invariants
//! - Permissions and leadership aren't cached, and each log is checked against a catalog that has changed.
//! - There are at most three times as many entries as the last request had partitions. Between requests they count
//!   towards a budget, and are dropped if that has no room.

use std::collections::HashMap;
use std::future::pending;
use std::sync::{Arc, Weak};

use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;

use super::call::{Call, partition_entry};
use super::protocol::error_code::Failure;
use super::protocol::reader::Topics;
use super::protocol::request::FetchPartition;
use crate::log::{Catalog, Offset};
use crate::server::admission::Action;
use crate::server::limits::byte_budget::{ByteBudget, Reservation};
use crate::service::{LogHandle, ServiceError};

/// An estimate of the memory of an entry, with its handle, its waiter and its topic's name.
const BYTES_PER_ENTRY: usize = 2 << 10;

/// The number of an entry, and its log.
pub(super) type WatchedLog = (usize, LogHandle);

/// Ends with the number of its entry, once the log has the offset that it waits for.
type Waiter = BoxFuture<'static, Result<usize, ServiceError>>;

#[derive(Default)]
pub(super) struct Watched {
    /// The number of each entry, by topic and partition.
    numbers: HashMap<String, HashMap<i32, usize>>,
    entries: Vec<Entry>,
    waiters: FuturesUnordered<Waiter>,
    /// The catalog that the entries agree with.
    catalog: Weak<Catalog>,
    memory: Reservation,
}

struct Entry {
    log: LogHandle,
    /// The offset that its waiter waits for, if it has one. The log has all offsets below it.
    armed: Option<Offset>,
    /// The offset that the current fetch waits for.
    wanted: Option<Offset>,
}

impl Watched {
    /// The logs of all partitions of a request, in its order.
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
            let numbers = self.numbers.get(name);
            let numbers = numbers.filter(|_| call.led_topic(name, Action::Consume).is_ok());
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
        let mut found = call.consumed_partitions(&missing, |&(_, index)| index).await.into_iter();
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
            self.entries.push(Entry { log, armed: None, wanted: None });
            self.entries.len() - 1
        });
        (number, self.entries[number].log.clone())
    }

    /// Drops all entries if one's log was deleted, or if the request needs fewer than half of them.
    fn drop_if_stale(&mut self, call: &Call<'_>, n_partitions: usize) {
        let catalog = call.set.backend.cached_catalog();
        let is_current = |catalog: &Arc<Catalog>| {
            Arc::as_ptr(catalog) == self.catalog.as_ptr() || self.agrees_with(call, catalog)
        };
        if self.entries.len() > 2 * n_partitions || !catalog.as_ref().is_some_and(is_current) {
            *self = Watched::default();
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

    /// Waits until one of these entries has its offset, which must not be past its log's next one.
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
            // The entry of a failed waiter would never wake a fetch again, so `keep_within` drops all.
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

    /// Ends a request: keeps the entries for the next one, if no waiter has failed and the budget has room.
    pub(super) fn keep_within(&mut self, budget: &ByteBudget) {
        let n_bytes = self.entries.len() * BYTES_PER_ENTRY;
        // A budget grants less than was asked for, if that is more than it has in all.
        let fits =
            budget.resize(&mut self.memory, n_bytes).is_ok() && self.memory.n_bytes() == n_bytes;
        if !fits || self.numbers.is_empty() {
            *self = Watched::default();
        }
    }
}

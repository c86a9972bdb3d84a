//! The locks of transactional ids, and the connections that have used each id.
//!
//! Invariant: the table has at most about twice as many entries as there are ids in the catalog and requests in flight.

use std::collections::HashMap;
use std::sync::Arc;

use tokio::sync::OwnedMutexGuard;

use crate::locks::Mutex;
use crate::log::{Catalog, TransactionChange};

/// A table with fewer entries is never swept.
const MIN_SWEPT_ENTRIES: usize = 256;

#[derive(Debug, Default)]
pub(super) struct IdTable(Mutex<Entries>);

#[derive(Debug, Default)]
struct Entries {
    by_id: HashMap<String, Arc<tokio::sync::Mutex<Connections>>>,
    /// The number of entries that the last sweep has left.
    n_kept: usize,
}

/// The newest connection that has sent each API for one id.
#[derive(Debug, Default)]
pub(super) struct Connections {
    term: u64,
    newest: Vec<(i16, u64)>,
}

impl IdTable {
    /// Waits for the lock of an id. Callers get it in the order in which they asked.
    pub(super) async fn lock(
        &self,
        id: &str,
        catalog: impl FnOnce() -> Option<Arc<Catalog>>,
    ) -> OwnedMutexGuard<Connections> {
        // Invalid ids share one entry, since they may be long.
        let key = TransactionChange::check_id(id).map_or("", |()| id);
        let entry = self.0.lock().entry(key, catalog);
        entry.lock_owned().await
    }
}

impl Entries {
    fn entry(
        &mut self,
        id: &str,
        catalog: impl FnOnce() -> Option<Arc<Catalog>>,
    ) -> Arc<tokio::sync::Mutex<Connections>> {
        if let Some(entry) = self.by_id.get(id) {
            return Arc::clone(entry);
        }
        if self.by_id.len() >= MIN_SWEPT_ENTRIES.max(2 * self.n_kept) {
            self.sweep(catalog);
        }
        Arc::clone(self.by_id.entry(id.to_owned()).or_default())
    }

    /// Removes the entries that no request uses, unless the catalog has their ids.
    fn sweep(&mut self, catalog: impl FnOnce() -> Option<Arc<Catalog>>) {
        // The entries in use are noted before the catalog is read, since their requests may add their ids meanwhile.
        let unused = self.by_id.iter().filter(|(_, entry)| Arc::strong_count(entry) == 1);
        let unused = Vec::from_iter(unused.map(|(id, _)| id.clone()));
        let catalog = catalog().unwrap_or_default();
        for id in unused.iter().filter(|id| catalog.transaction(id).is_none()) {
            self.by_id.remove(id);
        }
        self.n_kept = self.by_id.len();
    }
}

impl Connections {
    /// Makes `connection` the newest one for an API, unless a newer one has sent that API in this term.
    pub(super) fn admit(&mut self, term: u64, api: i16, connection: u64) -> bool {
        if self.term != term {
            *self = Connections { term, newest: Vec::new() };
        }
        let Some((_, newest)) = self.newest.iter_mut().find(|(known, _)| *known == api) else {
            self.newest.push((api, connection));
            return true;
        };
        *newest = connection.max(*newest);
        *newest == connection
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_older_connection_is_rejected_only_for_the_same_api_and_term() {
        let mut connections = Connections::default();
        let requests = [(1, 26, 5), (1, 26, 5), (1, 26, 7), (1, 26, 5), (1, 24, 5), (2, 26, 5)];
        let admitted = requests.map(|(term, api, number)| connections.admit(term, api, number));
        assert_eq!(admitted, [true, true, true, false, true, true]);
    }

    #[tokio::test]
    async fn unknown_ids_take_bounded_memory_and_a_held_lock_stays() {
        let table = IdTable::default();
        let _held = table.lock("held", || None).await;
        for number in 0..10 * MIN_SWEPT_ENTRIES {
            table.lock(&number.to_string(), || None).await;
            table.lock(&format!("{number:1000}"), || None).await;
        }
        let entries = table.0.lock();
        assert!(entries.by_id.len() <= MIN_SWEPT_ENTRIES);
        assert!(entries.by_id.keys().all(|id| id.len() <= 255));
        assert!(entries.by_id["held"].try_lock().is_err());
    }
}

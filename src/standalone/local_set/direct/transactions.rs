//! Changes of transactions on a standalone server. The caller has the lock of the id, and awaits a change to its end.
//!
//! Invariants
//! - When a change returns, its logs agree with the catalog, even if it has failed.
//! - Ending a transaction writes only the catalog. It opens no log, and waits for no save.

use std::sync::Arc;

use futures_util::{StreamExt, TryStreamExt, stream};

use super::Direct;
use crate::log::{Catalog, Change, LogId, LogName, Offset, ProducerEpoch, TransactionChange};
use crate::service::{Backend, ServiceError};
use crate::standalone::local::slot::Slot;
use crate::standalone::local::slot::transactions::Joining;

/// The most logs that one join syncs or saves at a time.
const MAX_PARALLEL_LOGS: usize = 16;

impl Direct {
    /// Applies a change durably, and returns the id's producer after it.
    pub(super) async fn apply_to_transaction(
        &self,
        id: String,
        mut change: TransactionChange,
    ) -> Result<Option<ProducerEpoch>, ServiceError> {
        let (affected, joinings) = match &mut change {
            TransactionChange::Join { logs, .. } => {
                (logs.iter().map(|(_, id, _)| *id).collect(), self.begin_joins(logs).await?)
            }
            TransactionChange::SetCursors { .. } => (Vec::new(), Vec::new()),
            _ => (logs_of(&*self.catalog().await?, &id), Vec::new()),
        };
        let written = self.write(Change::Transaction(id.clone(), change)).await;
        let slots = self.slots.follow_transactions(&affected);
        let is_join = !joinings.is_empty();
        drop(joinings);
        written?;
        if is_join {
            self.create_outcomes(&slots).await;
        }
        slots.into_iter().filter(|slot| slot.is_save_due()).for_each(|slot| self.save_later(slot));
        Ok(self.catalog().await?.transaction(&id).map(|state| state.producer))
    }

    async fn catalog(&self) -> Result<Arc<Catalog>, ServiceError> {
        match self.cached_catalog() {
            Some(catalog) => Ok(catalog),
            None => self.read_barrier().await,
        }
    }

    /// Holds the stable offset of each log at its end, syncs the log, and fills in that end.
    async fn begin_joins(
        &self,
        logs: &mut [(LogName, LogId, Offset)],
    ) -> Result<Vec<Joining>, ServiceError> {
        let begun = Vec::from_iter(logs.iter_mut().map(|log| self.begin_join(log)));
        stream::iter(begun).buffer_unordered(MAX_PARALLEL_LOGS).try_collect().await
    }

    async fn begin_join(
        &self,
        (name, id, end): &mut (LogName, LogId, Offset),
    ) -> Result<Joining, ServiceError> {
        let slot = self.slot(name, *id).await?;
        let joining = self.with_slots(move |_| slot.begin_join()).await?;
        *end = joining.end;
        Ok(joining)
    }

    /// Saves the file `outcomes` of logs that have joined for the first time. With that file, a log can detect a
    /// catalog that was replaced by an older one.
    async fn create_outcomes(&self, slots: &[Arc<Slot>]) {
        let new = slots.iter().filter(|slot| !slot.has_saved_outcomes()).cloned();
        let saves = new.map(|slot| self.run_blocking(Box::new(move || slot.create_outcomes())));
        // A save is rejected only if the server stops, and closing a log saves the file, too.
        stream::iter(Vec::from_iter(saves)).buffer_unordered(MAX_PARALLEL_LOGS).count().await;
    }

    fn save_later(&self, slot: Arc<Slot>) {
        let permits = Arc::clone(&self.blocking);
        tokio::spawn(async move {
            if let Ok(permit) = permits.acquire_owned().await {
                tokio::task::spawn_blocking(move || (slot.save_aborts(), permit));
            }
        });
    }
}

/// The logs in the open transaction of an id.
fn logs_of(catalog: &Catalog, id: &str) -> Vec<LogId> {
    let open = catalog.transaction(id).and_then(|state| state.open.as_ref());
    open.iter().flat_map(|open| open.logs.values()).map(|(id, _)| *id).collect()
}

//! A standalone server as the leader of its logs.

use std::sync::Arc;

use super::LocalLogSet;
use crate::log::{Catalog, Change, Log, LogId, LogName, Offset};
use crate::service::local::storage::blocking;
use crate::service::{BrokerInfo, Leadership, ServiceError, SetReply};

impl Leadership for LocalLogSet {
    fn leading_term(&self) -> Option<u64> {
        Some(0)
    }

    fn cached_catalog(&self) -> Option<Arc<Catalog>> {
        self.slots.directory.cached()
    }

    fn latest_catalog(&self) -> SetReply<'_, Arc<Catalog>> {
        Box::pin(self.with_slots(|slots| slots.directory.refresh()))
    }

    fn sync_before<'a>(&'a self, name: &'a LogName, id: LogId, offset: Offset) -> SetReply<'a, ()> {
        Box::pin(async move {
            let slot = self.slot(name, Some(id)).await?;
            if offset <= slot.info().committed {
                return Ok(());
            }
            match blocking(move || slot.changing(Log::sync)).await {
                // A damaged log has been read-only since it was opened, so this server has nothing to sync.
                Ok(_) | Err(ServiceError::Damaged(_)) => Ok(()),
                Err(error) => Err(error),
            }
        })
    }

    fn change_as_leader(&self, _term: u64, change: Change) -> SetReply<'_, ()> {
        Box::pin(async move { self.commit(change).await.map(drop) })
    }

    fn brokers(&self) -> Option<(u64, Vec<BrokerInfo>)> {
        None
    }
}

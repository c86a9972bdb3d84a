//! A standalone server as the leader of its logs.

use std::sync::Arc;

use super::LocalLogSet;
use crate::log::{Catalog, Change, Log};
use crate::service::local::storage::blocking;
use crate::service::{BrokerInfo, Leadership, SetReply};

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

    fn change_as_leader(&self, _term: u64, change: Change) -> SetReply<'_, ()> {
        Box::pin(async move {
            let updates =
                if let Change::SetCursors(updates) = &change { &updates[..] } else { &[] };
            for (name, id, update) in updates {
                let slot = self.slot(name, Some(*id)).await?;
                if update.offset > slot.info().committed {
                    blocking(move || slot.changing(Log::sync)).await?;
                }
            }
            self.commit(change).await.map(drop)
        })
    }

    fn brokers(&self) -> Option<(u64, Vec<BrokerInfo>)> {
        None
    }
}

//! Notices a transactional producer of librdkafka that hangs between AddOffsetsToTxn and TxnOffsetCommit.
//!
//! Since version 2.10, librdkafka can drop a broker and still keep it as a group's coordinator, as after a restart. The
//! producer then waits for that broker until one of its connections changes its state, and ignores its timeouts:
//! <https://github.com/confluentinc/librdkafka/issues/5511>. Closing its connection makes it look for the coordinator
//! again. A producer that was only slow connects again, and keeps its transaction.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep_until};

use super::broker::Broker;
use crate::log::Catalog;

/// How long after AddOffsetsToTxn the offsets may arrive. The client sends both requests within one call.
const MAX_WAIT: Duration = Duration::from_secs(2);

/// The offsets that the last AddOffsetsToTxn of a connection has announced, until they are checked.
#[derive(Default)]
pub(super) struct AwaitedOffsets(Option<Announcement>);

struct Announcement {
    transactional_id: String,
    /// Tells the transaction from the later ones of its id.
    started_us: u64,
    group: String,
    deadline: Instant,
}

impl AwaitedOffsets {
    /// Begins to wait for a group's offsets in the open transaction of an id.
    pub(super) fn begin(&mut self, broker: &Broker, transactional_id: String, group: String) {
        self.0 = cached_catalog(broker).and_then(|catalog| {
            let started_us = catalog.transaction(&transactional_id)?.open.as_ref()?.started_us;
            let deadline = Instant::now() + MAX_WAIT;
            Some(Announcement { transactional_id, started_us, group, deadline })
        });
    }

    /// Returns only if the offsets haven't arrived in time. This is cancel safe.
    pub(super) async fn overdue(&mut self, broker: &Broker) {
        if let Some(announcement) = &self.0 {
            sleep_until(announcement.deadline).await;
            if cached_catalog(broker).is_some_and(|catalog| announcement.is_unmet(&catalog)) {
                return;
            }
            self.0 = None;
        }
        pending().await
    }
}

impl Announcement {
    /// Whether the transaction is still open, and has no offset of the group. The catalog has to tell, because the
    /// client sends its offsets on another connection.
    fn is_unmet(&self, catalog: &Catalog) -> bool {
        let state = catalog.transaction(&self.transactional_id);
        state.and_then(|state| state.open.as_ref()).is_some_and(|open| {
            open.started_us == self.started_us
                && open.cursors.keys().all(|(group, _)| *group != self.group)
        })
    }
}

fn cached_catalog(broker: &Broker) -> Option<Arc<Catalog>> {
    broker.logs.set().ok()?.backend.cached_catalog()
}

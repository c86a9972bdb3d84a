//! Validates the batches that reach the leader, from local clients or forwarded, and queues them for the batcher.

use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use tokio::sync::{mpsc, oneshot};

use super::append_result::AppendResult;
use super::batcher::{Batcher, PendingBytes, Proposal};
use super::disk::Disk;
use crate::cluster::raft::Consensus;
use crate::service::{Batch, ServiceError};

/// The size limit of a batch. A batch is replicated in one message, and nodes of every version accept twice as much.
const MAX_BATCH_BYTES: u64 = 16 << 20;

/// What each record adds to its batch for its frame.
const FRAME_BYTES: u64 = 64;

/// The longest record that nodes of every version accept.
pub(crate) const MAX_RECORD_BYTES: u64 = 8 << 20;

/// The leader's queue of batches.
#[derive(Clone)]
pub(crate) struct Proposals {
    max_record_bytes: u64,
    disk: Arc<Disk>,
    waiting: mpsc::UnboundedSender<Proposal>,
    pending_bytes: Arc<AtomicU64>,
}

impl Proposals {
    pub(crate) fn new(consensus: &Consensus, max_record_bytes: u64, disk: Arc<Disk>) -> Proposals {
        let (waiting, proposals) = mpsc::unbounded_channel();
        consensus.spawn(Batcher::new(consensus.clone()).run(proposals));
        Proposals { max_record_bytes, disk, waiting, pending_bytes: Arc::default() }
    }

    /// The bytes of values, keys and headers in all batches without a result yet.
    pub(crate) fn pending_bytes(&self) -> u64 {
        self.pending_bytes.load(Ordering::Relaxed)
    }

    /// Proposes a batch. Batches are appended in call order, whether or not the returned future is polled.
    pub(crate) fn submit(
        &self,
        batch: Arc<Batch>,
    ) -> impl Future<Output = AppendResult> + Send + use<> {
        let (result, decided) = oneshot::channel();
        let proposed = self.check(&batch).map(|()| {
            let pending = PendingBytes::count(&self.pending_bytes, &batch);
            // If the batcher has stopped, the result's sender is dropped with the proposal.
            let _ = self.waiting.send(Proposal { batch, result, _pending: pending });
        });
        async move {
            match proposed {
                Ok(()) => decided.await.unwrap_or(AppendResult::Unknown),
                Err(rejection) => AppendResult::Rejected(rejection),
            }
        }
    }

    /// Rejects what the log itself would reject: there, it would be a fatal storage error of the leader.
    fn check(&self, batch: &Batch) -> Result<(), ServiceError> {
        if batch.records.is_empty() {
            return Err(ServiceError::EmptyBatch);
        }
        if let Some(rejection) = self.disk.rejection_as_leader() {
            return Err(rejection);
        }
        batch.records.iter().try_for_each(|record| record.check(self.max_record_bytes))?;
        let bytes = batch.size().content_bytes + FRAME_BYTES * batch.records.len() as u64;
        if bytes > MAX_BATCH_BYTES {
            return Err(ServiceError::BatchTooLarge { bytes, max: MAX_BATCH_BYTES });
        }
        Ok(())
    }
}

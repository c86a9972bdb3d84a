//! Batches that the leader has to decide about, from its own clients and from those of other servers.

use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use tokio::sync::{mpsc, oneshot};

use super::consensus::{Consensus, Undecided};
use super::disk::Disk;
use super::entries::{Entries, Proposal};
use crate::log::{LogError, Offset, TYPE_LOST};
use crate::service::{Batch, ServiceError};
use crate::wire::peers::{self, Done, appended};

/// The most bytes that the records of a batch may take together. A batch is one message to each of the other nodes, and
/// those of every version accept twice as much.
const MAX_BATCH_BYTES: u64 = 16 << 20;

/// What each record adds to its batch for its frame.
const FRAME_BYTES: u64 = 64;

/// The longest record that nodes of every version accept.
pub(crate) const MAX_RECORD_BYTES: u64 = 8 << 20;

/// What became of a batch.
#[derive(Clone, Debug)]
pub(super) enum Verdict {
    /// A majority has it on its devices. Its first record got this offset.
    Appended(Offset),
    /// The log doesn't take it, whoever leads.
    Refused(ServiceError),
    /// It is in no log. Another server may take it.
    NotTaken,
    /// It may have been appended, or may still be.
    Unknown,
}

/// The batches of a leader.
#[derive(Clone)]
pub(super) struct Proposals {
    max_record_bytes: u64,
    disk: Arc<Disk>,
    waiting: mpsc::UnboundedSender<Proposal>,
    pending_bytes: Arc<AtomicU64>,
}

impl Proposals {
    pub(super) fn new(consensus: &Consensus, max_record_bytes: u64, disk: Arc<Disk>) -> Proposals {
        let (waiting, proposals) = mpsc::unbounded_channel();
        consensus.spawn(Entries::new(consensus.clone()).run(proposals));
        Proposals { max_record_bytes, disk, waiting, pending_bytes: Arc::default() }
    }

    /// The bytes of values, keys and headers in all batches whose verdict isn't known yet.
    pub(super) fn pending_bytes(&self) -> u64 {
        self.pending_bytes.load(Ordering::Relaxed)
    }

    /// Proposes a batch. Batches are appended in the order of the calls. The future of the verdict needs no polling for that.
    pub(super) fn submit(&self, batch: Arc<Batch>) -> impl Future<Output = Verdict> + Send + use<> {
        let (verdict, decided) = oneshot::channel();
        let proposed = self.check(&batch).map(|()| {
            let pending = PendingBytes::count(&self.pending_bytes, &batch);
            // If there is nobody who takes it, the verdict is dropped with it.
            let _ = self.waiting.send(Proposal { batch, verdict, _pending: pending });
        });
        async move {
            match proposed {
                Ok(()) => decided.await.unwrap_or(Verdict::Unknown),
                Err(refusal) => Verdict::Refused(refusal),
            }
        }
    }

    /// Refuses what the log itself would refuse: there, it would be a failure of the leader.
    fn check(&self, batch: &Batch) -> Result<(), ServiceError> {
        if batch.records.is_empty() {
            return Err(ServiceError::EmptyBatch);
        }
        if let Some(refusal) = self.disk.refusal_as_leader() {
            return Err(refusal);
        }
        for record in &batch.records {
            let bytes = record.content_bytes();
            if bytes > self.max_record_bytes {
                return Err(ServiceError::RecordTooLarge { bytes, max: self.max_record_bytes });
            }
            if record.record_type == TYPE_LOST {
                return Err(ServiceError::ReservedType { record_type: record.record_type });
            }
        }
        let bytes = batch.size().content_bytes + FRAME_BYTES * batch.records.len() as u64;
        if bytes > MAX_BATCH_BYTES {
            return Err(ServiceError::BatchTooLarge { bytes, max: MAX_BATCH_BYTES });
        }
        Ok(())
    }
}

/// Counts the bytes of a batch until its verdict is known.
#[derive(Debug, Default)]
pub(super) struct PendingBytes {
    sum: Arc<AtomicU64>,
    bytes: u64,
}

impl PendingBytes {
    fn count(sum: &Arc<AtomicU64>, batch: &Batch) -> PendingBytes {
        let bytes = batch.size().content_bytes;
        sum.fetch_add(bytes, Ordering::Relaxed);
        PendingBytes { sum: Arc::clone(sum), bytes }
    }
}

impl Drop for PendingBytes {
    fn drop(&mut self) {
        self.sum.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

pub(super) fn mismatch(expected: Offset, next: Offset) -> Verdict {
    Verdict::Refused(ServiceError::OffsetMismatch { expected, next })
}

impl From<Undecided> for Verdict {
    fn from(undecided: Undecided) -> Verdict {
        match undecided {
            Undecided::NotLeading => Verdict::NotTaken,
            Undecided::Unknown => Verdict::Unknown,
        }
    }
}

impl From<Verdict> for peers::Appended {
    fn from(verdict: Verdict) -> peers::Appended {
        let outcome = match verdict {
            Verdict::Appended(first) => appended::Outcome::FirstOffset(first.0),
            Verdict::NotTaken => appended::Outcome::NotLeading(Done {}),
            Verdict::Unknown => appended::Outcome::Unknown(Done {}),
            Verdict::Refused(ServiceError::OffsetMismatch { next, .. }) => {
                appended::Outcome::NextOffset(next.0)
            }
            Verdict::Refused(refusal) => appended::Outcome::Refusal(to_message(&refusal)),
        };
        peers::Appended { outcome: Some(outcome) }
    }
}

fn to_message(refusal: &ServiceError) -> peers::Refusal {
    let (number, max) = match *refusal {
        ServiceError::RecordTooLarge { bytes, max }
        | ServiceError::BatchTooLarge { bytes, max } => (bytes, max),
        ServiceError::ReservedType { record_type } => (u64::from(record_type), 0),
        ServiceError::DiskNearlyFull { used_percent, low_percent } => {
            (u64::from(used_percent), u64::from(low_percent))
        }
        _ => (0, 0),
    };
    let (code, message) = (refusal.code().to_owned(), refusal.to_string());
    peers::Refusal { code, message, number, max }
}

/// The verdict in a leader's answer to a batch that expects an offset, or none.
pub(super) fn verdict(appended: peers::Appended, expected: Option<Offset>) -> Verdict {
    match appended.outcome {
        Some(appended::Outcome::FirstOffset(first)) => Verdict::Appended(Offset(first)),
        Some(appended::Outcome::NotLeading(Done {})) => Verdict::NotTaken,
        Some(appended::Outcome::NextOffset(next)) => {
            mismatch(expected.unwrap_or_default(), Offset(next))
        }
        Some(appended::Outcome::Refusal(refusal)) => Verdict::Refused(refused(refusal)),
        Some(appended::Outcome::Unknown(Done {})) | None => Verdict::Unknown,
    }
}

fn refused(refusal: peers::Refusal) -> ServiceError {
    let peers::Refusal { code, message, number, max } = refusal;
    match &code[..] {
        "record_too_large" => ServiceError::RecordTooLarge { bytes: number, max },
        "batch_too_large" => ServiceError::BatchTooLarge { bytes: number, max },
        "reserved_type" => {
            ServiceError::ReservedType { record_type: u32::try_from(number).unwrap_or(u32::MAX) }
        }
        "empty_batch" => ServiceError::EmptyBatch,
        "disk_nearly_full" => {
            let percent = |number| u8::try_from(number).unwrap_or(100);
            ServiceError::DiskNearlyFull {
                used_percent: percent(number),
                low_percent: percent(max),
            }
        }
        _ => ServiceError::Internal { message },
    }
}

/// The error of a request that needs a leader while there is none.
pub(super) fn no_leader() -> ServiceError {
    ServiceError::Failed(LogError::NoLeader)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_verdict_comes_through_whole() {
        let expected = Some(Offset(3));
        for verdict in [
            Verdict::Appended(Offset(7)),
            Verdict::NotTaken,
            Verdict::Unknown,
            mismatch(Offset(3), Offset(9)),
            Verdict::Refused(ServiceError::RecordTooLarge { bytes: 7, max: 5 }),
            Verdict::Refused(ServiceError::BatchTooLarge { bytes: 7, max: 5 }),
            Verdict::Refused(ServiceError::ReservedType { record_type: 9 }),
            Verdict::Refused(ServiceError::EmptyBatch),
            Verdict::Refused(ServiceError::DiskNearlyFull { used_percent: 96, low_percent: 90 }),
        ] {
            let answer = super::verdict(peers::Appended::from(verdict.clone()), expected);
            assert_eq!(format!("{answer:?}"), format!("{verdict:?}"));
        }
    }
}

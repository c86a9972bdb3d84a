//! Decompresses produced batches in advance and in parallel. This covers the batches of one topic in a request, and the
//! batches of different connections.
//!
//! The uncompressed length of a batch isn't known beforehand. Reserving the most memory that a batch may take would let
//! only one batch be decompressed at a time. So each batch is first tried here with a low limit, while it holds one of
//! the broker's permits. If that fails for any reason, the produce handler decompresses the batch again when it gets to
//! it. The handler uses the full limit, and reports errors.
//!
//! Invariant: a request waits for a permit only while it holds none, so requests can't deadlock.

use std::collections::VecDeque;
use std::slice;
use std::sync::Arc;

use bytes::Bytes;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::JoinHandle;

use crate::log::BatchCodec;
use crate::service::blocking::spawn_blocking;
use crate::wire::kafka::batch::RecordBatch;

/// A batch that is decompressed or checked for storing, and the permit that accounts for its memory.
pub(super) type Decompressed = (RecordBatch, OwnedSemaphorePermit);

/// The codecs whose batches a topic stores as they are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum StoredCodecs {
    None,
    Only(BatchCodec),
    All,
}

pub(super) struct Decompressor<'a> {
    permits: &'a Arc<Semaphore>,
    stored: StoredCodecs,
    waiting: slice::Iter<'a, (i32, Bytes)>,
    /// The running decompressions, in the order of their batches. `None` stands for a batch that isn't compressed.
    started: VecDeque<Option<JoinHandle<Option<Decompressed>>>>,
}

impl<'a> Decompressor<'a> {
    pub(super) fn new(
        permits: &'a Arc<Semaphore>,
        batches: &'a [(i32, Bytes)],
        stored: StoredCodecs,
    ) -> Self {
        Decompressor { permits, stored, waiting: batches.iter(), started: VecDeque::new() }
    }

    /// Returns the next batch, or `None` if it isn't compressed or couldn't be decompressed here. The caller must have
    /// dropped the previous batch and its permit, because this call may wait for a permit.
    pub(super) async fn next(&mut self) -> Option<Decompressed> {
        if self.started.is_empty() {
            let (_, bytes) =
                self.waiting.next().filter(|(_, it)| RecordBatch::is_compressed_in(it))?;
            let permit = Arc::clone(self.permits).acquire_owned().await.ok()?;
            self.started.push_back(Some(start(bytes.clone(), self.stored, permit)));
        }
        while let Some((_, bytes)) = self.waiting.as_slice().first() {
            if RecordBatch::is_compressed_in(bytes) {
                let Ok(permit) = Arc::clone(self.permits).try_acquire_owned() else { break };
                self.started.push_back(Some(start(bytes.clone(), self.stored, permit)));
            } else {
                self.started.push_back(None);
            }
            self.waiting.next();
        }
        self.started.pop_front()??.await.ok()?
    }
}

fn start(
    bytes: Bytes,
    stored: StoredCodecs,
    permit: OwnedSemaphorePermit,
) -> JoinHandle<Option<Decompressed>> {
    spawn_blocking(move || {
        let may_store = |codec| stored == StoredCodecs::All || stored == StoredCodecs::Only(codec);
        Some((RecordBatch::check(&bytes).ok()?.prepare(may_store)?, permit))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::extend_checksum;
    use crate::wire::kafka::compression::MAX_AHEAD_BYTES;

    /// A batch with snappy, whose one record is `n_bytes` zeros.
    fn compressed(n_bytes: usize) -> (i32, Bytes) {
        let mut bytes = vec![0; 61];
        bytes.extend(snap::raw::Encoder::new().compress_vec(&vec![0; n_bytes]).expect("snappy"));
        let length = bytes.len() as u32 - 12;
        bytes[8..12].copy_from_slice(&length.to_be_bytes());
        for (position, byte) in [(16, 2), (22, 2), (60, 1)] {
            bytes[position] = byte;
        }
        let checksum = extend_checksum(0, &bytes[21..]);
        bytes[17..21].copy_from_slice(&checksum.to_be_bytes());
        (0, bytes.into())
    }

    #[tokio::test]
    async fn as_many_batches_start_as_there_are_permits_and_they_come_in_order() {
        let permits = Arc::new(Semaphore::new(3));
        let batches = [
            compressed(1),
            (0, Bytes::new()),
            compressed(2),
            compressed(3),
            compressed(MAX_AHEAD_BYTES + 1),
            compressed(4),
        ];
        let mut decompressor = Decompressor::new(&permits, &batches, StoredCodecs::None);
        let first = decompressor.next().await.expect("it is small");
        assert_eq!((permits.available_permits(), decompressor.waiting.len()), (0, 2));
        drop(first);
        for n_bytes in [None, Some(2), Some(3), None, Some(4)] {
            let batch = decompressor.next().await;
            let length =
                batch.and_then(|(batch, _)| (0..9).find(|&max| batch.check_length(max).is_ok()));
            assert_eq!(length, n_bytes);
        }
        assert_eq!(permits.available_permits(), 3);
    }
}

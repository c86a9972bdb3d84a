//! Compresses the batches that a fetch has built from its logs, on threads that may block.
//!
//! A partition is compressed while the fetch reads the next one. A consumer has only one fetch in flight, so its rate
//! would otherwise be that of one core which does both.

use std::mem;
use std::sync::Arc;

use tokio::sync::Semaphore;
use tokio::task::JoinSet;

use super::partition_read::Found;
use crate::log::BatchCodec;
use crate::service::ServiceError;
use crate::service::blocking::spawn_blocking;
use crate::wire::kafka::compressor::MIN_BYTES;
use crate::wire::kafka::error_code::Failure;
use crate::wire::kafka::fetched::Batches;

/// The compressions of one response. Those that still wait for a permit end when this is dropped.
pub(super) struct Compressions {
    /// Each running compression of the server holds one permit.
    permits: Arc<Semaphore>,
    /// The positions of the partitions that are to be compressed if the response is sent.
    planned: Vec<(usize, BatchCodec)>,
    started: JoinSet<Option<(usize, Batches)>>,
}

impl Compressions {
    pub(super) fn new(permits: &Arc<Semaphore>) -> Compressions {
        Compressions { permits: Arc::clone(permits), planned: Vec::new(), started: JoinSet::new() }
    }

    /// Notes that the partition at this position of the results is to be compressed.
    pub(super) fn plan(&mut self, position: usize, codec: BatchCodec) {
        self.planned.push((position, codec));
    }

    /// Takes the batches of the planned partitions, unless the uncompressed ones are too short, and compresses them as
    /// permits become free. Never waits, because the caller holds a permit to read that other fetches need.
    pub(super) fn start(&mut self, found: &mut [Result<Found, Failure>]) {
        for (position, codec) in self.planned.drain(..) {
            let Ok((_, fetched)) = &mut found[position] else { continue };
            if fetched.batches.n_bytes - fetched.batches.stored_bytes < MIN_BYTES {
                continue;
            }
            let mut batches = mem::take(&mut fetched.batches);
            let permits = Arc::clone(&self.permits);
            self.started.spawn(async move {
                let permit = permits.acquire_owned().await;
                let compress = move || {
                    let _permit = permit;
                    batches.compress(codec);
                    (position, batches)
                };
                spawn_blocking(compress).await.ok()
            });
        }
    }

    /// Compresses all planned partitions, and puts their batches back.
    pub(super) async fn finish(
        mut self,
        found: &mut [Result<Found, Failure>],
    ) -> Result<(), ServiceError> {
        self.start(found);
        while let Some(ended) = self.started.join_next().await {
            let failed = || ServiceError::internal("compressing a fetch failed");
            let (position, compressed) = ended.ok().flatten().ok_or_else(failed)?;
            if let Ok((_, fetched)) = &mut found[position] {
                fetched.batches = compressed;
            }
        }
        Ok(())
    }
}

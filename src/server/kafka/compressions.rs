//! Compresses the batches that a fetch has built from its logs, on threads that may block.
//!
//! A partition is compressed while the fetch reads the next one. A consumer has only one fetch in flight, so its rate
//! would otherwise be that of one core which does both.

use std::sync::Arc;

use tokio::sync::Semaphore;
use tokio::task::{JoinHandle, spawn_blocking};

use crate::log::BatchCodec;
use crate::service::ServiceError;
use crate::wire::kafka::compressor::{MIN_BYTES, compress_batches};

/// The compressions of one response.
pub(super) struct Compressions<'a> {
    /// Each running compression of the server holds one permit.
    permits: &'a Arc<Semaphore>,
    /// Each with the number that the caller has given it.
    started: Vec<(usize, JoinHandle<Vec<u8>>)>,
}

impl<'a> Compressions<'a> {
    pub(super) const fn new(permits: &'a Arc<Semaphore>) -> Compressions<'a> {
        Compressions { permits, started: Vec::new() }
    }

    /// Takes the batches and starts to compress them, once there is a permit. Leaves them if they are too short.
    pub(super) async fn start(&mut self, number: usize, codec: BatchCodec, batches: &mut Vec<u8>) {
        if batches.len() < MIN_BYTES {
            return;
        }
        let permit = Arc::clone(self.permits).acquire_owned().await;
        let plain = std::mem::take(batches);
        let compress = move || {
            let _permit = permit;
            compress_batches(codec, &plain)
        };
        self.started.push((number, spawn_blocking(compress)));
    }

    /// Waits for one of the compressions. Returns `None` once all have been returned.
    pub(super) async fn next(&mut self) -> Option<(usize, Result<Vec<u8>, ServiceError>)> {
        let (number, compression) = self.started.pop()?;
        let compressed = compression.await;
        Some((number, compressed.map_err(|it| ServiceError::Internal { message: it.to_string() })))
    }
}

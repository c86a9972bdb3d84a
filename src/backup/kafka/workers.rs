//! Works on several partitions at once. A worker is a thread with a client of its own, so while one worker waits for
//! Kafka or for a sync, the others use the processors.
//!
//! A worker has one log open at a time, so neither memory nor open files grow with the number of partitions.

use std::cmp::Reverse;
use std::panic::resume_unwind;
use std::thread;

use super::partition::CopiedPartition;
use crate::backup::error::BackupError;
use crate::backup::observer::Stop;
use crate::client::kafka::{KafkaClient, KafkaConfig};
use crate::locks::Mutex;

const N_WORKERS: usize = 4;

/// A worker takes small partitions together, so that they share requests: up to this many partitions and offsets.
const MAX_BATCH_PARTITIONS: usize = 64;
const MAX_BATCH_OFFSETS: u64 = 100_000;

pub(crate) struct Workers {
    first: KafkaClient,
    others: Vec<KafkaClient>,
}

impl Workers {
    /// A client connects only when it is first used.
    pub(crate) fn new(config: &KafkaConfig, stop: &Stop) -> Result<Workers, BackupError> {
        let client = |contact_for| {
            let mut config = config.clone();
            config.contact_for = contact_for;
            let stop = stop.clone();
            KafkaClient::new(config, move || stop.is_requested())
        };
        // When the other workers connect, the first has shown that the address is right.
        let others = (1..N_WORKERS).map(|_| client(config.retry_for)).collect::<Result<_, _>>()?;
        Ok(Workers { first: client(config.contact_for)?, others })
    }

    /// The client for calls outside of [`Workers::run`].
    pub(crate) const fn client(&self) -> &KafkaClient {
        &self.first
    }

    /// Calls `work` for batches of the partitions, the largest partitions first. After a failure, no batch is begun.
    pub(super) fn run(
        &self,
        mut partitions: Vec<&mut CopiedPartition>,
        work: impl Fn(&KafkaClient, &mut [&mut CopiedPartition]) -> Result<(), BackupError> + Sync,
    ) -> Result<(), BackupError> {
        partitions.sort_by_key(|partition| Reverse(partition.n_missing()));
        let n_helpers = partitions.len().saturating_sub(1);
        let max_partitions = partitions.len().div_ceil(N_WORKERS).min(MAX_BATCH_PARTITIONS);

        let waiting = Mutex::new(&mut partitions[..]);
        let take_batch = || {
            let mut waiting = waiting.lock();
            let n_partitions = batch_len(&waiting[..max_partitions.min(waiting.len())]);
            waiting.split_off_mut(..n_partitions).filter(|batch| !batch.is_empty())
        };
        let worker = |client: &KafkaClient| {
            while let Some(batch) = take_batch() {
                work(client, batch).inspect_err(|_| *waiting.lock() = &mut [])?;
            }
            Ok(())
        };

        thread::scope(|scope| {
            let worker = &worker;
            // At the limit of threads, those that have started do all the work.
            let spawn =
                |client| thread::Builder::new().spawn_scoped(scope, move || worker(client)).ok();
            let helpers = Vec::from_iter(self.others.iter().take(n_helpers).map_while(spawn));
            let own = worker(&self.first);
            let joined = helpers.into_iter().map(|helper| helper.join());
            joined.map(|it| it.unwrap_or_else(|panic| resume_unwind(panic))).fold(own, Result::and)
        })
    }
}

/// How many of these partitions the next batch takes.
fn batch_len(partitions: &[&mut CopiedPartition]) -> usize {
    let mut n_offsets = 0_u64;
    let fits = |partition: &&&mut CopiedPartition| {
        let has_room = n_offsets < MAX_BATCH_OFFSETS;
        n_offsets = n_offsets.saturating_add(partition.n_missing());
        has_room
    };
    partitions.iter().take_while(fits).count()
}

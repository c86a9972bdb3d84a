//! Reads ranges of partitions, one after the other, and sends their records in chunks. This runs as a task, so it
//! fetches and decodes while the caller stores the previous chunk.
//!
//! A broker fills a response in the order of the request. The first fetch of a range therefore names the following
//! ranges of the same leader, too. A large partition fills the response alone, and small ones share it. What arrives
//! early is kept until its turn, and until then no further fetch is shared, so at most two responses are being decoded.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::sync::mpsc::Sender;
use tokio::time::sleep;

use super::brokers::Brokers;
use super::config::Address;
use super::connection::MAX_BATCH_BYTES;
use super::error::{KafkaError, KafkaErrorKind, check_code, unavailable};
use super::layout::{Layout, topic_names};
use super::retries::Retries;
use super::types::{KafkaChunk, PartitionBounds, PartitionRange};
use crate::wire::kafka::consumed::{BadBatch, ConsumedBatch, ConsumedBatches, Defect};
use crate::wire::kafka::error_code::{CORRUPT_MESSAGE, OFFSET_OUT_OF_RANGE};
use crate::wire::kafka::queries::partitions::{Fetch, FetchFrom, Fetched, FetchedPartition};

const FETCH_BYTES: u64 = 8 << 20;

/// A fetch asks for at most this much for each wanted offset, so that a short range doesn't load all that follows it.
const FETCH_BYTES_PER_OFFSET: u64 = 64 << 10;

const PARTITIONS_PER_FETCH: usize = 256;

/// A chunk ends with the batch that brings it to this size.
const CHUNK_BYTES: usize = 4 << 20;

/// The wanted records exist, so a broker only waits if it has to load them from tiered storage, or is catching up.
const MAX_WAIT_MS: i32 = 500;

const MAX_THROTTLE: Duration = Duration::from_secs(60);

const PERMISSION: &str = "Read on the topic";

/// The index of a range, and its next chunk or its error.
pub(super) type Delivery = (usize, Result<KafkaChunk, KafkaError>);

pub(super) struct Reading {
    brokers: Arc<Brokers>,
    /// The start of each range moves as it is read.
    ranges: Vec<PartitionRange>,
    skipped: Arc<[AtomicBool]>,
    out: Sender<Delivery>,
    /// `None` after a failure, since a leader may have changed.
    layout: Option<Arc<Layout>>,
    /// What a shared fetch has returned for later ranges.
    early: BTreeMap<usize, FetchedPartition>,
    retries: Retries,
    /// The last failure of each broker since the last progress, and of the metadata under `None`. Once the retries are
    /// exhausted, further ranges fail with it at once, instead of each after a timeout of its own.
    failures: BTreeMap<Option<Address>, KafkaError>,
}

impl Reading {
    pub(super) fn new(
        brokers: Arc<Brokers>,
        ranges: Vec<PartitionRange>,
        skipped: Arc<[AtomicBool]>,
        out: Sender<Delivery>,
    ) -> Reading {
        Reading {
            retries: brokers.retries(),
            brokers,
            ranges,
            skipped,
            out,
            layout: None,
            early: BTreeMap::new(),
            failures: BTreeMap::new(),
        }
    }

    pub(super) async fn run(mut self) {
        let (empty, mut order): (Vec<_>, Vec<_>) =
            (0..self.ranges.len()).partition(|at| self.ranges[*at].from >= self.ranges[*at].until);
        for index in empty {
            let next = self.ranges[index].until;
            let chunk = KafkaChunk::new(next..next, PartitionBounds::default(), Vec::new());
            self.send(index, Ok(chunk)).await;
        }
        if order.is_empty() {
            return;
        }
        if let Ok(layout) = self.layout().await {
            let leader = |at: usize| layout.locate(&self.ranges[at].partition).ok().map(|it| it.0);
            order.sort_by_cached_key(|at| leader(*at));
        }
        for (position, index) in order.iter().enumerate() {
            if let Err(error) = self.read(*index, &order[position + 1..]).await {
                self.send(*index, Err(error)).await;
            }
            self.early.remove(index);
        }
    }

    async fn send(&self, index: usize, chunk: Result<KafkaChunk, KafkaError>) {
        // The receiver aborts this task when it is dropped, so a failure needs no handling.
        drop(self.out.send((index, chunk)).await);
    }

    fn is_wanted(&self, index: usize) -> bool {
        let range = &self.ranges[index];
        range.from < range.until && !self.skipped[index].load(Ordering::Relaxed)
    }

    /// Reads one range to its end. `later` are the ranges that follow it.
    async fn read(&mut self, index: usize, later: &[usize]) -> Result<(), KafkaError> {
        if let Some(fetched) = self.early.remove(&index) {
            self.deliver(index, fetched).await?;
        } else if self.early.is_empty() && self.is_wanted(index) && !later.is_empty() {
            // Another range may have caused a shared fetch to fail. So ignore that, and fetch this range alone.
            if let Ok(fetched) = self.fetch(index, later).await {
                self.deliver(index, fetched).await?;
            }
        }
        while self.is_wanted(index) {
            let from = self.ranges[index].from;
            let error = match self.fetch_records(index).await {
                Ok(fetched) => {
                    self.deliver(index, fetched).await?;
                    no_records(from)
                }
                Err(error) => error,
            };
            if self.ranges[index].from == from {
                self.retries.pause(error).await?;
                self.layout = None;
            }
        }
        Ok(())
    }

    /// Fetches from one range, and asks again while a compacted partition returns nothing. Only a later batch proves
    /// a gap. These retries have their own time, so that an earlier outage can't cut them short.
    async fn fetch_records(&mut self, index: usize) -> Result<FetchedPartition, KafkaError> {
        let offset = self.ranges[index].from;
        let mut retries = self.brokers.retries();
        loop {
            let fetched = self.fetch(index, &[]).await?;
            if !self.may_be_gap_to_the_end(index, &fetched) {
                return Ok(fetched);
            }
            if self.ranges[index].expects_gap || retries.pause(no_records(offset)).await.is_err() {
                return Err(unproven_gap(&self.ranges[index]));
            }
            self.layout = None;
        }
    }

    /// Whether compaction may have removed all batches from here to the end of the range.
    fn may_be_gap_to_the_end(&self, index: usize, fetched: &FetchedPartition) -> bool {
        let range = &self.ranges[index];
        range.is_compacted
            && fetched.batches.is_empty()
            && bounds(fetched).last_stable >= range.until
    }

    /// Decodes what was fetched, and sends it in chunks. The records before a bad batch are sent, too.
    async fn deliver(&mut self, index: usize, fetched: FetchedPartition) -> Result<(), KafkaError> {
        let offsets = bounds(&fetched);
        let wanted = self.ranges[index].from..self.ranges[index].until;
        let mut batches =
            ConsumedBatches::new(fetched.batches, fetched.aborted, wanted, MAX_BATCH_BYTES);
        while self.is_wanted(index) {
            let mut taken = Vec::new();
            let has_more = take_chunk(&mut batches, &mut taken);
            let covered = self.ranges[index].from..batches.position();
            if !covered.is_empty() {
                self.advance(index, KafkaChunk::new(covered, offsets, taken)).await;
            }
            if !has_more.map_err(bad_batch)? {
                break;
            }
        }
        Ok(())
    }

    async fn advance(&mut self, index: usize, chunk: KafkaChunk) {
        self.ranges[index].from = chunk.next;
        self.retries.reset();
        self.failures.clear();
        self.send(index, Ok(chunk)).await;
    }

    /// Fetches from a range, and keeps what the response has for the `later` ones.
    async fn fetch(
        &mut self,
        index: usize,
        later: &[usize],
    ) -> Result<FetchedPartition, KafkaError> {
        let layout = self.layout().await?;
        let (leader, first) = locate(&layout, &self.ranges[index])?;
        let mut indexes = vec![index];
        let mut partitions = vec![first];
        for other in later.iter().copied().take(PARTITIONS_PER_FETCH - 1) {
            let id = &self.ranges[other].partition;
            let is_new = indexes.iter().all(|at| self.ranges[*at].partition != *id);
            if is_new
                && self.is_wanted(other)
                && let Ok((its_leader, from)) = locate(&layout, &self.ranges[other])
                && its_leader == leader
            {
                indexes.push(other);
                partitions.push(from);
            }
        }

        let offset = self.ranges[index].from;
        let response = self.ask(leader, &partitions).await.map_err(|error| match error.kind {
            KafkaErrorKind::TooLarge { .. } => {
                bad_batch(BadBatch { offset, defect: Defect::TooLarge })
            }
            _ => error,
        })?;
        check_code(response.error, PERMISSION)?;

        for (other, from) in indexes.into_iter().zip(&partitions).skip(1) {
            let fetched = response.of(&from.partition);
            let fetched =
                fetched.filter(|it| code_of(it, from.offset) == 0 && !it.batches.is_empty());
            self.early.extend(fetched.map(|fetched| (other, fetched.clone())));
        }

        let fetched = response.of(&first.partition);
        let fetched =
            fetched.ok_or_else(|| unavailable("the leader's response lacks the partition"))?;
        check_fetch_code(code_of(fetched, offset.cast_signed()), offset).map(|()| fetched.clone())
    }

    /// Sends a fetch, and repeats it for as long as a quota holds its records back.
    async fn ask(
        &mut self,
        leader: &Address,
        partitions: &[FetchFrom<'_>],
    ) -> Result<Fetched, KafkaError> {
        let source = Some(leader.clone());
        self.check_failure(&source)?;
        let query = Fetch { partitions, max_bytes: FETCH_BYTES as i32, max_wait_ms: MAX_WAIT_MS };
        loop {
            let response = self.brokers.ask(leader, &query).await;
            let response = response.map_err(|error| self.remember(source.clone(), error))?;
            let throttle = Duration::from_millis(response.throttle_ms.try_into().unwrap_or(0));
            let first = response.of(&partitions[0].partition);
            if throttle.is_zero() || first.is_some_and(|it| it.error != 0 || !it.batches.is_empty())
            {
                return Ok(response);
            }
            sleep(throttle.min(MAX_THROTTLE)).await;
        }
    }

    async fn layout(&mut self) -> Result<Arc<Layout>, KafkaError> {
        if let Some(layout) = &self.layout {
            return Ok(Arc::clone(layout));
        }
        self.check_failure(&None)?;
        let names = topic_names(self.ranges.iter().map(|range| &range.partition));
        let layout = self.brokers.layout(Some(&names)).await;
        let layout = Arc::new(layout.map_err(|error| self.remember(None, error))?);
        Ok(Arc::clone(self.layout.insert(layout)))
    }

    fn remember(&mut self, source: Option<Address>, error: KafkaError) -> KafkaError {
        if error.is_transient() || error.kind == KafkaErrorKind::Login {
            self.failures.insert(source, error.clone());
        }
        error
    }

    fn check_failure(&self, source: &Option<Address>) -> Result<(), KafkaError> {
        let is_final = |error: &&KafkaError| self.retries.is_exhausted() || !error.is_transient();
        self.failures.get(source).filter(is_final).cloned().map_or(Ok(()), Err)
    }
}

/// The leader of a range's partition, and the part of a fetch that continues the range.
fn locate<'a>(
    layout: &'a Layout,
    range: &PartitionRange,
) -> Result<(&'a Address, FetchFrom<'a>), KafkaError> {
    let ids = range.topic_id.zip(layout.topic(&range.partition.topic)?.id);
    if ids.is_some_and(|(expected, id)| expected != id) {
        return Err(KafkaErrorKind::OtherTopic.because("the topic was deleted and created again"));
    }
    let (leader, partition) = layout.locate(&range.partition)?;
    if range.leader_epoch.is_some_and(|epoch| epoch < partition.leader_epoch) {
        let error = KafkaErrorKind::NewLeader.because("the partition's leader has changed");
        return Err(error.hint("run the command again"));
    }
    let n_offsets = range.until.saturating_sub(range.from);
    let max_bytes = n_offsets.saturating_mul(FETCH_BYTES_PER_OFFSET).min(FETCH_BYTES) as i32;
    Ok((leader, FetchFrom { partition, offset: range.from.cast_signed(), max_bytes }))
}

/// Moves the batches of one chunk to `taken`. Returns whether more may follow.
fn take_chunk(
    batches: &mut ConsumedBatches,
    taken: &mut Vec<ConsumedBatch>,
) -> Result<bool, BadBatch> {
    let mut n_bytes = 0;
    while n_bytes < CHUNK_BYTES {
        let Some(batch) = batches.next().transpose()? else { return Ok(false) };
        n_bytes += batch.memory_bytes();
        taken.push(batch);
    }
    Ok(true)
}

fn bounds(fetched: &FetchedPartition) -> PartitionBounds {
    let offset = |number: i64| u64::try_from(number).unwrap_or(0);
    PartitionBounds {
        log_start: offset(fetched.log_start),
        last_stable: offset(fetched.last_stable),
        high_watermark: offset(fetched.high_watermark),
        leader_epoch: -1,
    }
}

fn no_records(offset: u64) -> KafkaError {
    unavailable(format!("the leader returns no records at offset {offset}"))
}

fn unproven_gap(range: &PartitionRange) -> KafkaError {
    let PartitionRange { from, until, .. } = range;
    let message = format!(
        "the leader returns no records at offset {from}, although the partition ends at {until}. Either it can't load \
         them, or compaction has removed them all"
    );
    KafkaErrorKind::NoRecords { offset: *from }.because(message).hint(
        "run the command again, perhaps with a longer --retry-for. If no consumer gets these records either, produce \
         a record to the partition, which proves the gap, or add --accept-loss to accept that the copy never gets \
         them",
    )
}

/// The error code of a fetch from `offset`. In a topic that it has replaced, proglog continues at the log's start
/// without an error, and a copy must not take the records before that for compacted ones.
const fn code_of(fetched: &FetchedPartition, offset: i64) -> i16 {
    if fetched.error == 0 && fetched.log_start > offset {
        OFFSET_OUT_OF_RANGE.number
    } else {
        fetched.error
    }
}

fn check_fetch_code(code: i16, offset: u64) -> Result<(), KafkaError> {
    if code == OFFSET_OUT_OF_RANGE.number {
        let message = format!("Kafka doesn't have offset {offset}");
        return Err(KafkaErrorKind::OutOfRange { offset }.because(message));
    }
    if code == CORRUPT_MESSAGE.number {
        let defect = Defect::Corrupt("the broker can't read it".to_owned());
        return Err(bad_batch(BadBatch { offset, defect }));
    }
    check_code(code, PERMISSION)
}

fn bad_batch(BadBatch { offset, defect }: BadBatch) -> KafkaError {
    let error = match defect {
        Defect::OldFormat => KafkaErrorKind::OldFormat { offset }
            .because(format!("the message at offset {offset} has a format from before Kafka 0.11")),
        Defect::TooLarge => KafkaErrorKind::TooLarge { offset }.because(format!(
            "the batch at offset {offset} has more than {} MiB of records",
            MAX_BATCH_BYTES >> 20
        )),
        Defect::Corrupt(reason) => KafkaErrorKind::Corrupt { offset }
            .because(format!("the batch at offset {offset} is damaged: {reason}")),
    };
    error.hint(
        "leave the topic out with --exclude; or delete all records up to there with kafka-delete-records.sh, \
         and add --accept-loss to accept that the copy never gets those that it lacks. For a compacted topic, that \
         also removes the others from the copy",
    )
}

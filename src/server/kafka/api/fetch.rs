//! Fetch, with long polling. There are no fetch sessions, so each request names all its partitions.
//!
//! A fetch is served in these steps:
//!
//! 1. The logs of its partitions are looked up in [`Watched`], which remembers them from the connection's last fetch.
//!    Those that earlier responses had no room for are put first.
//! 2. All partitions are read, and memory for the response is reserved. This is called an attempt. If the node's state
//!    changes meanwhile, as when it stops leading, the attempt begins again.
//! 3. The attempt is compressed and sent if it has at least `min_bytes` of records, if the wait is over, or if waiting
//!    can't improve it because a partition has an error or a size limit has left records out.
//! 4. Otherwise the attempt releases its memory, and the fetch waits until the stable offset of one of its logs grows,
//!    the node's state changes or `max_wait_ms` has passed. If the attempt had some records, the fetch first pauses for
//!    [`ACCUMULATION`], so that the same records aren't read again after every append.
//! 5. The fetch goes back to step 2. As a shortcut, an attempt without records is kept during the wait, and is sent as
//!    it is if the wait times out.
//!
//! A partition whose records are evicted starts their download, and counts as empty. Their arrival ends the wait.
//!
//! At either isolation level, a fetch gets only records below the stable offset, and no aborted ones. So no batch is
//! marked as transactional, and the list of aborted transactions is always empty.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout_at};

use super::topic_ids::with_names;
use crate::log::{BatchCodec, LogId, Offset};
use crate::server::admission::Action;
use crate::server::kafka::blocking::spawn_blocking;
use crate::server::kafka::call::{Call, Resource};
use crate::server::kafka::compressions::Compressions;
use crate::server::kafka::partition_read::{
    Bounds, Fetched, Found, PartitionRead, StoredBatchRule,
};
use crate::server::kafka::watched::{Watched, WatchedLog};
use crate::server::limits::response_budget::ResponseReservation;
use crate::service::{Arrival, LogHandle, ServiceError};
use crate::wire::kafka::error_code::{self as code, Failure};
use crate::wire::kafka::fetched::{BatchOptions, abort_marker};
use crate::wire::kafka::reader::Topics;
use crate::wire::kafka::request::{Fetch, FetchPartition};
use crate::wire::kafka::writer::Writer;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;

/// The most bytes of batches in a response before compression, unless its only record is longer.
const MAX_BYTES: usize = 4 << 20;

pub(in crate::server::kafka) const MAX_WAIT: Duration = Duration::from_secs(30);

/// How much earlier than its `max_wait_ms` a fetch may expire.
const MAX_SLACK: Duration = Duration::from_millis(100);

/// The pause before a response that is still below `min_bytes` is read again.
const ACCUMULATION: Duration = Duration::from_millis(25);

/// An upper bound on the fields of a partition in a response, without its batches.
const PARTITION_BYTES: usize = 48;

struct Partition {
    /// The index of its topic in the request.
    topic: usize,
    /// The partition's index among all partitions of the request, and so of the response.
    place: usize,
    request: FetchPartition,
    log: Result<WatchedLog, Failure>,
}

/// The next read of an attempt.
struct PlannedRead {
    read: PartitionRead,
    /// The index of the watched log.
    number: usize,
    bounds: Bounds,
    /// False if the records of other partitions leave less room than the consumer has allowed for this one.
    has_all_room: bool,
}

/// One attempt at a response. If it has too few records, it is dropped and the partitions are read again later.
struct Attempt {
    partitions: Arc<[Partition]>,
    /// For each topic of the request: the codec of its batches, or why it can't be read.
    topics: Vec<Result<Option<BatchCodec>, Failure>>,
    min_bytes: usize,
    /// The consumer's limit on the response.
    requested_bytes: usize,
    /// The limit on `n_bytes`.
    max_bytes: usize,
    /// The length of the batches before compression. All limits and `min_bytes` are compared with this number.
    n_bytes: usize,
    /// The bytes of the aborted records that were skipped. They count towards `max_bytes`, but not `min_bytes`.
    skipped_bytes: usize,
    /// The memory of the batches, of which only the stored ones are compressed so far.
    memory_bytes: usize,
    n_stored_records: u64,
    n_built_records: u64,
    /// True if waiting can't improve the response, because it has an error or a limit has left records out.
    is_final: bool,
    /// True if the records of a partition didn't fit into the response. Later partitions aren't read then.
    is_full: bool,
    /// What the fetch can wait for: the index of each watched log, and the offset of the next record to read from it.
    awaited: Vec<(usize, Offset)>,
    /// The downloads of evicted records, for which the fetch can wait, too.
    downloads: Vec<Arrival>,
    /// The logs that have had their turn, and those whose records were left out for the sake of other partitions.
    served: Vec<LogId>,
    passed_over: Vec<LogId>,
    /// The result for each partition, in the order in which they were read.
    found: Vec<Result<Found, Failure>>,
    compressions: Compressions,
}

/// Serves a fetch, and returns the memory that is reserved for the response, or `None` if none could be reserved.
pub(super) async fn fetch(
    call: &Call<'_>,
    request: &Fetch,
    watched: &mut Watched,
    out: &mut Writer,
) -> Option<ResponseReservation> {
    if request.is_incremental {
        out.throttle(0).error(code::FETCH_SESSION_ID_NOT_FOUND).i32(0).count(0);
        return Some(ResponseReservation::default());
    }
    let max_wait = Duration::from_millis(request.max_wait_ms.max(0) as u64).min(MAX_WAIT);
    let deadline = call.broker.started + coalesce(call.broker.started.elapsed(), max_wait);
    let mut node = call.set.backend.watch_state();
    let topics = &*with_names(call, &request.topics);
    let partitions = partitions_in_turn(call, topics, watched).await;
    let mut may_wait = true;
    loop {
        let (attempt, memory) = tokio::select! {
            biased;
            attempted = attempt(call, request, topics, &partitions, out.version) => attempted?,
            // An attempt may be waiting for other nodes. The next one tells the client if this node no longer leads.
            _ = node.changed() => continue,
        };
        let is_due = attempt.is_enough() || !may_wait;
        let Attempt { n_bytes, awaited, downloads, mut found, compressions, .. } = attempt;
        if is_due {
            compressions.finish(&mut found).await.ok()?;
            call.broker.fetched.in_stored_batches.inc_by(attempt.n_stored_records);
            call.broker.fetched.in_built_batches.inc_by(attempt.n_built_records);
            watched.order.note_response(partitions.len(), &attempt.served, &attempt.passed_over);
            write_response(out, request, &partitions, found);
            return Some(memory);
        }
        // A response with records isn't kept during the wait, because other fetches may need its memory.
        let unchanged = Some(found).filter(|_| n_bytes == 0).map(|found| {
            let mut response = out.clone();
            write_response(&mut response, request, &partitions, found);
            response
        });
        drop((compressions, memory));
        let mut downloads = FuturesUnordered::from_iter(downloads.into_iter().map(Arrival::wait));
        let waited = tokio::select! {
            biased;
            waited = timeout_at(deadline, wait_for_any(watched, &awaited, n_bytes > 0)) => waited,
            // The next attempt tells the client if this node no longer leads.
            _ = node.changed() => Ok(Ok(())),
            Some(()) = downloads.next() => Ok(Ok(())),
        };
        if let (Err(_), Some(response)) = (&waited, unchanged) {
            *out = response;
            return Some(ResponseReservation::default());
        }
        may_wait = matches!(waited, Ok(Ok(()))) && Instant::now() < deadline;
    }
}

/// Looks up the partitions of a request, and returns them in the order in which they are to be read.
async fn partitions_in_turn(
    call: &Call<'_>,
    topics: &Topics<FetchPartition>,
    watched: &mut Watched,
) -> Arc<[Partition]> {
    let mut logs = watched.resolve(call, topics).await.into_iter();
    let mut partitions = Vec::with_capacity(logs.len());
    for (topic, (_, requests)) in topics.iter().enumerate() {
        for (&request, log) in requests.iter().zip(logs.by_ref()) {
            partitions.push(Partition { topic, place: partitions.len(), request, log });
        }
    }
    partitions
        .sort_by_cached_key(|it| it.log.as_ref().ok().map(|(_, log)| watched.order.rank(log.id)));
    partitions.into()
}

/// Reads the records for a response of this version, and reserves their memory. Returns `None` if there is none.
async fn attempt(
    call: &Call<'_>,
    fetch: &Fetch,
    topics: &Topics<FetchPartition>,
    partitions: &Arc<[Partition]>,
    version: i16,
) -> Option<(Attempt, ResponseReservation)> {
    let read = || async {
        Attempt::new(call, fetch, check_topics(call, topics, version), partitions).read_all().await
    };
    let n_bytes = |attempt: &Attempt| attempt.memory_bytes + bytes_of_fields(fetch);
    call.broker.response_budget.read(None, read, n_bytes).await.ok()
}

/// Returns each topic's codec, or why it can't be read. While the request waited, leadership may have moved, or the
/// permission may have been revoked.
fn check_topics(
    call: &Call<'_>,
    topics: &Topics<FetchPartition>,
    version: i16,
) -> Vec<Result<Option<BatchCodec>, Failure>> {
    let is_leader = call.set.backend.leading_term().is_some();
    let catalog = call.set.backend.cached_catalog();
    Vec::from_iter(topics.iter().map(|(name, _)| {
        let topic = call.topic_name(name).ok();
        let Some(topic) = topic.filter(|topic| call.caller.may(topic, Action::Consume)) else {
            return Err(code::TOPIC_AUTHORIZATION_FAILED
                .because("the permission `consume` was revoked while the fetch waited"));
        };
        if !is_leader {
            return Err(code::NOT_LEADER_OR_FOLLOWER.into());
        }
        let codec = catalog.as_ref().and_then(|catalog| catalog.codec(&topic));
        Ok(codec.filter(|codec| call.codecs.allows(*codec, version)))
    }))
}

/// Timer coalescing: rounds the end of a wait down, by at most a fifth of the wait. The fetches of idle consumers then
/// time out together, which costs much less than a wake-up for each.
fn coalesce(now: Duration, wait: Duration) -> Duration {
    let end = now + wait;
    let slack = (wait / 5).min(MAX_SLACK);
    end - Duration::from_nanos(end.as_nanos().checked_rem(slack.as_nanos()).unwrap_or(0) as u64)
}

async fn wait_for_any(
    watched: &mut Watched,
    awaited: &[(usize, Offset)],
    accumulates: bool,
) -> Result<(), ServiceError> {
    if accumulates {
        sleep(ACCUMULATION).await;
    }
    watched.wait_for_any(awaited).await
}

impl Attempt {
    fn new(
        call: &Call<'_>,
        fetch: &Fetch,
        topics: Vec<Result<Option<BatchCodec>, Failure>>,
        partitions: &Arc<[Partition]>,
    ) -> Attempt {
        let broker = call.broker;
        let requested_bytes = fetch.max_bytes.max(0) as usize;
        Attempt {
            partitions: Arc::clone(partitions),
            topics,
            min_bytes: fetch.min_bytes.max(0) as usize,
            requested_bytes,
            max_bytes: requested_bytes.min(MAX_BYTES).min(broker.response_budget.room()),
            n_bytes: 0,
            skipped_bytes: 0,
            memory_bytes: 0,
            n_stored_records: 0,
            n_built_records: 0,
            is_final: fetch.topics.is_empty(),
            is_full: false,
            awaited: Vec::new(),
            downloads: Vec::new(),
            served: Vec::new(),
            passed_over: Vec::new(),
            found: Vec::with_capacity(partitions.len()),
            compressions: Compressions::new(&broker.compressions),
        }
    }

    /// Whether the attempt is sent without waiting for more records.
    fn is_enough(&self) -> bool {
        self.is_final || self.n_bytes >= self.min_bytes
    }

    /// Reads all partitions. Switching to a thread that may block costs more than a short read, so the attempt stays
    /// on that thread until a partition needs the bucket or a peer.
    async fn read_all(mut self) -> Result<Attempt, ServiceError> {
        while let Some(first) = self.next_read() {
            let (caller, _is_waiting) = oneshot::channel();
            let ended = spawn_blocking(move || (self.read_local(first, &caller), self)).await;
            let (failed, attempt) =
                ended.map_err(|error| ServiceError::Internal { message: error.to_string() })?;
            self = attempt;
            if let Some(planned) = failed {
                match planned.read.read_elsewhere().await {
                    Ok(fetched) => self.add_records(planned, fetched),
                    Err(error) => self.add_result(Err(error.into())),
                }
            }
        }
        Ok(self)
    }

    /// Reads this partition and those after it from the disk. Stops at the first read that fails, and returns it. Also
    /// stops if the caller is gone, since no limit on concurrent reads counts this thread then.
    fn read_local(
        &mut self,
        mut planned: PlannedRead,
        caller: &oneshot::Sender<()>,
    ) -> Option<PlannedRead> {
        while !caller.is_closed()
            && let Some(fetched) = planned.read.read_local()
        {
            self.add_records(planned, fetched);
            planned = self.next_read()?;
        }
        Some(planned)
    }

    /// Adds the results of the next partitions, up to the first one that has to be read.
    fn next_read(&mut self) -> Option<PlannedRead> {
        let partitions = Arc::clone(&self.partitions);
        for partition in &partitions[self.found.len()..] {
            match self.plan_or_skip(partition) {
                Ok(Some(planned)) => return Some(planned),
                Ok(None) => {}
                Err(failure) => self.add_result(Err(failure)),
            }
        }
        None
    }

    /// Plans the read of a partition. Adds an empty result instead if the response is full, or if the consumer is
    /// between the stable offset and the end of the log.
    fn plan_or_skip(&mut self, partition: &Partition) -> Result<Option<PlannedRead>, Failure> {
        let request = &partition.request;
        let (number, log) = partition.log.as_ref().map_err(Failure::clone)?;
        let codec = self.topics[partition.topic].clone()?;
        let from = Offset(u64::try_from(request.offset).map_err(|_| code::OFFSET_OUT_OF_RANGE)?);
        // These bounds are taken before the records, so that a record which arrives meanwhile doesn't seem to have been
        // left out by a limit.
        let bounds = Bounds::of(log);
        let is_at_end = (bounds.stable..=bounds.end).contains(&from);
        if is_at_end || self.is_full {
            if !is_at_end {
                self.passed_over.push(log.id);
            }
            self.awaited.push((*number, bounds.stable));
            self.add_result(Ok((bounds, Fetched::nothing(from))));
            return Ok(None);
        }
        let own_limit = request.max_bytes.max(0) as usize;
        Ok(Some(PlannedRead {
            read: self.plan(log, from, bounds.stable, own_limit, codec),
            number: *number,
            bounds,
            has_all_room: self.room() >= own_limit.min(self.max_bytes),
        }))
    }

    fn add_records(&mut self, planned: PlannedRead, mut fetched: Fetched) {
        let PartitionRead { log, from, stable, .. } = planned.read;
        if let Some(download) = fetched.download.take() {
            self.downloads.push(download);
            return self.add_result(Ok((planned.bounds, fetched)));
        }
        let fetched = self.count(fetched, from, stable);
        // The few records that fit into the rest of a response don't count as a turn.
        if fetched.next >= stable || (planned.has_all_room && fetched.next > from) {
            self.served.push(log.id);
        } else {
            self.passed_over.push(log.id);
        }
        // These bounds are taken after the records, so that no record is past the reported stable offset.
        let bounds = Bounds::of(&log);
        self.awaited.push((planned.number, fetched.next.min(bounds.stable)));
        self.add_result(Ok((bounds, fetched)));
    }

    /// Adds the result of the next partition. Compression begins once it is clear that the attempt will be sent.
    fn add_result(&mut self, result: Result<Found, Failure>) {
        let position = self.found.len();
        if let Ok(Some(codec)) = self.topics[self.partitions[position].topic] {
            self.compressions.plan(position, codec);
        }
        self.is_final |= result.is_err();
        self.found.push(result);
        if self.is_enough() {
            self.compressions.start(&mut self.found);
        }
    }

    fn plan(
        &self,
        log: &LogHandle,
        from: Offset,
        stable: Offset,
        own_limit: usize,
        codec: Option<BatchCodec>,
    ) -> PartitionRead {
        let options = BatchOptions {
            max_bytes: self.room().min(own_limit),
            // The first record of a response may exceed the limits, because its consumer could otherwise never get
            // past it.
            needs_record: self.n_bytes == 0,
            is_append_time: log.time_rules().is_append_time,
        };
        // A producer's zstd needn't declare its size. Older versions of librdkafka then triple their buffer until it is
        // large enough, and give up beyond a limit that may be as low as that of the whole fetch.
        let max_bytes = own_limit.min(self.requested_bytes / 4);
        // `LogAppendTime` replaces the timestamps that the producers have compressed.
        let stored = match codec {
            Some(codec) if !options.is_append_time => Some(StoredBatchRule { codec, max_bytes }),
            _ => None,
        };
        PartitionRead { log: log.clone(), from, stable, options, stored }
    }

    const fn room(&self) -> usize {
        self.max_bytes.saturating_sub(self.n_bytes + self.skipped_bytes)
    }

    /// Adds the records of a partition to the totals. They were read from `from`, when the stable offset was `end`.
    fn count(&mut self, mut fetched: Fetched, from: Offset, end: Offset) -> Fetched {
        self.skipped_bytes += fetched.skipped_bytes;
        if fetched.batches.plain_bytes == 0 && fetched.left_out_bytes > 0 {
            self.is_final = true;
            self.is_full = fetched.left_out_bytes > self.room();
            return Fetched::nothing(from);
        }
        // The offsets up to `next` have only aborted records, or none, as after a repair. An abort marker moves the
        // consumer past them. Without it, the consumer's position would never reach the end of the log.
        if fetched.batches.plain_bytes == 0 && fetched.next > from {
            fetched.batches.bytes = abort_marker(fetched.next.0 - 1);
            fetched.batches.plain_bytes = fetched.batches.bytes.len();
        }
        self.is_final |= fetched.next < end;
        self.n_bytes += fetched.batches.plain_bytes;
        self.memory_bytes += fetched.batches.bytes.len();
        self.n_stored_records += fetched.batches.n_stored_records;
        self.n_built_records += fetched.batches.n_records - fetched.batches.n_stored_records;
        fetched
    }
}

/// An upper bound on the length of a response without its batches.
fn bytes_of_fields(fetch: &Fetch) -> usize {
    fetch.topics.iter().map(|(name, it)| name.len() + (1 + it.len()) * PARTITION_BYTES).sum()
}

/// Writes the body of a response.
fn write_response(
    out: &mut Writer,
    fetch: &Fetch,
    partitions: &[Partition],
    found: Vec<Result<Found, Failure>>,
) {
    out.bytes.reserve(bytes_of_fields(fetch));
    out.throttle(0).since(7, |session| session.error(code::NONE).i32(0)).count(fetch.topics.len());
    let mut found = Vec::from_iter(partitions.iter().map(|it| it.place).zip(found));
    found.sort_unstable_by_key(|(place, _)| *place);
    let mut found = found.into_iter();
    for (name, requests) in &fetch.topics {
        out.string(name).count(requests.len());
        for (request, (_, read)) in requests.iter().zip(found.by_ref()) {
            out.i32(request.index).outcome(Resource::Partition(name, request.index), &read);
            write_partition(out, read.ok(), fetch.is_read_committed);
        }
        out.end();
    }
}

/// Writes the fields of a partition that follow its error code.
fn write_partition(out: &mut Writer, found: Option<Found>, is_read_committed: bool) {
    let (bounds, fetched) = found.unzip();
    let offsets = bounds.map(|it| [it.end, it.stable, it.lowest].map(|it| it.0.cast_signed()));
    let [end, stable, lowest] = offsets.unwrap_or([-1; 3]);
    out.i64(end).i64(stable).since(5, |out| out.i64(lowest));
    let has_aborted_list = is_read_committed && fetched.is_some();
    let out = if has_aborted_list { out.count(0) } else { out.null_array() };
    out.since(11, |preferred_replica| preferred_replica.i32(-1));
    out.owned_bytes(fetched.unwrap_or_default().batches.bytes).end();
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waits_end_together_and_never_late() {
        let ms = Duration::from_millis;
        for (now, wait, end) in
            [(1001, 500, 1500), (1099, 500, 1500), (1099, 5000, 6000), (7, 10, 16), (7, 0, 7)]
        {
            assert_eq!(coalesce(ms(now), ms(wait)), ms(end));
        }
    }
}

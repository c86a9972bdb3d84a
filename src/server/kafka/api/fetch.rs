//! Fetch, with long polling. There are no fetch sessions, so each request names all its partitions.
//!
//! A fetch is served in these steps:
//!
//! 1. The logs of its partitions are looked up in [`Watched`], which remembers them from the connection's last fetch.
//! 2. All partitions are read, and a complete response is built. This is called an attempt.
//! 3. The attempt is sent if it has at least `min_bytes` of records, if the wait is over, or if waiting can't improve
//!    it because a partition has an error or a size limit has left records out.
//! 4. Otherwise the attempt releases its memory, and the fetch waits until one of its logs grows, the node's role
//!    changes or `max_wait_ms` has passed. If the attempt had some records, the fetch first pauses for
//!    [`ACCUMULATION`], so that the same records aren't read again after every append.
//! 5. The fetch goes back to step 2. As a shortcut, an attempt without records is kept during the wait, and is sent as
//!    it is if the wait times out.

use std::time::Duration;

use tokio::time::{Instant, sleep, timeout_at};

use crate::log::Offset;
use crate::server::admission::Action;
use crate::server::kafka::call::{Call, Resource};
use crate::server::kafka::watched::{Watched, WatchedLog};
use crate::server::limits::response_budget::ResponseReservation;
use crate::service::{Chunk, LogInfo, Record, ScanLimits, ServiceError};
use crate::wire::kafka::error_code::{self as code, Failure};
use crate::wire::kafka::fetched::{write_abort_marker, write_batches};
use crate::wire::kafka::reader::Topics;
use crate::wire::kafka::request::{Fetch, FetchPartition};
use crate::wire::kafka::writer::Writer;

/// The most bytes of records in a response, unless its only record is longer.
const MAX_BYTES: usize = 4 << 20;

pub(in crate::server::kafka) const MAX_WAIT: Duration = Duration::from_secs(30);

/// How much earlier than its `max_wait_ms` a fetch may expire.
const MAX_SLACK: Duration = Duration::from_millis(100);

/// The pause before a response that is still below `min_bytes` is read again.
const ACCUMULATION: Duration = Duration::from_millis(25);

struct Partition {
    request: FetchPartition,
    log: Result<WatchedLog, Failure>,
}

/// One attempt at a response. If it has too few records, it is dropped and the partitions are read again later.
struct Attempt {
    out: Writer,
    /// The memory that the records take. The upper limits on a response apply to this number.
    n_bytes: usize,
    /// The length of the batches as they are sent. `min_bytes` is compared with this number.
    n_batch_bytes: usize,
    /// True if waiting can't improve the response, because it has an error or a limit has left records out.
    is_final: bool,
    /// True if the records of a partition didn't fit into the response. Later partitions aren't read then.
    is_full: bool,
    /// What the fetch can wait for: the index of each watched log, and the offset of the next record to read from it.
    awaited: Vec<(usize, Offset)>,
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
    let mut logs = watched.resolve(call, &request.topics).await.into_iter();
    let mut topics = Vec::with_capacity(request.topics.len());
    for (name, requests) in &request.topics {
        let found = requests.iter().zip(logs.by_ref());
        let partitions = found.map(|(&request, log)| Partition { request, log });
        topics.push((name.clone(), Vec::from_iter(partitions)));
    }
    let mut may_wait = true;
    loop {
        let read = || async { Ok(read_all(call, &topics, request, out.clone()).await) };
        let (attempt, memory) =
            call.broker.response_budget.read(None, read, |it| it.out.bytes.len()).await.ok()?;
        if attempt.is_final
            || attempt.n_batch_bytes >= request.min_bytes.max(0) as usize
            || !may_wait
        {
            *out = attempt.out;
            return Some(memory);
        }
        let Attempt { n_bytes, awaited, out: response, .. } = attempt;
        // A response with records isn't kept during the wait, because other fetches may need its memory.
        let unchanged = (n_bytes == 0).then_some(response);
        drop(memory);
        let waited = tokio::select! {
            biased;
            waited = timeout_at(deadline, wait_for_any(watched, &awaited, n_bytes > 0)) => waited,
            // The next attempt tells the client if this node no longer leads.
            _ = node.changed() => Ok(Ok(())),
        };
        if let (Err(_), Some(response)) = (&waited, unchanged) {
            *out = response;
            return Some(ResponseReservation::default());
        }
        may_wait = matches!(waited, Ok(Ok(()))) && Instant::now() < deadline;
    }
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

async fn read_all(
    call: &Call<'_>,
    topics: &Topics<Partition>,
    fetch: &Fetch,
    out: Writer,
) -> Attempt {
    let mut attempt = Attempt {
        out,
        n_bytes: 0,
        n_batch_bytes: 0,
        is_final: topics.is_empty(),
        is_full: false,
        awaited: Vec::new(),
    };
    let max_bytes = (fetch.max_bytes.max(0) as usize).min(MAX_BYTES);
    let max_bytes = max_bytes.min(call.broker.response_budget.room());
    attempt
        .out
        .throttle(0)
        .since(7, |session| session.error(code::NONE).i32(0))
        .count(topics.len());
    // While the request waited, leadership may have moved, or the permission may have been revoked.
    let is_leader = call.set.backend.leading_term().is_some();
    for (name, partitions) in topics {
        attempt.out.string(name).count(partitions.len());
        let is_allowed =
            call.topic_name(name).is_ok_and(|topic| call.caller.may(&topic, Action::Consume));
        for Partition { request, log } in partitions {
            let log = match log {
                Ok(_) if !is_allowed => Err(code::TOPIC_AUTHORIZATION_FAILED
                    .because("the permission `consume` was revoked while the fetch waited")),
                Ok(_) if !is_leader => Err(code::NOT_LEADER_OR_FOLLOWER.into()),
                log => log.as_ref().map_err(Failure::clone),
            };
            let watched = log.as_ref().ok().copied();
            let read = async {
                let log = log?;
                attempt.read_if_changed(log, request, max_bytes).await
            };
            let read = read.await;
            attempt.is_final |= read.is_err();
            attempt.out.i32(request.index).outcome(Resource::Partition(name, request.index), &read);
            let has_records = read.as_ref().is_ok_and(|(chunk, _)| !chunk.records.is_empty());
            let is_append_time =
                has_records && watched.is_some_and(|(_, log)| log.time_rules().is_append_time);
            attempt.write(read.ok(), request, fetch.is_read_committed, is_append_time);
        }
        attempt.out.end();
    }
    attempt
}

impl Attempt {
    /// Reads a partition, unless the consumer is at the end of the log. That common case only checks the log's next
    /// offset.
    async fn read_if_changed(
        &mut self,
        watched: &WatchedLog,
        request: &FetchPartition,
        max_bytes: usize,
    ) -> Result<(Chunk, LogInfo), Failure> {
        let (number, log) = watched;
        let info = log.info();
        if u64::try_from(request.offset) == Ok(info.next.0) {
            self.awaited.push((*number, info.next));
            return Ok((Chunk { next: info.next, ..Chunk::default() }, info));
        }
        let chunk = self.read(watched, request, max_bytes).await?;
        // The log's state is taken after the records, so that no record is past the reported high watermark.
        Ok((chunk, log.info()))
    }

    /// Reads a partition within the size limits. The first record of a response is returned even if it exceeds them,
    /// because its consumer could otherwise never get past it.
    async fn read(
        &mut self,
        (number, log): &WatchedLog,
        request: &FetchPartition,
        max_bytes: usize,
    ) -> Result<Chunk, Failure> {
        let from = Offset(u64::try_from(request.offset).map_err(|_| code::OFFSET_OUT_OF_RANGE)?);
        let room = max_bytes.saturating_sub(self.n_bytes);
        let own_limit = request.max_bytes.max(0) as usize;
        let nothing = Chunk { next: from, ..Chunk::default() };
        // The end is taken before the records, so that a record which arrives meanwhile doesn't seem to have been left
        // out by a limit.
        let end = log.info().next;
        let chunk = if from == end {
            nothing.clone()
        } else if self.is_full {
            return Ok(nothing);
        } else {
            // In a cluster, `scan` confirms with a read index that an offset is out of range before it says so.
            let max_bytes = room.min(own_limit);
            log.scan(
                from,
                ScanLimits { end: None, max_records: usize::MAX, max_bytes, skips_corrupt: false },
            )
            .await?
        };
        let n_bytes: usize = chunk.records.iter().map(Record::memory_bytes).sum();
        let is_too_long =
            chunk.records.first().is_some_and(|it| it.content_bytes() > own_limit as u64);
        if self.n_bytes > 0 && (n_bytes > room || is_too_long) {
            self.is_final = true;
            self.is_full = n_bytes > room;
            return Ok(nothing);
        }
        self.is_final |= n_bytes > 0 && chunk.next < end;
        self.n_bytes += n_bytes;
        self.awaited.push((*number, chunk.next));
        Ok(chunk)
    }

    /// Writes the fields of a partition that follow its error code.
    fn write(
        &mut self,
        read: Option<(Chunk, LogInfo)>,
        request: &FetchPartition,
        is_read_committed: bool,
        is_append_time: bool,
    ) {
        let (chunk, info) = read.unzip();
        let lowest = info.as_ref().map_or(-1, |info| info.lowest.0.cast_signed());
        let next = info.as_ref().map_or(-1, |info| info.next.0.cast_signed());
        let out = self.out.i64(next).i64(next).since(5, |out| out.i64(lowest));
        let has_aborted_list = is_read_committed && chunk.is_some();
        let out = if has_aborted_list { out.count(0) } else { out.null_array() };
        out.since(11, |preferred_replica| preferred_replica.i32(-1));
        let Chunk { records, next, .. } = chunk.unwrap_or_default();
        out.bytes.reserve(records.iter().map(Record::memory_bytes).sum());
        let content_bytes: u64 = records.iter().map(Record::content_bytes).sum();
        self.n_batch_bytes += out.bytes_with(content_bytes as usize, |out| {
            write_batches(out, records.iter().map(Record::borrowed), is_append_time);
            // The offsets up to `next` have no records, for example after a repair. An abort marker moves the consumer
            // past them. Without it, the consumer's position would never reach the end of the log.
            if records.is_empty() && next.0 > request.offset.cast_unsigned() {
                write_abort_marker(out, next.0 - 1);
            }
        });
        out.end();
    }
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

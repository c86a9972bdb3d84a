//! Fetch, with long polling. There are no fetch sessions, so each request names all its partitions.

use std::future::pending;
use std::time::Duration;

use futures_util::future::select_all;
use tokio::time::{Instant, sleep, timeout_at};

use crate::log::Offset;
use crate::server::admission::Action;
use crate::server::kafka::call::Call;
use crate::server::kafka::protocol::batch::write_batch;
use crate::server::kafka::protocol::error_code::{self as code, ErrorCode};
use crate::server::kafka::protocol::reader::Topics;
use crate::server::kafka::protocol::request::{Fetch, FetchPartition};
use crate::server::kafka::protocol::writer::Writer;
use crate::server::limits::byte_budget::Reservation;
use crate::service::{Chunk, LogHandle, Record, ScanLimits, ServiceError};

/// The most bytes of records in a response, unless its only record is longer.
const MAX_BYTES: usize = 4 << 20;

const MAX_WAIT: Duration = Duration::from_secs(30);

/// How much earlier than its `max_wait_ms` a fetch may expire.
const MAX_SLACK: Duration = Duration::from_millis(100);

/// The pause before a response that is still below `min_bytes` is read again.
const ACCUMULATION: Duration = Duration::from_millis(25);

struct Partition {
    request: FetchPartition,
    log: Result<LogHandle, ErrorCode>,
}

/// A response, which may be dropped for a later one.
struct Attempt {
    out: Writer,
    /// The memory of its records, which is what the limits count.
    n_bytes: usize,
    /// Whether waiting can't improve it: it has an error, or a limit has left records out.
    is_final: bool,
    /// Whether a partition's records haven't fitted. Later partitions aren't read then.
    is_full: bool,
    /// The offsets that would add to it.
    awaited: Vec<(LogHandle, Offset)>,
}

/// `None` if there is no memory for the response.
pub(super) async fn fetch(
    call: &Call<'_>,
    request: &Fetch,
    out: &mut Writer,
) -> Option<Reservation> {
    let max_wait = Duration::from_millis(request.max_wait_ms.max(0) as u64).min(MAX_WAIT);
    let deadline = call.broker.started + coalesce(call.broker.started.elapsed(), max_wait);
    let (mut topics, mut may_wait) = (Vec::with_capacity(request.topics.len()), true);
    for (name, requests) in &request.topics {
        let (topic, mut partitions) =
            (call.led_topic(name, Action::Consume), Vec::with_capacity(requests.len()));
        for request in requests {
            let log = call.partition(&topic, request.index).await.map_err(ErrorCode::from);
            partitions.push(Partition { request: *request, log });
        }
        topics.push((name.clone(), partitions));
    }
    loop {
        let read = || async { Ok(read_all(call, &topics, request.max_bytes, out.clone()).await) };
        let (attempt, memory) =
            call.broker.response_budget.read(read, |it| it.out.bytes.len()).await.ok()?;
        if attempt.is_final || attempt.n_bytes >= request.min_bytes.max(0) as usize || !may_wait {
            *out = attempt.out;
            return Some(memory);
        }
        let Attempt { n_bytes, awaited, out: response, .. } = attempt;
        // Only a response without records is kept meanwhile, since others may need the memory.
        let unchanged = (n_bytes == 0).then_some(response);
        drop(memory);
        let waited = timeout_at(deadline, wait_for_any(&awaited, n_bytes > 0)).await;
        if let (Err(_), Some(response)) = (&waited, unchanged) {
            *out = response;
            return Some(Reservation::default());
        }
        may_wait = matches!(waited, Ok(Ok(()))) && Instant::now() < deadline;
    }
}

/// Timer coalescing: rounds the end of a wait down, by at most a fifth of it. Idle consumers then expire together, which
/// costs much less than a wake-up for each.
fn coalesce(now: Duration, wait: Duration) -> Duration {
    let (end, slack) = (now + wait, (wait / 5).min(MAX_SLACK));
    end - Duration::from_nanos(end.as_nanos().checked_rem(slack.as_nanos()).unwrap_or(0) as u64)
}

async fn wait_for_any(
    awaited: &[(LogHandle, Offset)],
    accumulates: bool,
) -> Result<(), ServiceError> {
    if accumulates {
        sleep(ACCUMULATION).await;
    }
    if awaited.is_empty() {
        return pending().await;
    }
    select_all(awaited.iter().map(|(log, offset)| log.wait_for(*offset))).await.0
}

async fn read_all(
    call: &Call<'_>,
    topics: &Topics<Partition>,
    max_bytes: i32,
    out: Writer,
) -> Attempt {
    let mut attempt =
        Attempt { out, n_bytes: 0, is_final: false, is_full: false, awaited: Vec::new() };
    let max_bytes = (max_bytes.max(0) as usize).min(MAX_BYTES);
    attempt
        .out
        .throttle(0)
        .since(7, |session| session.error(code::NONE).i32(0))
        .count(topics.len());
    for (name, partitions) in topics {
        attempt.out.string(name).count(partitions.len());
        // The permission may have been revoked while the request waited.
        let is_allowed =
            call.topic_name(name).is_ok_and(|topic| call.caller.may(&topic, Action::Consume));
        for Partition { request, log } in partitions {
            let log = log.as_ref().map_err(|error| *error);
            let log = log
                .and_then(|log| is_allowed.then_some(log).ok_or(code::TOPIC_AUTHORIZATION_FAILED));
            let chunk = async { attempt.read(log?, request, max_bytes).await }.await;
            // Read last, so that no record is past the high watermark.
            let info = log.ok().map(|log| log.info()).filter(|_| chunk.is_ok());
            let (lowest, next) = info
                .map_or((-1, -1), |info| (info.lowest.0.cast_signed(), info.next.0.cast_signed()));
            attempt.is_final |= chunk.is_err();
            let out = attempt
                .out
                .i32(request.index)
                .outcome(&chunk)
                .i64(next)
                .i64(next)
                .since(5, |out| out.i64(lowest));
            out.count(0).since(11, |preferred_replica| preferred_replica.i32(-1));
            let (length_at, records) = (out.bytes.len(), chunk.unwrap_or_default());
            out.i32(0).bytes.reserve(records.iter().map(Record::memory_bytes).sum());
            write_batch(out, records.iter().map(Record::borrowed));
            out.set_length_at(length_at);
        }
    }
    attempt
}

impl Attempt {
    /// The first record of a response comes whatever the limits are, or its consumer would stall.
    async fn read(
        &mut self,
        log: &LogHandle,
        request: &FetchPartition,
        max_bytes: usize,
    ) -> Result<Vec<Record>, ErrorCode> {
        let from = Offset(u64::try_from(request.offset).map_err(|_| code::OFFSET_OUT_OF_RANGE)?);
        let room = max_bytes.saturating_sub(self.n_bytes);
        let chunk = if from == log.info().next {
            Chunk { next: from, ..Chunk::default() }
        } else if self.is_full {
            return Ok(Vec::new());
        } else {
            // In a cluster, an offset out of range is confirmed by a read index.
            let max_bytes = room.min(request.max_bytes.max(0) as usize);
            log.scan(
                from,
                ScanLimits { end: None, max_records: usize::MAX, max_bytes, skips_corrupt: false },
            )
            .await?
        };
        let n_bytes: usize = chunk.records.iter().map(Record::memory_bytes).sum();
        if self.n_bytes > 0 && n_bytes > room {
            (self.is_final, self.is_full) = (true, true);
            return Ok(Vec::new());
        }
        self.is_final |= n_bytes > 0 && chunk.next < log.info().next;
        self.n_bytes += n_bytes;
        self.awaited.push((log.clone(), chunk.next));
        Ok(chunk.records)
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

//! Fetch, with long polling.
//!
//! A fetch is served in these steps:
//!
//! 1. An incremental fetch gets the rest of its partitions from its [`FetchSession`]. Their logs are looked up in
//!    [`Watched`], which remembers them from the connection's last fetch. Those that earlier responses had no room for
//!    are put first.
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
//! `topics restore --replace` may set a group back to records that retention is about to remove. So until the start of
//! a log passes the end that it had at the swap, a fetch below the start continues at the start. After
//! `OFFSET_OUT_OF_RANGE`, a default consumer would jump to the end, over the records of the replaced topic.
//!
//! At either isolation level, a fetch gets only records below the stable offset, and no aborted ones. So no batch is
//! marked as transactional, and the list of aborted transactions is always empty.

mod attempt;

use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use tokio::time::{Instant, sleep, timeout_at};

use self::attempt::{AttemptedPartition, FetchAttempt};
use super::topic_ids::with_names;
use crate::log::{BatchCodec, Catalog, LogName, Offset, StoredFeature};
use crate::server::admission::Need;
use crate::server::kafka::call::{Call, FailedResource};
use crate::server::kafka::fetch_session::FetchSession;
use crate::server::kafka::partition_read::Found;
use crate::server::kafka::watched::Watched;
use crate::server::limits::response_budget::ResponseReservation;
use crate::service::{LogHandle, PendingDownload, ServiceError};
use crate::wire::kafka::error_code::{self as code, Failure};
use crate::wire::kafka::reader::Topics;
use crate::wire::kafka::request::{Fetch, FetchPartition, SessionUse};
use crate::wire::kafka::writer::Writer;

pub(in crate::server::kafka) const MAX_WAIT: Duration = Duration::from_secs(30);

/// How much earlier than its `max_wait_ms` a fetch may expire.
const MAX_SLACK: Duration = Duration::from_millis(100);

/// The pause before a response that is still below `min_bytes` is read again.
const ACCUMULATION: Duration = Duration::from_millis(25);

/// An upper bound on the fields of a partition in a response, without its batches. It also bounds those of a topic
/// without its name, together with those that a response has only once.
const PARTITION_BYTES: usize = 48;

/// Serves a fetch, and returns the memory that is reserved for the response, or `None` if none could be reserved.
pub(super) async fn fetch(
    call: &Call<'_>,
    request: &Fetch,
    watched: &mut Watched,
    session: &mut FetchSession,
    out: &mut Writer,
) -> Option<ResponseReservation> {
    let topics = match session.apply(call.broker, request) {
        Ok(topics) => topics,
        Err(error) => {
            out.throttle(0).error(error).i32(0).count(0);
            return Some(ResponseReservation::default());
        }
    };
    let (found, memory) = long_poll(call, request, &topics, watched, out.version).await?;
    write_response(out, request, &topics, session, found);
    Some(memory)
}

/// Reads until a response is due. Returns the result for each partition in the order of `topics`, and their memory.
async fn long_poll(
    call: &Call<'_>,
    request: &Fetch,
    topics: &Topics<FetchPartition>,
    watched: &mut Watched,
    version: i16,
) -> Option<(Vec<Result<Found, Failure>>, ResponseReservation)> {
    let max_wait = Duration::from_millis(request.max_wait_ms.max(0) as u64).min(MAX_WAIT);
    let deadline = call.broker.started + coalesce(call.broker.started.elapsed(), max_wait);
    let mut node = call.set.backend.watch_state();
    let field_bytes = bytes_of_fields(topics);
    let batch_bytes = room_for_batches(request, field_bytes);

    let topics = &*with_names(call, topics);
    let partitions = partitions_in_turn(call, topics, watched).await;
    let read = || async {
        let topics = check_topics(call, topics, version);
        FetchAttempt::new(call, request, batch_bytes, topics, &partitions).read_all().await
    };
    let memory_bytes = |attempt: &FetchAttempt| attempt.memory_bytes + field_bytes;
    let mut may_wait = true;

    loop {
        let (attempt, memory) = tokio::select! {
            biased;
            attempted = call.broker.response_budget.read(None, read, memory_bytes) => attempted.ok()?,
            // An attempt may be waiting for other nodes. The next one tells the client if this node no longer leads.
            _ = node.changed() => continue,
        };

        let is_due = attempt.is_enough() || !may_wait;
        let FetchAttempt { n_bytes, awaited, downloads, mut found, compressions, .. } = attempt;
        if is_due {
            compressions.finish(&mut found).await.ok()?;
            call.broker.fetched.in_stored_batches.inc_by(attempt.n_stored_records);
            call.broker.fetched.in_built_batches.inc_by(attempt.n_built_records);
            watched.order.note_response(partitions.len(), &attempt.served, &attempt.passed_over);
            return Some((in_order_of_request(&partitions, found), memory));
        }

        // Records aren't kept during the wait, because other fetches may need their memory.
        let unchanged = (n_bytes == 0).then_some(found);
        drop((compressions, memory));
        let mut downloads =
            FuturesUnordered::from_iter(downloads.into_iter().map(PendingDownload::wait));
        let waited = tokio::select! {
            biased;
            waited = timeout_at(deadline, wait_for_any(watched, &awaited, n_bytes > 0)) => waited,
            // The next attempt tells the client if this node no longer leads.
            _ = node.changed() => Ok(Ok(())),
            Some(()) = downloads.next() => Ok(Ok(())),
        };

        if let (Err(_), Some(found)) = (&waited, unchanged) {
            return Some((in_order_of_request(&partitions, found), ResponseReservation::default()));
        }
        may_wait = matches!(waited, Ok(Ok(()))) && Instant::now() < deadline;
    }
}

/// Looks up the partitions of a request, and returns them in the order in which they are to be read.
async fn partitions_in_turn(
    call: &Call<'_>,
    topics: &Topics<FetchPartition>,
    watched: &mut Watched,
) -> Arc<[AttemptedPartition]> {
    let mut logs = watched.resolve(call, topics).await.into_iter();
    let mut partitions = Vec::with_capacity(logs.len());
    let catalog = call.set.backend.cached_catalog().filter(|it| it.uses(StoredFeature::SwapEnds));
    for (topic, (name, requests)) in topics.iter().enumerate() {
        let swapped =
            catalog.as_deref().and_then(|catalog| Some((catalog, call.topic_name(name).ok()?)));
        for (&request, log) in requests.iter().zip(logs.by_ref()) {
            let swap_end = swapped.as_ref().and_then(|(catalog, topic)| {
                swap_end(catalog, topic, request, &log.as_ref().ok()?.1)
            });
            let swap_end = swap_end.unwrap_or_default();
            let place = partitions.len();
            partitions.push(AttemptedPartition { topic, place, request, log, swap_end });
        }
    }
    partitions
        .sort_by_cached_key(|it| it.log.as_ref().ok().map(|(_, log)| watched.order.rank(log.id)));
    partitions.into()
}

/// The `swap_end` of a partition's log. It isn't looked up for a consumer at the end, as most are.
fn swap_end(
    catalog: &Catalog,
    topic: &LogName,
    request: FetchPartition,
    log: &LogHandle,
) -> Option<Offset> {
    if request.offset >= log.readable().end.0.cast_signed() {
        return None;
    }
    Some(catalog.find(&topic.partition(request.index)?, Some(log.id)).ok()?.swap_end)
}

/// Undoes the order of [`partitions_in_turn`].
fn in_order_of_request<T>(partitions: &[AttemptedPartition], found: Vec<T>) -> Vec<T> {
    let mut found = Vec::from_iter(partitions.iter().map(|it| it.place).zip(found));
    found.sort_unstable_by_key(|(place, _)| *place);
    found.into_iter().map(|(_, found)| found).collect()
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
        let Some(topic) = topic.filter(|topic| call.caller.may(topic, Need::Read)) else {
            return Err(code::TOPIC_AUTHORIZATION_FAILED
                .because("the permission to read the topic was revoked while the fetch waited"));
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

/// An upper bound on the length of a response without its batches.
fn bytes_of_fields(topics: &Topics<FetchPartition>) -> usize {
    topics.iter().map(|(name, it)| name.len() + (1 + it.len()) * PARTITION_BYTES).sum()
}

/// What the consumer's limit leaves for batches. The limit has to cover the response's own fields, because librdkafka
/// may drop a response that exceeds it by more than 512 bytes.
fn room_for_batches(fetch: &Fetch, field_bytes: usize) -> usize {
    let limit = fetch.max_bytes.max(0) as usize;
    // An incremental response leaves out the idle partitions. Thousands of them must not reduce it to one record.
    let is_incremental = matches!(fetch.session, SessionUse::Incremental { .. });
    limit.saturating_sub(field_bytes).max(if is_incremental { limit / 2 } else { 0 })
}

/// Writes the body of a response. An incremental one leaves out the partitions about which it has nothing new.
fn write_response(
    out: &mut Writer,
    fetch: &Fetch,
    topics: &Topics<FetchPartition>,
    session: &mut FetchSession,
    found: Vec<Result<Found, Failure>>,
) {
    let is_full = !matches!(fetch.session, SessionUse::Incremental { .. });
    let mut found = found.into_iter();
    let mut named = Vec::new();
    for (name, requests) in topics {
        let mut partitions = Vec::new();
        for (request, read) in requests.iter().zip(found.by_ref()) {
            let bounds = read.as_ref().ok().map(|(bounds, _)| *bounds);
            let has_news = session.note_bounds(name, request.index, bounds);
            let has_batches = read.as_ref().is_ok_and(|(_, it)| !it.batches.bytes.is_empty());
            if is_full || has_news || has_batches {
                partitions.push((request.index, read));
            }
        }
        if is_full || !partitions.is_empty() {
            named.push((name, partitions));
        }
    }

    if is_full {
        out.bytes.reserve(bytes_of_fields(topics));
    }
    out.throttle(0).since(7, |out| out.error(code::NONE).i32(session.id()));
    out.array(named, |out, (name, partitions)| {
        out.string(name).array(partitions, |out, (index, read)| {
            out.i32(index).outcome(FailedResource::Partition(name, index), &read);
            write_partition(out, read.ok(), fetch.is_read_committed)
        })
    });
}

/// Writes the fields of a partition that follow its error code.
fn write_partition(out: &mut Writer, found: Option<Found>, is_read_committed: bool) -> &mut Writer {
    let (bounds, fetched) = found.unzip();
    let offsets = bounds.map(|it| [it.end, it.stable, it.log_start].map(|it| it.0.cast_signed()));
    let [end, stable, log_start] = offsets.unwrap_or([-1; 3]);
    out.i64(end).i64(stable).since(5, |out| out.i64(log_start));
    let has_aborted_list = is_read_committed && fetched.is_some();
    let out = if has_aborted_list { out.count(0) } else { out.null_array() };
    out.since(11, |preferred_replica| preferred_replica.i32(-1));
    let batches = fetched.unwrap_or_default().batches;
    out.owned_bytes(batches.bytes, batches.pieces)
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

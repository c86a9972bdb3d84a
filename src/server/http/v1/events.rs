//! Records as server-sent events: those in the log, then new ones, until the client disconnects or the server stops.
//! The id of an event is the offset of its record, so a client that reconnects continues after it. If there is no
//! record yet, an id without data tells the client where it stands; browsers remember that and show nothing. A
//! search sends one after each step.

use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use futures_util::stream::{self, Stream, StreamExt};
use hyper::StatusCode;
use tokio::time::{Instant, sleep, sleep_until};

use super::super::accept::EVENTS;
use super::super::context::Context;
use super::super::problem::Problem;
use super::super::request_error::RequestError;
use super::chunk::{ChunkItem, in_order, text_bytes, write_missing, write_record};
use super::list_query::{ID_BEFORE_ALL, ListQuery};
use super::list_response::{log_abort, response};
use super::range_reader::RangeReader;
use super::tag::Tag;
use crate::error::StableCode;
use crate::server::Shutdown;
use crate::server::connection::peer::{self, Peer};
use crate::server::limits::response_budget::ResponseBudget;
use crate::service::{FoundRecords, Offset, ServiceError};

/// After this time without a record, a comment is sent as a keepalive. It keeps proxies from closing the connection,
/// and lets the server detect a client that is gone.
const KEEP_ALIVE: Duration = Duration::from_secs(15);

/// Sent when there is no record.
const COMMENT: Bytes = Bytes::from_static(b":\n\n");

/// The backoff before a stream retries a read on a busy server.
const BUSY_BACKOFF: Duration = Duration::from_secs(1);

/// Streams records. The first chunk is read before the response starts, so that an invalid offset gets an error status.
/// But if the log can't be read yet, the stream starts and waits for it: browsers never reconnect after an error.
pub(super) async fn respond(context: Context, query: ListQuery) -> Result<Response, Problem> {
    let app = Arc::clone(&context.app);
    let peer = context.peer.clone();
    let on_shutdown = if query.is_bounded() { OnShutdown::Abort } else { OnShutdown::End };
    let (first, source) = match begin(&context, &query).await {
        Ok(Start::Replaced(error)) => return Err(error.into()),
        Ok(Start::Events(first, reader)) => {
            (first, EventSource::Log(reader, Arc::clone(&app.response_budget)))
        }
        // This status tells the client that it has all of the range, so that it doesn't reconnect.
        Ok(Start::Complete) => return Ok(StatusCode::NO_CONTENT.into_response()),
        Err(ServiceError {
            code:
                StableCode::Starting
                | StableCode::NoLeader
                | StableCode::CatchingUp
                | StableCode::Busy
                | StableCode::Closed,
            ..
        }) => (COMMENT, EventSource::NotYet(context, query)),
        Err(error) => return Err(error.into()),
    };

    let rest = follow(source, peer, app.shutdown.clone(), on_shutdown, KEEP_ALIVE);
    let events = stream::once(async { Ok(first) }).chain(rest);
    let response = response(EVENTS, Body::from_stream(events));
    // Without this header, nginx holds events back until its buffer is full.
    Ok(([("x-accel-buffering", "no")], response).into_response())
}

/// How a stream begins.
#[expect(
    clippy::large_enum_variant,
    reason = "there is one for each request, and it is taken apart at once"
)]
enum Start {
    Events(Bytes, RangeReader),
    /// The client has all that it asked for.
    Complete,
    Replaced(RequestError),
}

/// Reads the first events, or makes an id without data if there are none yet.
async fn begin(context: &Context, query: &ListQuery) -> Result<Start, ServiceError> {
    let log = context.log().await?;
    if let Some(replaced) = query.replaced(&log).await? {
        return Ok(Start::Replaced(replaced));
    }
    let mut reader = RangeReader::new(&log, query.resolve(&log).await?);
    let Some(first) = reader.next_text(&context.app.response_budget, events).await? else {
        return Ok(Start::Complete);
    };
    let id = match reader.at().0.checked_sub(1).map(Offset) {
        _ if !first.is_empty() => return Ok(Start::Events(first, reader)),
        // A client without an id asks for the same time again, and misses nothing. With one it could get older records.
        _ if reader.starts_in_future() => return Ok(Start::Events(COMMENT, reader)),
        // A record behind an open transaction can't be read yet, so it has no tag.
        Some(last) if query.has_tags && last < log.info().next => {
            event_id(last, Tag::at(&log, last).await?)
        }
        Some(last) => event_id(last, None),
        None => ID_BEFORE_ALL.to_owned(),
    };
    Ok(Start::Events(format!("id: {id}\n\n").into(), reader))
}

fn event_id(offset: Offset, tag: Option<Tag>) -> String {
    tag.map_or_else(|| offset.to_string(), |tag| format!("{offset}.{tag}"))
}

/// The state of the log that a stream reads.
enum EventSource {
    /// The log can't be read yet.
    NotYet(Context, ListQuery),
    Log(RangeReader, Arc<ResponseBudget>),
}

/// How a stream ends when the server stops.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum OnShutdown {
    /// The stream ends cleanly, since it has no end offset.
    End,
    /// The stream is aborted, so that its client doesn't take a part of a range for the whole.
    Abort,
}

fn follow(
    source: EventSource,
    peer: Option<Peer>,
    shutdown: Shutdown,
    on_shutdown: OnShutdown,
    keep_alive: Duration,
) -> impl Stream<Item = Result<Bytes, ServiceError>> {
    stream::try_unfold(
        (source, peer, shutdown),
        move |(mut source, peer, mut shutdown)| async move {
            let next = tokio::select! {
                biased;
                () = shutdown.requested() => Err(ServiceError::closed()),
                next = next_events(&mut source, peer.as_ref(), keep_alive) => next,
            };
            match next {
                Ok(Some(events)) => Ok(Some((events, (source, peer, shutdown)))),
                Ok(None) => Ok(None),
                // The log closes when the server stops.
                Err(ServiceError { code: StableCode::Closed, .. })
                    if on_shutdown == OnShutdown::End =>
                {
                    Ok(None)
                }
                Err(error) => Err(log_abort(error)),
            }
        },
    )
}

/// Waits for the next records, and writes them as events; writes a comment if there are none for long. `None` if the
/// client has all that it asked for, or is gone.
async fn next_events(
    source: &mut EventSource,
    peer: Option<&Peer>,
    keep_alive: Duration,
) -> Result<Option<Bytes>, ServiceError> {
    let next = match source {
        EventSource::Log(reader, budget) => next_of_log(reader, budget, peer, keep_alive).await,
        EventSource::NotYet(context, query) => {
            tokio::select! {
                _ = context.app.logs.opened() => {}
                () = peer::gone(peer) => return Ok(None),
                () = sleep(keep_alive) => return Ok(Some(COMMENT)),
            }
            let first_events = begin(context, query).await;
            let budget = Arc::clone(&context.app.response_budget);
            first_events.map(|start| {
                // The client of another log reconnects, and then gets the error status.
                let Start::Events(first, reader) = start else { return None };
                *source = EventSource::Log(reader, budget);
                Some(first)
            })
        }
    };
    if let Err(ServiceError { code: StableCode::Busy, .. }) = next {
        sleep(BUSY_BACKOFF).await;
        return Ok(Some(COMMENT));
    }
    next
}

async fn next_of_log(
    reader: &mut RangeReader,
    budget: &ResponseBudget,
    peer: Option<&Peer>,
    keep_alive: Duration,
) -> Result<Option<Bytes>, ServiceError> {
    // Records before the start wake the loop, but mustn't postpone the keepalive.
    let comment_at =
        Instant::now() + reader.time_left().map_or(keep_alive, |left| left.min(keep_alive));
    loop {
        if let Some((last, tag)) = reader.progress().await? {
            return Ok(Some(format!("id: {}\n\n", event_id(last, tag)).into()));
        }
        let from = reader.at();
        let events = reader.next_text(budget, events).await?;
        if events.as_ref().is_none_or(|events| !events.is_empty()) {
            return Ok(events);
        }
        if reader.at() > from && Instant::now() < comment_at {
            continue;
        }
        tokio::select! {
            waited = reader.wait() => waited?,
            () = peer::gone(peer) => return Ok(None),
            () = sleep_until(comment_at) => return Ok(Some(COMMENT)),
        }
    }
}

fn events(
    FoundRecords { chunk, decoded, undecoded }: &FoundRecords,
    has_tags: bool,
) -> Result<Vec<u8>, ServiceError> {
    let mut events = Vec::with_capacity(text_bytes(chunk) + 32 * chunk.records.len());
    if !undecoded.is_empty() {
        let event = format!("event: undecoded\ndata: {{\"undecoded\":{}}}\n\n", undecoded.len());
        events.extend_from_slice(event.as_bytes());
    }
    for item in in_order(chunk) {
        match item {
            ChunkItem::Record(record) => {
                let id = event_id(record.offset, has_tags.then(|| Tag::of(record)));
                events.extend_from_slice(format!("id: {id}\ndata: ").as_bytes());
                write_record(record, has_tags, decoded, &mut events)?;
            }
            ChunkItem::Missing(missing) => {
                let last = missing.offsets.end.0.saturating_sub(1);
                let head = format!("id: {last}\nevent: missing\ndata: ");
                events.extend_from_slice(head.as_bytes());
                write_missing(missing, None, &mut events)?;
            }
        }
        events.extend_from_slice(b"\n\n");
    }
    Ok(events)
}

#[cfg(test)]
mod tests {
    use super::super::range_reader::ReadLimits;
    use super::*;
    use crate::log::{Log, LogConfig};
    use crate::server::{ServerConfig, shutdown};
    use crate::testing::standalone::LocalLogSet;

    #[tokio::test]
    async fn a_comment_is_sent_if_there_is_no_record() {
        let dir = tempfile::tempdir().expect("a directory");
        let log = Log::open(dir.path(), LogConfig::default()).expect("a log");
        let set = LocalLogSet::start(log, <_>::default(), None).expect("storage threads");
        let limits = ReadLimits {
            filter: None,
            is_search: false,
            decoder: None,
            max_steps: usize::MAX,
            client: None,
            from: Offset(0),
            start_time_us: None,
            end: None,
            end_time_us: None,
            max_records: u64::MAX,
            max_bytes: u64::MAX,
            skips_corrupt: false,
            has_tags: false,
        };
        let (trigger, shutdown) = shutdown();
        let budget = Arc::new(ResponseBudget::new(&ServerConfig::for_records_of(1)));
        let reader = RangeReader::new(&set.log(), limits);
        let mut events = std::pin::pin!(follow(
            EventSource::Log(reader, budget),
            None,
            shutdown,
            OnShutdown::End,
            Duration::from_millis(1)
        ));
        for _ in 0..2 {
            let comment = events.next().await.expect("continues").expect("a comment");
            assert_eq!(comment, ":\n\n");
        }
        trigger.request();
        assert!(events.next().await.is_none(), "the stream ends with the server");
    }
}

//! Records as server-sent events: those in the log, then new ones, until the client disconnects or the server stops.
//! The id of an event is the offset of its record, so a client that reconnects continues after it. If there is no
//! record yet, an id without data tells the client where it stands; browsers remember that and show nothing.

use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::response::Response;
use bytes::Bytes;
use futures_util::stream::{self, Stream, StreamExt};
use hyper::StatusCode;
use hyper::header::{HeaderName, HeaderValue};
use tokio::time::{Instant, sleep, sleep_until};

use super::super::accept::EVENTS;
use super::super::app::App;
use super::super::problem::Problem;
use super::chunk::{ChunkItem, in_order, text_bytes, write_missing, write_record};
use super::cursor::Cursor;
use super::list_query::{ID_BEFORE_ALL, ListQuery};
use super::list_response::{log_abort, response};
use crate::log::LogError;
use crate::server::Shutdown;
use crate::server::connection::peer::{self, Peer};
use crate::server::limits::response_budget::ResponseBudget;
use crate::service::{Chunk, CommitLog, Offset, ServiceError};

/// After this time without a record, a comment is sent as a keepalive. It keeps proxies from closing the connection,
/// and lets the server detect a client that is gone.
const KEEP_ALIVE: Duration = Duration::from_secs(15);

/// Sent when there is no record.
const COMMENT: Bytes = Bytes::from_static(b":\n\n");

/// The backoff before a stream retries a read on a busy server.
const BUSY_BACKOFF: Duration = Duration::from_secs(1);

/// Streams records. The first chunk is read before the response starts, so that an invalid offset gets an error status.
/// But if the log can't be read yet, the stream starts and waits for it: browsers never reconnect after an error.
pub(super) async fn respond<L: CommitLog>(
    app: &Arc<App<L>>,
    query: ListQuery,
    peer: Option<Peer>,
) -> Result<Response, Problem> {
    let on_shutdown = if query.is_bounded() { OnShutdown::Abort } else { OnShutdown::End };
    let (first, source) = match begin(app, &query).await {
        Ok(Some((first, cursor))) => {
            (first, EventSource::Log(cursor, Arc::clone(&app.response_budget)))
        }
        Ok(None) => {
            // This status tells the client that it has all of the range, so that it doesn't reconnect.
            let mut response = Response::new(Body::empty());
            *response.status_mut() = StatusCode::NO_CONTENT;
            return Ok(response);
        }
        Err(
            ServiceError::Starting { .. }
            | ServiceError::Failed(
                LogError::WaitsForCluster { .. } | LogError::NoLeader | LogError::CatchingUp,
            )
            | ServiceError::Busy { .. }
            | ServiceError::Closed,
        ) => (COMMENT, EventSource::NotYet(Arc::clone(app), query)),
        Err(error) => return Err(error.into()),
    };
    let rest = follow(source, peer, app.shutdown.clone(), on_shutdown, KEEP_ALIVE);
    let events = stream::once(async { Ok(first) }).chain(rest);
    let mut response = response(EVENTS, Body::from_stream(events));
    // Without this header, nginx holds events back until its buffer is full.
    response
        .headers_mut()
        .insert(HeaderName::from_static("x-accel-buffering"), HeaderValue::from_static("no"));
    Ok(response)
}

/// Reads the first events, or makes an id without data if there are none yet. `None` if the client has all that it
/// asked for.
async fn begin<L: CommitLog>(
    app: &App<L>,
    query: &ListQuery,
) -> Result<Option<(Bytes, Cursor<L>)>, ServiceError> {
    if let Some(starting) = app.log.starting() {
        return Err(starting);
    }
    let mut cursor = Cursor::new(&app.log, query.resolve(&*app.log).await?);
    let Some(mut first) = cursor.next_text(&app.response_budget, events).await? else {
        return Ok(None);
    };
    if first.is_empty() {
        // A client without an id asks for the same time again, and misses nothing. With one it could get older records.
        first = if cursor.starts_in_future() { COMMENT } else { id_before(cursor.at()) };
    }
    Ok(Some((first, cursor)))
}

/// An event without data, whose id is the offset before `next`.
fn id_before(next: Offset) -> Bytes {
    let id = next.0.checked_sub(1).map_or(ID_BEFORE_ALL.to_owned(), |last| last.to_string());
    format!("id: {id}\n\n").into()
}

/// The state of the log that a stream reads.
enum EventSource<L> {
    /// The log can't be read yet.
    NotYet(Arc<App<L>>, ListQuery),
    Log(Cursor<L>, Arc<ResponseBudget>),
}

/// What becomes of a stream when the server stops.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum OnShutdown {
    /// It ends cleanly: it has no end of its own.
    End,
    /// It is aborted, so that its client doesn't take a part of a range for the whole.
    Abort,
}

fn follow<L: CommitLog>(
    source: EventSource<L>,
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
                () = shutdown.requested() => Err(ServiceError::Closed),
                next = next_events(&mut source, peer.as_ref(), keep_alive) => next,
            };
            match next {
                Ok(Some(events)) => Ok(Some((events, (source, peer, shutdown)))),
                Ok(None) => Ok(None),
                // The log closes when the server stops.
                Err(ServiceError::Closed) if on_shutdown == OnShutdown::End => Ok(None),
                Err(error) => Err(log_abort(error)),
            }
        },
    )
}

/// Waits for the next records, and writes them as events; writes a comment if there are none for long. `None` if the
/// client has all that it asked for, or is gone.
async fn next_events<L: CommitLog>(
    source: &mut EventSource<L>,
    peer: Option<&Peer>,
    keep_alive: Duration,
) -> Result<Option<Bytes>, ServiceError> {
    let next = match source {
        EventSource::Log(cursor, budget) => next_of_log(cursor, budget, peer, keep_alive).await,
        EventSource::NotYet(app, query) => {
            tokio::select! {
                () = app.log.opened() => {}
                () = peer::gone(peer) => return Ok(None),
                () = sleep(keep_alive) => return Ok(Some(COMMENT)),
            }
            let first_events = begin(app, query).await;
            let budget = Arc::clone(&app.response_budget);
            first_events.map(|first| {
                let (first, cursor) = first?;
                *source = EventSource::Log(cursor, budget);
                Some(first)
            })
        }
    };
    if let Err(ServiceError::Busy { .. }) = next {
        sleep(BUSY_BACKOFF).await;
        return Ok(Some(COMMENT));
    }
    next
}

async fn next_of_log<L: CommitLog>(
    cursor: &mut Cursor<L>,
    budget: &ResponseBudget,
    peer: Option<&Peer>,
    keep_alive: Duration,
) -> Result<Option<Bytes>, ServiceError> {
    // Records before the start wake the loop, but mustn't postpone the keepalive.
    let comment_at =
        Instant::now() + cursor.time_left().map_or(keep_alive, |left| left.min(keep_alive));
    loop {
        let events = cursor.next_text(budget, events).await?;
        if events.as_ref().is_none_or(|events| !events.is_empty()) {
            return Ok(events);
        }
        tokio::select! {
            waited = cursor.wait() => waited?,
            () = peer::gone(peer) => return Ok(None),
            () = sleep_until(comment_at) => return Ok(Some(COMMENT)),
        }
    }
}

fn events(chunk: &Chunk) -> Result<Vec<u8>, ServiceError> {
    let mut events = Vec::with_capacity(text_bytes(chunk) + 32 * chunk.records.len());
    for item in in_order(chunk) {
        match item {
            ChunkItem::Record(record) => {
                events.extend_from_slice(format!("id: {}\ndata: ", record.offset).as_bytes());
                write_record(record, &mut events)?;
            }
            ChunkItem::Missing(missing) => {
                let last = missing.offsets.end.0.saturating_sub(1);
                let head = format!("id: {last}\nevent: missing\ndata: ");
                events.extend_from_slice(head.as_bytes());
                write_missing(missing, &mut events)?;
            }
        }
        events.extend_from_slice(b"\n\n");
    }
    Ok(events)
}

#[cfg(test)]
mod tests {
    use crate::log::{Log, LogConfig};
    use crate::server::shutdown;
    use crate::service::{LocalLog, LocalLogConfig};

    use super::super::cursor::ReadLimits;
    use super::*;

    #[tokio::test]
    async fn a_comment_is_sent_if_there_is_no_record() {
        let dir = tempfile::tempdir().expect("a directory");
        let log = Log::open(dir.path(), LogConfig::default()).expect("a log");
        let log = LocalLog::start(log, &LocalLogConfig::default()).expect("a storage thread");
        let limits = ReadLimits {
            from: Offset(0),
            start_time_us: None,
            end: None,
            end_time_us: None,
            max_records: u64::MAX,
            max_bytes: u64::MAX,
            skips_corrupt: false,
        };
        let (trigger, shutdown) = shutdown();
        let budget = Arc::new(ResponseBudget::new(1, Duration::ZERO));
        let cursor = Cursor::new(&Arc::new(log), limits);
        let mut events = std::pin::pin!(follow(
            EventSource::Log(cursor, budget),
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

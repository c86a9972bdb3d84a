//! Times out a client that doesn't finish a request header (slowloris).
//!
//! A client that sends a header byte by byte has to time out sooner than one that sends nothing.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use tokio::time::{Sleep, sleep};

use crate::wire::read_deadline::DeadlineRule;

/// Tracks whether a connection has a request in flight. The connection's stream and its service share it.
#[derive(Clone, Debug, Default)]
pub(crate) struct RequestTracker(Arc<HeadDeadlineState>);

#[derive(Debug, Default)]
struct HeadDeadlineState {
    is_responding: AtomicBool,
    n_requests: AtomicU64,
    /// Whether the newest request has a body.
    has_body: AtomicBool,
}

/// A request in flight, until this is dropped. All that is read meanwhile belongs to its body, or to later requests.
#[derive(Debug)]
pub(crate) struct TrackedRequest(RequestTracker);

impl RequestTracker {
    /// Notes that the header of a request is complete.
    pub(crate) fn begin(&self, has_body: bool) -> TrackedRequest {
        self.0.has_body.store(has_body, Ordering::Release);
        self.0.n_requests.fetch_add(1, Ordering::AcqRel);
        self.0.is_responding.store(true, Ordering::Release);
        TrackedRequest(self.clone())
    }
}

impl Drop for TrackedRequest {
    fn drop(&mut self) {
        self.0.0.is_responding.store(false, Ordering::Release);
    }
}

/// Gives a header a limited time from its first byte on.
#[derive(Debug)]
pub(crate) struct HeadDeadline {
    tracker: RequestTracker,
    limit: Duration,
    /// The number of requests whose header was complete at the last read.
    n_requests: u64,
    /// The last bytes that were read, the newest first.
    newest: [u8; END_BYTES],
    /// Whether bytes of the next header were read.
    has_received: bool,
    /// Runs once a header has begun and its rest isn't there, so most requests need none. Boxed, to be `Unpin`.
    deadline: Option<Pin<Box<Sleep>>>,
}

/// Enough bytes to recognize the end of a header: a line end and an empty line.
const END_BYTES: usize = 3;

impl HeadDeadline {
    pub(crate) const fn new(tracker: RequestTracker, limit: Duration) -> HeadDeadline {
        // A new connection is in the state after a complete header.
        let newest = [b'\n'; END_BYTES];
        HeadDeadline { tracker, limit, n_requests: 0, newest, has_received: false, deadline: None }
    }

    fn note(&mut self, read: &[u8]) {
        for &byte in &read[read.len().saturating_sub(END_BYTES)..] {
            self.newest = [byte, self.newest[0], self.newest[1]];
        }
    }

    /// Whether the last read ended inside the next request's header. False after a request with a body, whose bytes
    /// can't be told from a header.
    fn has_begun(&self) -> bool {
        let has_ended = matches!(self.newest, [b'\n', b'\n', _] | [b'\n', b'\r', b'\n']);
        !has_ended && !self.tracker.0.has_body.load(Ordering::Acquire)
    }
}

impl DeadlineRule for HeadDeadline {
    fn after_read(&mut self, received: &[u8]) -> Option<&mut Pin<Box<Sleep>>> {
        let n_requests = self.tracker.0.n_requests.load(Ordering::Acquire);
        if n_requests != self.n_requests {
            // The header that the deadline was for is complete.
            self.n_requests = n_requests;
            self.has_received = false;
            self.deadline = None;
        }
        self.note(received);
        if self.tracker.0.is_responding.load(Ordering::Acquire) {
            return None;
        }
        self.has_received |= !received.is_empty();
        if received.is_empty() && (self.has_received || self.has_begun()) {
            let limit = self.limit;
            self.deadline.get_or_insert_with(|| Box::pin(sleep(limit)));
        }
        self.deadline.as_mut()
    }
}

#[cfg(test)]
mod tests {
    use std::io;

    use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex};

    use super::*;
    use crate::wire::read_deadline::ReadDeadline;

    const LIMIT: Duration = Duration::from_secs(10);

    fn bounded(
        stream: DuplexStream,
        tracker: &RequestTracker,
    ) -> ReadDeadline<DuplexStream, HeadDeadline> {
        ReadDeadline::new(stream, HeadDeadline::new(tracker.clone(), LIMIT))
    }

    #[tokio::test(start_paused = true)]
    async fn a_header_that_comes_byte_by_byte_is_cut_off() {
        let (mut client, server) = duplex(100);
        let mut server = bounded(server, &RequestTracker::default());
        let drip = async {
            for _ in 0..100 {
                if client.write_all(b"x").await.is_err() {
                    return;
                }
                sleep(LIMIT / 4).await;
            }
        };
        let read = async {
            let mut bytes = [0; 100];
            let started = tokio::time::Instant::now();
            let error = server.read_exact(&mut bytes).await.expect_err("too slow");
            assert_eq!(error.kind(), io::ErrorKind::TimedOut);
            assert!(started.elapsed() <= LIMIT, "{:?}", started.elapsed());
        };
        tokio::select! { () = drip => panic!("it took all"), () = read => {} }
    }

    #[tokio::test(start_paused = true)]
    async fn neither_silence_nor_a_body_is_bounded_here() {
        let (mut client, server) = duplex(100);
        let tracker = RequestTracker::default();
        let mut server = bounded(server, &tracker);
        let mut byte = [0; 1];
        for _ in 0..2 {
            let silence = tokio::time::timeout(3 * LIMIT, server.read(&mut byte)).await;
            assert!(silence.is_err(), "it waits");
            client.write_all(b"h").await.expect("sent");
            server.read_exact(&mut byte).await.expect("a header");
            let tracked = tracker.begin(true);
            let silence = tokio::time::timeout(3 * LIMIT, server.read(&mut byte)).await;
            assert!(silence.is_err(), "it waits");
            client.write_all(b"b").await.expect("sent");
            server.read_exact(&mut byte).await.expect("a body");
            drop(tracked);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn an_immediate_response_leaves_no_deadline_behind() {
        let (mut client, server) = duplex(100);
        let tracker = RequestTracker::default();
        let mut server = bounded(server, &tracker);
        let mut header = [0; 18];
        let mut byte = [0; 1];
        for _ in 0..2 {
            client.write_all(b"GET / HTTP/1.1\r\n\r\n").await.expect("sent");
            server.read_exact(&mut header).await.expect("a header");
            drop(tracker.begin(false));
            let silence = tokio::time::timeout(3 * LIMIT, server.read(&mut byte)).await;
            assert!(silence.is_err(), "it waits");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_header_that_came_with_the_request_before_has_to_end_in_time() {
        for begun in
            [&b"G"[..], b"GET / HTTP/1.1\r\n", b"\r\n\r\nGET /", b"GET / HTTP/1.1\r\nA: b\r\n\r"]
        {
            let (mut client, server) = duplex(100);
            let tracker = RequestTracker::default();
            let mut server = bounded(server, &tracker);
            let sent = [b"GET / HTTP/1.1\r\n\r\n", begun].concat();
            client.write_all(&sent).await.expect("sent");
            server.read_exact(&mut vec![0; sent.len()]).await.expect("it is there");
            let tracked = tracker.begin(false);
            let silence = tokio::time::timeout(3 * LIMIT, server.read(&mut [0; 1])).await;
            assert!(silence.is_err(), "a response may take its time");
            drop(tracked);
            let error = server.read(&mut [0; 1]).await.expect_err("too slow");
            assert_eq!(error.kind(), io::ErrorKind::TimedOut);
        }
    }
}

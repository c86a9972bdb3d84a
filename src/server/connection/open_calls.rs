//! Counts the requests (in gRPC: calls) in flight on a connection, and the time since the last one.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use http_body_util::BodyExt;
use hyper::body::Body;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};

/// The calls in flight on one connection. The connection and its service share it.
#[derive(Clone, Debug)]
pub(crate) struct OpenCalls(Arc<OpenCallsState>);

#[derive(Debug)]
struct OpenCallsState {
    began: Instant,
    n_open: AtomicUsize,
    /// When the last call ended, in microseconds since the connection began.
    ended_us: AtomicU64,
    /// Notified when no call is open any more.
    none_open: Notify,
}

/// A call in flight, until this is dropped.
#[derive(Debug)]
pub(crate) struct OpenCall(OpenCalls);

impl OpenCalls {
    pub(crate) fn new() -> OpenCalls {
        let n_open = AtomicUsize::new(0);
        let ended_us = AtomicU64::new(0);
        let none_open = Notify::new();
        OpenCalls(Arc::new(OpenCallsState { began: Instant::now(), n_open, ended_us, none_open }))
    }

    pub(crate) fn begin(&self) -> OpenCall {
        self.0.n_open.fetch_add(1, Ordering::AcqRel);
        OpenCall(self.clone())
    }

    /// Waits until no call has been open for `limit`. Sleeps until the earliest time at which that can be true, so
    /// calls don't have to wake it.
    pub(crate) async fn idle_for(&self, limit: Duration) {
        loop {
            let idle = self.idle();
            if idle.is_some_and(|idle| idle >= limit) {
                return;
            }
            sleep(limit.saturating_sub(idle.unwrap_or_default())).await;
        }
    }

    /// Whether a call has ended.
    pub(crate) fn has_ended_one(&self) -> bool {
        self.0.ended_us.load(Ordering::Acquire) > 0
    }

    /// Waits for a moment when no call is open.
    pub(crate) async fn none_open(&self) {
        loop {
            let none_open = self.0.none_open.notified();
            if self.0.n_open.load(Ordering::Acquire) == 0 {
                return;
            }
            none_open.await;
        }
    }

    /// How long no call has been open; `None` while one is.
    fn idle(&self) -> Option<Duration> {
        if self.0.n_open.load(Ordering::Acquire) > 0 {
            return None;
        }
        let ended = Duration::from_micros(self.0.ended_us.load(Ordering::Acquire));
        Some(self.0.began.elapsed().saturating_sub(ended))
    }
}

/// Keeps a guard, such as an [`OpenCall`], until the body of a response is dropped.
pub(crate) fn with_guard<B: Body, G>(
    body: B,
    guard: G,
) -> impl Body<Data = B::Data, Error = B::Error> {
    // Unlike `map_frame`, this keeps the length of the body.
    body.map_err(move |error| {
        let _ = &guard;
        error
    })
}

impl Drop for OpenCall {
    fn drop(&mut self) {
        let OpenCallsState { began, n_open, ended_us, none_open } = &*self.0.0;
        let now_us = u64::try_from(began.elapsed().as_micros()).unwrap_or(u64::MAX);
        ended_us.fetch_max(now_us, Ordering::AcqRel);
        if n_open.fetch_sub(1, Ordering::AcqRel) == 1 {
            none_open.notify_waiters();
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    const LIMIT: Duration = Duration::from_secs(60);

    #[tokio::test(start_paused = true)]
    async fn only_the_time_without_a_call_counts() {
        let calls = OpenCalls::new();
        let began = Instant::now();
        let calling = async {
            for pause in [LIMIT / 2, LIMIT - Duration::from_secs(1)] {
                sleep(pause).await;
                let first = calls.begin();
                let second = calls.begin();
                sleep(3 * LIMIT).await;
                drop(first);
                sleep(3 * LIMIT).await;
                drop(second);
            }
            Instant::now()
        };
        let (ended, ()) = tokio::join!(calling, calls.idle_for(LIMIT));
        assert_eq!((ended + LIMIT) - began, began.elapsed());
    }

    #[tokio::test]
    async fn the_end_of_the_last_call_is_notified() {
        let calls = OpenCalls::new();
        calls.none_open().await;
        let first = calls.begin();
        let second = calls.begin();
        let mut waiting = std::pin::pin!(calls.none_open());
        drop(first);
        assert!(waiting.as_mut().now_or_never().is_none(), "one is still open");
        drop(second);
        waiting.await;
    }

    #[tokio::test(start_paused = true)]
    async fn a_connection_that_never_has_a_call_is_idle_from_the_start() {
        let calls = OpenCalls::new();
        let began = Instant::now();
        calls.idle_for(LIMIT).await;
        assert_eq!(began.elapsed(), LIMIT);
    }
}

//! The requests in flight to a leader, in the order in which they were sent, and their timeouts.

use std::collections::VecDeque;
use std::future::{Future, poll_fn};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::time::Instant;

use crate::cluster::member::outcome::Outcome;
use crate::cluster::raft::Consensus;

/// After this long without a result, an append's outcome is reported as unknown.
const RESULT_TIMEOUT: Duration = Duration::from_secs(30);

/// How long a deposed leader may take to deliver its results.
const OLD_LEADER_WAIT: Duration = Duration::from_secs(1);

pub(crate) type OutcomeFuture = Pin<Box<dyn Future<Output = Outcome> + Send>>;

/// Requests that await their results. `T` identifies the client.
pub(crate) struct InFlight<T> {
    appends: VecDeque<SentAppend<T>>,
}

struct SentAppend<T> {
    client: T,
    result: OutcomeFuture,
    leader: u64,
    since: Instant,
    /// Since when another node has been the leader.
    replaced: Option<Instant>,
    has_timed_out: bool,
}

impl<T> InFlight<T> {
    pub(crate) fn new() -> InFlight<T> {
        InFlight { appends: VecDeque::new() }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.appends.is_empty()
    }

    pub(crate) fn len(&self) -> usize {
        self.appends.len()
    }

    pub(crate) fn add(&mut self, client: T, leader: u64, result: OutcomeFuture) {
        self.appends.push_back(SentAppend {
            client,
            result,
            leader,
            since: Instant::now(),
            replaced: None,
            has_timed_out: false,
        });
    }

    /// Waits for the oldest result. Only that one is polled: entries commit in order, so most others are ready by then.
    /// Cancel-safe.
    pub(crate) async fn next(&mut self) -> (T, Outcome) {
        poll_fn(|context| self.poll_next(context)).await
    }

    fn poll_next(&mut self, context: &mut Context<'_>) -> Poll<(T, Outcome)> {
        let Some(first) = self.appends.front_mut() else { return Poll::Pending };
        let result = match first.result.as_mut().poll(context) {
            Poll::Ready(result) => result,
            Poll::Pending if first.has_timed_out => Outcome::Unknown,
            Poll::Pending => return Poll::Pending,
        };
        let first = self.appends.pop_front();
        first.map_or(Poll::Pending, |first| Poll::Ready((first.client, result)))
    }

    /// Times out the results that may never come, such as those of a leader that hangs or has a stalled disk.
    /// [`InFlight::next`] then returns them as unknown.
    pub(crate) fn time_out_late(&mut self, consensus: &Consensus) {
        let now = consensus.leader();
        let stalled = consensus.disk_stall().is_some();
        for append in &mut self.appends {
            let is_replaced = now.is_some_and(|now| now != append.leader);
            append.replaced = is_replaced.then(|| append.replaced.unwrap_or_else(Instant::now));
            append.has_timed_out = append.since.elapsed() >= RESULT_TIMEOUT
                || append.replaced.is_some_and(|since| since.elapsed() >= OLD_LEADER_WAIT)
                || stalled && append.leader == consensus.id();
        }
    }
}

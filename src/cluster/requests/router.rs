//! Routes this node's requests to the leader, in order, and retries those rejected with "not leader".
//!
//! Invariants
//! - A request is retried only if it certainly had no effect.
//! - Requests are never reordered: if a later one was accepted, an earlier one fails instead of being retried.

use std::collections::{BTreeMap, VecDeque};
use std::future::poll_fn;
use std::mem;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::future::BoxFuture;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, MissedTickBehavior, interval, sleep, timeout};
use tracing::Span;

use super::forward::Forward;
use crate::cluster::member::local_member::Member;
use crate::cluster::member::outcome::Outcome;
use crate::cluster::member::request::LeaderRequest;
use crate::log::{Appended, Durability};
use crate::service::health::RequestWait;
use crate::service::{AppendSpan, AppendStats, Meter, Receipt, Ticket};
use crate::telemetry::TraceContext;

/// How long a request waits for a leader before it fails with `no_leader`.
pub(crate) const LEADER_WAIT: Duration = Duration::from_secs(10);

/// The pause before a retry: the next leader may not know yet that it was elected.
const RETRY_PAUSE: Duration = Duration::from_millis(20);

/// How long a shutdown waits for a leader and for results. Without a quorum there will be none.
const CLOSE_WAIT: Duration = Duration::from_secs(5);

/// How often to check for timeouts, and whether the queue was closed.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// After this long without a result, a request's outcome is reported as unknown.
const RESULT_TIMEOUT: Duration = Duration::from_secs(30);

/// How long a deposed leader may take to deliver its results.
const OLD_LEADER_WAIT: Duration = Duration::from_secs(1);

const MAX_IN_FLIGHT: usize = 4096;

type OutcomeFuture = BoxFuture<'static, Outcome>;

/// A request that a client waits for.
pub(crate) struct Submission {
    pub(crate) request: Arc<LeaderRequest>,
    /// When it stops waiting for a leader.
    pub(crate) deadline: Instant,
    pub(crate) reply: Reply,
    /// Counts the request as waiting until the router takes it. From then on, the leader's sequencer does.
    pub(crate) wait: RequestWait,
}

/// Where an outcome goes.
pub(crate) enum Reply {
    /// The ticket also holds the batch's share of the queue's capacity.
    Append(Ticket, Meter),
    Change(oneshot::Sender<Outcome>),
}

struct Routed {
    /// The request's sequence number.
    number: u64,
    submission: Submission,
    /// The span `commit` in the client's trace, until the response.
    span: Span,
}

/// A request that a leader has got, and that awaits its result.
struct InFlight {
    routed: Routed,
    result: OutcomeFuture,
    leader: u64,
    since: Instant,
    /// Since when another node has been the leader.
    replaced: Option<Instant>,
    has_timed_out: bool,
}

impl InFlight {
    fn new(routed: Routed, leader: u64, result: OutcomeFuture) -> InFlight {
        let since = Instant::now();
        InFlight { routed, result, leader, since, replaced: None, has_timed_out: false }
    }
}

/// Takes the oldest request once it has a result. Only that one is polled: entries commit in order, so most others are
/// ready by then. The result's future stays in the queue, so a wait for it is cancel-safe.
fn poll_oldest(
    sent: &mut VecDeque<InFlight>,
    context: &mut Context<'_>,
) -> Poll<(Routed, Outcome)> {
    let Some(first) = sent.front_mut() else { return Poll::Pending };
    let result = match first.result.as_mut().poll(context) {
        Poll::Ready(result) => result,
        Poll::Pending if first.has_timed_out => Outcome::Unknown,
        Poll::Pending => return Poll::Pending,
    };
    sent.pop_front().map_or(Poll::Pending, |first| Poll::Ready((first.routed, result)))
}

pub(crate) struct Router {
    member: Member,
    n_requests: u64,
    /// In the order in which they were sent.
    in_flight: VecDeque<InFlight>,
    /// Requests rejected with "not leader", by sequence number. While there are any, no new ones are sent.
    to_retry: BTreeMap<u64, Routed>,
    forward: Option<Forward>,
}

impl Router {
    pub(crate) fn new(member: Member) -> Router {
        let in_flight = VecDeque::new();
        Router { member, n_requests: 0, in_flight, to_retry: BTreeMap::new(), forward: None }
    }

    /// Runs until the queue is closed and every request has its result.
    pub(crate) async fn run(mut self, mut queue: mpsc::UnboundedReceiver<Submission>) {
        // The deadline of the shutdown, once the queue is closed.
        let mut end = None;
        let mut is_drained = false;
        let mut checks = interval(CHECK_INTERVAL);
        checks.set_missed_tick_behavior(MissedTickBehavior::Delay);

        while !is_drained || !self.in_flight.is_empty() || !self.to_retry.is_empty() {
            if queue.is_closed()
                && *end.get_or_insert_with(|| Instant::now() + CLOSE_WAIT) <= Instant::now()
            {
                break;
            }
            self.reject_expired();

            let takes_more = !is_drained && self.takes_from(&queue);
            tokio::select! {
                biased;
                (routed, result) = poll_fn(|context| poll_oldest(&mut self.in_flight, context)),
                    if !self.in_flight.is_empty() => self.complete(routed, result),
                _ = checks.tick(), if !self.in_flight.is_empty() => self.time_out_late(),
                submission = queue.recv(), if takes_more => match submission {
                    Some(submission) => {
                        let routed = self.admit(submission);
                        self.send(routed).await;
                    }
                    None => is_drained = true,
                },
                else => self.retry().await,
            }
        }

        // Requests in flight are dropped, so their clients get `answer_lost`.
        for routed in mem::take(&mut self.to_retry).into_values() {
            routed.submission.respond(Outcome::NotLeader);
        }
        while let Ok(submission) = queue.try_recv() {
            submission.respond(Outcome::NotLeader);
        }
    }

    /// Whether to take a request from the queue, or wait for one. While the sequencer is busy, a new request would wake
    /// this thread only to wait there. So it stays in the queue until the next result or check.
    fn takes_from(&self, queue: &mpsc::UnboundedReceiver<Submission>) -> bool {
        let may_sleep =
            self.member.sequencer.is_busy() && !self.in_flight.is_empty() && queue.is_empty();
        self.to_retry.is_empty() && self.in_flight.len() < MAX_IN_FLIGHT && !may_sleep
    }

    fn admit(&mut self, mut submission: Submission) -> Routed {
        drop(mem::take(&mut submission.wait));
        self.n_requests += 1;
        Routed { number: self.n_requests, submission, span: Span::none() }
    }

    /// Sends a request to the leader, unless there is none or earlier requests await a retry.
    async fn send(&mut self, mut routed: Routed) {
        routed.begin_commit();
        let leader = self.member.consensus.leader().filter(|_| self.to_retry.is_empty());
        let request = &routed.submission.request;
        let result = match leader {
            Some(leader) if leader == self.member.id() => {
                Some(Box::pin(self.member.sequencer.submit(Arc::clone(request))) as OutcomeFuture)
            }
            Some(leader) => self.forward(leader, &routed).await,
            None => None,
        };
        if let (Some(leader), Some(result)) = (leader, result) {
            self.in_flight.push_back(InFlight::new(routed, leader, result));
        } else {
            self.forward = None;
            self.to_retry.insert(routed.number, routed);
        }
    }

    /// Forwards a request to a remote leader, and returns the future of its result. `None` if it wasn't sent.
    async fn forward(
        &mut self,
        leader: u64,
        Routed { submission, span, .. }: &Routed,
    ) -> Option<OutcomeFuture> {
        if self.forward.as_ref().is_none_or(|forward| forward.leader != leader) {
            self.forward = Forward::open(&self.member, leader).await;
        }
        let result =
            self.forward.as_mut()?.send(&submission.request, TraceContext::of(span)).await?;
        Some(Box::pin(result))
    }

    /// Responds to the request's client, or queues the request for a retry.
    fn complete(&mut self, routed: Routed, result: Outcome) {
        if let Outcome::NotLeader = result {
            self.forward = None;
            self.to_retry.insert(routed.number, routed);
            return;
        }
        // A rejected request has overtaken nothing.
        if !matches!(result, Outcome::Rejected(_)) {
            let later = self.to_retry.split_off(&routed.number);
            for earlier in mem::replace(&mut self.to_retry, later).into_values() {
                earlier.submission.respond(Outcome::NotLeader);
            }
        }
        routed.submission.respond(result);
    }

    /// Times out the results that may never come, such as those of a leader that hangs or has a stalled disk.
    /// [`poll_oldest`] then returns them as unknown.
    fn time_out_late(&mut self) {
        let consensus = &self.member.consensus;
        let now = consensus.leader();
        let stalled = consensus.disk_stall().is_some();
        for sent in &mut self.in_flight {
            let is_replaced = now.is_some_and(|now| now != sent.leader);
            sent.replaced = is_replaced.then(|| sent.replaced.unwrap_or_else(Instant::now));
            sent.has_timed_out = sent.since.elapsed() >= RESULT_TIMEOUT
                || sent.replaced.is_some_and(|since| since.elapsed() >= OLD_LEADER_WAIT)
                || stalled && sent.leader == consensus.id();
        }
    }

    /// Fails the requests that await a retry past their deadline. While this node's disk is stalled it may never learn
    /// of a leader, so they fail at once. So do those that it accepted as the leader before it lost its quorum: the
    /// other nodes may have a new leader, which their clients should look for.
    fn reject_expired(&mut self) {
        if self.to_retry.is_empty() {
            return;
        }
        let stalled = self.member.consensus.disk_stall().is_some();
        let lost_at = self.member.consensus.quorum_lost_at();
        let last_deadline = lost_at.map(|at| at + LEADER_WAIT).max(Some(Instant::now()));
        while let Some(first) = self.to_retry.first_entry()
            && (stalled || Some(first.get().submission.deadline) <= last_deadline)
        {
            first.remove().submission.respond(Outcome::NotLeader);
        }
    }

    /// Retries all waiting requests if there is a leader. Returns soon if there is none.
    async fn retry(&mut self) {
        sleep(RETRY_PAUSE).await;
        if timeout(CHECK_INTERVAL, self.member.consensus.wait_for_leader()).await.is_err() {
            return;
        }
        for routed in mem::take(&mut self.to_retry).into_values() {
            if self.to_retry.is_empty() {
                self.send(routed).await;
            } else {
                self.to_retry.insert(routed.number, routed);
            }
        }
    }
}

impl Routed {
    /// Ends a batch's queueing span and begins its commit span. A retry keeps that span.
    fn begin_commit(&mut self) {
        let Reply::Append(ticket, _) = &mut self.submission.reply else { return };
        let span = AppendSpan::commit([&mut ticket.span].into_iter());
        if !span.is_none() {
            self.span = span;
        }
    }
}

impl Submission {
    /// The deadline of a request that begins now.
    pub(crate) fn deadline() -> Instant {
        Instant::now() + LEADER_WAIT
    }

    fn respond(self, outcome: Outcome) {
        let (ticket, meter) = match self.reply {
            Reply::Append(ticket, meter) => (ticket, meter),
            // The client may have gone.
            Reply::Change(client) => return drop(client.send(outcome)),
        };
        let (&Outcome::Appended { first, is_duplicate }, LeaderRequest::Append { append, .. }) =
            (&outcome, &*self.request)
        else {
            return ticket.answer.give(Err(outcome.into_error()));
        };
        let n_records = append.records.count();
        let content_bytes = append.size.content_bytes;
        let stats = AppendStats { n_records, content_bytes, started: ticket.started };
        meter.appended((!is_duplicate).then_some(stats).into_iter());
        let last_offset = first.plus(n_records - 1);
        let appended = Appended { first_offset: first, last_offset, durability: Durability::Fsync };
        ticket.answer.give_receipt(Ok(Receipt { appended, is_duplicate }));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::member::local_member::tests::leaderless;
    use crate::log::LogError;
    use crate::log::Offset;
    use crate::service::{Append, Batch, LocalLogConfig, NewRecord, PendingAppend, Queue, Records};

    /// The router of a node that knows no leader.
    async fn router(dir: &std::path::Path) -> Router {
        Router::new(leaderless(dir).await)
    }

    fn queue(
        max_waiting_batches: usize,
    ) -> (Queue<Submission>, mpsc::UnboundedReceiver<Submission>) {
        let default = LocalLogConfig::default();
        Queue::new(&LocalLogConfig { max_waiting_batches, room_wait: Duration::ZERO, ..default })
    }

    /// Appends batches with the numbers from 0 as values.
    async fn push_all(queue: &Queue<Submission>, n_batches: usize) -> Vec<PendingAppend> {
        let mut responses = Vec::new();
        for number in 0..n_batches {
            let batch = Batch::of(NewRecord::new(number.to_string()));
            let (ticket, pending) = queue.admit(batch.size(), None).await.expect("capacity");
            let request = Arc::new(LeaderRequest::Append {
                log: Default::default(),
                append: Append::new(Records::Separate(batch), None),
            });
            let deadline = Submission::deadline();
            let reply = Reply::Append(ticket, Meter::default());
            queue
                .send(Submission { request, deadline, reply, wait: <_>::default() })
                .expect("an open queue");
            responses.push(pending);
        }
        responses
    }

    async fn appends<const N: usize>(router: &mut Router) -> ([Routed; N], Vec<PendingAppend>) {
        let (queue, mut jobs) = queue(N);
        let responses = push_all(&queue, N).await;
        let mut appends = Vec::new();
        for _ in 0..N {
            appends.push(router.admit(jobs.recv().await.expect("a batch")));
        }
        (appends.try_into().ok().expect("all of them"), responses)
    }

    #[tokio::test]
    async fn batches_that_come_back_late_are_retried_in_order() {
        let dir = tempfile::tempdir().expect("a directory");
        let mut router = router(dir.path()).await;
        let ([first, second, third], mut responses) = appends(&mut router).await;
        // The leader is gone when the last batch is to be sent, and only then returns the others.
        router.send(third).await;
        router.complete(first, Outcome::Appended { first: Offset(0), is_duplicate: false });
        router.complete(second, Outcome::NotLeader);
        assert_eq!(Vec::from_iter(router.to_retry.into_keys()), [2, 3]);
        responses.remove(0).await.expect("the first one was appended");
    }

    #[tokio::test]
    async fn a_rejected_batch_leaves_earlier_ones_waiting_for_a_leader() {
        let dir = tempfile::tempdir().expect("a directory");
        let mut router = router(dir.path()).await;
        let ([first, second], mut responses) = appends(&mut router).await;
        router.complete(first, Outcome::NotLeader);
        router.complete(second, Outcome::Rejected(LogError::EmptyBatch.into()));
        assert_eq!(router.to_retry.len(), 1);
        responses.remove(1).await.expect_err("it is rejected");
    }

    #[tokio::test]
    async fn clients_wait_for_a_leader_at_the_same_time() {
        let dir = tempfile::tempdir().expect("a directory");
        let router = router(dir.path()).await;
        tokio::time::pause();
        let (queue, jobs) = queue(10);
        let begun = Instant::now();
        let running = tokio::spawn(router.run(jobs));
        for pending in push_all(&queue, 10).await {
            assert_eq!(pending.await.expect_err("there is no leader").code(), "no_leader");
        }
        assert!(begun.elapsed() < LEADER_WAIT + Duration::from_secs(1), "{:?}", begun.elapsed());
        running.abort();
    }

    #[tokio::test]
    async fn a_batch_without_a_result_holds_up_neither_the_others_nor_the_end() {
        let dir = tempfile::tempdir().expect("a directory");
        let mut router = router(dir.path()).await;
        let ([append], mut responses) = appends(&mut router).await;
        tokio::time::pause();
        router.in_flight.push_back(InFlight::new(append, 1, Box::pin(std::future::pending())));
        let (queue, jobs) = queue(3);
        let begun = Instant::now();
        let running = tokio::spawn(router.run(jobs));
        for pending in push_all(&queue, 2).await {
            assert_eq!(pending.await.expect_err("there is no leader").code(), "no_leader");
        }
        assert!(begun.elapsed() < LEADER_WAIT + Duration::from_secs(1), "{:?}", begun.elapsed());
        let last = push_all(&queue, 1).await.remove(0);
        let closed = Instant::now();
        queue.close();
        running.await.expect("an end");
        assert!(closed.elapsed() < CLOSE_WAIT + Duration::from_secs(1), "{:?}", closed.elapsed());
        assert_eq!(last.await.expect_err("there is no leader").code(), "no_leader");
        assert_eq!(responses.remove(0).await.expect_err("nobody knows").code(), "answer_lost");
    }
}

//! Routes this node's appends to the leader, in order, and retries those rejected with "not leader".
//!
//! Invariants
//! - A batch is retried only if it is certainly in no log.
//! - Batches are never reordered: if a later one was accepted, an earlier one fails instead of being retried.

use std::collections::BTreeMap;
use std::mem;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::mpsc;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep, timeout};
use tracing::Span;

use super::forward::Forward;
use super::in_flight::{InFlight, ResultFuture};
use crate::cluster::member::append_result::{AppendResult, no_leader};
use crate::cluster::member::local_member::Member;
use crate::log::{Appended, Durability};
use crate::service::{AppendSpan, AppendStats, Batch, Job, Meter, ServiceError};
use crate::telemetry::TraceContext;

/// How long a batch waits for a leader before it fails with `no_leader`.
pub(crate) const LEADER_WAIT: Duration = Duration::from_secs(10);

/// The pause before a retry: the next leader may not know yet that it was elected.
const RETRY_PAUSE: Duration = Duration::from_millis(20);

/// How long a shutdown waits for a leader and for results. Without a quorum there will be none.
const CLOSE_WAIT: Duration = Duration::from_secs(5);

/// How often to check for timeouts, and whether the queue was closed.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

const MAX_IN_FLIGHT: usize = 4096;

/// A batch that a client waits for.
struct RoutedAppend {
    /// Its sequence number.
    number: u64,
    batch: Arc<Batch>,
    /// Has the channel to the client, and holds the batch's share of the queue's capacity.
    job: Job,
    /// The span `commit` in the client's trace, until the response.
    span: Span,
}

pub(crate) struct AppendRouter {
    member: Member,
    meter: Meter,
    n_appends: u64,
    in_flight: InFlight<RoutedAppend>,
    /// Batches rejected with "not leader", by sequence number. While there are any, no new ones are sent.
    to_retry: BTreeMap<u64, RoutedAppend>,
    forward: Option<Forward>,
}

impl AppendRouter {
    pub(crate) fn new(member: Member, meter: Meter) -> AppendRouter {
        let (in_flight, to_retry) = (InFlight::new(), BTreeMap::new());
        AppendRouter { member, meter, n_appends: 0, in_flight, to_retry, forward: None }
    }

    /// Runs until the queue is closed and every batch has its result.
    pub(crate) async fn run(mut self, mut queue: mpsc::UnboundedReceiver<Job>) {
        // The deadline of the shutdown, once the queue is closed.
        let (mut end, mut is_drained) = (None, false);
        let mut checks = interval(CHECK_INTERVAL);
        checks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        while !is_drained || !self.in_flight.is_empty() || !self.to_retry.is_empty() {
            if queue.is_closed()
                && *end.get_or_insert_with(|| Instant::now() + CLOSE_WAIT) <= Instant::now()
            {
                break;
            }
            self.reject_expired();
            let is_full = self.in_flight.len() >= MAX_IN_FLIGHT;
            let takes_more = !is_drained && self.to_retry.is_empty() && !is_full;
            tokio::select! {
                biased;
                (append, result) = self.in_flight.next(), if !self.in_flight.is_empty() => {
                    self.complete(append, result);
                }
                _ = checks.tick(), if !self.in_flight.is_empty() => {
                    self.in_flight.time_out_late(&self.member.consensus);
                }
                job = queue.recv(), if takes_more => match job {
                    Some(job) => {
                        let append = self.admit(job);
                        self.send(append).await;
                    }
                    None => is_drained = true,
                },
                else => self.retry().await,
            }
        }
        // Batches in flight are dropped, so their clients get `answer_lost`.
        for append in mem::take(&mut self.to_retry).into_values() {
            append.job.answer.give(Err(no_leader()));
        }
        while let Ok(job) = queue.try_recv() {
            job.answer.give(Err(no_leader()));
        }
    }

    fn admit(&mut self, mut job: Job) -> RoutedAppend {
        let (number, batch) = (self.n_appends, Arc::new(mem::take(&mut job.batch)));
        self.n_appends += 1;
        RoutedAppend { number, batch, job, span: Span::none() }
    }

    /// Sends a batch to the leader, unless there is none or earlier batches await a retry.
    async fn send(&mut self, mut append: RoutedAppend) {
        append.begin_commit();
        let leader = self.member.consensus.leader().filter(|_| self.to_retry.is_empty());
        let result = match leader {
            Some(leader) if leader == self.member.id() => {
                let result = self.member.proposals.submit(Arc::clone(&append.batch));
                Some(Box::pin(result) as ResultFuture)
            }
            Some(leader) => self.forward(leader, &append).await,
            None => None,
        };
        if let (Some(leader), Some(result)) = (leader, result) {
            self.in_flight.add(append, leader, result);
        } else {
            self.forward = None;
            self.to_retry.insert(append.number, append);
        }
    }

    /// Forwards a batch to a remote leader, and returns the future of its result. `None` if it wasn't sent.
    async fn forward(
        &mut self,
        leader: u64,
        RoutedAppend { batch, span, .. }: &RoutedAppend,
    ) -> Option<ResultFuture> {
        if self.forward.as_ref().is_none_or(|forward| forward.leader != leader) {
            self.forward = Forward::open(&self.member, leader).await;
        }
        let result = self.forward.as_mut()?.send(batch, TraceContext::of(span)).await?;
        Some(Box::pin(result))
    }

    /// Responds to the batch's client, or queues the batch for a retry.
    fn complete(&mut self, append: RoutedAppend, result: AppendResult) {
        if let AppendResult::NotLeader = result {
            self.forward = None;
            self.to_retry.insert(append.number, append);
            return;
        }
        // A rejected batch has overtaken nothing.
        if !matches!(result, AppendResult::Rejected(_)) {
            let later = self.to_retry.split_off(&append.number);
            for earlier in mem::replace(&mut self.to_retry, later).into_values() {
                earlier.job.answer.give(Err(no_leader()));
            }
        }
        append.respond(result, &self.meter);
    }

    /// Fails the batches that await a retry past their deadline. While this node's disk is stalled it may never learn
    /// of a leader, so they fail at once.
    fn reject_expired(&mut self) {
        if self.to_retry.is_empty() {
            return;
        }
        let stalled = self.member.consensus.disk_stall().is_some();
        while let Some(first) = self.to_retry.first_entry()
            && (stalled
                || first.get().job.deadline.is_some_and(|deadline| deadline <= Instant::now()))
        {
            first.remove().job.answer.give(Err(no_leader()));
        }
    }

    /// Retries all waiting batches if there is a leader. Returns soon if there is none.
    async fn retry(&mut self) {
        sleep(RETRY_PAUSE).await;
        if timeout(CHECK_INTERVAL, self.member.consensus.wait_for_leader()).await.is_err() {
            return;
        }
        for append in mem::take(&mut self.to_retry).into_values() {
            if self.to_retry.is_empty() {
                self.send(append).await;
            } else {
                self.to_retry.insert(append.number, append);
            }
        }
    }
}

impl RoutedAppend {
    /// Ends the batch's queueing span and begins its commit span. A retry keeps that span.
    fn begin_commit(&mut self) {
        let span = AppendSpan::commit([&mut self.job.span].into_iter());
        if !span.is_none() {
            self.span = span;
        }
    }

    fn respond(self, result: AppendResult, meter: &Meter) {
        let n_records = self.batch.records.len() as u64;
        let response = match result {
            AppendResult::Appended(first_offset) => {
                let content_bytes = self.job.size.content_bytes;
                let started = self.job.started;
                meter.appended([AppendStats { n_records, content_bytes, started }].into_iter());
                let last_offset = crate::log::Offset(first_offset.0 + n_records - 1);
                Ok(Appended { first_offset, last_offset, durability: Durability::Fsync })
            }
            AppendResult::Rejected(rejection) => Err(rejection),
            AppendResult::NotLeader => Err(no_leader()),
            AppendResult::Unknown => Err(ServiceError::AnswerLost),
        };
        self.job.answer.give(response);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::member::local_member::tests::leaderless;
    use crate::log::Offset;
    use crate::service::{LocalLogConfig, NewRecord, PendingAppend, Queue};

    /// The router of a node that knows no leader.
    async fn router(dir: &std::path::Path) -> AppendRouter {
        AppendRouter::new(leaderless(dir).await, Meter::new(None))
    }

    fn queue(max_waiting_batches: usize) -> (Queue, mpsc::UnboundedReceiver<Job>) {
        let (room_wait, default) = (Duration::ZERO, LocalLogConfig::default());
        Queue::new(&LocalLogConfig { max_waiting_batches, room_wait, ..default }, LEADER_WAIT)
    }

    /// Appends batches with the numbers from 0 as values.
    async fn push_all(queue: &Queue, n_batches: usize) -> Vec<PendingAppend> {
        let mut responses = Vec::new();
        for number in 0..n_batches {
            let batch = Batch::of(NewRecord::new(number.to_string()));
            responses.push(queue.push(batch, None).await.expect("capacity"));
        }
        responses
    }

    async fn appends<const N: usize>(
        router: &mut AppendRouter,
    ) -> ([RoutedAppend; N], Vec<PendingAppend>) {
        let (queue, mut jobs) = queue(N);
        let (responses, mut appends) = (push_all(&queue, N).await, Vec::new());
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
        router.complete(first, AppendResult::Appended(Offset(0)));
        router.complete(second, AppendResult::NotLeader);
        let to_retry = router.to_retry.values().map(|append| append.batch.records[0].value.clone());
        assert_eq!(to_retry.collect::<Vec<_>>(), ["1", "2"]);
        responses.remove(0).await.expect("the first one was appended");
    }

    #[tokio::test]
    async fn a_rejected_batch_leaves_earlier_ones_waiting_for_a_leader() {
        let dir = tempfile::tempdir().expect("a directory");
        let mut router = router(dir.path()).await;
        let ([first, second], mut responses) = appends(&mut router).await;
        router.complete(first, AppendResult::NotLeader);
        router.complete(second, AppendResult::Rejected(ServiceError::EmptyBatch));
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
        router.in_flight.add(append, 1, Box::pin(std::future::pending()));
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

//! The way of a server's own clients to the leader: batches go there in order, and come back if it is no leader.
//!
//! Invariants
//! - A batch is sent again only if it is certainly in no log.
//! - A batch never gets behind a later one: if that was taken, the earlier one is given up.

use std::collections::BTreeMap;
use std::mem;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::mpsc;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep, timeout};
use tracing::Span;

use super::forward::Forward;
use super::in_flight::{DueVerdict, DueVerdicts};
use crate::cluster::member::append_result::{Verdict, no_leader};
use crate::cluster::member::local_member::Member;
use crate::log::{Appended, Durability};
use crate::service::{AppendSpan, AppendStats, Batch, Job, Meter, ServiceError};
use crate::telemetry::TraceContext;

/// How long a batch waits for a leader, before its client has to send it again.
pub(crate) const LEADER_WAIT: Duration = Duration::from_secs(10);

/// How long to wait before a batch is sent again that came back: its next leader may not know yet that it leads.
const RETRY_PAUSE: Duration = Duration::from_millis(20);

/// How long a server that stops waits for a leader and for verdicts. Without a majority there will be none.
const CLOSE_WAIT: Duration = Duration::from_secs(5);

/// How often to look for batches that have waited too long, and whether the queue was closed.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// The most batches that are under way at a time.
const MAX_UNDER_WAY: usize = 4096;

/// A batch that a client waits for.
struct Letter {
    /// Its place in the order of all batches.
    number: u64,
    batch: Arc<Batch>,
    /// Has the client's end, and holds the room that the batch takes in the queue.
    job: Job,
    /// The span `commit` in the client's trace, until the answer.
    span: Span,
}

/// Brings batches to the leader.
pub(crate) struct Courier {
    member: Member,
    meter: Meter,
    n_letters: u64,
    under_way: DueVerdicts<Letter>,
    /// Those that came back, by number. As long as there are some, no others are sent.
    returned: BTreeMap<u64, Letter>,
    forward: Option<Forward>,
}

impl Courier {
    pub(crate) fn new(member: Member, meter: Meter) -> Courier {
        let (under_way, returned) = (DueVerdicts::new(), BTreeMap::new());
        Courier { member, meter, n_letters: 0, under_way, returned, forward: None }
    }

    /// Runs until the queue is closed and everything in it has its answer.
    pub(crate) async fn run(mut self, mut queue: mpsc::Receiver<Job>) {
        // When to give up, once the queue is closed.
        let (mut end, mut is_drained) = (None, false);
        let mut checks = interval(CHECK_INTERVAL);
        checks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        while !is_drained || !self.under_way.is_empty() || !self.returned.is_empty() {
            if queue.is_closed()
                && *end.get_or_insert_with(|| Instant::now() + CLOSE_WAIT) <= Instant::now()
            {
                break;
            }
            self.refuse_late();
            let is_full = self.under_way.len() >= MAX_UNDER_WAY;
            let takes_more = !is_drained && self.returned.is_empty() && !is_full;
            tokio::select! {
                biased;
                (letter, verdict) = self.under_way.next(), if !self.under_way.is_empty() => {
                    self.settle(letter, verdict);
                }
                _ = checks.tick(), if !self.under_way.is_empty() => {
                    self.under_way.give_up_late(&self.member.consensus);
                }
                job = queue.recv(), if takes_more => match job {
                    Some(job) => {
                        let letter = self.letter(job);
                        self.send(letter).await;
                    }
                    None => is_drained = true,
                },
                else => self.send_again().await,
            }
        }
        // Those under way learn that nobody knows.
        for letter in mem::take(&mut self.returned).into_values() {
            letter.job.answer.give(Err(no_leader()));
        }
        while let Ok(job) = queue.try_recv() {
            job.answer.give(Err(no_leader()));
        }
    }

    fn letter(&mut self, mut job: Job) -> Letter {
        let (number, batch) = (self.n_letters, Arc::new(mem::take(&mut job.batch)));
        self.n_letters += 1;
        Letter { number, batch, job, span: Span::none() }
    }

    /// Sends a batch to the leader, unless there is none or earlier ones came back.
    async fn send(&mut self, mut letter: Letter) {
        letter.begin_commit();
        let leader = self.member.consensus.leader().filter(|_| self.returned.is_empty());
        let verdict = match leader {
            Some(leader) if leader == self.member.id() => {
                let verdict = self.member.proposals.submit(Arc::clone(&letter.batch));
                Some(Box::pin(verdict) as DueVerdict)
            }
            Some(leader) => self.forward(leader, &letter).await,
            None => None,
        };
        if let (Some(leader), Some(verdict)) = (leader, verdict) {
            self.under_way.add(letter, leader, verdict);
        } else {
            self.forward = None;
            self.returned.insert(letter.number, letter);
        }
    }

    /// Hands a batch to another server, and returns the future of the verdict. `None` if that one doesn't take it.
    async fn forward(
        &mut self,
        leader: u64,
        Letter { batch, span, .. }: &Letter,
    ) -> Option<DueVerdict> {
        if self.forward.as_ref().is_none_or(|forward| forward.leader != leader) {
            self.forward = Forward::open(&self.member, leader).await;
        }
        let verdict = self.forward.as_mut()?.send(batch, TraceContext::of(span)).await?;
        Some(Box::pin(verdict))
    }

    /// Answers the client of a batch, unless it can be sent again.
    fn settle(&mut self, letter: Letter, verdict: Verdict) {
        if let Verdict::NotTaken = verdict {
            self.forward = None;
            self.returned.insert(letter.number, letter);
            return;
        }
        // One that was refused has overtaken nothing.
        if !matches!(verdict, Verdict::Refused(_)) {
            let later = self.returned.split_off(&letter.number);
            for earlier in mem::replace(&mut self.returned, later).into_values() {
                earlier.job.answer.give(Err(no_leader()));
            }
        }
        letter.answer(verdict, &self.meter);
    }

    /// Tells the clients of batches that came back, and have waited too long for a leader, that they are in no log. While the
    /// disk of this server hangs, it may not learn of a leader at all, so they needn't wait.
    fn refuse_late(&mut self) {
        if self.returned.is_empty() {
            return;
        }
        let hangs = self.member.consensus.useless_for().is_some();
        while let Some(first) = self.returned.first_entry()
            && (hangs
                || first.get().job.deadline.is_some_and(|deadline| deadline <= Instant::now()))
        {
            first.remove().job.answer.give(Err(no_leader()));
        }
    }

    /// Sends all that came back to the leader, once there is one. Returns soon if there is none.
    async fn send_again(&mut self) {
        sleep(RETRY_PAUSE).await;
        if timeout(CHECK_INTERVAL, self.member.consensus.wait_for_leader()).await.is_err() {
            return;
        }
        for letter in mem::take(&mut self.returned).into_values() {
            if self.returned.is_empty() {
                self.send(letter).await;
            } else {
                self.returned.insert(letter.number, letter);
            }
        }
    }
}

impl Letter {
    /// Ends the span in which the batch has waited, and begins the one in which it is written. One that was sent before keeps
    /// that span.
    fn begin_commit(&mut self) {
        let span = AppendSpan::commit([&mut self.job.span].into_iter());
        if !span.is_none() {
            self.span = span;
        }
    }

    fn answer(self, verdict: Verdict, meter: &Meter) {
        let n_records = self.batch.records.len() as u64;
        let answer = match verdict {
            Verdict::Appended(first_offset) => {
                let content_bytes = self.job.size.content_bytes;
                let started = self.job.started;
                meter.appended([AppendStats { n_records, content_bytes, started }].into_iter());
                let last_offset = crate::log::Offset(first_offset.0 + n_records - 1);
                Ok(Appended { first_offset, last_offset, durability: Durability::Fsync })
            }
            Verdict::Refused(refusal) => Err(refusal),
            Verdict::NotTaken => Err(no_leader()),
            Verdict::Unknown => Err(ServiceError::AnswerLost),
        };
        self.job.answer.give(answer);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::member::local_member::tests::leaderless;
    use crate::log::Offset;
    use crate::service::{NewRecord, PendingAppend, Queue, QueueLimits};

    /// A courier of a server that knows no leader.
    async fn courier(dir: &std::path::Path) -> Courier {
        Courier::new(leaderless(dir).await, Meter::new(None))
    }

    fn queue(max_waiting_batches: usize) -> (Queue, mpsc::Receiver<Job>) {
        Queue::new(QueueLimits {
            max_waiting_bytes: 100_000,
            max_waiting_batches,
            enqueue_timeout: Duration::ZERO,
            append_timeout: Some(LEADER_WAIT),
        })
    }

    /// Appends batches with the numbers from 0 as values.
    async fn push_all(queue: &Queue, n_batches: usize) -> Vec<PendingAppend> {
        let mut answers = Vec::new();
        for number in 0..n_batches {
            let batch = Batch::of(NewRecord::new(number.to_string()));
            answers.push(queue.push(batch, None).await.expect("room"));
        }
        answers
    }

    async fn letters<const N: usize>(courier: &mut Courier) -> ([Letter; N], Vec<PendingAppend>) {
        let (queue, mut jobs) = queue(N);
        let (answers, mut letters) = (push_all(&queue, N).await, Vec::new());
        for _ in 0..N {
            letters.push(courier.letter(jobs.recv().await.expect("a batch")));
        }
        (letters.try_into().ok().expect("all of them"), answers)
    }

    #[tokio::test]
    async fn batches_that_come_back_late_are_sent_again_in_order() {
        let dir = tempfile::tempdir().expect("a directory");
        let mut courier = courier(dir.path()).await;
        let ([first, second, third], mut answers) = letters(&mut courier).await;
        // The leader is gone when the last batch is to be sent, and only then returns the others.
        courier.send(third).await;
        courier.settle(first, Verdict::Appended(Offset(0)));
        courier.settle(second, Verdict::NotTaken);
        let returned =
            courier.returned.values().map(|letter| letter.batch.records[0].value.clone());
        assert_eq!(returned.collect::<Vec<_>>(), ["1", "2"]);
        answers.remove(0).await.expect("the first one was appended");
    }

    #[tokio::test]
    async fn a_refused_batch_leaves_earlier_ones_waiting_for_a_leader() {
        let dir = tempfile::tempdir().expect("a directory");
        let mut courier = courier(dir.path()).await;
        let ([first, second], mut answers) = letters(&mut courier).await;
        courier.settle(first, Verdict::NotTaken);
        courier.settle(second, Verdict::Refused(ServiceError::EmptyBatch));
        assert_eq!(courier.returned.len(), 1);
        answers.remove(1).await.expect_err("it is refused");
    }

    #[tokio::test]
    async fn clients_wait_for_a_leader_at_the_same_time() {
        let dir = tempfile::tempdir().expect("a directory");
        let courier = courier(dir.path()).await;
        tokio::time::pause();
        let (queue, jobs) = queue(10);
        let begun = Instant::now();
        let running = tokio::spawn(courier.run(jobs));
        for pending in push_all(&queue, 10).await {
            assert_eq!(pending.await.expect_err("there is no leader").code(), "no_leader");
        }
        assert!(begun.elapsed() < LEADER_WAIT + Duration::from_secs(1), "{:?}", begun.elapsed());
        running.abort();
    }

    #[tokio::test]
    async fn a_batch_without_a_verdict_holds_up_neither_the_others_nor_the_end() {
        let dir = tempfile::tempdir().expect("a directory");
        let mut courier = courier(dir.path()).await;
        let ([letter], mut answers) = letters(&mut courier).await;
        tokio::time::pause();
        courier.under_way.add(letter, 1, Box::pin(std::future::pending()));
        let (queue, jobs) = queue(3);
        let begun = Instant::now();
        let running = tokio::spawn(courier.run(jobs));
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
        assert_eq!(answers.remove(0).await.expect_err("nobody knows").code(), "answer_lost");
    }
}

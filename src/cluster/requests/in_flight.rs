//! The verdicts that leaders owe, in the order in which they got the batches.

use std::collections::VecDeque;
use std::future::{Future, poll_fn};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::time::Instant;

use crate::cluster::member::append_result::Verdict;
use crate::cluster::raft::Consensus;

/// How long a client waits for a verdict, before it is told that nobody knows.
const VERDICT_WAIT: Duration = Duration::from_secs(30);

/// How long an old leader may take to give its verdicts, once another one leads.
const OLD_LEADER_WAIT: Duration = Duration::from_secs(1);

/// A verdict that a leader owes.
pub(crate) type DueVerdict = Pin<Box<dyn Future<Output = Verdict> + Send>>;

/// Verdicts that are due, each with what its client is answered by.
pub(crate) struct DueVerdicts<T> {
    due: VecDeque<Due<T>>,
}

struct Due<T> {
    client: T,
    verdict: DueVerdict,
    leader: u64,
    since: Instant,
    /// Since when another server leads.
    replaced: Option<Instant>,
    /// Whether nobody waits for the leader any longer.
    is_given_up: bool,
}

impl<T> DueVerdicts<T> {
    pub(crate) fn new() -> DueVerdicts<T> {
        DueVerdicts { due: VecDeque::new() }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.due.is_empty()
    }

    pub(crate) fn len(&self) -> usize {
        self.due.len()
    }

    pub(crate) fn add(&mut self, client: T, leader: u64, verdict: DueVerdict) {
        let (since, replaced, is_given_up) = (Instant::now(), None, false);
        self.due.push_back(Due { client, verdict, leader, since, replaced, is_given_up });
    }

    /// Waits for the first verdict. Only that one is polled: the log decides in order, and most of the others are there by
    /// then. Nothing is lost if the future is dropped.
    pub(crate) async fn next(&mut self) -> (T, Verdict) {
        poll_fn(|context| self.poll_next(context)).await
    }

    fn poll_next(&mut self, context: &mut Context<'_>) -> Poll<(T, Verdict)> {
        let Some(first) = self.due.front_mut() else { return Poll::Pending };
        let verdict = match first.verdict.as_mut().poll(context) {
            Poll::Ready(verdict) => verdict,
            Poll::Pending if first.is_given_up => Verdict::Unknown,
            Poll::Pending => return Poll::Pending,
        };
        let first = self.due.pop_front();
        first.map_or(Poll::Pending, |first| Poll::Ready((first.client, verdict)))
    }

    /// Gives up the verdicts that may never come: openraft keeps a proposal for as long as its leader finds no majority,
    /// and a leader whose disk hangs says nothing. The next call of [`DueVerdicts::next`] returns them.
    pub(crate) fn give_up_late(&mut self, consensus: &Consensus) {
        let (now, hangs) = (consensus.leader(), consensus.useless_for().is_some());
        for due in &mut self.due {
            let is_replaced = now.is_some_and(|now| now != due.leader);
            due.replaced = is_replaced.then(|| due.replaced.unwrap_or_else(Instant::now));
            due.is_given_up = due.since.elapsed() >= VERDICT_WAIT
                || due.replaced.is_some_and(|since| since.elapsed() >= OLD_LEADER_WAIT)
                || hangs && due.leader == consensus.id();
        }
    }
}

//! The entries of a leader: batches that wait at the same time share one, since agreeing on an entry costs more than writing
//! many records.
//!
//! While some entries are under way, further batches gather for the next one. So under load entries grow, and a lone batch
//! never waits for others.

use std::future::ready;
use std::mem;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, MissedTickBehavior, interval, timeout};

use super::append_result::{AppendResult, mismatch};
use crate::cluster::raft::{Consensus, Outcome};
use crate::log::Offset;
use crate::service::Batch;

/// How many entries are under way before batches wait for each other. A full one never waits.
const MAX_IN_FLIGHT: usize = 2;

/// How long batches wait for each other. After that there may be no majority, and only openraft knows whether this member
/// still takes anything.
const MAX_WAIT: Duration = Duration::from_millis(250);

/// The most bytes that batches may have together to share an entry. A longer entry would delay those behind it.
const SHARED_BYTES: u64 = 1 << 20;

/// How long the leader may take to learn where its log ends. A server whose disk has failed never does, and all later
/// batches would wait.
const END_WAIT: Duration = Duration::from_secs(5);

/// A batch that the log takes, and who waits for the verdict.
#[derive(Debug)]
pub(crate) struct Proposal {
    pub(crate) batch: Arc<Batch>,
    pub(crate) result: oneshot::Sender<AppendResult>,
    pub(crate) _pending: PendingBytes,
}

/// Counts the bytes of a batch until its verdict is known.
#[derive(Debug, Default)]
pub(crate) struct PendingBytes {
    sum: Arc<AtomicU64>,
    bytes: u64,
}

impl PendingBytes {
    pub(crate) fn count(sum: &Arc<AtomicU64>, batch: &Batch) -> PendingBytes {
        let bytes = batch.size().content_bytes;
        sum.fetch_add(bytes, Ordering::Relaxed);
        PendingBytes { sum: Arc::clone(sum), bytes }
    }
}

impl Drop for PendingBytes {
    fn drop(&mut self) {
        self.sum.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

/// Makes entries of batches, in their order.
pub(crate) struct Batcher {
    consensus: Consensus,
    /// Those of the next entry.
    gathered: Vec<Proposal>,
    gathered_bytes: u64,
    /// When an entry was last proposed or agreed on.
    progress: Instant,
    /// Each gives its verdicts, and ends.
    in_flight: FuturesUnordered<Pin<Box<dyn Future<Output = ()> + Send>>>,
}

impl Batcher {
    pub(crate) fn new(consensus: Consensus) -> Batcher {
        let in_flight = FuturesUnordered::new();
        let progress = Instant::now();
        Batcher { consensus, gathered: Vec::new(), gathered_bytes: 0, progress, in_flight }
    }

    /// Runs until nobody proposes anything any more.
    pub(crate) async fn run(mut self, mut waiting: mpsc::UnboundedReceiver<Proposal>) {
        let mut checks = interval(MAX_WAIT);
        checks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            let waits = !self.gathered.is_empty();
            let is_due = waits
                && (self.in_flight.len() < MAX_IN_FLIGHT || self.progress.elapsed() >= MAX_WAIT);
            tokio::select! {
                biased;
                proposal = waiting.recv() => match proposal {
                    Some(proposal) => self.gather(proposal).await,
                    None => return,
                },
                Some(()) = self.in_flight.next() => self.progress = Instant::now(),
                () = ready(()), if is_due => self.propose().await,
                _ = checks.tick(), if waits => {}
            }
        }
    }

    async fn gather(&mut self, proposal: Proposal) {
        let bytes = proposal.batch.size().memory_bytes;
        let expects = |proposal: &Proposal| proposal.batch.expected_offset.is_some();
        // An entry takes one batch that expects an offset, and no other one.
        let is_full = self.gathered_bytes + bytes > SHARED_BYTES
            || expects(&proposal)
            || self.gathered.iter().any(expects);
        if is_full && !self.gathered.is_empty() {
            self.propose().await;
        }
        self.gathered_bytes += bytes;
        self.gathered.push(proposal);
    }

    async fn propose(&mut self) {
        self.gathered_bytes = 0;
        let mut proposals = mem::take(&mut self.gathered);
        // Who has given up may have sent the batch again.
        proposals.retain(|proposal| !proposal.result.is_closed());
        if proposals.is_empty() {
            return;
        }
        self.progress = Instant::now();
        let expected = proposals.iter().find_map(|proposal| proposal.batch.expected_offset);
        if let Some(expected) = expected.filter(|_| self.in_flight.is_empty()) {
            let checked = timeout(END_WAIT, precheck_offset(&self.consensus, expected)).await;
            if let Some(result) = checked.unwrap_or(Some(AppendResult::NotLeader)) {
                return deliver(proposals, result);
            }
        }
        let batches = proposals.iter().map(|proposal| Arc::clone(&proposal.batch)).collect();
        match self.consensus.propose(batches).await {
            Err(error) => deliver(proposals, error.into()),
            Ok(outcome) => self.in_flight.push(Box::pin(async move {
                let result = match outcome.await {
                    Ok(Outcome::Appended(first)) => AppendResult::Appended(first),
                    Ok(Outcome::Mismatch(next)) => mismatch(expected.unwrap_or_default(), next),
                    Ok(Outcome::Noted) => AppendResult::Unknown,
                    Err(error) => error.into(),
                };
                deliver(proposals, result);
            })),
        }
    }
}

/// The verdict on a batch that expects an offset which it can't get, if that is sure already. The log would store an entry
/// for it, and a client that tries again and again would fill the log with them. No entry may be under way.
async fn precheck_offset(consensus: &Consensus, expected: Offset) -> Option<AppendResult> {
    let mut visible = consensus.visible();
    if expected == visible.borrow().next_offset {
        return None;
    }
    // Another server may lead by now, and have a longer log.
    let index = match consensus.read_index().await {
        Ok(index) => index,
        Err(error) => return Some(error.into()),
    };
    visible.wait_for(|visible| visible.next_index > index).await.ok()?;
    let next = visible.borrow().next_offset;
    (expected != next).then(|| mismatch(expected, next))
}

/// Tells those who proposed the batches of an entry what became of it.
fn deliver(proposals: Vec<Proposal>, mut result: AppendResult) {
    for Proposal { batch, result: waiting, .. } in proposals {
        // The caller may have given up.
        let _ = waiting.send(result.clone());
        if let AppendResult::Appended(first_offset) = &mut result {
            *first_offset = first_offset.plus(batch.records.len() as u64);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use super::super::local_member::tests::leaderless;
    use super::*;
    use crate::service::NewRecord;

    #[tokio::test]
    async fn entries_that_nobody_agrees_on_do_not_hold_up_a_refusal() {
        let dir = tempfile::tempdir().expect("a directory");
        let batcher = Batcher::new(leaderless(dir.path()).await.consensus);
        for _ in 0..MAX_IN_FLIGHT {
            batcher.in_flight.push(Box::pin(pending()));
        }
        let (proposals, waiting) = mpsc::unbounded_channel();
        let running = tokio::spawn(batcher.run(waiting));
        let (result, decided) = oneshot::channel();
        let batch = Arc::new(Batch::of(NewRecord::new("a record")));
        let proposal = Proposal { batch, result, _pending: PendingBytes::default() };
        proposals.send(proposal).expect("somebody who takes it");
        let result = timeout(Duration::from_secs(10), decided).await.expect("it is in time");
        assert!(matches!(result, Ok(AppendResult::NotLeader)), "{result:?}");
        running.abort();
    }

    #[tokio::test]
    async fn each_batch_of_an_entry_has_offsets_of_its_own() {
        let (mut proposals, mut results) = (Vec::new(), Vec::new());
        for n_records in [1, 2, 1] {
            let records = vec![NewRecord::new("a record"); n_records];
            let batch = Arc::new(Batch { records, expected_offset: None });
            let (result, decided) = oneshot::channel();
            proposals.push(Proposal { batch, result, _pending: PendingBytes::default() });
            results.push(decided);
        }
        deliver(proposals, AppendResult::Appended(Offset(5)));
        let mut offsets = Vec::new();
        for result in results {
            offsets.push(format!("{:?}", result.await.expect("a verdict")));
        }
        assert_eq!(offsets, ["Appended(Offset(5))", "Appended(Offset(6))", "Appended(Offset(8))"]);
    }
}

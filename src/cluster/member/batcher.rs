//! The leader's batching: concurrent client batches share one Raft entry, since committing an entry costs more than
//! writing many records.
//!
//! While entries are in flight, further batches accumulate for the next one. So entries grow under load, and a lone
//! batch never waits.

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

/// With this many entries in flight, batches accumulate. A full entry never waits.
const MAX_IN_FLIGHT: usize = 2;

/// How long batches accumulate without progress. After that the quorum may be lost, and only openraft knows whether
/// this node still accepts proposals.
const MAX_WAIT: Duration = Duration::from_millis(250);

/// The size limit of an entry that batches share. A larger one would delay those behind it.
const SHARED_BYTES: u64 = 1 << 20;

/// The timeout of the read index for an offset check. On a failed disk it never returns, and would block all later
/// batches.
const END_WAIT: Duration = Duration::from_secs(5);

/// A validated batch, and the channel for its result.
#[derive(Debug)]
pub(crate) struct Proposal {
    pub(crate) batch: Arc<Batch>,
    pub(crate) result: oneshot::Sender<AppendResult>,
    pub(crate) _pending: PendingBytes,
}

/// Counts the bytes of a batch until its result is known.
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

/// Combines batches into entries, in order.
pub(crate) struct Batcher {
    consensus: Consensus,
    /// The batches of the next entry.
    gathered: Vec<Proposal>,
    gathered_bytes: u64,
    /// When an entry was last proposed or committed.
    progress: Instant,
    /// Each future delivers the results of one entry.
    in_flight: FuturesUnordered<Pin<Box<dyn Future<Output = ()> + Send>>>,
}

impl Batcher {
    pub(crate) fn new(consensus: Consensus) -> Batcher {
        let in_flight = FuturesUnordered::new();
        let progress = Instant::now();
        Batcher { consensus, gathered: Vec::new(), gathered_bytes: 0, progress, in_flight }
    }

    /// Runs until all senders are dropped.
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
        // A batch with an expected offset gets an entry of its own.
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
        // A caller that timed out may have retried the batch.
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

/// The result of a batch whose expected offset is certain not to match. Each such batch would otherwise leave an entry,
/// so a retrying client could fill the log. No entry may be in flight.
async fn precheck_offset(consensus: &Consensus, expected: Offset) -> Option<AppendResult> {
    let mut visible = consensus.visible();
    if expected == visible.borrow().next_offset {
        return None;
    }
    // This node may have been deposed, and the new leader's log may be longer.
    let index = match consensus.read_index().await {
        Ok(index) => index,
        Err(error) => return Some(error.into()),
    };
    visible.wait_for(|visible| visible.next_index > index).await.ok()?;
    let next = visible.borrow().next_offset;
    (expected != next).then(|| mismatch(expected, next))
}

/// Delivers an entry's result to the proposers of its batches.
fn deliver(proposals: Vec<Proposal>, mut result: AppendResult) {
    for Proposal { batch, result: waiting, .. } in proposals {
        // The caller may have timed out.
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
    async fn entries_that_nobody_agrees_on_do_not_hold_up_a_rejection() {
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
            offsets.push(format!("{:?}", result.await.expect("a result")));
        }
        assert_eq!(offsets, ["Appended(Offset(5))", "Appended(Offset(6))", "Appended(Offset(8))"]);
    }
}

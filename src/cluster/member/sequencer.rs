//! The leader's write path. The requests that wait together are decided as one round, which is one Raft entry: so
//! appends to many logs share a sync. A lone request never waits. Those that come during a sync of the WAL couldn't
//! be durable here before the next one, so they accumulate until it ends.
//!
//! Invariant: every outcome waits until its round is executed here. A rejection or a duplicate may rest on a round that
//! is never committed.

use std::collections::BTreeMap;
use std::future::ready;
use std::mem;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::yield_now;
use tokio::time::{Instant, MissedTickBehavior, interval};

use super::config::NodeLimits;
use super::decider::Decider;
use super::disk::{Claimant, Disk, Reservation};
use super::outcome::Outcome;
use super::request::LeaderRequest;
use crate::cluster::raft::{Consensus, ProposeError};
use crate::cluster::runtime::machine::spawn_blocking;
use crate::error::StableCode;
use crate::locks::Mutex;
use crate::log::copies::restore::{CopiedLog, MAX_PAUSE, RestoreStep};
use crate::log::node::replica::{Growth, compress_round};
use crate::log::{CatalogError, Change, GroupChange, LogError, LogId, LogName, TransactionChange};
use crate::service::health::{RequestWait, Waits};
use crate::service::{Records, ServiceError};

/// With this many rounds in flight, requests accumulate, here and in the router's queue. A round that is full
/// here doesn't wait.
///
/// A round stays in flight after its local sync, until it is replicated and applied. The limit is so high that those
/// steps don't hold up the next sync. It doesn't bound memory: the servers' budgets for requests do.
const MAX_IN_FLIGHT: usize = 16;

/// How long requests accumulate without progress. After that the quorum may be lost, and only openraft knows whether
/// this node still accepts proposals.
const MAX_WAIT: Duration = Duration::from_millis(250);

/// How long rounds may wait for the next leader to commit them. A leadership transfer takes much less.
const SUCCESSOR_WAIT: Duration = Duration::from_secs(1);

/// How often the decider looks for idle producer tables.
const UNLOAD_INTERVAL: Duration = Duration::from_secs(1);

/// The size limit of a round that requests share. A larger one would delay those behind it.
const SHARED_BYTES: u64 = 1 << 20;

/// The size limit of a request, which is replicated in one message. It fits every batch that a standalone server accepts
/// by default: 32 MiB in 100,000 records.
const MAX_REQUEST_BYTES: u64 = 40 << 20;

/// Size estimates for a round: the overhead of a record's frame, and the upper bound of a cursor.
const FRAME_BYTES: u64 = 64;
const CURSOR_BYTES: u64 = 4500;

/// The most that a cursor adds apart from its note.
const BARE_CURSOR_BYTES: u64 = 320;

/// The longest record that nodes of every version accept.
pub(crate) const MAX_RECORD_BYTES: u64 = 8 << 20;

/// The leader's queue of requests.
#[derive(Clone)]
pub(crate) struct Sequencer {
    disk: Arc<Disk>,
    waiting: mpsc::UnboundedSender<Proposal>,
    pending_bytes: Arc<AtomicU64>,
    is_busy: Arc<AtomicBool>,
    pub(crate) pauses: Arc<Pauses>,
    waits: Arc<Waits>,
}

/// A request, and the channel for its outcome.
struct Proposal {
    request: Arc<LeaderRequest>,
    /// The approximate number of bytes that the request adds to its round.
    n_bytes: u64,
    outcome: oneshot::Sender<Outcome>,
    _pending: PendingBytes,
    /// Outlasts the timeout of the request's client, so that the status shows a round that hangs.
    _wait: RequestWait,
    reservation: Option<Reservation>,
}

/// Counts the bytes of a batch until its outcome is known.
#[derive(Default)]
struct PendingBytes(Arc<AtomicU64>, u64);

impl Drop for PendingBytes {
    fn drop(&mut self) {
        self.0.fetch_sub(self.1, Ordering::Relaxed);
    }
}

impl Sequencer {
    /// Each request counts among the `waits` until it has its outcome.
    pub(crate) fn start(
        consensus: &Consensus,
        limits: NodeLimits,
        max_record_bytes: u64,
        disk: Arc<Disk>,
        waits: Arc<Waits>,
    ) -> Sequencer {
        let (waiting, proposals) = mpsc::unbounded_channel();
        let rounds = Rounds::new(consensus.clone(), limits, max_record_bytes);
        let is_busy = Arc::clone(&rounds.is_busy);
        let pauses = Arc::clone(&rounds.pauses);
        consensus.spawn(rounds.run(proposals, Arc::clone(&disk)));
        Sequencer { disk, waiting, pending_bytes: Arc::default(), is_busy, pauses, waits }
    }

    /// Whether so many rounds are in flight that requests accumulate.
    pub(crate) fn is_busy(&self) -> bool {
        self.is_busy.load(Ordering::Relaxed)
    }

    /// The bytes of values, keys and headers in all batches without an outcome yet.
    pub(crate) fn pending_bytes(&self) -> u64 {
        self.pending_bytes.load(Ordering::Relaxed)
    }

    /// Requests are decided in call order, whether or not the returned future is polled.
    pub(crate) fn submit(
        &self,
        request: Arc<LeaderRequest>,
    ) -> impl Future<Output = Outcome> + Send + use<> {
        let (outcome, decided) = oneshot::channel();
        let proposed = self.measure(&request).map(|n_bytes| {
            let content_bytes = match &*request {
                LeaderRequest::Append { append, .. } => append.size.content_bytes,
                _ => 0,
            };
            self.pending_bytes.fetch_add(content_bytes, Ordering::Relaxed);
            let pending = PendingBytes(Arc::clone(&self.pending_bytes), content_bytes);
            // If the task has stopped, the outcome's sender is dropped with the proposal.
            let _ = self.waiting.send(Proposal {
                request,
                n_bytes,
                outcome,
                _pending: pending,
                _wait: self.waits.begin_request(),
                reservation: None,
            });
        });
        async move {
            match proposed {
                Ok(()) => decided.await.unwrap_or(Outcome::Unknown),
                Err(rejection) => Outcome::Rejected(rejection),
            }
        }
    }

    /// The bytes that a request adds to its round. Rejects what no state of the logs can make acceptable.
    fn measure(&self, request: &LeaderRequest) -> Result<u64, ServiceError> {
        let n_bytes = match request {
            LeaderRequest::Append { append, .. } => match &append.records {
                Records::Separate(batch) if batch.records.is_empty() => {
                    return Err(LogError::EmptyBatch.into());
                }
                Records::Separate(batch) => {
                    batch.records.iter().try_for_each(|record| record.check(u64::MAX))?;
                    let overhead = FRAME_BYTES * append.records.count() + append.added_bytes();
                    append.size.content_bytes + overhead
                }
                // A stored batch adds far less to its round than its content.
                Records::Storable(_) => append.size.memory_bytes,
            },
            LeaderRequest::Change(Change::SetCursors(updates)) => {
                CURSOR_BYTES * updates.len() as u64
            }
            LeaderRequest::AsLeader {
                change: Change::SetGroup(_, Some(state)) | Change::UpdateGroup(_, state),
                ..
            } => state.len() as u64,
            LeaderRequest::AsLeader {
                change: Change::Group(_, GroupChange::Commit { updates, .. }),
                ..
            } => {
                let notes =
                    updates.iter().filter_map(|(.., update)| update.as_ref()?.note.as_ref());
                let note_bytes: usize = notes.map(String::len).sum();
                note_bytes as u64 + BARE_CURSOR_BYTES * updates.len() as u64
            }
            LeaderRequest::Restore(RestoreStep::Append(.., chunk)) => {
                FRAME_BYTES + chunk.frames().len() as u64
            }
            // A topic may have thousands of logs, so it gets a round of its own.
            LeaderRequest::Topic(_) | LeaderRequest::Restore(_) => SHARED_BYTES,
            // A filter may select all rules.
            LeaderRequest::Access(_) => SHARED_BYTES,
            LeaderRequest::Change(Change::Group(_, GroupChange::Reset { offsets, .. })) => {
                BARE_CURSOR_BYTES * offsets.len() as u64
            }
            LeaderRequest::Transaction {
                change: TransactionChange::SetCursors { cursors, .. },
                ..
            } => {
                let note_bytes: usize = cursors.iter().map(|(_, cursor)| cursor.note.len()).sum();
                note_bytes as u64 + BARE_CURSOR_BYTES * cursors.len() as u64
            }
            LeaderRequest::Transaction { change: TransactionChange::Join { logs, .. }, .. } => {
                CURSOR_BYTES + 2 * BARE_CURSOR_BYTES * logs.len() as u64
            }
            LeaderRequest::Change(_)
            | LeaderRequest::AsLeader { .. }
            | LeaderRequest::Transaction { .. }
            | LeaderRequest::Evict { .. }
            | LeaderRequest::Remove { .. } => CURSOR_BYTES,
        };

        // The other requests may be what frees space.
        let needs_space = match request {
            LeaderRequest::Append { .. } | LeaderRequest::Change(Change::Create { .. }) => true,
            LeaderRequest::Topic(change) => change.n_partitions().is_some(),
            LeaderRequest::Restore(step) => step.needs_space(),
            _ => false,
        };
        if needs_space && let Some(rejection) = self.disk.rejection_as_leader() {
            return Err(rejection);
        }

        match n_bytes {
            bytes @ ..=MAX_REQUEST_BYTES => Ok(bytes),
            bytes => Err(LogError::BatchTooLarge { bytes, max: MAX_REQUEST_BYTES }.into()),
        }
    }
}

/// Combines requests into rounds, in order.
struct Rounds {
    consensus: Consensus,
    limits: NodeLimits,
    max_record_bytes: u64,
    /// The current term's decider.
    decider: Option<Decider>,
    compressor: Compressor,
    /// The requests of the next round.
    gathered: Vec<Proposal>,
    gathered_bytes: u64,
    /// When a round was last proposed or committed.
    progress: Instant,
    /// Each future delivers the outcomes of one round. If that has failed, it returns its decider's first round.
    in_flight: FuturesUnordered<BoxFuture<'static, Option<u64>>>,
    /// Whether no sync of the WAL is known to have ended since the last proposal. `syncs` tells when one has.
    is_unsynced: bool,
    syncs: watch::Receiver<()>,
    /// See [`Sequencer::is_busy`].
    is_busy: Arc<AtomicBool>,
    pauses: Arc<Pauses>,
}

impl Rounds {
    fn new(consensus: Consensus, limits: NodeLimits, max_record_bytes: u64) -> Rounds {
        Rounds {
            is_unsynced: false,
            syncs: consensus.log.syncs.subscribe(),
            consensus,
            limits,
            max_record_bytes,
            decider: None,
            compressor: Compressor::new(limits.min_compressed_bytes),
            gathered: Vec::new(),
            gathered_bytes: 0,
            progress: Instant::now(),
            in_flight: FuturesUnordered::new(),
            pauses: Arc::default(),
            is_busy: Arc::default(),
        }
    }

    /// Runs until all senders are dropped.
    async fn run(mut self, mut waiting: mpsc::UnboundedReceiver<Proposal>, disk: Arc<Disk>) {
        let mut checks = interval(MAX_WAIT);
        checks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut unloads = interval(UNLOAD_INTERVAL);
        unloads.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            let waits = !self.gathered.is_empty();
            let is_syncing = self.is_unsynced && !self.in_flight.is_empty();
            let is_busy = self.publish_busy() || is_syncing;
            let is_due = waits && (!is_busy || self.progress.elapsed() >= MAX_WAIT);
            tokio::select! {
                biased;
                proposal = waiting.recv() => match proposal {
                    Some(proposal) => self.gather(proposal, &disk).await,
                    None => return,
                },
                Some(failed) = self.in_flight.next() => {
                    self.progress = Instant::now();
                    drop_if_failed(&mut self.decider, failed);
                    if waits {
                        // The requests in the router's queue join the next round.
                        self.publish_busy();
                        yield_now().await;
                    }
                }
                _ = self.syncs.changed(), if waits && is_syncing => self.is_unsynced = false,
                () = ready(()), if is_due => self.propose().await,
                _ = checks.tick(), if waits || !self.in_flight.is_empty() => self.abandon_if_deposed(),
                _ = unloads.tick(), if self.decider.is_some() => {
                    if let Some(decider) = &mut self.decider {
                        decider.unload_idle(std::time::Instant::now());
                    }
                }
            }
        }
    }

    /// Ends the rounds in flight with an unknown outcome, if this node no longer leads and knows no other leader.
    /// openraft would keep them until it hears from one, and their clients wouldn't look for it meanwhile.
    fn abandon_if_deposed(&mut self) {
        let is_late = self.progress.elapsed() >= SUCCESSOR_WAIT;
        if self.consensus.quorum_lost_at().is_some() || is_late && self.consensus.leader().is_none()
        {
            self.in_flight.clear();
            // The decider's state includes the abandoned rounds, so it is dropped, too. If those rounds are committed
            // after all, the first rounds of the next decider fail.
            self.decider = None;
        }
    }

    /// Updates [`Sequencer::is_busy`], and returns it.
    fn publish_busy(&self) -> bool {
        let is_busy = self.in_flight.len() >= MAX_IN_FLIGHT;
        self.is_busy.store(is_busy, Ordering::Relaxed);
        is_busy
    }

    async fn gather(&mut self, mut proposal: Proposal, disk: &Arc<Disk>) {
        let growth = match *proposal.request {
            LeaderRequest::Restore(RestoreStep::Begin(ref logs)) => {
                Growth { n_logs: logs.len() as u64, ..Growth::default() }
            }
            LeaderRequest::Restore(RestoreStep::Append(.., ref chunk)) => Growth {
                frame_bytes: proposal.n_bytes,
                n_logs: (!chunk.is_plain()).into(),
                ..Growth::default()
            },
            LeaderRequest::Append { .. } => {
                Growth { frame_bytes: proposal.n_bytes, ..Growth::default() }
            }
            LeaderRequest::Change(Change::Create { .. }) => {
                Growth { n_logs: 1, ..Growth::default() }
            }
            LeaderRequest::Topic(ref change) => {
                let catalog = self.consensus.replica().whole_catalog();
                let n_logs = catalog.n_new_logs(change, self.limits.max_logs);
                Growth { n_logs, ..Growth::default() }
            }
            _ => Growth::default(),
        };

        match disk.reserve(growth.into(), Claimant::Leader).await {
            Ok(reservation) => proposal.reservation = Some(reservation),
            Err(rejection) => {
                return deliver(vec![proposal], Ok(vec![Outcome::Rejected(rejection)]));
            }
        }

        if self.gathered_bytes + proposal.n_bytes > SHARED_BYTES && !self.gathered.is_empty() {
            self.propose().await;
        }
        self.gathered_bytes += proposal.n_bytes;
        self.gathered.push(proposal);
    }

    /// Makes sure that the decider belongs to the current term, or that there is none.
    fn renew_decider(&mut self) {
        let term = self.consensus.settled_term();
        self.decider.take_if(|decider| Some(decider.term) != term);
        if self.decider.is_none()
            && let Some(term) = term
            && let Ok(random) = getrandom::u64()
        {
            // The ids that follow never wrap around to 0, which stands for no round.
            let first_round = random / 2 + 1;
            let Rounds { consensus, limits, max_record_bytes, .. } = &*self;
            self.decider =
                Some(Decider::new(consensus, term, first_round, *limits, *max_record_bytes));
        }
    }

    async fn propose(&mut self) {
        self.gathered_bytes = 0;
        let mut proposals = mem::take(&mut self.gathered);
        // A caller that timed out may have retried its request.
        proposals.retain(|proposal| !proposal.outcome.is_closed());
        self.renew_decider();
        if proposals.is_empty() {
            return;
        }
        let Some(decider) = self.decider.as_mut() else {
            return deliver(proposals, Err(ProposeError::NotLeader));
        };

        decider.limit_memory();
        let mut outcomes = Vec::with_capacity(proposals.len());
        for Proposal { request, .. } in &proposals {
            let outcome = match self.pauses.rejection(request) {
                Some(rejection) => rejection,
                None => decider.decide(request).await,
            };
            self.pauses.update(request, &outcome);
            outcomes.push(outcome);
        }

        let stored_bytes = decider.compressed_batch_bytes();
        let mut round = Bytes::from(decider.finish_round());
        let first_round = decider.first_round;
        // Stored batches don't shrink, and a failed attempt would pause compression for the other topics, too.
        if stored_bytes <= round.len() / 4 {
            round = self.compress(round).await;
        }

        self.is_unsynced = true;
        self.syncs.mark_unchanged();
        let executed = self.consensus.propose(round).await;
        self.progress = Instant::now();
        self.in_flight.push(Box::pin(async move {
            let executed = executed.await;
            let failed = executed.is_err().then_some(first_round);
            deliver(proposals, executed.map(|()| outcomes));
            failed
        }));
    }

    /// Compresses a round if that pays. The outcomes of earlier rounds don't wait for it.
    async fn compress(&mut self, round: Bytes) -> Bytes {
        let mut compressed = pin!(self.compressor.compress(round, &self.consensus));
        loop {
            tokio::select! {
                biased;
                round = &mut compressed => return round,
                Some(failed) = self.in_flight.next() => drop_if_failed(&mut self.decider, failed),
            }
        }
    }
}

/// Drops the decider if its first round is `failed`, which a round in flight returns when it wasn't executed.
fn drop_if_failed(decider: &mut Option<Decider>, failed: Option<u64>) {
    decider.take_if(|decider| Some(decider.first_round) == failed);
}

fn deliver(proposals: Vec<Proposal>, outcomes: Result<Vec<Outcome>, ProposeError>) {
    let outcomes = outcomes.unwrap_or_else(|error| vec![error.into(); proposals.len()]);
    for (proposal, outcome) in proposals.into_iter().zip(outcomes) {
        // The caller may have timed out.
        let _ = proposal.outcome.send(outcome);
    }
}

// Decides which rounds the leader tries to compress, and compresses them away from the Raft thread.
//
// Each attempt that fails doubles the number of rounds until the next one. So records that don't compress cost almost
// nothing.

/// The most rounds that are skipped after an attempt has failed.
const MAX_SKIPPED: u32 = 128;

/// The leader's recent luck with compression.
#[derive(Debug, Default)]
pub(super) struct Compressor {
    /// The smallest round that is tried.
    min_bytes: usize,
    /// How many rounds were to be skipped after the last attempt, and how many of them are left.
    backoff: u32,
    n_left_to_skip: u32,
}

impl Compressor {
    pub(super) fn new(min_bytes: usize) -> Compressor {
        Compressor { min_bytes, ..Compressor::default() }
    }

    /// Returns the round in the form in which it is replicated and stored.
    pub(super) async fn compress(&mut self, round: Bytes, consensus: &Consensus) -> Bytes {
        if !self.count_round(round.len()) || !has_peers(consensus) {
            return round;
        }
        let plain = round.clone();
        let compressed = spawn_blocking(move || compress_round(&plain)).await.unwrap_or(None);
        self.note_attempt(compressed.is_some());
        compressed.map_or(round, Bytes::from)
    }

    /// Counts a round, and returns whether it is to be tried.
    fn count_round(&mut self, n_bytes: usize) -> bool {
        if n_bytes < self.min_bytes {
            return false;
        }
        let is_due = self.n_left_to_skip == 0;
        self.n_left_to_skip = self.n_left_to_skip.saturating_sub(1);
        is_due
    }

    fn note_attempt(&mut self, has_shrunk: bool) {
        self.backoff = if has_shrunk { 0 } else { (2 * self.backoff).clamp(1, MAX_SKIPPED) };
        self.n_left_to_skip = self.backoff;
    }
}

/// A node that is alone replicates nothing, and writing a round takes it less CPU time than compressing it.
fn has_peers(consensus: &Consensus) -> bool {
    consensus.status().members.iter().any(|member| member.id != consensus.id())
}

// The logs whose appends a leader rejects for a moment, so that `topics restore --replace` can catch up with them.
//
// A pause lives only in this node's memory. The next leader knows nothing of it, and no record depends on it.

/// The name of each paused log, and when its pause ends. The name has to match, since permissions go by it.
#[derive(Debug, Default)]
pub(crate) struct Pauses(Mutex<BTreeMap<LogId, (LogName, Instant)>>);

impl Pauses {
    pub(crate) fn check(&self, name: &LogName, id: LogId) -> Result<(), LogError> {
        if self.0.lock().get(&id).is_some_and(|(log, end)| log == name && Instant::now() < *end) {
            return Err(CatalogError::TopicPaused { name: name.topic().to_owned() }.into());
        }
        Ok(())
    }

    /// The outcome of a request, if it is an append to a paused log.
    pub(super) fn rejection(&self, request: &LeaderRequest) -> Option<Outcome> {
        let LeaderRequest::Append { log: (name, id), .. } = request else { return None };
        self.check(name, *id).err().map(|error| Outcome::Rejected(error.into()))
    }

    /// Begins a pause after a swap that has found new records and asks for one.
    ///
    /// A swap that succeeds pauses the replaced logs, too. Until it is applied, appends still find those. They have to
    /// fail at once, or a Kafka connection's next batch could reach the new log before their retry does.
    pub(super) fn update(&self, request: &LeaderRequest, outcome: &Outcome) {
        let LeaderRequest::Restore(RestoreStep::Swap(swap)) = request else { return };
        let pauses = match outcome {
            Outcome::Rejected(error) => swap.may_pause && error.code == StableCode::TopicBusy,
            _ => matches!(outcome, Outcome::Changed(_)),
        };
        let now = Instant::now();
        let mut ends = self.0.lock();
        ends.retain(|_, (_, end)| now < *end);
        if pauses {
            for CopiedLog { entry, .. } in &swap.live {
                ends.insert(entry.id, (entry.name.clone(), now + MAX_PAUSE));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use tokio::time::timeout;

    use super::super::local_member::tests::leaderless;
    use super::*;
    use crate::cluster::raft::tests::alone::stalled;
    use crate::service::{Append, Batch, NewRecord, Producer};

    #[tokio::test(start_paused = true)]
    async fn a_request_that_is_never_decided_stays_a_problem_after_its_client_has_given_up() {
        let waits = Arc::<Waits>::default();
        tokio::spawn(Arc::clone(&waits).probe_runtime());
        yield_now().await;
        let (waiting, undecided) = mpsc::unbounded_channel();
        let sequencer = Sequencer {
            disk: Arc::default(),
            waiting,
            pending_bytes: Arc::default(),
            is_busy: Arc::default(),
            pauses: Arc::default(),
            waits: Arc::clone(&waits),
        };
        let append = Append::new(Records::Separate(Batch::of(NewRecord::new("paid"))), None);
        let outcome =
            sequencer.submit(Arc::new(LeaderRequest::Append { log: Default::default(), append }));
        assert!(timeout(Duration::from_secs(31), outcome).await.is_err());
        assert!(waits.problem().is_some());
        drop(undecided);
        assert_eq!(waits.problem(), None);
    }

    #[tokio::test]
    async fn a_duplicate_waits_until_the_first_attempt_is_committed() {
        let dir = tempfile::tempdir().expect("a directory");
        let (consensus, resume) = stalled(&dir.path().join("log")).await;
        let sequencer = Sequencer::start(
            &consensus,
            NodeLimits::default(),
            1000,
            Arc::default(),
            Arc::default(),
        );
        let batch = Batch::of(NewRecord::new("paid"));
        let producer = Producer::key("", b"7").ok();
        let request = Arc::new(LeaderRequest::Append {
            log: Default::default(),
            append: Append::new(Records::Separate(batch), producer),
        });
        let _first = sequencer.submit(Arc::clone(&request));
        let mut retry = Box::pin(sequencer.submit(request));
        let early = timeout(Duration::from_millis(500), &mut retry).await;
        resume();
        assert!(early.is_err(), "EARLY: {early:?}");
        assert!(matches!(retry.await, Outcome::Appended { is_duplicate: true, .. }));
    }

    #[tokio::test]
    async fn requests_that_come_during_a_sync_share_one_round() {
        let dir = tempfile::tempdir().expect("a directory");
        let (consensus, resume) = stalled(&dir.path().join("log")).await;
        let last_index = || consensus.wal().last().expect("an entry").index;
        let before = last_index();
        let rounds = Rounds::new(consensus.clone(), NodeLimits::default(), 1000);
        let (waiting, proposals) = mpsc::unbounded_channel();
        let running = tokio::spawn(rounds.run(proposals, Arc::default()));
        let sequencer = sequencer_of(waiting);

        // The clock stands still, so that a slow machine doesn't exceed `MAX_WAIT`.
        tokio::time::pause();
        let mut outcomes = Vec::new();
        for _ in 0..10 {
            outcomes.push(sequencer.submit(append_request()));
            for _ in 0..20 {
                yield_now().await;
            }
        }
        tokio::time::resume();
        resume();

        for outcome in outcomes {
            assert!(matches!(outcome.await, Outcome::Appended { .. }));
        }
        let n_rounds = last_index() - before;
        assert!(n_rounds <= 2, "{n_rounds} ROUNDS");
        running.abort();
    }

    fn sequencer_of(waiting: mpsc::UnboundedSender<Proposal>) -> Sequencer {
        Sequencer {
            waits: Arc::default(),
            pauses: Arc::default(),
            disk: Arc::default(),
            waiting,
            pending_bytes: Arc::default(),
            is_busy: Arc::default(),
        }
    }

    fn append_request() -> Arc<LeaderRequest> {
        let append = Append::new(Records::Separate(Batch::of(NewRecord::new("a record"))), None);
        Arc::new(LeaderRequest::Append { log: Default::default(), append })
    }

    #[tokio::test]
    async fn rounds_that_nobody_agrees_on_do_not_hold_up_a_rejection() {
        let dir = tempfile::tempdir().expect("a directory");
        let rounds =
            Rounds::new(leaderless(dir.path()).await.consensus, NodeLimits::default(), 1000);
        for _ in 0..MAX_IN_FLIGHT {
            rounds.in_flight.push(Box::pin(pending()));
        }
        let (waiting, proposals) = mpsc::unbounded_channel();
        let running = tokio::spawn(rounds.run(proposals, Arc::default()));
        let sequencer = sequencer_of(waiting);
        let decided = timeout(Duration::from_secs(10), sequencer.submit(append_request())).await;
        assert!(matches!(decided, Ok(Outcome::NotLeader)), "{decided:?}");
        running.abort();
    }

    fn n_attempts(compressor: &mut Compressor, n_bytes: usize, has_shrunk: bool) -> usize {
        let attempt = |_: &u32| {
            let is_due = compressor.count_round(n_bytes);
            if is_due {
                compressor.note_attempt(has_shrunk);
            }
            is_due
        };
        (0..10_000).filter(attempt).count()
    }

    #[test]
    fn rounds_that_are_small_or_do_not_shrink_are_hardly_tried() {
        let compressor = &mut Compressor::new(100);
        assert_eq!(n_attempts(compressor, 99, true), 0);
        assert_eq!(n_attempts(compressor, 100, true), 10_000);
        assert!((1..100).contains(&n_attempts(compressor, 100, false)));
        assert!(n_attempts(compressor, 100, true) >= 10_000 - MAX_SKIPPED as usize);
    }
}

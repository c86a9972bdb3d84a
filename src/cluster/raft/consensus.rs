//! The handle of a running Raft node: start, proposals, read index, log compaction, shutdown.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::future::ready;
use std::io;
use std::ops::Range;
use std::pin::pin;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use futures_util::{Stream, StreamExt};
use openraft::async_runtime::watch::WatchReceiver;
use openraft::errors::{ClientWriteError, RaftError};
use openraft::impls::ProgressResponder;
use openraft::raft::ReadPolicy;
use openraft::type_config::alias::WatchReceiverOf;
use openraft::{Instant as _, Raft, RaftMetrics, ServerState};
use tokio::sync::{Mutex, mpsc, watch};
use tokio::task::JoinHandle;
use tokio::time::Instant;
use tonic::Status;

use super::messages;
use super::network::check_quorum::CheckQuorum;
use super::network::links::Links;
use super::options::{Timing, options};
use super::storage::log_store::LogStore;
use super::storage::shared_log::{SharedLog, Visible};
use super::storage::state_machine::StateMachine;
use super::types::{Data, Types, cause_of, entry_id};
use crate::cluster::peers::peer::Peer;
use crate::cluster::peers::peer_table::PeerTable;
use crate::cluster::runtime::machine::spawn_blocking;
use crate::cluster::runtime::thread::TaskThread;
use crate::log::LogError;
use crate::log::node::replica::{Checkpoint, EntryKind, Replica};
use crate::log::node::wal::MemberLog;
use crate::wire::peers;

/// How long to wait for the commit of a membership change, or of a request that is never forwarded. There may never be
/// a quorum.
pub(crate) const COMMIT_TIMEOUT: Duration = Duration::from_secs(10);

/// Why a proposal has no outcome.
#[derive(Clone, Debug)]
pub(crate) enum ProposeError {
    /// The proposal has no effect: this node isn't the leader, or another round came between.
    NotLeader,
    /// The proposal may be committed, now or later.
    Unknown,
}

/// A running Raft node. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Consensus {
    pub(crate) raft: Raft<Types, StateMachine>,
    pub(super) metrics: WatchReceiverOf<Types, RaftMetrics<Types>>,
    pub(crate) log: SharedLog,
    pub(crate) peer_table: Arc<PeerTable>,
    /// How long a leader may go without a response from a quorum, and a follower without a message from its leader.
    pub(crate) leader_timeout: Duration,
    thread: TaskThread,
    pub(crate) quorum: CheckQuorum,
    /// Held during a membership change.
    pub(crate) changing: Arc<Mutex<()>>,
    /// Held during a leadership transfer that this node has begun by itself.
    pub(crate) transferring: Arc<Mutex<()>>,
}

impl Consensus {
    /// Starts Raft over the log. Its tasks run on `thread`.
    pub(crate) async fn start(
        replica: Arc<Replica>,
        links: Links,
        timing: Timing,
        thread: TaskThread,
    ) -> io::Result<Consensus> {
        let config = options(timing).validate().map_err(io::Error::other)?;
        let log = SharedLog::new(replica);
        let store = LogStore::new(log.clone(), Some(links.clone()))?;
        let machine = StateMachine(log.clone());

        let peer_table = Arc::clone(&links.peer_table);
        let quorum = links.quorum.clone();
        let raft = Raft::new(links.from, Arc::new(config), links, store, machine);
        // openraft spawns its tasks on the runtime that creates it.
        let raft = thread.runtime().spawn(raft).await.map_err(io::Error::other)?;
        let raft = raft.map_err(stopped)?;

        let leader_timeout = 2 * timing.election;
        log.watch_metrics(raft.server_metrics());
        quorum.watch(raft.metrics(), leader_timeout);
        let consensus = Consensus {
            metrics: raft.metrics(),
            raft,
            log,
            peer_table,
            leader_timeout,
            thread,
            quorum,
            changing: Arc::default(),
            transferring: Arc::default(),
        };

        // Once openraft responds, its metrics have the membership.
        consensus.raft.is_initialized().await.map_err(stopped)?;
        consensus.log.disk_full.allow_waits();
        // A sole voter needn't wait for the election timeout.
        if consensus.log.is_sole_voter() {
            let _ = consensus.raft.trigger().elect(false).await;
        }
        Ok(consensus)
    }

    /// Spawns a task on the Raft thread. It must never block, and is exempt from tokio's cooperative yielding.
    pub(crate) fn spawn<T: Send + 'static>(
        &self,
        task: impl Future<Output = T> + Send + 'static,
    ) -> JoinHandle<T> {
        self.thread.runtime().spawn(tokio::task::unconstrained(task))
    }

    /// Bootstraps a cluster with these voters, all of which must have promised to join it. Idempotent.
    pub(crate) async fn bootstrap(&self, voters: BTreeMap<u64, Peer>) -> io::Result<()> {
        match self.raft.initialize(voters).await {
            Ok(()) | Err(RaftError::APIError(_)) => Ok(()),
            Err(RaftError::Fatal(error)) => Err(stopped(error)),
        }
    }

    pub(crate) fn wal(&self) -> &Arc<MemberLog> {
        &self.log.wal
    }

    pub(crate) fn replica(&self) -> &Arc<Replica> {
        &self.log.replica
    }

    /// Watches how far the log is visible to clients.
    pub(crate) fn visible(&self) -> watch::Receiver<Visible> {
        self.log.visible()
    }

    pub(crate) fn id(&self) -> u64 {
        *self.raft.node_id()
    }

    /// The term in which this node leads, once it has applied an entry of that term, and so all of earlier ones.
    pub(crate) fn settled_term(&self) -> Option<u64> {
        let term = self.leadership().filter(|it| it.leader == self.id())?.term;
        (self.replica().applied()?.term == term).then_some(term)
    }

    /// Like [`Consensus::settled_term`], but only while a quorum responds.
    pub(crate) fn leading_term(&self) -> Option<u64> {
        self.settled_term().filter(|_| self.leader() == Some(self.id()))
    }

    /// The term in which this node follows another one, unless that leader has fallen silent.
    pub(crate) fn following_term(&self) -> Option<u64> {
        let leadership = self.leadership()?;
        let follows = leadership.leader != self.id() && self.leader() == Some(leadership.leader);
        follows.then_some(leadership.term)
    }

    /// Proposes a round, and returns a future that resolves once it is executed here. Entries are appended in call
    /// order.
    pub(crate) async fn propose(
        &self,
        round: Bytes,
    ) -> impl Future<Output = Result<(), ProposeError>> + Send + use<> {
        let (proposer, is_executed) = ProgressResponder::complete_only();
        let taken =
            self.raft.client_write_ff(Data::Entry(EntryKind::Round, round), Some(proposer)).await;
        async move {
            taken.map_err(|_| ProposeError::NotLeader)?;
            match is_executed.await {
                Ok(Ok(written)) if written.data => Ok(()),
                Ok(Ok(_) | Err(ClientWriteError::ForwardToLeader(_))) => {
                    Err(ProposeError::NotLeader)
                }
                Ok(Err(_)) | Err(_) => Err(ProposeError::Unknown),
            }
        }
    }

    /// Whether this node is known to have applied all that was acknowledged, since it is the only one and leads.
    pub(crate) fn has_applied_all(&self) -> bool {
        self.log.read_index_if_alone().is_some() && self.leader().is_some()
    }

    /// The read index: it covers everything that was committed before the call. Only the leader returns one, after a
    /// quorum has confirmed its leadership.
    pub(crate) async fn read_index(&self) -> Result<u64, ProposeError> {
        if let Some(index) = self.log.read_index_if_alone() {
            return Ok(index);
        }
        let asked = self.raft.get_read_linearizer(ReadPolicy::ReadIndex).await;
        asked.map(|read| read.read_log_id().index()).map_err(|_| ProposeError::NotLeader)
    }

    /// Begins a checkpoint if one `is_due`, and purges the WAL up to an entry. openraft keeps the entries that it is
    /// still replicating.
    pub(crate) async fn compact(&self, is_due: bool, last_purged: Option<u64>) {
        // openraft purges only up to its own snapshot, and hasn't seen the checkpoints of the packer.
        let known = self.metrics.borrow_watched().snapshot.as_ref().map(|last| last.index);
        let is_unknown = known < self.replica().durable().last.map(|last| last.index);
        // These triggers fail only if Raft has stopped, which the status reports.
        if is_due || is_unknown && known < last_purged {
            let _ = self.raft.trigger().snapshot().await;
        }
        if let Some(index) = last_purged {
            let _ = self.raft.trigger().purge_log(index).await;
        }
    }

    /// Shuts Raft down, and closes the log.
    pub(crate) async fn close(&self) -> Result<(), LogError> {
        self.log.disk_full.abort();
        if let Err(error) = self.raft.try_shutdown().await {
            tracing::error!(%error, "Raft didn't shut down cleanly");
        }
        let replica = Arc::clone(self.replica());
        spawn_blocking(move || replica.close()).await.unwrap_or(Err(LogError::Panicked))
    }

    /// Shuts Raft down without closing the log.
    pub(crate) fn abort(&self) {
        self.log.disk_full.abort();
        let raft = self.raft.clone();
        if let Ok(runtime) = tokio::runtime::Handle::try_current() {
            runtime.spawn(async move { raft.shutdown().await });
        }
    }
}

fn stopped(error: impl Display) -> io::Error {
    io::Error::other(cause_of(&error))
}

/// A leader, and the term in which it was elected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Leadership {
    pub(crate) leader: u64,
    pub(crate) term: u64,
}

/// Replication progress: the commit index and the peers' match indexes, as this node sees them.
impl Consensus {
    /// The last leader that this node followed, or was. It may be gone by now.
    pub(crate) fn leadership(&self) -> Option<Leadership> {
        let vote = self.metrics.borrow_watched().vote;
        let leadership = Leadership { leader: vote.leader_id.voted_for, term: vote.leader_id.term };
        vote.committed.then_some(leadership)
    }

    /// One past the commit index, as the leader last announced it. This node may not have that entry yet.
    pub(crate) fn committed_end(&self) -> u64 {
        let committed = self.metrics.borrow_watched().cluster_committed;
        committed.map_or(0, |committed| committed.index + 1)
    }

    /// Whether this node has entries that aren't known to be committed.
    pub(crate) fn has_uncommitted(&self) -> bool {
        let metrics = self.metrics.borrow_watched();
        metrics.last_log_index > metrics.cluster_committed.map(|id| id.index)
    }

    /// One past each peer's match index; `None` if it has acknowledged nothing. Empty unless this node is the leader.
    pub(crate) fn matched_ends(&self) -> BTreeMap<u64, Option<u64>> {
        let metrics = self.metrics.borrow_watched();
        let others = metrics.replication.iter().flatten();
        let others = others.filter(|(id, _)| **id != metrics.id);
        let ends = others.map(|(id, matched)| (*id, matched.map(|last| last.index + 1)));
        match metrics.state {
            ServerState::Leader => ends.collect(),
            _ => BTreeMap::new(),
        }
    }

    /// Sends heartbeats now. The next regular one may be seconds away.
    pub(crate) async fn trigger_heartbeat(&self) {
        // The trigger fails only if Raft has stopped, and then this node isn't the leader.
        let _ = self.raft.trigger().heartbeat().await;
    }

    /// This leader, and the peers that have responded since `begun` and have all entries before `end`.
    pub(crate) fn ready_members(&self, begun: Instant, end: u64) -> BTreeSet<u64> {
        let matched = self.matched_ends().into_iter().filter(|(_, has)| *has >= Some(end));
        let metrics = self.metrics.borrow_watched();
        let has_responded =
            |id: &u64| silence(*id, &metrics).is_some_and(|it| it < begun.elapsed());
        let others = matched.map(|(id, _)| id).filter(has_responded);
        others.chain([metrics.id]).collect()
    }
}

/// The time since a peer last responded to this leader; `None` if it never has.
pub(super) fn silence(id: u64, metrics: &RaftMetrics<Types>) -> Option<Duration> {
    Some(metrics.heartbeat.as_ref()?.get(&id)?.as_ref()?.elapsed())
}

/// How many responses may wait to be sent.
const MAX_RESPONSES: usize = 16;

/// Handles incoming Raft RPCs: AppendEntries, votes, snapshot installation and leadership transfer.
impl Consensus {
    pub(crate) async fn append_entries(
        &self,
        request: peers::AppendEntriesRequest,
    ) -> Result<peers::AppendEntriesResponse, Status> {
        let appended = self.raft.append_entries(messages::to_append(request)?).await;
        appended.map(messages::from_appended).map_err(stopped_status)
    }

    /// Pipelined `append_entries`. The first rejected request ends the responses, with its error.
    pub(crate) fn append_all(
        &self,
        requests: impl Stream<Item = Result<peers::AppendEntriesRequest, Status>> + Send + 'static,
    ) -> mpsc::Receiver<Result<peers::AppendEntriesResponse, Status>> {
        let rejection = Arc::new(OnceLock::new());
        let rejected = Arc::clone(&rejection);
        let requests = requests.scan(rejected, |rejected, request| {
            let request = request.and_then(messages::to_append);
            ready(request.map_err(|status| rejected.set(status)).ok())
        });
        let (sender, responses) = mpsc::channel(MAX_RESPONSES);
        let raft = self.raft.clone();
        self.spawn(async move {
            let mut appended = pin!(raft.stream_append(requests));
            while let Some(response) = appended.next().await {
                let response = response.map(messages::from_appended);
                if sender.send(response.map_err(stopped_status)).await.is_err() {
                    return;
                }
            }
            if let Some(status) = rejection.get() {
                let _ = sender.send(Err(status.clone())).await;
            }
        });
        responses
    }

    pub(crate) async fn vote(
        &self,
        request: peers::VoteRequest,
    ) -> Result<peers::VoteResponse, Status> {
        let is_pre_vote = request.is_pre_vote;
        let own = self.metrics.borrow_watched().vote;
        let request = messages::to_vote_request(request, own)?;
        let voted = if is_pre_vote {
            self.raft.pre_vote(request).await
        } else {
            self.raft.vote(request).await
        };
        voted.map(messages::from_vote_response).map_err(stopped_status)
    }

    /// Installs a snapshot whose records have been copied.
    pub(crate) async fn install_snapshot(
        &self,
        vote: Option<peers::RaftVote>,
        checkpoint: Arc<Checkpoint>,
    ) -> Result<peers::RaftVote, Status> {
        let vote = messages::to_vote(vote)?;
        let snapshot = messages::snapshot(checkpoint).map_err(|error| {
            Status::invalid_argument(format!("the snapshot can't be installed: {error}"))
        })?;
        let installed = self.raft.install_full_snapshot(vote, snapshot).await;
        installed.map(|response| messages::from_vote(&response.vote)).map_err(stopped_status)
    }

    /// Entries for a peer whose own copy is damaged: committed ones, or else the first one if it has `term`.
    pub(crate) async fn copies(
        &self,
        range: Range<u64>,
        term: Option<u64>,
    ) -> Result<peers::Entries, Status> {
        let committed_end = self.wal().committed().map_or(0, |committed| committed.index + 1);
        let end = self.wal().last().map_or(0, |last| last.index + 1);
        let range =
            range.start..range.end.min(end).min(committed_end.max(range.start.saturating_add(1)));
        let missing = || Status::not_found("these entries aren't there yet");
        if range.is_empty() {
            return Err(missing());
        }
        let entries =
            self.log.read(range).await.map_err(|error| Status::data_loss(error.to_string()))?;
        let mut ids = entries.iter().map(|entry| entry_id(entry.log_id));
        if ids.any(|id| id.index >= committed_end && Some(id.term) != term) {
            return Err(missing());
        }
        let entries = entries.into_iter().map(messages::from_entry).collect::<Result<_, _>>()?;
        Ok(peers::Entries { entries })
    }

    pub(crate) async fn handle_leadership_transfer(
        &self,
        request: peers::LeadershipTransferRequest,
    ) -> Result<peers::LeadershipTransferResponse, Status> {
        let term = request.vote.unwrap_or_default().term;
        self.peer_table.leader_causes.note_transfer(term, request.successor, request.cause());
        let request = messages::to_transfer(request)?;
        let accepted =
            self.raft.handle_transfer_leader(request).await.map_err(stopped_status)?.is_ok();
        Ok(peers::LeadershipTransferResponse { accepted })
    }
}

fn stopped_status(error: impl Display) -> Status {
    Status::unavailable(cause_of(&error))
}

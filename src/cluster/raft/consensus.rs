//! The handle of a running Raft node: start, proposals, read index, log compaction, shutdown.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::future::Future;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use openraft::Raft;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::errors::{ClientWriteError, RaftError};
use openraft::impls::ProgressResponder;
use openraft::raft::ReadPolicy;
use tokio::sync::{Mutex, watch};
use tokio::task::JoinHandle;

use super::network::check_quorum::CheckQuorum;
use super::network::links::Links;
use super::options::{Timing, options};
use super::storage::log_store::LogStore;
use super::storage::shared_log::{SharedLog, Visible};
use super::storage::state_machine::StateMachine;
use super::types::{Data, Types, cause_of};
use crate::cluster::peers::peer::Peer;
use crate::cluster::peers::peer_table::PeerTable;
use crate::cluster::runtime::machine::spawn_blocking;
use crate::cluster::runtime::thread::TaskThread;
use crate::log::node::replica::{EntryKind, Replica};
use crate::log::node::wal::MemberLog;
use crate::log::{LogError, LogId};

/// How long to wait for the commit of a membership change or a truncation. There may never be a quorum.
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
        let raft = thread.spawn(raft).await.map_err(io::Error::other)?;
        let raft = raft.map_err(stopped)?;

        let leader_timeout = 2 * timing.election;
        log.watch_metrics(raft.server_metrics());
        quorum.watch(raft.metrics(), leader_timeout);
        let consensus = Consensus {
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
        consensus.lead_if_alone().await;
        Ok(consensus)
    }

    /// Spawns a task on the Raft thread. It must never block, and is exempt from tokio's cooperative yielding.
    pub(crate) fn spawn<T: Send + 'static>(
        &self,
        task: impl Future<Output = T> + Send + 'static,
    ) -> JoinHandle<T> {
        self.thread.spawn(tokio::task::unconstrained(task))
    }

    /// A sole voter needn't wait for the election timeout.
    async fn lead_if_alone(&self) {
        if self.log.is_sole_voter() {
            let _ = self.raft.trigger().elect(false).await;
        }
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

    /// Notifies when a log grows or is deleted.
    pub(crate) fn watch_log(&self, id: LogId) -> watch::Receiver<()> {
        self.log.watch(id)
    }

    /// Watches how far the log is visible to clients.
    pub(crate) fn visible(&self) -> watch::Receiver<Visible> {
        self.log.visible()
    }

    /// This node's ID.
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
        let known = self.raft.metrics().borrow_watched().snapshot.as_ref().map(|last| last.index);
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
        match spawn_blocking(move || replica.close()).await {
            Ok(closed) => closed,
            Err(_) => Err(LogError::Panicked),
        }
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

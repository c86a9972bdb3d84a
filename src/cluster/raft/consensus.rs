//! The handle of a running Raft node: start, proposals, read index, log compaction, shutdown.

use std::collections::BTreeMap;
use std::future::Future;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use openraft::errors::{ClientWriteError, Fatal, RaftError};
use openraft::impls::ProgressResponder;
use openraft::raft::ReadPolicy;
use openraft::{Raft, RaftMetrics};
use tokio::sync::{Mutex, watch};
use tokio::task::JoinHandle;
use tokio::time::timeout;

use super::network::check_quorum::CheckQuorum;
use super::network::links::Links;
use super::network::pending_reads::PendingReads;
use super::options::{Timing, options};
use super::storage::log_store::LogStore;
use super::storage::shared_log::{SharedLog, Visible};
use super::storage::state_machine::StateMachine;
use super::types::{Data, Outcome, Types, cause_of};
use crate::cluster::peers::peer::Peer;
use crate::cluster::peers::peer_table::PeerTable;
use crate::cluster::runtime::machine::spawn_blocking;
use crate::cluster::runtime::thread::TaskThread;
use crate::log::member::{Control, MemberLog};
use crate::log::{LogError, Offset};
use crate::service::Batch;

/// How long to wait for the commit of a membership change or a truncation. There may never be a quorum.
pub(crate) const COMMIT_TIMEOUT: Duration = Duration::from_secs(10);

/// Why a proposal has no outcome.
#[derive(Clone, Debug)]
pub(crate) enum ProposeError {
    /// It is in no log, since this node isn't the leader.
    NotLeader,
    /// It may be committed, now or later.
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
    reads: PendingReads,
    /// Held during a membership change.
    pub(crate) changing: Arc<Mutex<()>>,
}

impl Consensus {
    /// Starts Raft over the log. Its tasks run on `thread`.
    pub(crate) async fn start(
        member: Arc<MemberLog>,
        links: Links,
        timing: Timing,
        thread: TaskThread,
    ) -> io::Result<Consensus> {
        let config = options(timing).validate().map_err(io::Error::other)?;
        let log = SharedLog::new(member);
        let store = LogStore::new(log.clone(), Some(links.clone()))?;
        let machine = StateMachine::new(log.clone());
        let (peer_table, reads) = (Arc::clone(&links.peer_table), links.reads.clone());
        let quorum = links.quorum.clone();
        let raft = Raft::new(links.from, Arc::new(config), links, store, machine);
        // openraft spawns its tasks on the runtime that creates it.
        let raft = thread.spawn(raft).await.map_err(io::Error::other)?;
        let (raft, leader_timeout) = (raft.map_err(stopped)?, 2 * timing.election);
        log.watch_metrics(raft.server_metrics());
        quorum.watch(raft.metrics(), leader_timeout);
        let consensus = Consensus {
            raft,
            log,
            peer_table,
            leader_timeout,
            thread,
            quorum,
            reads,
            changing: Arc::default(),
        };
        // Once openraft responds, its metrics have the membership.
        consensus.raft.is_initialized().await.map_err(stopped)?;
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

    pub(crate) fn member(&self) -> &Arc<MemberLog> {
        &self.log.member
    }

    /// Watches how far the log is visible to clients.
    pub(crate) fn visible(&self) -> watch::Receiver<Visible> {
        self.log.visible()
    }

    /// This node's ID.
    pub(crate) fn id(&self) -> u64 {
        *self.raft.node_id()
    }

    /// Proposes batches as one entry, and returns the future of its outcome. Entries are appended in call order.
    pub(crate) async fn propose(
        &self,
        batches: Vec<Arc<Batch>>,
    ) -> Result<impl Future<Output = Result<Outcome, ProposeError>> + Send + use<>, ProposeError>
    {
        self.write(Data::Proposal(batches)).await
    }

    /// Raises the log start offset on all nodes.
    pub(crate) async fn raise_log_start(&self, offset: Offset) -> Result<(), ProposeError> {
        let decided = async { self.write(Data::Control(Control::Floor(offset))).await?.await };
        timeout(COMMIT_TIMEOUT, decided).await.map_err(|_| ProposeError::Unknown)?.map(drop)
    }

    async fn write(
        &self,
        data: Data,
    ) -> Result<impl Future<Output = Result<Outcome, ProposeError>> + Send + use<>, ProposeError>
    {
        let (proposer, outcome) = ProgressResponder::complete_only();
        let taken = self.raft.client_write_ff(data, Some(proposer)).await;
        taken.map_err(|_| ProposeError::NotLeader)?;
        Ok(async move {
            match outcome.await {
                Ok(Ok(written)) => Ok(written.data),
                Ok(Err(ClientWriteError::ForwardToLeader(_))) => Err(ProposeError::NotLeader),
                Ok(Err(_)) | Err(_) => Err(ProposeError::Unknown),
            }
        })
    }

    /// The read index: it covers everything that was committed before the call. Only the leader returns one, after a
    /// quorum has confirmed its leadership.
    pub(crate) async fn read_index(&self) -> Result<u64, ProposeError> {
        if let Some(index) = self.log.commit_index_if_alone() {
            return Ok(index);
        }
        let _pending = self.reads.begin();
        let asked = self.raft.get_read_linearizer(ReadPolicy::ReadIndex).await;
        asked.map(|read| read.read_log_id().index()).map_err(|_| ProposeError::NotLeader)
    }

    /// Compacts this node's log up to a committed entry. openraft keeps the entries that it is still replicating.
    pub(crate) async fn purge(&self, index: u64) -> io::Result<()> {
        let is_applied = |metrics: &RaftMetrics<Types>| {
            metrics.last_applied.is_some_and(|applied| applied.index >= index)
        };
        let applied =
            self.raft.wait(Some(COMMIT_TIMEOUT)).metrics(is_applied, "the entry is applied").await;
        applied.map_err(io::Error::other)?;
        let trigger = self.raft.trigger();
        trigger.snapshot().await.map_err(stopped)?;
        let is_built = |metrics: &RaftMetrics<Types>| {
            metrics.snapshot.is_some_and(|boundary| boundary.index >= index)
        };
        let built =
            self.raft.wait(Some(COMMIT_TIMEOUT)).metrics(is_built, "the snapshot is built").await;
        built.map_err(io::Error::other)?;
        self.log.plan_purge(index);
        trigger.purge_log(index).await.map_err(stopped)
    }

    /// Shuts Raft down, and closes the log.
    pub(crate) async fn close(&self) -> Result<(), LogError> {
        self.log.disk_full.abort();
        if let Err(error) = self.raft.shutdown().await {
            tracing::error!(%error, "Raft didn't shut down cleanly");
        }
        let member = Arc::clone(&self.log.member);
        match spawn_blocking(move || member.close()).await {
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

fn stopped(error: Fatal<Types>) -> io::Error {
    io::Error::other(cause_of(&error))
}

//! Membership changes and leadership transfer, by openraft. A change goes through joint consensus unless each old
//! quorum overlaps each new one, as it does if only one voter is added or removed.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver;
use openraft::errors::{ChangeMembershipError, ClientWriteError, RaftError};
use openraft::{ChangeMembers, RaftMetrics};
use tokio::sync::OwnedMutexGuard;
use tokio::time::timeout;

use super::consensus::{COMMIT_TIMEOUT, Consensus, silence};
use super::types::Types;
use crate::cluster::peers::peer::Peer;
use crate::wire::peers::LeaderCause;

/// The error of a request to a node whose Raft has stopped.
const UNAVAILABLE: &str = "this node is unavailable: see its log, and ask another node";

/// How long a change waits for another one.
const LOCK_TIMEOUT: Duration = Duration::from_secs(5);

const IN_PROGRESS: &str = "another change is still in progress: retry shortly";

/// The result of a membership change or a leadership transfer.
pub(crate) type Changed = Result<(), ChangeError>;

#[derive(Clone, Debug, thiserror::Error)]
pub(crate) enum ChangeError {
    /// The reason is human-readable.
    #[error("{0}")]
    Rejected(String),
    /// The node doesn't lead, or has stopped leading. The next leader may still commit the change.
    #[error("the leader has changed")]
    NotLeader,
}

impl From<String> for ChangeError {
    fn from(reason: String) -> ChangeError {
        ChangeError::Rejected(reason)
    }
}

impl From<&str> for ChangeError {
    fn from(reason: &str) -> ChangeError {
        ChangeError::Rejected(reason.to_owned())
    }
}

/// Serializes membership changes, so that their preconditions still hold when they are proposed.
#[derive(Clone, Debug)]
pub(crate) struct ChangeLock(
    #[expect(dead_code, reason = "it only has to be held")] Arc<OwnedMutexGuard<()>>,
);

impl Consensus {
    /// Waits until no other change is in progress. Finishes one that an earlier leader left in joint consensus:
    /// otherwise, a voter that it removes would stay as a learner.
    pub(crate) async fn begin_change(&self) -> Result<ChangeLock, ChangeError> {
        let lock = timeout(LOCK_TIMEOUT, Arc::clone(&self.changing).lock_owned()).await;
        let lock = ChangeLock(Arc::new(lock.map_err(|_| IN_PROGRESS.to_owned())?));
        self.wait_for_first_commit().await?;
        if self.joint_config_index().is_some() {
            let nobody_new = ChangeMembers::AddVoterIds(BTreeSet::new());
            let raft = self.raft.clone();
            self.change(&lock, async move { raft.change_membership(nobody_new, false).await })
                .await?;
        }
        Ok(lock)
    }

    /// Waits until this leader has committed an entry of its term. Before that, openraft rejects a membership change,
    /// and the leader doesn't know yet which peers respond.
    async fn wait_for_first_commit(&self) -> Changed {
        let is_decided = |metrics: &RaftMetrics<Types>| {
            let term = metrics.cluster_committed.map(|id| id.leader_id.term);
            !metrics.state.is_leader() || term == Some(metrics.current_term)
        };
        match self.raft.wait(Some(LOCK_TIMEOUT)).metrics(is_decided, "the first commit").await {
            Ok(metrics) if metrics.state.is_leader() => Ok(()),
            _ => Err(ChangeError::NotLeader),
        }
    }

    pub(crate) async fn add_learner(&self, lock: &ChangeLock, id: u64, peer: Peer) -> Changed {
        let raft = self.raft.clone();
        self.change(lock, async move { raft.add_learner(id, peer, false).await }).await
    }

    /// Promotes a learner and removes a voter in one change.
    pub(crate) async fn change_voters(
        &self,
        lock: &ChangeLock,
        added: Option<u64>,
        removed: Option<u64>,
    ) -> Changed {
        let added = added.map(|id| ChangeMembers::AddVoterIds(BTreeSet::from([id])));
        let removed = removed.map(|id| ChangeMembers::RemoveVoters(BTreeSet::from([id])));
        let changes = ChangeMembers::Batch(added.into_iter().chain(removed).collect());
        let raft = self.raft.clone();
        self.change(lock, async move { raft.change_membership(changes, false).await }).await
    }

    /// The index of the joint configuration, if one is in effect. Until the change's second step, committing needs a
    /// quorum of the old voters and one of the new ones.
    pub(crate) fn joint_config_index(&self) -> Option<u64> {
        let metrics = self.metrics.borrow_watched();
        let members = &metrics.membership_config;
        let is_half_done = members.membership().get_joint_config().len() > 1;
        members.log_id().as_ref().map(|id| id.index).filter(|_| is_half_done)
    }

    /// Whether this node is a voter, in both halves of a joint configuration if there is one.
    pub(crate) fn is_full_voter(&self) -> bool {
        let metrics = self.metrics.borrow_watched();
        let sets = metrics.membership_config.membership().get_joint_config();
        !sets.is_empty() && sets.iter().all(|voters| voters.contains(&metrics.id))
    }

    pub(crate) async fn remove_learner(&self, lock: &ChangeLock, id: u64) -> Changed {
        let removed = ChangeMembers::RemoveNodes(BTreeSet::from([id]));
        let raft = self.raft.clone();
        self.change(lock, async move { raft.change_membership(removed, true).await }).await
    }

    /// Waits for a membership change. If the caller is cancelled, the change continues and keeps the lock: stopping
    /// halfway would leave the cluster in joint consensus.
    async fn change<T: Send + 'static>(
        &self,
        lock: &ChangeLock,
        change: impl Future<Output = Result<T, RaftError<Types, ClientWriteError<Types>>>>
        + Send
        + 'static,
    ) -> Changed {
        let lock = lock.clone();
        let change = async move {
            let _turn = lock;
            change.await
        };
        match timeout(COMMIT_TIMEOUT, tokio::spawn(change)).await {
            Ok(Ok(changed)) => changed.map(drop).map_err(reason),
            Ok(Err(_)) => Err("the change was aborted: see the leader's log".into()),
            Err(_) => Err(format!(
                "not done after {} s, but it continues: see `proglog cluster status` for who is missing or behind",
                COMMIT_TIMEOUT.as_secs()
            ).into()),
        }
    }

    /// Whether a peer has responded to this leader recently.
    pub(crate) fn is_responsive(&self, id: u64) -> bool {
        self.has_response_from(id, &self.metrics.borrow_watched())
    }

    fn has_response_from(&self, id: u64, metrics: &RaftMetrics<Types>) -> bool {
        silence(id, metrics).is_some_and(|silence| silence <= self.leader_timeout)
    }

    /// The best target of a leadership transfer among the responsive voters: an eligible one first, then the highest
    /// match index.
    pub(crate) fn successor(&self, is_eligible: impl Fn(u64) -> bool) -> Option<u64> {
        let metrics = self.metrics.borrow_watched();
        let others = metrics.replication.as_ref()?.iter();
        let voters: BTreeSet<u64> = metrics.membership_config.membership().voter_ids().collect();
        let others = others.filter(|(id, _)| {
            **id != metrics.id && voters.contains(id) && self.has_response_from(**id, &metrics)
        });
        let successor =
            others.max_by_key(|(id, matching)| (is_eligible(**id), matching.map(|id| id.index)));
        successor.map(|(id, _)| *id)
    }

    /// Sets whether this node may campaign. It grants votes either way.
    pub(crate) fn allow_candidacy(&self, may_stand: bool) {
        self.raft.runtime_config().elect(may_stand);
    }

    /// Starts a leadership transfer.
    pub(crate) async fn transfer_leadership(&self, to: u64, cause: LeaderCause) -> Changed {
        self.peer_table.leader_causes.note_transfer(self.status().term, to, cause);
        let successor = self.peer(to).unwrap_or_default().name;
        tracing::info!("this node transfers its leadership to {successor}");
        self.raft.trigger().transfer_leader(to).await.map_err(|_| UNAVAILABLE.into())
    }
}

/// Translates openraft's error for the operator.
fn reason(error: RaftError<Types, ClientWriteError<Types>>) -> ChangeError {
    ChangeError::Rejected(match error {
        RaftError::APIError(
            ClientWriteError::ForwardToLeader(_) | ClientWriteError::LogEntryDiscarded(_),
        ) => return ChangeError::NotLeader,
        RaftError::APIError(ClientWriteError::ChangeMembershipError(
            ChangeMembershipError::InProgress(_),
        )) => IN_PROGRESS.to_owned(),
        RaftError::APIError(ClientWriteError::ChangeMembershipError(
            ChangeMembershipError::EmptyMembership(_),
        )) => "it is the only voter: promote another node first".to_owned(),
        RaftError::APIError(error) => format!("the members can't be changed like this: {error}"),
        RaftError::Fatal(_) => UNAVAILABLE.to_owned(),
    })
}

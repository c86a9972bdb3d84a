//! Detects divergence: two nodes have executed different commands, because a node with an old WAL has helped to elect a
//! leader that lacked committed entries.
//!
//! Two nodes that differ block each other. A node that differs from a quorum fences itself, and keeps its files.

use tonic::Status;

use super::local_member::Member;
use crate::cluster::peers::fencing::FenceReason;
use crate::cluster::peers::peer_table::{DIVERGED, GOSSIP_MAX_AGE};
use crate::log::LogError;
use crate::log::node::replica::Fingerprint;
use crate::log::node::wal::EntryId;
use crate::wire::peers::{self, NodeInfo};

pub(crate) fn to_message(fingerprint: Fingerprint) -> peers::Fingerprint {
    let Fingerprint { applied, last_round, n_appended } = fingerprint;
    let applied = applied.map(|EntryId { index, term }| peers::EntryId { index, term });
    peers::Fingerprint { applied, last_round, n_appended }
}

fn from_message(message: peers::Fingerprint) -> Fingerprint {
    let peers::Fingerprint { applied, last_round, n_appended } = message;
    Fingerprint { applied: applied.map(entry_id), last_round, n_appended }
}

const fn entry_id(peers::EntryId { index, term }: peers::EntryId) -> EntryId {
    EntryId { index, term }
}

/// The entries that a leader's request names as committed.
pub(crate) fn committed_in(request: &peers::AppendEntriesRequest) -> impl Iterator<Item = EntryId> {
    let named = request.entries.iter().map(|entry| entry.id);
    let named = named.chain([request.previous, request.committed]).flatten();
    named.filter(|id| request.committed.is_some_and(|last| id.index <= last.index)).map(entry_id)
}

impl Member {
    /// Rejects a leader whose committed entries contradict those applied here. openraft takes any committed index for
    /// a match, and would acknowledge entries that this node doesn't have.
    pub(crate) fn check_committed(
        &self,
        leader: u64,
        mut committed: impl Iterator<Item = EntryId>,
    ) -> Result<(), Status> {
        let Some(applied) = self.consensus.replica().applied() else { return Ok(()) };
        if committed.any(|id| id.contradicts(applied)) {
            self.links.peer_table.note_diverged(leader, &self.name_of(leader));
            return Err(Status::failed_precondition(DIVERGED));
        }
        Ok(())
    }

    /// Compares this node with the last gossip of its peers, and fences it if a quorum differs. May read the WAL.
    pub(crate) fn compare_with_peers(&self) {
        let peer_table = &self.links.peer_table;
        let members = self.consensus.status().members;
        for info in peer_table.recent_gossip(GOSSIP_MAX_AGE) {
            let is_member = members.iter().any(|member| member.id == info.id);
            if is_member && info.cluster == self.links.cluster && self.differs_from(&info) {
                peer_table.note_diverged(info.id, &info.name);
            }
        }
        let voters = Vec::from_iter(members.iter().filter(|member| member.is_voter));
        let differing = voters.iter().filter(|voter| peer_table.has_diverged(voter.id));
        if differing.count() > voters.len() / 2 {
            self.fence_as_diverged();
        }
    }

    /// Only the node that is ahead can compare, so it reports the result to the other one.
    fn differs_from(&self, info: &NodeInfo) -> bool {
        let replica = self.consensus.replica();
        info.reports.iter().any(|report| report.id == self.id() && report.has_diverged)
            || info.fingerprint.is_some_and(|other| replica.has_diverged_from(from_message(other)))
    }

    pub(super) fn fence_as_diverged(&self) {
        self.links.peer_table.fence_as_diverged(self.id(), &self.name_of(self.id()));
    }

    /// Fails once this node has diverged from the quorum: the cluster has other records at the same offsets.
    pub(crate) fn check_not_diverged(&self) -> Result<(), LogError> {
        if self.links.peer_table.is_fenced_as_diverged(self.id()) {
            return Err(LogError::TakesNoPart { cause: FenceReason::Diverged.reason().to_owned() });
        }
        Ok(())
    }

    fn name_of(&self, id: u64) -> String {
        self.consensus.peer(id).unwrap_or_default().name
    }
}

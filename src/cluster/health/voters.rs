//! Counts the voters that are available, as this node sees them.

use crate::cluster::member::local_member::Member;
use crate::cluster::peers::peer_table::MAX_SILENCE;
use crate::cluster::raft::RaftStatus;
use crate::wire::peers;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Voters {
    pub(crate) n_all: usize,
    /// A voter whose disk has failed may still respond, but isn't available.
    pub(crate) n_available: usize,
}

impl Voters {
    pub(crate) const fn quorum(self) -> usize {
        self.n_all / 2 + 1
    }

    pub(crate) const fn have_quorum(self) -> bool {
        self.n_available >= self.quorum()
    }
}

pub(crate) fn is_available(member: &Member, id: u64) -> bool {
    match id == member.id() {
        true => member.consensus.status().problem().is_none(),
        false => member.links.peer_table.is_available(id, MAX_SILENCE),
    }
}

pub(crate) fn count_voters(member: &Member, members: &[peers::Member]) -> Voters {
    let voters = || members.iter().filter(|other| other.is_voter);
    let n_available = voters().filter(|other| is_available(member, other.id)).count();
    Voters { n_all: voters().count(), n_available }
}

/// If this node has no quorum, and finds a node of another cluster in place of a member: says which.
pub(crate) fn other_cluster(member: &Member, status: &RaftStatus) -> Option<String> {
    if count_voters(member, &status.members).have_quorum() {
        return None;
    }
    status.members.iter().find_map(|other| {
        let peer = member.links.peer_table.get(other.id)?;
        let (failure, _) = peer.outage()?;
        failure.is_other_cluster.then(|| failure.error.clone())
    })
}

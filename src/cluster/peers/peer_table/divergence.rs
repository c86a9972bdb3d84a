//! The peer table's record of divergence: which peers differ from this node, and which nodes are fenced for that.

use super::PeerTable;
use crate::cluster::peers::fencing::FenceReason;
use crate::wire::peers::Fence;

impl PeerTable {
    /// Blocks a peer that has executed something else than this node, so that the two never form a quorum.
    pub(crate) fn note_diverged(&self, id: u64, name: &str) {
        let mut all = self.all.lock();
        if !std::mem::replace(&mut all.entry(id).or_default().has_diverged, true) {
            tracing::error!(server = name, "{name} and this node have diverged");
        }
    }

    /// Whether a peer has executed something else than this node.
    pub(crate) fn has_diverged(&self, id: u64) -> bool {
        self.all.lock().get(&id).is_some_and(|peer| peer.has_diverged)
    }

    /// Fences a node that has diverged from the quorum. Gossip spreads the fence.
    pub(crate) fn fence_as_diverged(&self, id: u64, name: &str) {
        self.all.lock().entry(id).or_default().fencing.set_fenced(name, FenceReason::Diverged);
    }

    pub(crate) fn is_fenced_as_diverged(&self, id: u64) -> bool {
        self.all.lock().get(&id).is_some_and(|peer| peer.fencing.fence() == Fence::Diverged)
    }
}

//! Fingerprints of the applied state, which nodes compare to detect that they have diverged. Raft rules out divergence,
//! but only as long as no node's disk goes back to an earlier state, as it does when it is restored from an image.

use super::{Replica, State};
use crate::log::catalog::{Checkpoint, Extent};
use crate::log::types::EntryId;

/// The number of recent entries whose fingerprints are kept.
const MAX_HISTORY: usize = 1 << 16;

/// A fingerprint of the commands that a node has executed up to an entry. At the same entry, all nodes agree on it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Fingerprint {
    /// The last applied entry.
    pub(crate) applied: Option<EntryId>,
    /// The id of the last executed round. Round ids are random, and each round names its predecessor, so this id
    /// identifies the whole sequence of executed rounds.
    pub(crate) last_round: u64,
    /// The number of records that were ever appended, summed over all logs.
    pub(crate) n_appended: u64,
}

impl EntryId {
    /// Whether no Raft log can have both entries, since terms never decrease along a log.
    pub(crate) const fn contradicts(self, other: EntryId) -> bool {
        self.index <= other.index && self.term > other.term
            || self.index >= other.index && self.term < other.term
    }
}

impl Extent {
    /// Whether this can't be an earlier state of the same log.
    fn contradicts(self, later: Extent) -> bool {
        // An empty log and a snapshot of protocol 1 have no reliable timestamp.
        let has_time = |it: Extent| it.first_local < it.append_offset && it.last_timestamp_us > 0;
        let times_differ =
            has_time(self) && has_time(later) && self.last_timestamp_us != later.last_timestamp_us;
        self.append_offset > later.append_offset
            || self.append_offset == later.append_offset && times_differ
    }
}

impl State {
    /// Remembers the fingerprint of the entry that was just applied.
    pub(super) fn note_fingerprint(&mut self) {
        if self.history.len() == MAX_HISTORY {
            self.history.pop_front();
        }
        self.history.push_back(Fingerprint {
            applied: self.applied,
            last_round: self.last_round,
            n_appended: self.n_appended,
        });
    }
}

impl Replica {
    /// The fingerprint after the last entry that was applied in full.
    pub(crate) fn fingerprint(&self) -> Option<Fingerprint> {
        self.state().history.back().copied()
    }

    /// The fingerprint before the entry `index`, or `None` if that entry is too old. For an entry that isn't applied
    /// yet, this is the newest fingerprint.
    pub(crate) fn fingerprint_before(&self, index: u64) -> Option<Fingerprint> {
        let state = self.state();
        let n_later = usize::try_from(state.next_index().saturating_sub(index)).ok()?;
        state.history.iter().rev().nth(n_later).copied()
    }

    /// Whether a snapshot that is ahead of this node lacks records that were applied here, judging by the logs' ends.
    pub(crate) fn is_contradicted_by(&self, snapshot: &Checkpoint) -> bool {
        let differs = snapshot.logs.iter().any(|(id, later)| {
            self.log(*id).is_some_and(|log| log.extent().contradicts(later.extent))
        });
        // Check last that the snapshot is still ahead. The applier may have passed it during the comparison, and the
        // logs are then rightly longer than the snapshot's.
        differs && self.state().next_index() < snapshot.next_index()
    }

    /// Whether a node with this fingerprint has certainly executed something else than this one. May read the WAL.
    pub(crate) fn has_diverged_from(&self, other: Fingerprint) -> bool {
        let Some((own, theirs)) = self.applied().zip(other.applied) else { return false };
        if own.contradicts(theirs) {
            return true;
        }
        if theirs.index > own.index {
            return false;
        }
        match self.fingerprint_before(theirs.index + 1) {
            Some(own) => own != other,
            // A purged or unreadable entry proves nothing.
            None => matches!(self.wal.id_at(theirs.index), Ok(Some(own)) if own != theirs),
        }
    }
}

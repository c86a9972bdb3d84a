//! What a node has promised, and the check that it's true. The methods that are named like those of a `MemberLog` call
//! them, and note what their results promise.

use std::collections::HashMap;
use std::rc::Rc;

use proglog::log::LogError;
use proglog::testing::log::member::{
    Boundary, EntryId, MemberLog, StoredEntry, StoredPayload, Vote,
};

use super::cluster::{Cluster, ClusterEntry, parse_as_synced};
use crate::support::records;

/// What a node has promised.
#[derive(Clone, Debug, Default)]
pub(super) struct Promises {
    /// The newest entry that was reported as durable.
    durable: Option<EntryId>,
    vote: Option<Vote>,
    /// A vote that was being saved when the program ended.
    unfinished_vote: Option<Vote>,
    n_starts: u64,
    /// The frames of entries that were compared with the cluster's, by term and index.
    compared: HashMap<(u64, u64), Vec<u8>>,
}

/// How many entries the leader's log and this one have in common. Those before the snapshot count.
pub(super) fn n_same(log: &MemberLog, cluster: &Cluster) -> Result<u64, LogError> {
    let mut n_same = log.boundary().last.map_or(0, |last| last.index + 1);
    while let Some(entry) = cluster.log().get(n_same as usize) {
        if log.id_at(n_same)? != Some(entry.id()) {
            break;
        }
        n_same += 1;
    }
    Ok(n_same)
}

impl Promises {
    /// Notes that the log was opened.
    pub(super) fn opened(&mut self, log: &MemberLog) {
        assert!(log.refusal().is_none(), "the log rejects entries: {:?}", log.refusal());
        let n_starts = log.identity().n_starts;
        assert!(n_starts > self.n_starts, "start {n_starts} after start {}", self.n_starts);
        self.n_starts = n_starts;
        let vote = log.vote();
        let is_known = vote == self.vote || vote.is_some() && vote == self.unfinished_vote;
        assert!(is_known, "the saved vote is lost: {vote:?} instead of {:?}", self.vote);
        self.vote = vote;
        self.unfinished_vote = None;
    }

    pub(super) fn save_vote(&mut self, log: &MemberLog, vote: Vote) -> Result<(), LogError> {
        self.unfinished_vote = Some(vote);
        let last = log.last();
        log.save_vote(vote)?;
        self.vote = self.unfinished_vote.take();
        self.note_durable(last);
        Ok(())
    }

    pub(super) fn append(
        &mut self,
        log: &MemberLog,
        entries: &[Rc<ClusterEntry>],
    ) -> Result<(), LogError> {
        let new: Vec<_> = entries.iter().map(|entry| entry.stored.as_received()).collect();
        let last = entries.last().map_or(log.last(), |entry| Some(entry.id()));
        log.append(&new)?;
        for entry in entries {
            let Some(first) = entry.records.first() else { continue };
            let index = entry.id().index;
            let offsets = (log.start_of(index)?, log.start_of(index + 1)?);
            assert_eq!(offsets, (first.record.offset, entry.next_offset));
        }
        assert_eq!(log.last(), last);
        Ok(())
    }

    pub(super) fn sync(&mut self, log: &MemberLog) -> Result<(), LogError> {
        let last = log.last();
        let synced = log.sync()?;
        assert_eq!(synced, last, "the newest entry that is durable");
        self.note_durable(synced);
        Ok(())
    }

    pub(super) fn undo_after(
        &mut self,
        log: &MemberLog,
        after: Option<u64>,
    ) -> Result<(), LogError> {
        let is_truncated = |id: EntryId| after.is_none_or(|after| id.index > after);
        if self.durable.is_some_and(is_truncated) {
            self.durable = match after {
                Some(after) => log.id_at(after)?,
                None => None,
            };
        }
        log.undo_after(after)?;
        assert_eq!(
            log.last().map(|id| id.index),
            after,
            "the newest entry after a tail truncation"
        );
        Ok(())
    }

    pub(super) fn install(&mut self, log: &MemberLog, boundary: &Boundary) -> Result<(), LogError> {
        log.install(boundary)?;
        self.note_durable(boundary.last);
        Ok(())
    }

    pub(super) fn purge(&mut self, log: &MemberLog, up_to: EntryId) -> Result<(), LogError> {
        log.purge(up_to)?;
        assert_eq!(log.boundary().last, Some(up_to), "the snapshot after a purge");
        self.note_durable(Some(up_to));
        Ok(())
    }

    /// Takes all of the leader's entries, in place of others that the log has.
    pub(super) fn catch_up(&mut self, log: &MemberLog, cluster: &Cluster) -> Result<(), LogError> {
        let n_same = n_same(log, cluster)?;
        if log.last().is_some_and(|last| last.index >= n_same) {
            self.undo_after(log, n_same.checked_sub(1))?;
        }
        self.append(log, &cluster.log()[n_same as usize..])?;
        self.sync(log)?;
        (cluster.n_committed as u64).checked_sub(1).map_or(Ok(()), |last| log.commit(last))
    }

    fn note_durable(&mut self, id: Option<EntryId>) {
        if id.map(|id| id.index) > self.durable.map(|id| id.index) {
            self.durable = id;
        }
    }

    /// Compares everything in the log with what the cluster knows.
    pub(super) fn check(&mut self, log: &MemberLog, cluster: &Cluster) {
        let boundary = log.boundary();
        let n_before = boundary.last.map_or(0, |last| last.index + 1);
        assert!(n_before <= cluster.n_committed as u64, "{boundary:?} isn't committed");
        assert_eq!(boundary, cluster.boundary_after(n_before as usize));
        let mut previous = boundary.last;
        let stored = log.entries(n_before..u64::MAX, u64::MAX).expect("the entries");
        for (index, stored) in (n_before..).zip(stored) {
            assert_eq!(stored.id.index, index, "a hole");
            let known =
                cluster.entry(stored.id).unwrap_or_else(|| panic!("no leader had {stored:?}"));
            assert_eq!(known.previous, previous, "before {:?}", stored.id);
            previous = Some(stored.id);
            self.compare(stored, known);
        }
        assert_eq!(log.last(), previous, "the newest entry");
        if let Some(durable) = self.durable.filter(|durable| durable.index >= n_before) {
            let found = log.id_at(durable.index).expect("an id");
            assert_eq!(found, Some(durable), "an acknowledged entry is lost");
        }
        assert_eq!(log.vote(), self.vote);
        self.check_users(log, cluster);
    }

    fn compare(&mut self, stored: StoredEntry, known: &ClusterEntry) {
        let key = (stored.id.term, stored.id.index);
        match (stored.payload, &known.stored.payload) {
            (StoredPayload::Frames(frames), _) if self.compared.get(&key) == Some(&frames) => {}
            (StoredPayload::Frames(frames), StoredPayload::Frames(_)) => {
                assert_eq!(parse_as_synced(&frames), known.records, "{:?}", stored.id);
                self.compared.insert(key, frames);
            }
            (stored, known) => assert_eq!(stored, *known),
        }
    }

    /// Users see the records of committed entries only, and each of these entries whole.
    fn check_users(&self, log: &MemberLog, cluster: &Cluster) {
        let committed = log.committed();
        assert!(committed.is_none_or(|id| id.index < cluster.n_committed as u64), "{committed:?}");
        let next = log.records().stable_offset();
        let end = committed.map(|id| cluster.entry(id).expect("a known entry").next_offset);
        assert_eq!(next, end.unwrap_or(cluster.first_offset), "what users see, {committed:?}");
        let floor = cluster.boundary_after(committed.map_or(0, |id| id.index as usize + 1)).floor;
        let lowest = log.records().first_readable();
        let at_most = log.boundary().next_offset.max(floor);
        assert!(
            (floor..=at_most).contains(&lowest),
            "{lowest} is the lowest, {floor} the log start offset"
        );
        let seen = records(log.records().scan(lowest).expect("a scan")).expect("records");
        assert_eq!(seen, cluster.committed(lowest, next), "what users see");
    }
}

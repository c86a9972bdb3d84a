//! What a node's peers know: the logs of all leaders, and what is committed. The current leader's log is a `MemberLog`
//! of its own, whose disk never fails.

use std::collections::HashMap;
use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;

use proglog::log::{Header, LogConfig, LogError, NewRecord, Offset, Record};
use proglog::testing::log::member::{
    Boundary, Control, EntryId, MemberLog, NewEntry, Payload, StoredEntry, StoredPayload,
};

use super::memory_disk::MemoryDisk;
use super::random::Random;
use crate::stored_record::{StoredRecord, parse};

/// The number of the cluster.
pub(super) const CLUSTER: u64 = 7;

/// An entry, as every log has it that holds an entry with this index and term.
#[derive(Debug)]
pub(super) struct ClusterEntry {
    /// The entry before it.
    pub(super) previous: Option<EntryId>,
    /// As it lies on its leader's disk.
    pub(super) stored: StoredEntry,
    /// Its records, as if all before them had been synced.
    pub(super) records: Vec<StoredRecord>,
    /// The offset that the next record gets.
    pub(super) next_offset: Offset,
}

impl ClusterEntry {
    pub(super) fn id(&self) -> EntryId {
        self.stored.id
    }

    fn control(&self) -> Option<&Control> {
        match &self.stored.payload {
            StoredPayload::Control(control) => Some(control),
            _ => None,
        }
    }
}

/// What clients ask a leader for.
#[derive(Clone, Debug)]
pub(super) enum Request {
    Control(Control),
    Batch { records: Vec<Record>, expected_offset: Option<Offset> },
}

impl Request {
    /// Appends it to a leader's log, and returns the entry that is stored for it.
    pub(super) fn append_to(&self, log: &MemberLog, id: EntryId) -> Result<StoredEntry, LogError> {
        let new: Vec<NewRecord<'_>> = match self {
            Request::Control(_) => Vec::new(),
            Request::Batch { records, .. } => records.iter().map(to_new).collect(),
        };
        let next = log.start_of(id.index)?;
        let payload = match self {
            Request::Control(control) => Payload::Control(control.clone()),
            &Request::Batch { expected_offset: Some(expected), .. } if expected != next => {
                Payload::Control(Control::Void { expected, next })
            }
            Request::Batch { .. } => Payload::Batch(&new),
        };
        log.append(&[NewEntry { id, payload }])?;
        Ok(self.find_in(log, id)?.expect("the entry that was just appended"))
    }

    /// The entry that is stored for it, if there is one.
    pub(super) fn find_in(
        &self,
        log: &MemberLog,
        id: EntryId,
    ) -> Result<Option<StoredEntry>, LogError> {
        if log.id_at(id.index)? != Some(id) {
            return Ok(None);
        }
        let stored = log.entries(id.index..id.index + 1, 0)?.pop().expect("an entry with an id");
        let is_right = match (self, &stored.payload) {
            (Request::Control(control), StoredPayload::Control(stored)) => control == stored,
            (Request::Batch { expected_offset, .. }, StoredPayload::Control(stored)) => {
                matches!(stored, Control::Void { expected, .. } if Some(*expected) == *expected_offset)
            }
            (Request::Batch { records, .. }, StoredPayload::Frames(frames)) => {
                let stored = parse(frames).into_iter().map(|stored| stored.record);
                let without_names = |record| Record { offset: Offset(0), term: 0, ..record };
                stored.map(without_names).eq(records.iter().cloned())
            }
            _ => false,
        };
        assert!(is_right, "{stored:?} for {self:?}");
        Ok(Some(stored))
    }
}

fn to_new(record: &Record) -> NewRecord<'_> {
    NewRecord {
        value: &record.value,
        key: record.key.as_deref(),
        headers: &record.headers,
        timestamp_us: record.timestamp_us,
        record_type: record.record_type,
    }
}

pub(super) type ClusterLog = Vec<Rc<ClusterEntry>>;

/// All members but the one that is tested.
pub(super) struct Cluster {
    pub(super) term: u64,
    pub(super) first_offset: Offset,
    /// The logs of all leaders so far. The current leader's is the last one.
    logs: Vec<ClusterLog>,
    /// All entries of these logs, by term and index.
    entries: HashMap<(u64, u64), Rc<ClusterEntry>>,
    leader: MemberLog,
    pub(super) n_committed: usize,
    /// The records of the committed entries.
    pub(super) committed_records: Vec<Record>,
    n_values: u64,
}

/// The records of the records that parse yields, as if all before them had been synced.
pub(super) fn parse_as_synced(frames: &[u8]) -> Vec<StoredRecord> {
    let records = parse(frames).into_iter();
    records.map(|record| StoredRecord { unsynced: 0, ..record }).collect()
}

impl Cluster {
    /// A cluster without entries, whose first record will have this offset.
    pub(super) fn new(first_offset: Offset) -> Cluster {
        let boundary = Boundary { next_offset: first_offset, ..Boundary::default() };
        let fs = Arc::new(MemoryDisk::new(true));
        let config = LogConfig::default();
        let leader =
            MemberLog::create_on(fs, Path::new("/leader"), config, (1, CLUSTER), &boundary);
        Cluster {
            term: 0,
            first_offset,
            logs: vec![Vec::new()],
            entries: HashMap::new(),
            leader: leader.expect("a new log"),
            n_committed: 0,
            committed_records: Vec::new(),
            n_values: 0,
        }
    }

    /// The log of the current leader.
    pub(super) fn log(&self) -> &ClusterLog {
        self.logs.last().expect("at least one log")
    }

    pub(super) fn entry(&self, id: EntryId) -> Option<&Rc<ClusterEntry>> {
        self.entries.get(&(id.term, id.index))
    }

    /// The offset of the first record after the first `n_entries` of the current leader's log.
    fn next_offset(&self, n_entries: usize) -> Offset {
        let last = n_entries.checked_sub(1).map(|last| &self.log()[last]);
        last.map_or(self.first_offset, |last| last.next_offset)
    }

    /// Elects a leader for a later term. It has all committed entries, and maybe some more of an earlier leader.
    pub(super) fn elect(&mut self, random: &mut Random) {
        let committed = self.n_committed.checked_sub(1).map(|last| self.log()[last].id());
        let has_committed = |log: &&ClusterLog| match committed {
            Some(id) => log.get(id.index as usize).is_some_and(|entry| entry.id() == id),
            None => true,
        };
        let able: Vec<&ClusterLog> = self.logs.iter().filter(has_committed).collect();
        let old = able[random.within(0..=able.len() as u64 - 1) as usize];
        let n_kept = random.within(self.n_committed as u64..=old.len() as u64) as usize;
        let log = old[..n_kept].to_vec();
        self.take_over(log, self.term + random.within(1..=3));
        self.store(&Request::Control(Control::Blank));
    }

    /// Elects a leader who has only what is committed.
    pub(super) fn elect_with_committed(&mut self) {
        let log = self.log()[..self.n_committed].to_vec();
        self.take_over(log, self.term + 1);
        self.store(&Request::Control(Control::Blank));
    }

    /// Makes this the log of the leader, from a later term on.
    pub(super) fn take_over(&mut self, log: ClusterLog, term: u64) {
        let same =
            self.log().iter().zip(&log).take_while(|(old, new)| old.id() == new.id()).count();
        if same < self.log().len() {
            let last = (same as u64).checked_sub(1);
            self.leader.undo_after(last).expect("a tail truncation on the leader");
        }
        let others: Vec<_> = log[same..].iter().map(|entry| entry.stored.as_received()).collect();
        self.leader.append(&others).expect("entries of an earlier leader");
        self.logs.push(log);
        self.term = term;
    }

    /// Draws what clients ask the leader for: mostly a batch.
    pub(super) fn draw_request(&mut self, random: &mut Random) -> Request {
        let next = self.next_offset(self.log().len());
        self.n_values += 1;
        let expected_offset = match random.within(0..=19) {
            0 => return Request::Control(Control::Blank),
            1 | 2 => {
                let members = format!("members {}", self.n_values).into_bytes();
                return Request::Control(Control::Membership(members));
            }
            3 => {
                let lowest = self.first_offset;
                let committed = self.next_offset(self.n_committed);
                let floor = Offset(random.within(lowest.0..=committed.0));
                let floor = floor.max(self.boundary_after(self.log().len()).floor);
                return Request::Control(Control::Floor(floor));
            }
            4 => Some(next.next()),
            5 | 6 => Some(next),
            _ => None,
        };
        let longest = if random.happens(20) { 900 } else { 60 };
        let records = (0..random.within(1..=3)).map(|number| {
            let pattern = format!("{}.{number} ", self.n_values).into_bytes();
            let n_bytes = random.within(0..=longest) as usize;
            let header = Header { name: "number".into(), value: vec![number as u8] };
            Record {
                value: pattern.into_iter().cycle().take(n_bytes).collect(),
                key: n_bytes.is_multiple_of(3).then(|| self.n_values.to_be_bytes().to_vec()),
                headers: if n_bytes.is_multiple_of(5) { vec![header] } else { Vec::new() },
                timestamp_us: Some(1_700_000_000_000_000 + self.n_values),
                ..Record::default()
            }
        });
        Request::Batch { records: records.collect(), expected_offset }
    }

    /// Lets the leader append something.
    pub(super) fn append(&mut self, random: &mut Random) {
        let request = self.draw_request(random);
        self.store(&request);
        if random.happens(50) {
            self.leader.sync().expect("a sync on the leader");
        }
    }

    /// Lets the leader append and sync a batch with these values.
    pub(super) fn append_values(&mut self, values: &[&[u8]]) {
        self.n_values += 1;
        let timestamp_us = Some(1_700_000_000_000_000 + self.n_values);
        let record =
            |value: &&[u8]| Record { value: value.to_vec(), timestamp_us, ..Record::default() };
        let records = values.iter().map(record).collect();
        self.store(&Request::Batch { records, expected_offset: None });
        self.leader.sync().expect("a sync on the leader");
    }

    fn store(&mut self, request: &Request) {
        let id = self.next_id();
        let stored = request.append_to(&self.leader, id).expect("an append on the leader");
        self.add(stored);
    }

    /// The name of the next entry in the current leader's log.
    pub(super) fn next_id(&self) -> EntryId {
        EntryId { index: self.log().len() as u64, term: self.term }
    }

    /// Takes an entry that the tested node has stored as the leader.
    pub(super) fn receive(&mut self, stored: StoredEntry) {
        self.leader.append(&[stored.as_received()]).expect("an entry of the tested member");
        self.add(stored);
    }

    fn add(&mut self, stored: StoredEntry) {
        let records = match &stored.payload {
            StoredPayload::Frames(frames) => parse_as_synced(frames),
            _ => Vec::new(),
        };
        let previous = self.log().last().map(|entry| entry.id());
        let next_offset = self.next_offset(self.log().len()).0 + records.len() as u64;
        let next_offset = Offset(next_offset);
        let key = (stored.id.term, stored.id.index);
        let entry = Rc::new(ClusterEntry { previous, stored, records, next_offset });
        self.entries.insert(key, Rc::clone(&entry));
        self.logs.last_mut().expect("at least one log").push(entry);
    }

    /// What has to be known of the first `n_entries` of the current leader's log.
    pub(super) fn boundary_after(&self, n_entries: usize) -> Boundary {
        let entries = &self.log()[..n_entries];
        let controls =
            entries.iter().rev().filter_map(|entry| Some((entry.id(), entry.control()?)));
        let membership = controls.clone().find_map(|(id, control)| match control {
            Control::Membership(members) => Some((id, members.clone())),
            _ => None,
        });
        let floor = controls.clone().find_map(|(_, control)| match control {
            Control::Floor(floor) => Some(*floor),
            _ => None,
        });
        Boundary {
            last: entries.last().map(|entry| entry.id()),
            next_offset: self.next_offset(n_entries),
            membership,
            floor: floor.unwrap_or_default(),
        }
    }

    /// Commits the first `n_entries` of the current leader's log.
    pub(super) fn commit(&mut self, n_entries: usize) {
        while self.n_committed < n_entries {
            let entry = Rc::clone(&self.log()[self.n_committed]);
            self.committed_records.extend(entry.records.iter().map(|stored| stored.record.clone()));
            self.n_committed += 1;
        }
    }

    /// The committed records from one offset up to another.
    pub(super) fn committed(&self, from: Offset, to: Offset) -> &[Record] {
        let at = |offset: Offset| (offset.0 - self.first_offset.0) as usize;
        &self.committed_records[at(from)..at(to)]
    }
}

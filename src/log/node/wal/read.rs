//! Reads entries, and finds where they are.

use std::collections::VecDeque;
use std::ops::Range;

use super::MemberLog;
use super::entry::{Lag, StoredEntry, StoredPayload};
use super::entry_index::Location;
use crate::log::format::record::RecordRef;
use crate::log::raft::Control;
use crate::log::reading::scan::Scan;
use crate::log::types::{EntryId, LogError, Offset};

impl MemberLog {
    /// Calls `find`, which looks entries up in several steps. Repeats it if entries were removed meanwhile, since it
    /// may have found some of those and some that took their place.
    pub(super) fn consistently<T>(&self, find: impl Fn() -> T) -> T {
        loop {
            let n_removals = self.index().n_removals;
            let found = find();
            if self.index().n_removals == n_removals {
                return found;
            }
        }
    }

    /// Whether the entry with this index and all later ones are cached, so that looking up their IDs and committing
    /// them needs no disk read.
    #[must_use]
    pub fn remembers(&self, index: u64) -> bool {
        let entries = self.index();
        index < entries.next_index() && matches!(entries.find(index), Location::Exact(..))
    }

    /// The ID of the entry with this index; `None` if there is none. The entry before the first one counts, too: the
    /// log knows its ID, but not its content.
    ///
    /// # Errors
    /// A failed read.
    pub fn id_at(&self, index: u64) -> Result<Option<EntryId>, LogError> {
        self.consistently(|| {
            let location = {
                let entries = self.index();
                let snapshot = entries.snapshot().last;
                if let Some(snapshot) = snapshot.filter(|snapshot| snapshot.index >= index) {
                    return Ok(Some(snapshot).filter(|snapshot| snapshot.index == index));
                }
                if index >= entries.next_index() {
                    return Ok(None);
                }
                entries.find(index)
            };
            match location {
                Location::Exact(id, _) => Ok(Some(id)),
                Location::Before(end) => match self.batch_id(index, end) {
                    Err(LogError::Corrupt(_)) => Ok(self.index().id_without_record(index)),
                    found => found,
                },
            }
        })
    }

    /// Like [`MemberLog::id_at`] for an entry after the snapshot, but never reads. An old batch gets the term of the
    /// control entry before it, since a leader begins its term with one.
    pub(crate) fn inferred_id(&self, index: u64) -> Option<EntryId> {
        let entries = self.index();
        if !(entries.first_index()..entries.next_index()).contains(&index) {
            return None;
        }
        match entries.find(index) {
            Location::Exact(id, _) => Some(id),
            Location::Before(_) => entries.id_without_record(index),
        }
    }

    /// The content of the entry with this index, if it is a control entry. Never reads.
    pub(crate) fn control_at(&self, index: u64) -> Option<Control> {
        self.index().control(index).map(|entry| entry.control.clone())
    }

    /// The ID of the batch `index`, read from its first record, which lies before `end`.
    fn batch_id(&self, index: u64, end: Offset) -> Result<Option<EntryId>, LogError> {
        let first = self.first_record_of(index, end)?;
        if first == end {
            return Ok(None);
        }
        let id = self.entry_of(first)?;
        Ok(Some(id).filter(|id| id.index == index))
    }

    /// The entry that the record at `offset` belongs to. The record isn't copied.
    ///
    /// # Errors
    /// `OutOfRange`, `Corrupt`, or a failed read.
    pub fn entry_of(&self, offset: Offset) -> Result<EntryId, LogError> {
        self.log.view().with_record(offset, entry_id)
    }

    /// The log's next offset at the time when entry `index` was appended: for a batch, the offset of its first record.
    /// If there is no such entry yet, the offset after the last entry.
    ///
    /// # Errors
    /// A failed read. Only old entries need a read.
    pub fn start_of(&self, index: u64) -> Result<Offset, LogError> {
        self.consistently(|| {
            let location = {
                let entries = self.index();
                if index < entries.first_index() {
                    return Ok(entries.snapshot().next_offset);
                }
                if index >= entries.next_index() {
                    return Ok(entries.next_offset);
                }
                entries.find(index)
            };
            match location {
                Location::Exact(_, start) => Ok(start),
                Location::Before(end) => match self.first_record_of(index, end) {
                    Err(LogError::Corrupt(damage)) if self.ends_before(index, damage.offset) => {
                        Ok(damage.offset)
                    }
                    start => start,
                },
            }
        })
    }

    /// Whether the record before `offset` is the last one of the entry before `index`.
    fn ends_before(&self, index: u64, offset: Offset) -> bool {
        let Some(before) = offset.0.checked_sub(1) else { return false };
        let is_last = |record: &RecordRef<'_>| {
            entry_id(record).index + 1 == index && !record.batch().has_more
        };
        self.log.view().with_record(Offset(before), is_last).unwrap_or(false)
    }

    /// The first record below `end` that belongs to entry `index` or a later one; `end` if there is none. `Corrupt` if
    /// a damaged record may be the one.
    pub(super) fn first_record_of(&self, index: u64, end: Offset) -> Result<Offset, LogError> {
        let mut from = self.boundary().next_offset.max(self.log.view().first_local());
        let mut to = end;
        let mut damage = None;
        while from < to {
            let middle = Offset(from.0.midpoint(to.0));
            match self.entry_of(middle) {
                Ok(id) if id.index < index => from = middle.next(),
                Ok(_) => to = middle,
                Err(LogError::Corrupt(corruption)) => match self.next_intact(middle, to)? {
                    Some((intact, id)) if id.index < index => from = intact.next(),
                    _ => {
                        damage = Some(corruption);
                        to = middle;
                    }
                },
                Err(error) => return Err(error),
            }
        }
        match damage {
            Some(damage) if damage.offset == from => Err(LogError::Corrupt(damage)),
            _ => Ok(from),
        }
    }

    /// The first record in `from..to` that isn't damaged, and its entry.
    fn next_intact(&self, from: Offset, to: Offset) -> Result<Option<(Offset, EntryId)>, LogError> {
        let mut scan = Scan::with_tombstones(self.log.view(), from)?;
        while scan.position() < to {
            match scan.next_record() {
                Some(Ok(record)) => return Ok(Some((record.offset, entry_id(&record)))),
                Some(Err(LogError::Corrupt(_))) => {
                    scan.skip_corrupt()?;
                }
                Some(Err(error)) => return Err(error),
                None => break,
            }
        }
        Ok(None)
    }

    /// The newest entry that is durable together with all earlier ones.
    pub(super) fn last_durable(&self) -> Result<Option<EntryId>, LogError> {
        self.consistently(|| {
            let (last, next_offset) = {
                let entries = self.index();
                (entries.last, entries.next_offset)
            };
            let durable = self.log.durable_offset();
            // A control entry is written only when all records before it are durable. While the log is emptied, it ends
            // before its snapshot, which is durable.
            if durable >= next_offset.min(self.log.append_offset()) {
                return Ok(last);
            }
            // The record at this offset isn't durable, so its whole batch doesn't count.
            let missing = self.entry_of(durable)?;
            missing.index.checked_sub(1).map_or(Ok(None), |before| self.id_at(before))
        })
    }

    /// Reads entries in order: those of `range` that exist, as long as they take no more than `max_bytes` together. The
    /// first one is returned whatever its size.
    ///
    /// # Errors
    /// `NoSuchEntry` if the first one lies before the log, `Corrupt`, or a failed read. Entries before a damaged one
    /// are returned first.
    pub fn entries(&self, range: Range<u64>, max_bytes: u64) -> Result<Vec<StoredEntry>, LogError> {
        self.entries_counting(range, max_bytes, |_| 0)
    }

    /// Like [`MemberLog::entries`], but each entry counts with `extra_bytes` more than it takes.
    pub(crate) fn entries_counting(
        &self,
        range: Range<u64>,
        max_bytes: u64,
        extra_bytes: fn(&StoredEntry) -> u64,
    ) -> Result<Vec<StoredEntry>, LogError> {
        self.consistently(|| self.read_entries(range.clone(), max_bytes, extra_bytes))
    }

    fn read_entries(
        &self,
        range: Range<u64>,
        max_bytes: u64,
        extra_bytes: fn(&StoredEntry) -> u64,
    ) -> Result<Vec<StoredEntry>, LogError> {
        let (mut controls, end): (VecDeque<StoredEntry>, u64) = {
            let entries = self.index();
            let first = entries.first_index();
            if range.start < first && !range.is_empty() {
                return Err(LogError::NoSuchEntry { index: range.start, first });
            }
            let end = range.end.min(entries.next_index());
            let controls = entries.controls.range(range.start.min(end)..end).map(|entry| {
                StoredEntry { id: entry.id, payload: StoredPayload::Control(entry.control.clone()) }
            });
            (controls.collect(), end)
        };

        let mut found = Vec::new();
        let mut n_bytes = 0;
        let mut batches = None;
        for index in range.start..end {
            let entry = match controls.pop_front_if(|control| control.id.index == index) {
                Some(control) => Ok(control),
                None => self.read_batch(&mut batches, index),
            };
            match entry {
                Ok(entry) => {
                    n_bytes += entry.payload.n_bytes() + extra_bytes(&entry);
                    if n_bytes > max_bytes && !found.is_empty() {
                        break;
                    }
                    found.push(entry);
                }
                // The next call reports the damage again.
                Err(_) if !found.is_empty() => break,
                Err(error) => return Err(error),
            }
        }
        Ok(found)
    }

    /// Reads all frames of the batch `index`. The scan is positioned there already, unless it's the first batch that is
    /// read.
    fn read_batch(&self, scan: &mut Option<Scan>, index: u64) -> Result<StoredEntry, LogError> {
        let scan = match scan {
            Some(scan) => scan,
            None => scan.insert(Scan::with_tombstones(self.log.view(), self.start_of(index)?)?),
        };
        let mut frames = Vec::new();
        let mut id = None;
        loop {
            let offset = scan.position();
            let record = scan.next_record().ok_or(LogError::EntryMissing { index, offset })??;
            let its_id = entry_id(&record);
            let has_more = record.batch().has_more;
            let n_bytes = record.frame_bytes;
            if its_id.index != index || *id.get_or_insert(its_id) != its_id {
                return Err(LogError::EntryMissing { index, offset });
            }
            frames.extend_from_slice(scan.last_frame(n_bytes));
            if !has_more {
                return Ok(StoredEntry { id: its_id, payload: StoredPayload::Frames(frames) });
            }
        }
    }
}

/// The entry that a record belongs to.
pub(super) fn entry_id(record: &RecordRef<'_>) -> EntryId {
    EntryId { index: record.batch().raft_index, term: record.term }
}

/// Replication lag: how much of this log a follower still lacks.
impl MemberLog {
    /// When the record at `offset` was appended, if it exists and can be read.
    pub(in crate::log) fn time_of(&self, offset: Offset) -> Result<Option<u64>, LogError> {
        Ok(self.log.view().summary(offset)?.and_then(|record| record.timestamp_us))
    }

    pub(super) fn store_bytes(&self) -> u64 {
        self.log.view().segments().iter().map(|segment| segment.extent().end).sum()
    }

    /// The bytes of all stores, with those that were purged since the log was opened.
    pub(crate) fn written_bytes(&self) -> u64 {
        let purged_bytes = self.purged_bytes.lock();
        *purged_bytes + self.store_bytes()
    }

    /// The lag of a follower that has all records below `offset`.
    ///
    /// # Errors
    /// A failed read.
    pub fn lag_from(&self, offset: Offset) -> Result<Lag, LogError> {
        let view = self.log.view();
        let from = offset.max(view.first_local());
        let next = view.append_offset();
        let oldest_us = self.time_of(from)?;
        let mut lag = Lag { n_records: next.0.saturating_sub(from.0), store_bytes: 0, oldest_us };
        for segment in view.segments().iter().filter(|segment| segment.next() > from) {
            let mut start = 0;
            if segment.base < from {
                let files = segment.files()?;
                // A cursor reads the whole record, and an idle node asks for its lag each second.
                start = match segment.frame_range(&files, from) {
                    Some(frame) => frame.start,
                    None => segment.end_before(&files, from)?,
                };
            }
            lag.store_bytes += segment.extent().end.saturating_sub(start);
        }
        Ok(lag)
    }
}

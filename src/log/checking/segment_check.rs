//! Reads a whole segment and checks each record: frame, checksum, offset, timestamp, `unsynced`,
//! and index entry.
//!
//! `verify` reports the findings, and `repair` plans its steps by them.

use std::fmt::Arguments;
use std::io;
use std::ops::Range;

use super::entry_order::EntryOrder;
use super::finding::{Finding, FindingKind};
use super::outcomes_check::NumberedRecord;
use crate::log::format::record::{RecordRef, TYPE_LOST};
use crate::log::frames::frame_cursor::RecordPosition;
use crate::log::frames::frame_lengths::FrameLengths;
use crate::log::index::{EntryReader, IndexEntry, SparseIndex};
use crate::log::opening::damage::MAX_LISTED;
use crate::log::opening::examine::{OtherWriter, examine_fully};
use crate::log::opening::recovery_scan::IntactVisitor;
use crate::log::opening::segment_state::{SegmentReport, SegmentState};
use crate::log::raft::RaftDir;
use crate::log::system::dir::{LogDir, SegmentFiles};
use crate::log::system::fs::Access;
use crate::log::types::{LogError, Offset, Position};

/// Progress is reported after about this many bytes.
const PROGRESS_BYTES: u64 = 1 << 20;

/// The result of checking one segment.
#[derive(Debug)]
pub(in crate::log) struct SegmentCheck {
    pub(in crate::log) examined: SegmentReport,
    pub(in crate::log) records: RecordsCheck,
    /// The entries of a cluster's log.
    pub(super) raft_entries: EntryOrder,
}

/// What the intact records of a segment have shown.
#[derive(Debug, Default)]
pub(in crate::log) struct RecordsCheck {
    pub(in crate::log) counts: Counts,
    /// Findings that the segment's report doesn't have: wrong index entries, timestamps and `unsynced` fields.
    pub(in crate::log) findings: Vec<Finding>,
    /// The number of further such findings, which aren't in `findings`.
    pub(in crate::log) n_unlisted: u64,
    pub(in crate::log) first_timestamp_us: Option<u64>,
    pub(in crate::log) last_timestamp_us: Option<u64>,
    /// The first record with the highest number of a transaction.
    pub(in crate::log) highest_numbered: Option<NumberedRecord>,
}

/// Numbers of intact records in a segment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::log) struct Counts {
    pub(in crate::log) n_records: u64,
    /// Bytes of their frames.
    pub(in crate::log) n_bytes: u64,
    /// Records without a checksum, from the Go original.
    pub(in crate::log) n_unchecksummed: u64,
    /// Tombstones of lost records.
    pub(in crate::log) n_lost: u64,
}

/// Checks one segment. Calls `progress` with the number of bytes that were read since the last
/// call.
pub(in crate::log) fn check_segment(
    dir: &LogDir,
    files: SegmentFiles,
    other_writer: OtherWriter,
    progress: &(dyn Fn(u64) + Sync),
) -> Result<SegmentCheck, LogError> {
    let mut checker = Checker::new(dir, files, progress)?;
    let examined = examine_fully(dir, files, other_writer, &mut checker)?;
    checker.report_progress();
    if let Some(error) = checker.index_error.take() {
        return Err(LogError::io("read", &dir.index_path(files.base), error));
    }
    Ok(checker.conclude(examined))
}

/// Compares each record with the one before it, and with its index entry.
struct Checker<'a> {
    segment: Offset,
    progress: &'a (dyn Fn(u64) + Sync),
    /// How many of the counted bytes `progress` has been told of.
    n_reported: u64,
    entries: Option<EntryReader>,
    index_name: String,
    store_name: String,
    records: RecordsCheck,
    /// Index entries that don't lead to their record.
    wrong: EntryCount,
    /// Records without an index entry.
    absent: EntryCount,
    /// The error that ended the comparison with the index.
    index_error: Option<io::Error>,
    previous: Option<PreviousRecord>,
    /// `None` in a log that belongs to no cluster.
    raft_entries: Option<EntryOrder>,
}

/// A number of index entries, and the record that the first one belongs to.
#[derive(Clone, Copy, Default)]
struct EntryCount {
    count: u64,
    first: Option<RecordPosition>,
}

/// The fields of the previous record that checking the next one needs.
struct PreviousRecord {
    offset: Offset,
    unsynced: u32,
    is_tombstone: bool,
}

impl IntactVisitor for Checker<'_> {
    #[inline(always)]
    fn record(&mut self, record: &RecordRef<'_>) {
        self.records.counts.n_records += 1;
        self.records.counts.n_bytes += record.frame_bytes;
        self.records.counts.n_unchecksummed += u64::from(record.checksum.is_none());
        self.records.counts.n_lost += u64::from(record.record_type == TYPE_LOST);
        // A call gets a copy of the record, so that its fields can otherwise stay in registers.
        if let Some(entries) = &mut self.raft_entries {
            entries.record(&{ *record });
        }
        NumberedRecord::note_highest(&mut self.records.highest_numbered, record);
        self.check_time(record);
        self.check_unsynced(record);
        self.check_entry(RecordPosition { offset: record.offset, position: record.position });
        self.previous = Some(PreviousRecord {
            offset: record.offset,
            unsynced: record.unsynced,
            is_tombstone: record.record_type == TYPE_LOST,
        });
        if self.records.counts.n_bytes - self.n_reported >= PROGRESS_BYTES {
            self.report_progress();
        }
    }

    fn successors(&mut self, first: Offset, positions: &[Position], end: Position) {
        let n_records = positions.len() as u64;
        self.records.counts.n_records += n_records;
        self.records.counts.n_bytes += positions.first().map_or(0, |start| end.0 - start.0);
        if let Some(previous) = &mut self.previous {
            previous.offset = previous.offset.plus(n_records);
            previous.unsynced += n_records as u32;
        }
        let relative = first.since(self.segment);
        if self.entries.as_ref().is_some_and(|entries| !entries.holds(relative, positions)) {
            for (offset, &position) in (first.0..).map(Offset).zip(positions) {
                self.check_entry(RecordPosition { offset, position });
            }
        }
    }

    fn records_between(&mut self, offsets: Range<Offset>, position: Position) {
        self.records.counts.n_records += offsets.end.since(offsets.start);
        for offset in offsets.start.0..offsets.end.0 {
            self.check_entry(RecordPosition { offset: Offset(offset), position });
        }
    }
}

impl<'a> Checker<'a> {
    fn new(
        dir: &LogDir,
        files: SegmentFiles,
        progress: &'a (dyn Fn(u64) + Sync),
    ) -> Result<Checker<'a>, LogError> {
        let index_path = dir.index_path(files.base);
        let index =
            files.has_index.then(|| dir.open_file(&index_path, Access::Read)).transpose()?;
        Ok(Checker {
            segment: files.base,
            progress,
            n_reported: 0,
            entries: index.map(EntryReader::new),
            index_name: index_path.display().to_string(),
            store_name: dir.store_path(files.base).display().to_string(),
            records: RecordsCheck::default(),
            wrong: EntryCount::default(),
            absent: EntryCount::default(),
            index_error: None,
            previous: None,
            raft_entries: RaftDir::of(dir).is_member()?.then(EntryOrder::default),
        })
    }

    #[cold]
    fn report_progress(&mut self) {
        (self.progress)(self.records.counts.n_bytes - self.n_reported);
        self.n_reported = self.records.counts.n_bytes;
    }

    #[inline(always)]
    fn check_time(&mut self, record: &RecordRef<'_>) {
        let Some(time) = record.timestamp_us else { return };
        if let Some(previous) = self.records.last_timestamp_us.filter(|previous| time < *previous) {
            self.add_store_finding(
                FindingKind::TimeWentBack,
                RecordPosition { offset: record.offset, position: record.position },
                format_args!("timestamp {time} is before that of the record before it, {previous}"),
            );
        }
        self.records.first_timestamp_us.get_or_insert(time);
        self.records.last_timestamp_us = Some(time);
    }

    /// Checks the field `unsynced`. It grows by at most one per record, and can't exceed the number of earlier records.
    /// After a tombstone only the latter is checked, since the lost record's value is unknown.
    #[inline(always)]
    fn check_unsynced(&mut self, record: &RecordRef<'_>) {
        let is_known = |previous: &&PreviousRecord| {
            previous.offset.next() == record.offset && !previous.is_tombstone
        };
        let most = match self.previous.as_ref().filter(is_known) {
            Some(previous) => u64::from(previous.unsynced) + 1,
            None => record.offset.0,
        };
        if u64::from(record.unsynced) > most {
            let unsynced = record.unsynced;
            self.add_store_finding(
                FindingKind::ImpossibleBatch,
                RecordPosition { offset: record.offset, position: record.position },
                format_args!(
                    "the record counts {unsynced} unsynced records before it, but there can be at most {most}"
                ),
            );
        }
    }

    #[cold]
    fn add_store_finding(
        &mut self,
        kind: FindingKind,
        record: RecordPosition,
        what: Arguments<'_>,
    ) {
        self.add_finding(kind, record, format!("{what}, in {}", self.store_name));
    }

    #[inline(always)]
    fn check_entry(&mut self, record: RecordPosition) {
        let Some(entries) = &mut self.entries else { return };
        let relative = record.offset.since(self.segment);
        let expected = record
            .offset
            .relative_to(self.segment)
            .map(|relative| IndexEntry { relative, position: record.position });
        let found = match entries.entry(relative) {
            Ok(found) => found,
            Err(error) => {
                self.index_error = Some(error);
                self.entries = None;
                return;
            }
        };
        if found != expected {
            let is_absent = found.is_none_or(|entry| entry.position.0 == 0);
            let entries = if is_absent { &mut self.absent } else { &mut self.wrong };
            entries.count += 1;
            entries.first.get_or_insert(record);
        }
    }

    fn add_finding(&mut self, kind: FindingKind, record: RecordPosition, message: String) {
        if self.records.findings.len() >= MAX_LISTED {
            self.records.n_unlisted += 1;
            return;
        }
        let RecordPosition { offset, position } = record;
        let finding = Finding { kind, segment: self.segment, offset, position, message };
        self.records.findings.push(finding);
    }

    /// Adds what was found to `examined`.
    fn conclude(mut self, mut examined: SegmentReport) -> SegmentCheck {
        // A segment that wasn't closed may lack entries. `examined` says that it wasn't closed.
        let was_closed = examined.was_closed();
        let absent = if was_closed { self.absent } else { EntryCount::default() };
        self.records.counts.n_lost += examined.n_in_lost_blocks;
        self.records.counts.n_records += examined.n_in_lost_blocks;
        // A pack has no index entries.
        if let Some(at) = self.wrong.first.or(absent.first).filter(|_| examined.pack.is_none()) {
            let message = format!(
                "{} of {} entries don't lead to their records, the first is that of offset {}, in {}",
                self.wrong.count + absent.count,
                self.records.counts.n_records,
                at.offset,
                self.index_name
            );
            self.add_finding(FindingKind::StaleIndex, at, message);
            mark_stale(&mut examined);
        }
        let raft_entries = self.raft_entries.unwrap_or_default();
        SegmentCheck { examined, records: self.records, raft_entries }
    }
}

/// Notes that the index has to be written again, even if the end of the segment looks as a clean
/// close leaves it.
fn mark_stale(examined: &mut SegmentReport) {
    let start = RecordPosition { offset: examined.base(), position: Position(0) };
    match &mut examined.state {
        SegmentState::Unclean { stale, .. } => *stale = FrameLengths::unknown(start),
        SegmentState::Clean => {
            let sparse = SparseIndex::default();
            let stale = FrameLengths::unknown(start);
            let doubtful = Position(examined.extent.end);
            examined.state = SegmentState::Unclean { sparse, stale, doubtful, torn_tail: None };
        }
        SegmentState::Live | SegmentState::Damaged { .. } | SegmentState::StalePack { .. } => {}
    }
}

#[cfg(all(test, not(feature = "shuttle")))]
mod tests {
    use std::fs;

    use super::*;
    use crate::log::{Append, Log, LogConfig, NewRecord, verify};

    #[test]
    fn each_line_of_a_batch_is_counted_and_has_its_index_entry_checked() {
        let dir = tempfile::tempdir().unwrap();
        let lines = Vec::from_iter((0..300).map(|number| vec![b'x'; 20 + number]));
        let records = Vec::from_iter(lines.iter().map(|line| NewRecord::new(line)));
        let log = Log::open(dir.path(), LogConfig::default()).unwrap();
        log.append(&Append::new(&records)).unwrap();
        log.close().unwrap();
        let report = verify(dir.path(), &|_| {}).unwrap();
        let store_bytes = fs::metadata(dir.path().join("0.store")).unwrap().len();
        assert_eq!(
            (report.records, report.store_bytes, report.findings.len()),
            (300, store_bytes, 0)
        );

        let path = dir.path().join("0.index");
        let intact = fs::read(&path).unwrap();
        // An entry has 4 bytes for the offset, and 8 for the position.
        for (offset, byte) in (1..299).flat_map(|offset| [(offset, 3), (offset, 11)]) {
            let mut index = intact.clone();
            index[12 * offset + byte] ^= 1;
            fs::write(&path, index).unwrap();
            let findings = verify(dir.path(), &|_| {}).unwrap().findings;
            let found = Vec::from_iter(findings.iter().map(|it| (it.kind, it.offset)));
            assert!(found.contains(&(FindingKind::StaleIndex, Offset(offset as u64))), "{found:?}");
        }
    }
}

//! A segment: a store and its index, which hold the records from a *base offset* on.
//!
//! A log is cut into segments so that old records can be removed as whole files. Only the newest segment is *active*,
//! and takes appends. When it is full it is *sealed*, and the next one begins. Both files are named after the base
//! offset. This is how [`Segment::with_record`] finds the record with offset 101:
//!
//! ```text
//! 100.index  | 0: position 0 | 1: position 38 | 2: position 82 |   101 - 100 = entry 1
//!                            |                |
//!                            v                v
//! 100.store  | record 100    | record 101     | record 102     |   one read, from 38 to 82
//! ```
//!
//! [`Segment`] is the reading side, which any number of threads share. The writer appends to the store and the index,
//! and then shows the new records to readers with [`Segment::publish`].
//!
//! Invariants
//! - Readers see records `base..base + n_records`, whose frames end at `end`. The writer raises
//!   both only once the records are as durable as the log's `SyncPolicy` demands.
//! - A record is found by its index entry. If that entry doesn't lead to the record, the store is
//!   read from the nearest entry that does lead to its own: the store decides.
//!
//! Read `log.rs` next. The folder `segment` can wait:
//!
//! | file | job |
//! | --- | --- |
//! | `opening`, `open_files` | opens the files on demand, and bounds how many stay open |
//! | `record_search` | finds a record without a usable entry, a scan's start, a record's time, and its stored batch |
//! | `segment_list` | the segments of a log, in order |
//! | `pack`, `packed` | *packs*: sealed segments that were rewritten, to compress or compact them |
//! | `own_store` | recognizes a store that was replaced from outside |
//! | `bounds` | the file that shows a lost first or last segment |
//! | `known_position` | reads a frame for recovery and `verify` |

pub(super) mod bounds;
mod known_position;
pub(in crate::log) mod open_files;
mod opening;
pub(in crate::log) mod own_store;
pub(in crate::log) mod pack;
mod packed;
pub(super) mod record_search;
pub(in crate::log) mod segment_list;

use std::cell::RefCell;
use std::io;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use self::open_files::{FileSlot, OpenFiles};
use self::own_store::FirstFrameCell;
use crate::log::format::frame;
use crate::log::format::pack::PackHead;
use crate::log::format::record::RecordRef;
use crate::log::format::stored_batch::sections::SECTION_BYTES;
use crate::log::frames::frame_error::FrameError;
use crate::log::index::{ENTRY_BYTES, Index, SparseIndex};
use crate::log::system::dir::LogDir;
use crate::log::system::fs::read_full;
use crate::log::system::threading::AtomicU64;
use crate::log::types::{CorruptReason, Corruption, LogError, Offset, Position};

pub(super) use self::known_position::{corruption, read_frame_at};
pub(super) use self::packed::Item;

/// The longest frame that is read in one call where the index says it is. A longer one has its checksum verified piece
/// by piece first, since a damaged index could ask for any amount of memory.
const MAX_DIRECT_BYTES: u64 = 1 << 20;

thread_local! {
    /// The frame that a thread is reading. Only the record that is returned is allocated.
    static SCRATCH: RefCell<Vec<u8>> = const { RefCell::new(Vec::new()) };
}

/// One segment of a log, for reading.
#[derive(Debug)]
pub(in crate::log) struct Segment {
    pub(in crate::log) base: Offset,
    /// The first offset that is read from this segment. It is above `base` only if an earlier
    /// segment holds the first offsets as well, which is damage.
    pub(in crate::log) first_visible: Offset,
    /// The pack's head, if the store was a pack when the segment was listed. The extent then has the number of the
    /// pack's offsets, and the length of its file.
    pub(in crate::log) pack: Option<Arc<PackHead>>,
    /// `segment/own_store.rs` explains these two. Only a server sets them.
    pub(in crate::log) first_frame: FirstFrameCell,
    pub(in crate::log) successor: FirstFrameCell,
    dir: Arc<LogDir>,
    lookup: Lookup,
    files: Arc<FileSlot>,
    /// These two are the [`SegmentExtent`] that readers see.
    n_records: AtomicU64,
    end: AtomicU64,
}

/// The records of a segment, counted from its base offset, and the part of its store that they
/// take.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::log) struct SegmentExtent {
    pub(in crate::log) n_records: u64,
    /// Where the frame of the last record ends.
    pub(in crate::log) end: u64,
}

/// How the positions of records in a sealed segment are looked up.
#[derive(Debug)]
pub(in crate::log) enum Lookup {
    /// In the index file, mapped into memory. Only the process that holds the log's lock may do that: the writer may
    /// truncate the file at any time, and a mapping past the end of its file can't be read.
    Mapped,
    /// In the index file, with a read for each lookup.
    Read,
    /// In an index in memory, since the index file isn't reliable. The file is tried first all the
    /// same: the frame that an entry leads to shows whether the entry is right.
    Sparse(SparseIndex),
    /// Nowhere; see [`Segment::withheld`].
    Withheld,
}

impl Segment {
    /// A sealed segment. Its files are opened when it is read.
    pub(in crate::log) fn sealed(
        base: Offset,
        dir: Arc<LogDir>,
        lookup: Lookup,
        visible: SegmentExtent,
    ) -> Self {
        Segment {
            base,
            first_visible: base,
            pack: None,
            first_frame: FirstFrameCell::default(),
            successor: FirstFrameCell::default(),
            dir,
            lookup,
            files: Arc::default(),
            n_records: AtomicU64::new(visible.n_records),
            end: AtomicU64::new(visible.end),
        }
    }

    /// The active segment. Its files stay open until [`Segment::seal`].
    pub(in crate::log) fn active(
        base: Offset,
        dir: Arc<LogDir>,
        files: Arc<OpenFiles>,
        visible: SegmentExtent,
    ) -> Self {
        let files = FileSlot::keeping(files);
        Segment { files, ..Segment::sealed(base, dir, Lookup::Mapped, visible) }
    }

    /// Allows the files to be closed, since the segment takes no more appends.
    pub(in crate::log) fn seal(&self) {
        self.files.let_close();
    }

    /// The first offset after this segment.
    pub(in crate::log) fn next(&self) -> Offset {
        self.base.plus(self.n_records.load(Ordering::Acquire))
    }

    /// The records that readers see.
    pub(in crate::log) fn extent(&self) -> SegmentExtent {
        // The count is loaded first, since `publish` raises it last: so `end` covers all of these
        // records.
        let n_records = self.n_records.load(Ordering::Acquire);
        SegmentExtent { n_records, end: self.end.load(Ordering::Acquire) }
    }

    /// Changes which records readers see: more after an append, fewer after a tail truncation.
    pub(in crate::log) fn publish(&self, visible: SegmentExtent) {
        self.end.store(visible.end, Ordering::Release);
        self.n_records.store(visible.n_records, Ordering::Release);
    }

    /// Finds a record that readers see, checks its frame, and calls `then` with it.
    pub(in crate::log) fn with_record<T>(
        &self,
        offset: Offset,
        then: &impl Fn(&RecordRef<'_>) -> T,
    ) -> Result<T, LogError> {
        // A server notices if the store of another log has taken the place of this one.
        if self.first_frame.get().is_some() {
            self.own_files(offset)?;
        }

        if let Some(result) = self.read_indexed(offset, then)? {
            return Ok(result);
        }

        // One read wasn't enough: the record is in a pack or a stored batch, or is long, or something is damaged.
        let files = self.files()?;
        if let Some(pack) = &files.pack {
            return self.with_packed_record(pack, offset, then);
        }
        let mut cursor = self.cursor_by(&files, offset, Index::exact)?;
        let position = Position(cursor.position());
        match cursor.next(self.extent().end) {
            Ok(record) => Ok(then(&record)),
            Err(error) => Err(self.explain(error, offset, position)),
        }
    }

    /// Finds a record by its index entry; see [`Segment::read_indexed_in`].
    fn read_indexed<T>(
        &self,
        offset: Offset,
        then: &impl Fn(&RecordRef<'_>) -> T,
    ) -> Result<Option<T>, LogError> {
        match &*self.files.files() {
            Some(files) => self.read_indexed_in(files, offset, then),
            None => self.read_indexed_in(&*self.open()?, offset, then),
        }
    }

    /// Reads a record with a single call, where its index entry says it is. `None` if the record
    /// isn't there, has no checksum, or is too long for this: [`Segment::cursor_by`] finds it.
    fn read_indexed_in<T>(
        &self,
        files: &OpenFiles,
        offset: Offset,
        then: &impl Fn(&RecordRef<'_>) -> T,
    ) -> Result<Option<T>, LogError> {
        let Some(Range { start, end }) = self.frame_range(files, offset) else { return Ok(None) };
        let n_bytes = end - start;
        // For the last record of a stored batch, the index gives the range of the whole batch. A cursor verifies only
        // one section of it.
        let ends_batch = n_bytes > SECTION_BYTES as u64
            && offset > self.base
            && files.index.exact(offset.since(self.base) - 1) == Some(Position(start));
        if n_bytes > MAX_DIRECT_BYTES || ends_batch {
            return Ok(None);
        }

        SCRATCH.with_borrow_mut(|buffer| {
            buffer.resize(buffer.len().max(n_bytes as usize), 0);
            let bytes = &mut buffer[..n_bytes as usize];
            let n_read = read_full(&*files.store, bytes, start).map_err(|error| self.io(error))?;
            let whole = n_read == bytes.len() && frame::has_length(bytes, n_bytes);
            Ok(frame::decode(bytes)
                .ok()
                .filter(|record| whole && record.offset == offset && record.checksum.is_some())
                .map(|record| then(&record)))
        })
    }

    /// Where the frame of a record starts and ends, as far as the index can tell. Inside a stored batch, it can't.
    pub(in crate::log) fn frame_range(
        &self,
        files: &OpenFiles,
        offset: Offset,
    ) -> Option<Range<u64>> {
        let extent = self.extent();
        let relative = offset.since(self.base);
        let start = files.index.exact(relative)?.0;
        let end = if relative + 1 < extent.n_records {
            files.index.exact(relative + 1)?.0
        } else {
            extent.end
        };
        (start < end && end <= extent.end).then_some(start..end)
    }

    /// The error for record `offset`, whose frame at `position` can't be read.
    pub(in crate::log) fn explain(
        &self,
        error: FrameError,
        offset: Offset,
        position: Position,
    ) -> LogError {
        match error {
            FrameError::Io(error) => self.io(error),
            FrameError::Corrupt(reason) => LogError::Corrupt(Corruption {
                segment: self.base,
                offset,
                position,
                reason: if self.is_withheld() {
                    CorruptReason::Missing { next: self.next() }
                } else {
                    reason
                },
                path: self.store_path(),
            }),
        }
    }

    pub(in crate::log) fn store_path(&self) -> PathBuf {
        self.dir.store_path(self.base)
    }

    /// The error for a failed read of the store.
    pub(in crate::log) fn io(&self, error: io::Error) -> LogError {
        LogError::io("read", &self.store_path(), error)
    }
}

/// The sizes of a segment, for status reports and for retention.
impl Segment {
    /// The size of the entries in the index.
    pub(super) fn index_bytes(&self) -> u64 {
        if self.is_withheld() {
            return 0;
        }
        if self.pack.is_some() { ENTRY_BYTES } else { self.extent().n_records * ENTRY_BYTES }
    }

    /// The size of the records' frames, uncompressed. In a plain segment, a stored batch counts with its stored size.
    pub(super) fn frame_bytes(&self) -> u64 {
        self.pack.as_ref().map_or_else(|| self.extent().end, |head| head.frame_bytes)
    }

    /// The bytes that count towards a size limit, without the index. A pack may count fewer than it has.
    pub(super) fn counted_bytes(&self) -> u64 {
        self.pack.as_ref().and_then(|head| head.count).unwrap_or(self.extent().end)
    }

    /// Where the frame at `offset` starts; for a later offset than its records have, where they end. In a pack this
    /// is an estimate, as if all offsets had frames of one size.
    pub(super) fn position_of(&self, offset: Offset) -> Result<u64, LogError> {
        let n_offsets = self.extent().n_records;
        let n_before = offset.since(self.base);
        if n_before >= n_offsets {
            return Ok(self.frame_bytes());
        }
        let files = self.files()?;
        if files.pack.is_some() {
            let share = u128::from(self.frame_bytes()) * u128::from(n_before);
            return Ok((share / u128::from(n_offsets)) as u64);
        }
        self.end_before(&files, offset)
    }
}

//! A segment as readers see it: records from a base offset on, in a store with an index.
//!
//! Invariants
//! - Readers see records `base..base + n_records`, whose frames end at `end`. The writer raises
//!   both only once the records have the durability of the log's policy.
//! - A record is found by its index entry. If that entry doesn't lead to the record, the store is
//!   read from the nearest entry that does lead to its own: the store decides.
//! - The files of a sealed segment are opened when it is read. A scan keeps them open, so that a
//!   truncation doesn't take away the records that it is reading.
//! - A pack may have taken the segment's place since it was listed. The files that are opened decide how it is read.

mod all_frames;
mod batch_lookup;
pub(in crate::log) mod dropped_elsewhere;
mod empty_store;
pub(in crate::log) mod open_files;
pub(in crate::log) mod own_store;
pub(in crate::log) mod pack;
mod packed;
mod record_search;
pub(in crate::log) mod record_summary;
pub(in crate::log) mod segment_list;

use std::cell::RefCell;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;

pub(in crate::log) use self::all_frames::Item;
use self::empty_store::EmptyStore;
use self::open_files::{FileSlot, OpenFiles};
use self::own_store::{FirstFrameCell, OwnStore};
use self::pack::Pack;
use crate::log::base::format::frame;
use crate::log::base::format::pack::PackHead;
use crate::log::base::format::record::RecordRef;
use crate::log::base::format::stored_batch::MIN_UNCOMPRESSED_BATCH_BYTES;
use crate::log::base::system::dir::LogDir;
use crate::log::base::system::fs::{Access, StorageFile, read_full};
use crate::log::base::system::threading::AtomicU64;
use crate::log::base::types::{CorruptReason, Corruption, LogError, Offset, Position};
use crate::log::frames::frame_cursor::RecordPosition;
use crate::log::frames::frame_error::FrameError;
use crate::log::frames::frame_reader::FrameReader;
use crate::log::frames::frame_summary::FrameSummary;
use crate::log::index::{ENTRY_BYTES, Index, MappedIndex, SparseIndex};

/// The longest frame that is read in one call where the index says it is. A longer one proves
/// itself first, since a damaged index could ask for any amount of memory.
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
    /// The head, if the store was a pack when the segment was listed. Its extent then counts offsets, and the file.
    pub(in crate::log) pack: Option<Arc<PackHead>>,
    /// See [`OwnStore`]. Only a server sets these two.
    pub(in crate::log) first_frame: FirstFrameCell,
    pub(in crate::log) successor: FirstFrameCell,
    dir: Arc<LogDir>,
    lookup: Lookup,
    files: Arc<FileSlot>,
    n_records: AtomicU64,
    end: AtomicU64,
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

    pub(in crate::log) fn packed(dir: Arc<LogDir>, pack: &Pack) -> Self {
        let head = pack.head;
        let extent = SegmentExtent { n_records: head.end.since(head.base), end: pack.len };
        Segment { pack: Some(head.into()), ..Segment::sealed(head.base, dir, Lookup::Read, extent) }
    }

    /// Stands for offsets that a node's log has, but whose store is missing or may be another log's. Each of its
    /// records is damaged, it has no size, and no file is read for it.
    pub(in crate::log) fn withheld(dir: Arc<LogDir>, offsets: Range<Offset>) -> Self {
        let extent = SegmentExtent { n_records: offsets.end.since(offsets.start), end: 0 };
        Segment::sealed(offsets.start, dir, Lookup::Withheld, extent)
    }

    pub(in crate::log) const fn is_withheld(&self) -> bool {
        matches!(self.lookup, Lookup::Withheld)
    }

    /// A pack that has no file in `dir`, and so stays open.
    pub(in crate::log) fn detached(dir: Arc<LogDir>, pack: Pack) -> Self {
        let segment = Segment::packed(dir, &pack);
        Segment { files: FileSlot::keeping(Arc::new(OpenFiles::of_pack(pack))), ..segment }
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

    /// The files, which are opened if they aren't open.
    pub(in crate::log) fn files(&self) -> Result<Arc<OpenFiles>, LogError> {
        match &*self.files.files() {
            Some(files) => Ok(Arc::clone(files)),
            None => self.open(),
        }
    }

    /// Like [`Segment::files`], but fails if the store is foreign. That takes a read each time, because a file can be
    /// overwritten while it is open.
    pub(in crate::log) fn own_files(&self, offset: Offset) -> Result<Arc<OpenFiles>, LogError> {
        let files = self.files()?;
        self.check_own(&files, offset)?;
        Ok(files)
    }

    /// Fails if the store is foreign, as if the record at `offset` were damaged.
    pub(in crate::log) fn check_own(
        &self,
        files: &OpenFiles,
        offset: Offset,
    ) -> Result<(), LogError> {
        match self.own_store().find_foreign(&*files.store) {
            Some(reason) => Err(self.explain(reason.into(), offset, Position(0))),
            None => Ok(()),
        }
    }

    /// Has to be called after the store was opened, since a pack is announced before it takes the store's place.
    pub(in crate::log) fn own_store(&self) -> OwnStore {
        OwnStore { first: self.first_frame.get(), successor: self.successor.get() }
    }

    /// The files, if they are open.
    pub(in crate::log) fn files_if_open(&self) -> Option<Arc<OpenFiles>> {
        Option::clone(&self.files.files())
    }

    fn open(&self) -> Result<Arc<OpenFiles>, LogError> {
        let files = Arc::new(self.open_files()?);
        self.files.put(Arc::clone(&files));
        Ok(files)
    }

    fn open_files(&self) -> Result<OpenFiles, LogError> {
        if self.is_withheld() {
            return Ok(OpenFiles::new(Arc::new(EmptyStore), Index::Absent));
        }
        let store = match self.dir.open_file(&self.store_path(), Access::Read) {
            Err(error) if error.is_not_found() => {
                return Pack::covering(&self.dir, self.base)?.map(OpenFiles::of_pack).ok_or(error);
            }
            store => store?,
        };
        if let Some(pack) = Pack::open(&store, self.base).map_err(|error| self.io(error))? {
            return Ok(OpenFiles::of_pack(pack));
        }
        let path = self.dir.index_path(self.base);
        let index = match self.dir.open_file(&path, Access::Read) {
            Ok(file) => {
                let len = file.len().map_err(|error| LogError::io("stat", &path, error))?;
                self.index_of(file, len)
            }
            // Without an index records are found, too, only more slowly.
            Err(error) if error.is_not_found() => Index::Absent,
            Err(error) => return Err(error),
        };
        Ok(OpenFiles::new(store, index))
    }

    fn index_of(&self, file: Arc<dyn StorageFile>, len: u64) -> Index {
        let n_records = self.extent().n_records;
        // A mapping past the end of its file can't be read.
        if matches!(self.lookup, Lookup::Mapped) && len >= n_records.saturating_mul(ENTRY_BYTES) {
            Index::Mapped(MappedIndex::new(file, Access::Read, n_records))
        } else {
            Index::Read(file)
        }
    }

    pub(in crate::log) fn store_path(&self) -> PathBuf {
        self.dir.store_path(self.base)
    }

    /// Whether the store has been removed. `false` if the file system can't tell.
    pub(in crate::log) fn is_removed(&self) -> bool {
        let found = self.dir.fs.is_dir(&self.store_path());
        found.is_err_and(|error| error.kind() == io::ErrorKind::NotFound)
    }

    /// Whether the open store has been removed, has lost its name to another file, or is foreign. `false` if the file
    /// system can't tell.
    pub(in crate::log) fn is_removed_or_replaced(&self) -> bool {
        let is_replaced = |files: Arc<OpenFiles>| {
            let named = self.dir.fs.identify(&self.store_path()).ok().and_then(|(id, _)| id);
            let ids = named.zip(files.store.id().ok().flatten());
            ids.is_some_and(|(named, open)| named != open)
                || self.own_store().find_foreign(&*files.store).is_some()
        };
        self.is_removed() || self.files_if_open().is_some_and(is_replaced)
    }

    /// The base offset of the oldest segment in the log's directory, if that can be listed and holds any.
    pub(in crate::log) fn oldest_in_directory(&self) -> Option<Offset> {
        self.dir.list().ok()?.segments.first().map(|files| files.base)
    }

    /// The size of the entries in the index.
    pub(in crate::log) fn index_bytes(&self) -> u64 {
        if self.is_withheld() {
            return 0;
        }
        if self.pack.is_some() { ENTRY_BYTES } else { self.extent().n_records * ENTRY_BYTES }
    }

    /// The size of the records' frames, uncompressed. In a plain segment, a stored batch counts with its stored size.
    pub(in crate::log) fn frame_bytes(&self) -> u64 {
        self.pack.as_ref().map_or_else(|| self.extent().end, |head| head.frame_bytes)
    }

    /// The bytes that count towards a size limit, without the index. A pack may count fewer than it has.
    pub(in crate::log) fn counted_bytes(&self) -> u64 {
        self.pack.as_ref().and_then(|head| head.count).unwrap_or(self.extent().end)
    }

    /// Whether it is a compressed pack.
    pub(in crate::log) fn is_compressed(&self) -> bool {
        self.pack.as_ref().is_some_and(|head| head.is_compressed)
    }

    /// See [`PackHead::compacted_to`]; 0 for a plain segment.
    pub(in crate::log) fn compacted_to(&self) -> Offset {
        self.pack.as_ref().map_or(Offset(0), |head| head.compacted_to)
    }

    /// Whether the index file has an entry for each record, as far as opening the log could tell.
    pub(in crate::log) fn relies_on_index(&self) -> bool {
        !matches!(self.lookup, Lookup::Sparse(_))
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

    /// Calls `then` with a record that readers see.
    pub(in crate::log) fn with_record<T>(
        &self,
        offset: Offset,
        then: &impl Fn(&RecordRef<'_>) -> T,
    ) -> Result<T, LogError> {
        if self.first_frame.get().is_some() {
            self.own_files(offset)?;
        }
        if let Some(result) = self.read_indexed(offset, then)? {
            return Ok(result);
        }
        let files = self.files()?;
        if let Some(pack) = &files.pack {
            return self.with_packed_record(pack, offset, then);
        }
        let mut cursor = self.cursor_at(&files, offset)?;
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

    /// Where the frame at `offset` starts; for a later offset than its records have, where they end. In a pack this
    /// is an estimate, as if all offsets had frames of one size.
    pub(in crate::log) fn position_of(&self, offset: Offset) -> Result<u64, LogError> {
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

    /// Reads a record with a single call, where its index entry says it is. `None` if the record
    /// isn't there, has no checksum, or is too long for this: [`Segment::cursor_at`] finds it.
    fn read_indexed_in<T>(
        &self,
        files: &OpenFiles,
        offset: Offset,
        then: &impl Fn(&RecordRef<'_>) -> T,
    ) -> Result<Option<T>, LogError> {
        let Some(Range { start, end }) = self.frame_range(files, offset) else { return Ok(None) };
        let n_bytes = end - start;
        // For the last record of a stored batch, the index gives the range of the whole batch.
        let ends_batch = n_bytes > MIN_UNCOMPRESSED_BATCH_BYTES as u64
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

    /// The error for a failed read of the store.
    pub(in crate::log) fn io(&self, error: io::Error) -> LogError {
        LogError::io("read", &self.store_path(), error)
    }
}

/// The records of a segment, counted from its base offset, and the part of its store that they
/// take.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::log) struct SegmentExtent {
    pub(in crate::log) n_records: u64,
    /// Where the frame of the last record ends.
    pub(in crate::log) end: u64,
}

/// Reads and checks the frame at a known position, which has to hold the record `at.offset`. For stores that aren't
/// part of a [`Segment`] yet.
pub(in crate::log) fn read_frame_at(
    store: &Arc<dyn StorageFile>,
    at: RecordPosition,
    end: u64,
) -> Result<FrameSummary, FrameError> {
    FrameReader::new(Arc::clone(store), 0).frame_holding(at.position.0, end, at.offset)
}

/// Describes damage in a store that isn't part of a [`Segment`] yet.
pub(in crate::log) fn corruption(
    base: Offset,
    at: RecordPosition,
    reason: CorruptReason,
    path: &Path,
) -> Corruption {
    Corruption {
        segment: base,
        offset: at.offset,
        position: at.position,
        reason,
        path: path.to_path_buf(),
    }
}

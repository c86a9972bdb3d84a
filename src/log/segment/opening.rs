//! Opens the files of a sealed segment when it is read, and notices a store that is withheld, removed or replaced.
//!
//! Invariants
//! - A scan keeps the files open, so that a truncation doesn't take away the records that it is reading.
//! - A pack may have taken the segment's place since it was listed. The files that are opened decide how it is read.

use std::io::{self, ErrorKind};
use std::ops::Range;
use std::sync::Arc;

use super::open_files::OpenFiles;
use super::own_store::OwnStore;
use super::pack::Pack;
use super::{Lookup, Segment, SegmentExtent};
use crate::log::index::{ENTRY_BYTES, Index, MappedIndex};
use crate::log::system::dir::LogDir;
use crate::log::system::fs::{Access, Mapping, StorageFile};
use crate::log::types::{LogError, Offset, Position};

impl Segment {
    /// The files, which are opened if they aren't open.
    pub(in crate::log) fn files(&self) -> Result<Arc<OpenFiles>, LogError> {
        match &*self.files.files() {
            Some(files) => Ok(Arc::clone(files)),
            None => self.open(),
        }
    }

    /// The files, if they are open.
    pub(in crate::log) fn files_if_open(&self) -> Option<Arc<OpenFiles>> {
        Option::clone(&self.files.files())
    }

    pub(super) fn open(&self) -> Result<Arc<OpenFiles>, LogError> {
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
}

/// A withheld segment, and its empty store. Readers treat that like any other store that has lost its records.
impl Segment {
    /// Stands for offsets that a node's log has, but whose store is missing or may be another log's. Each of its
    /// records is damaged, it has no size, and no file is read for it.
    pub(in crate::log) fn withheld(dir: Arc<LogDir>, offsets: Range<Offset>) -> Self {
        let extent = SegmentExtent { n_records: offsets.end.since(offsets.start), end: 0 };
        Segment::sealed(offsets.start, dir, Lookup::Withheld, extent)
    }

    pub(in crate::log) const fn is_withheld(&self) -> bool {
        matches!(self.lookup, Lookup::Withheld)
    }
}

#[derive(Debug)]
pub(super) struct EmptyStore;

impl StorageFile for EmptyStore {
    fn len(&self) -> io::Result<u64> {
        Ok(0)
    }

    fn read_at(&self, _: &mut [u8], _: u64) -> io::Result<usize> {
        Ok(0)
    }

    fn write_at(&self, _: &[u8], _: u64) -> io::Result<usize> {
        Err(ErrorKind::Unsupported.into())
    }

    fn set_len(&self, _: u64) -> io::Result<()> {
        Err(ErrorKind::Unsupported.into())
    }

    fn reserve(&self, _: u64) -> io::Result<()> {
        Err(ErrorKind::Unsupported.into())
    }

    fn sync_data(&self) -> io::Result<()> {
        Ok(())
    }

    fn sync_all(&self) -> io::Result<()> {
        Ok(())
    }

    fn map(&self, _: u64, _: usize, _: Access) -> io::Result<Mapping> {
        Err(ErrorKind::Unsupported.into())
    }
}

/// Notices that a segment's store has been removed, or that another file has taken its place.
impl Segment {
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
}

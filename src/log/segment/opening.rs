//! Opens the files of a sealed segment when it is read.
//!
//! Invariants
//! - A scan keeps the files open, so that a truncation doesn't take away the records that it is reading.
//! - A pack may have taken the segment's place since it was listed. The files that are opened decide how it is read.

use std::sync::Arc;

use super::open_files::OpenFiles;
use super::pack::Pack;
use super::withheld::EmptyStore;
use super::{Lookup, Segment};
use crate::log::index::{ENTRY_BYTES, Index, MappedIndex};
use crate::log::system::fs::{Access, StorageFile};
use crate::log::types::LogError;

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

//! Notices that a segment's store has been removed, or that another file has taken its place.

use std::io;
use std::sync::Arc;

use super::Segment;
use super::open_files::OpenFiles;
use super::own_store::OwnStore;
use crate::log::types::{LogError, Offset, Position};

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

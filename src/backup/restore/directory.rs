//! A directory from which a restore reads. The caller keeps it locked for the whole run.

use std::path::Path;

use super::error::RestoreError;
use crate::log::copies::restore::RestoredLog;
use crate::log::copies::restore::source::SourceLog;
use crate::log::{CatalogReader, LogError};

#[derive(Clone, Copy)]
pub(crate) struct SourceDir<'a> {
    pub(crate) path: &'a Path,
    /// Shows the copies that the user has chosen.
    pub(crate) reader: &'a CatalogReader,
}

impl SourceDir<'_> {
    /// Reads from the directory, and makes an error name it.
    pub(crate) fn read<T>(
        self,
        read: impl FnOnce(&CatalogReader) -> Result<T, LogError>,
    ) -> Result<T, RestoreError> {
        read(self.reader).map_err(|error| self.failed(error))
    }

    pub(super) fn failed(self, error: LogError) -> RestoreError {
        RestoreError::Directory { error: Box::new(error), dir: self.path.to_owned() }
    }
}

/// The logs as a server is going to publish them.
pub(crate) fn restored(logs: &[SourceLog]) -> Vec<RestoredLog> {
    logs.iter().map(|log| log.restored.clone()).collect()
}

//! The scrub of the catalog. A server reads the file only when it is replaced or grows, so it misses damage in place.

use super::CatalogFile;
use crate::log::catalog::tail;
use crate::log::system::rewriting::{FileFault, rewrite_if_damaged};
use crate::log::types::LogError;

impl CatalogFile {
    /// Writes the catalog anew if its file is damaged. Fails like [`CatalogFile::load`] if the file was also replaced
    /// or removed: another process may have changed it first, so the catalog in memory may be outdated.
    pub(crate) fn scrub(&self) -> Result<Option<FileFault>, LogError> {
        // A transaction would create the folder `logs/` only to lock it.
        if self.refresh(&mut self.seen.lock())?.is_none() {
            return Ok(None);
        }
        let mut transaction = self.begin()?;
        let Some(was_torn) = transaction.version.as_ref().map(|version| version.is_torn) else {
            return Ok(None);
        };
        let is_right =
            |bytes: &[u8]| tail::replay(bytes).is_ok_and(|replayed| replayed.is_torn == was_torn);
        let catalog = transaction.catalog();
        rewrite_if_damaged(&self.path(), is_right, || transaction.write(catalog, None))
    }
}

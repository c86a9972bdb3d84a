//! The scrub of an open log's file `outcomes`.

use crate::log::format::item;
use crate::log::log::Log;
use crate::log::system::rewriting::{FileFault, rewrite_if_damaged};
use crate::log::transactions::OUTCOMES_FILE;
use crate::log::types::LogError;

impl Log {
    /// Writes the file anew if it was damaged after the log has read or saved it.
    pub(crate) fn scrub_outcomes(&self) -> Result<Option<FileFault>, LogError> {
        let _saving = self.saving.lock();
        let sources = self.view.visibility().sources();
        let Some(saved) = &sources.file else { return Ok(None) };
        let path = self.dir.path.join(OUTCOMES_FILE);
        rewrite_if_damaged(&path, item::is_single, || saved.save(&self.dir))
    }
}

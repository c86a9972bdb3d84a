//! Empties a log.

use std::sync::PoisonError;

use crate::log::log::Log;
use crate::log::types::{LogError, Offset};

impl Log {
    /// Removes all records, and lets the log continue at `offset`. A crash may leave the older segments. The caller has to
    /// have noted on the device that all of them have to go.
    pub(in crate::log) fn restart_at(&self, offset: Offset) -> Result<(), LogError> {
        let mut lock = self.removing.lock().unwrap_or_else(PoisonError::into_inner);
        let mut writer = self.group_commit.writer();
        if let Some(refusal) = writer.refusal() {
            return Err(refusal);
        }
        let committing = self.committing.lock().unwrap_or_else(PoisonError::into_inner);
        // Until the segments are gone, users see an empty log that begins there: the records before it were removed, and none is
        // still to come.
        self.committed.raise_floor(offset);
        self.committed.cut(offset);
        self.view.cut(self.view.lowest());
        // From here on nobody can commit a record, since the log shows none.
        drop(committing);
        writer.restart_at(offset)?;
        self.committed.set_next(offset);
        drop(writer);
        lock.cover(&self.dir)
    }
}

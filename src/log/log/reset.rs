//! Empties a log.

use crate::log::log::Log;
use crate::log::types::{LogError, Offset};

impl Log {
    /// Removes all records, and lets the log continue at `offset`. A crash may leave the older segments, so a caller
    /// whose log has records must have recorded the wipe durably first.
    pub(in crate::log) fn reset_to(&self, offset: Offset) -> Result<(), LogError> {
        let mut lock = self.removing.lock();
        let mut writer = self.group_commit.writer();
        if let Some(rejection) = writer.rejection() {
            return Err(rejection);
        }
        let committing = self.committing.lock();
        // Until the segments are gone, users see an empty log that begins there: the records before it were removed,
        // and none is still to come.
        self.committed.raise_trimmed_to(offset);
        self.committed.truncate(offset);
        self.view.truncate(self.view.first_local());
        // From here on nobody can commit a record, since the log shows none.
        drop(committing);
        writer.reset_to(offset)?;
        self.committed.set_append_offset(offset);
        drop(writer);
        lock.cover(&self.dir)
    }
}

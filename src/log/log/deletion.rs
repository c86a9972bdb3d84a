//! Deleted records: those below the offset that Kafka's DeleteRecords has given the log.
//!
//! Only whole segments leave the disk, so isolation hides the rest. Raw reads still return them, and so
//! retention, packing, producer tables, snapshots and uploads go by segments alone.
//!
//! The offset is in the catalog, where one write serves many logs. The log's file `outcomes` has a copy, which may lag,
//! and the higher of the two counts. The copy serves readers without the catalog, and tells a `LogReader` to watch
//! the catalog.

use crate::log::log::Log;
use crate::log::types::{LogError, Offset};

impl Log {
    pub(crate) fn first_local(&self) -> Offset {
        self.view.first_local()
    }

    /// The offset below which records are deleted.
    pub(crate) fn deleted_to(&self) -> Offset {
        self.view.visibility().deleted_to()
    }

    /// Hides the records that the catalog calls deleted.
    pub(crate) fn hide_before(&self, deleted_to: Offset) {
        if deleted_to > self.deleted_to() {
            self.view.visibility().update(|it| it.deleted_to = it.deleted_to.max(deleted_to));
        }
    }

    /// Whether readers in other processes would miss a deletion unless the file `outcomes` is saved. Those of a named
    /// log need only the first deletion there. Those of the default log never read the catalog.
    pub(crate) fn has_unsaved_deletion(&self) -> bool {
        let saved = self.view.visibility().sources().saved_deleted_to();
        saved < self.deleted_to() && (saved == Offset(0) || self.dir.as_named().is_none())
    }

    /// Continues a log that ends among its deleted offsets after them, since new records would be hidden there. Such
    /// a log is a copy that has missed the deleted records, or has lost its end.
    pub(in crate::log) fn skip_deleted(&self) -> Result<(), LogError> {
        if self.refusal().is_some() { Ok(()) } else { self.skip_to(self.deleted_to()) }
    }
}

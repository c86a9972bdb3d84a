//! Keeps a log's [`TimeIndex`]. The writer sees the times of most new records, so those needn't be read again.
//!
//! Invariant: the file is only a cache, so it is never synced, and a failure to save it stops nothing.

use crate::log::reading::own_times::{checked, mark_before, read_index};
use crate::log::reading::time_index::{MIN_TIME_INDEXED_BYTES, TimeEntry, TimeIndex};
use crate::log::types::Offset;
use crate::log::writing::writer::Writer;

impl Writer {
    /// Loads the saved index. Entries of lost records leave the file at once, before their offsets are used again.
    pub(in crate::log) fn load_time_index(&self) {
        let Some(saved) = read_index(&self.dir) else { return };
        let index = checked(saved.clone(), &self.view);
        if index != saved {
            self.write_time_index(&index);
        }
        self.view.set_time_index(index);
    }

    /// Prepares the entry to which the next records are added. It starts again if records were rejected or truncated.
    #[inline]
    pub(super) fn continue_times(&mut self) {
        if self.new_times.end != self.next {
            self.new_times = TimeEntry::at(self.next);
        }
    }

    /// The index with all new records whose times the writer has seen.
    pub(in crate::log) fn time_index(&self) -> TimeIndex {
        let mut index = TimeIndex::clone(&self.view.time_index());
        if self.new_times.end == self.view.append_offset() {
            index.insert(self.new_times);
        }
        index
    }

    /// Saves the index with the new records, unless the log is small.
    pub(super) fn save_new_times(&mut self) {
        if !self.view.time_index().is_empty() || self.view.size_bytes() >= MIN_TIME_INDEXED_BYTES {
            self.save_time_index(&[], Offset(0));
        }
    }

    /// Saves the index with the new records and the `derived` entries, and without those before the log's start.
    pub(in crate::log) fn save_time_index(&mut self, derived: &[TimeEntry], log_start: Offset) {
        if self.new_times.start < self.new_times.end {
            self.new_times.mark = mark_before(&self.view, self.new_times.end);
        }
        let mut index = self.time_index();
        index.drop_before(log_start);
        derived.iter().for_each(|entry| index.insert(*entry));
        self.new_times = TimeEntry::at(self.next);

        if index != *self.view.time_index() {
            self.write_time_index(&index);
            self.view.set_time_index(index);
        }
    }

    fn write_time_index(&self, index: &TimeIndex) {
        // The directory of a damaged log stays as it is, and that of a lost store may hold another log by now.
        if self.failure.is_none()
            && let Err(error) = index.encode().and_then(|it| self.dir.replace_time_index(&it))
        {
            tracing::debug!(%error, "a search by time may have to read more of this log");
        }
    }
}

//! The deleted records that a log's files still have. A backup keeps them, so that a restore can bring them back.

use std::ops::Range;

use super::LogReader;
use crate::log::catalog::LogEntry;
use crate::log::types::Offset;

/// The stored offsets of a log below its log start offset.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct DeletedRecords {
    pub(crate) offsets: Range<Offset>,
    /// The ranges within `offsets` that the source of a backup had deleted before they were copied.
    pub(crate) never_copied: Vec<Range<Offset>>,
    /// Whether the records may have values whose delete markers the log lacks.
    pub(crate) may_revive_keys: bool,
    /// Whether the records may belong to a transaction that was aborted among the offsets that were never copied.
    pub(crate) may_lack_aborts: bool,
}

impl DeletedRecords {
    pub(crate) fn has_records(&self) -> bool {
        self.never_copied.first() != Some(&self.offsets)
    }
}

impl LogReader {
    /// `None` if the log hides no offsets. `entry` is its entry in the catalog.
    pub(crate) fn deleted_records(&self, entry: &LogEntry) -> Option<DeletedRecords> {
        let outcomes = self.outcomes();
        let offsets = self.view.first_local().max(outcomes.complete_from())..self.first_readable();
        if offsets.is_empty() {
            return None;
        }

        let is_compacted = entry.may_be_compacted() || self.pack_status().was_compacted();
        let mut deleted = DeletedRecords { offsets, ..DeletedRecords::default() };
        // The `clean_to` of the records before a segment, if there are any.
        let mut clean_to = None::<Offset>;
        for segment in self.view.segments().iter() {
            let head = segment.pack.as_deref().copied().unwrap_or_default();
            deleted.may_revive_keys |= clean_to.is_some_and(|it| it < head.purged_to);
            if segment.base >= deleted.offsets.end {
                continue;
            }
            if segment.is_gap() {
                match deleted.never_copied.last_mut() {
                    Some(last) if last.end == head.base => last.end = head.end,
                    _ => deleted.never_copied.push(head.base..head.end),
                }
                deleted.may_revive_keys |= clean_to.is_some() && is_compacted;
                deleted.may_lack_aborts |= clean_to.is_some() && outcomes.complete_from_number > 0;
            } else {
                let own = if segment.pack.is_some() { head.clean_to() } else { segment.base };
                clean_to = Some(clean_to.map_or(own, |older| older.min(own)));
            }
        }
        Some(deleted)
    }
}

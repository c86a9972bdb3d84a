//! A scan of a damaged segment that lasts from one part of a repair to the next.
//!
//! A new scan has to search for its first record: through all damage around it, and from the segment's start if the
//! index or the pack's table is damaged, too. With a new scan for each part, a repair would take quadratic time.

use std::sync::Arc;

use super::repair_error::RepairError;
use crate::log::format::record::{RecordRef, TYPE_LOST};
use crate::log::reading::frames::{Frames, tag_before};
use crate::log::reading::scan::Scan;
use crate::log::reading::view::View;
use crate::log::types::{LogError, Offset};

/// Offsets have to be asked for in ascending order. Each instance is either for frames or for records.
#[derive(Debug, Default)]
pub(super) struct ForwardScan {
    /// `None` before the first use, and once the scan can't go on.
    scan: Option<Scan>,
    /// The end of the damage that the scan has skipped last.
    skipped_to: Option<Offset>,
    /// The offset after the last record that was read, and the tag of that record.
    last: Option<(Offset, u64)>,
}

impl ForwardScan {
    /// The frames from `start` on, up to the next damage or at most to `end`. `None` if `start` is damaged.
    pub(super) fn frames(
        &mut self,
        view: &Arc<View>,
        start: Offset,
        end: Offset,
    ) -> Option<Frames> {
        if !self.move_to(start) {
            self.scan = Scan::with_tombstones(view, start).ok();
        }
        let scan = self.scan.as_mut().filter(|scan| scan.position() == start)?;
        Frames::read_on(scan, start..end).ok()
    }

    /// Prepares [`ForwardScan::read_to`] to begin at `start`. Returns the tag of the record before, if that is intact.
    pub(super) fn begin_at(&mut self, view: &Arc<View>, start: Offset) -> Option<u64> {
        if self.move_to(start) {
            return self.last.filter(|(next, _)| *next == start).map(|(_, tag)| tag);
        }
        self.scan = Scan::uncached(view, start).ok();
        tag_before(view, start).unwrap_or_default()
    }

    /// Passes the records before `start`. Returns `false`, and forgets the scan, if a new one is needed.
    fn move_to(&mut self, start: Offset) -> bool {
        let has_moved = self.read_to(start, |_| Ok(())).is_ok();
        let position = self.scan.as_ref().map(Scan::position);
        if has_moved && position.is_some_and(|at| at == start || Some(at) == self.skipped_to) {
            return true;
        }
        *self = ForwardScan::default();
        false
    }

    /// Calls `on_record` for the intact records before `end`.
    pub(super) fn read_to(
        &mut self,
        end: Offset,
        mut on_record: impl FnMut(&RecordRef<'_>) -> Result<(), RepairError>,
    ) -> Result<(), RepairError> {
        let Some(mut scan) = self.scan.take() else { return Ok(()) };
        while scan.position() < end {
            match scan.next_record() {
                Some(Ok(record)) if record.offset < end && record.record_type != TYPE_LOST => {
                    self.last = Some((record.offset.next(), record.tag()));
                    on_record(&record)?;
                }
                Some(Err(LogError::Corrupt(_))) => match scan.skip_corrupt() {
                    Ok(skipped) if !skipped.is_empty() => self.skipped_to = Some(skipped.end),
                    _ => return Ok(()),
                },
                // A later record can't be put back, a lost block may have billions of tombstones, and nothing shows
                // where a sector ends that can't be read.
                Some(Ok(_) | Err(_)) | None => return Ok(()),
            }
        }
        self.scan = Some(scan);
        Ok(())
    }
}

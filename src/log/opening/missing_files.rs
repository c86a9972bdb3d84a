//! Tells the records whose files are gone from those that are damaged in other ways. A backup may go on without the
//! former, since no repair can bring them back.

use std::ops::Range;

use super::inventory::{lacks_only_files, may_be_lost_file};
use crate::log::reading::view::View;
use crate::log::segment::Segment;
use crate::log::types::{Corruption, Offset, Recovery};

/// What a log can't deliver because files are gone.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct FileLoss {
    /// The offsets of those files, in order. Adjacent files share a range.
    pub(crate) offsets: Vec<Range<Offset>>,
    /// Whether opening the log has found damage, and these files account for all of it.
    pub(crate) explains_damage: bool,
}

impl FileLoss {
    /// Looks for the store of each segment that isn't open. Opening the log has found `recovery`.
    pub(in crate::log) fn of(view: &View, recovery: &Recovery) -> FileLoss {
        // Loaded before the list, which therefore has the segments of all records below it.
        let end = view.append_offset();
        let segments = view.segments();
        // A listed segment had its store when the log was opened, so no lost file explains damage inside it.
        let has_no_store = |damage: &Corruption| segments.holding(damage.offset).is_none();
        // The offsets after a damaged segment may be those that its own store has lost.
        let is_sound = |segment: &Segment| {
            let mut own = recovery.damage.iter().filter(|it| it.segment == segment.base);
            own.all(|it| may_be_lost_file(it) && has_no_store(it)) && recovery.damage_untold == 0
        };

        let mut found = FileLoss::default();
        let mut gap_start = Some(view.segments_start());
        for segment in segments.iter() {
            found.add(gap_start.unwrap_or(segment.base)..segment.base);
            if found.is_gone(segment) {
                found.add(segment.base..segment.next());
            }
            gap_start = is_sound(segment).then(|| segment.next());
        }
        found.add(gap_start.unwrap_or(end)..end);

        found.explains_damage = lacks_only_files(recovery)
            && recovery.damage.iter().all(has_no_store)
            && view.outcomes_damage().is_none();
        found
    }

    /// Whether the next segment's store is neither there nor open, and no pack has taken its records.
    fn is_gone(&self, segment: &Segment) -> bool {
        // Such a pack would have the segment before it, too. That saves listing the directory for each missing file.
        let follows_missing = self.offsets.last().is_some_and(|last| last.end == segment.base);
        segment.files_if_open().is_none()
            && segment.is_removed()
            && (follows_missing || segment.files().is_err_and(|error| error.is_not_found()))
    }

    fn add(&mut self, offsets: Range<Offset>) {
        match self.offsets.last_mut() {
            _ if offsets.is_empty() => {}
            Some(last) if last.end == offsets.start => last.end = offsets.end,
            _ => self.offsets.push(offsets),
        }
    }

    /// If the file of this offset is missing: the first offset after it that has one.
    pub(crate) fn end_of(&self, offset: Offset) -> Option<Offset> {
        self.offsets.iter().find(|range| range.contains(&offset)).map(|range| range.end)
    }
}

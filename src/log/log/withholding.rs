//! Opens a node's damaged log for appends, and takes in the segments that a peer has confirmed.
//! `opening/survey.rs` says which segments are withheld.

use std::ops::Range;
use std::sync::Arc;

use crate::log::log::Log;
use crate::log::opening::recover;
use crate::log::opening::survey::Survey;
use crate::log::segment::Segment;
use crate::log::segment::segment_list::SegmentList;
use crate::log::system::dir::LogDir;
use crate::log::system::writer_lock::WriterLock;
use crate::log::types::{LogConfig, LogError, Offset};
use crate::log::writing::writer::Role;

impl Log {
    /// Opens a log that has the records from `start` on, whatever has happened to them. Only its last segment has to be
    /// intact.
    pub(in crate::log) fn recover_around_damage(
        dir: &LogDir,
        config: LogConfig,
        start: Offset,
    ) -> Result<(Log, Survey), LogError> {
        let mut survey = Survey::default();
        let lock = WriterLock::take(dir)?;
        let log =
            Log::recover_by(dir.clone(), lock, config, Role::Standalone, |dir, listing, _, _| {
                let mut plan = survey.examine(dir, &listing.segments, start)?;
                recover::apply(dir, &mut plan)?;
                Ok(plan)
            })?;

        let mut segments = Vec::from_iter(log.view.segments().iter().cloned());
        segments
            .extend(survey.withheld.iter().map(|offsets| log.withheld_segment(offsets.clone())));
        segments.sort_by_key(|segment| segment.base);
        log.view.set_segments_start(segments.first().map_or(start, |first| first.base));
        log.view.set_segments(segments.into());
        Ok((log, survey))
    }

    fn withheld_segment(&self, offsets: Range<Offset>) -> Arc<Segment> {
        Arc::new(Segment::withheld(Arc::new(self.dir.clone()), offsets))
    }

    /// Divides a withheld segment at an offset, and returns its first part. `None` if the log no longer has it.
    pub(super) fn split_withheld(
        &self,
        withheld: &Arc<Segment>,
        at: Offset,
    ) -> Result<Option<Arc<Segment>>, LogError> {
        let _removing = self.removing.lock();
        let is_it = |listed: &Arc<Segment>| Arc::ptr_eq(listed, withheld);
        if !self.view.segments().holding(withheld.base).is_some_and(is_it) {
            return Ok(None);
        }
        // An index without a store shows where the second part begins. Without it, a pack of the first part would end
        // too early, and be withheld again when the log is next opened.
        self.dir.replace_file(&self.dir.index_path(at), |_| Ok(()))?;

        let first = self.withheld_segment(withheld.base..at);
        let _writer = self.writer();
        let mut segments =
            Vec::from_iter(self.view.segments().iter().filter(|it| !is_it(it)).cloned());
        segments.extend([Arc::clone(&first), self.withheld_segment(at..withheld.next())]);
        segments.sort_by_key(|segment| segment.base);
        self.view.set_segments(segments.into());
        Ok(Some(first))
    }

    /// Puts a confirmed segment in the place of the withheld one, whose later offsets stay withheld. Returns `false` if
    /// the log no longer withholds it, or if it would bring a deleted key back.
    pub(in crate::log) fn take_confirmed(&self, confirmed: &Arc<Segment>) -> bool {
        let _removing = self.removing.lock();
        let _writer = self.writer();
        let segments = self.view.segments();
        let is_its_place = |it: &&Arc<Segment>| {
            it.is_withheld() && it.base == confirmed.base && confirmed.next() <= it.next()
        };
        let Some(withheld) = segments.holding(confirmed.base).filter(is_its_place) else {
            return false;
        };
        if !agrees_on_deletes(&segments, confirmed) {
            return false;
        }

        confirmed.first_frame.set(withheld.first_frame.get());
        let mut replaced =
            Vec::from_iter(segments.iter().filter(|it| it.base != confirmed.base).cloned());
        replaced.push(Arc::clone(confirmed));
        if confirmed.next() < withheld.next() {
            replaced.push(self.withheld_segment(confirmed.next()..withheld.next()));
        }
        replaced.sort_by_key(|segment| segment.base);
        self.view.set_segments(replaced.into());
        true
    }
}

/// Whether no segment may have a value whose delete marker a later one has purged. An old copy of the log's own segment
/// has only true records, but may fail this.
fn agrees_on_deletes(segments: &SegmentList, new: &Segment) -> bool {
    let clean_to = |it: &Segment| it.pack.as_ref().map_or(it.base, |head| head.clean_to());
    let purged_to = |it: &Segment| it.pack.as_ref().map_or(Offset(0), |head| head.purged_to);
    segments.iter().filter(|other| !other.is_withheld()).all(|other| {
        if other.base < new.base {
            purged_to(new) <= clean_to(other)
        } else {
            purged_to(other) <= clean_to(new)
        }
    })
}

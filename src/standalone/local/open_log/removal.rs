//! Removes the oldest records of a server's log, or evicts them.
//!
//! Invariant: the catalog has the log's start durably before any local file goes. Otherwise a crash would make evicted
//! records look removed, or removed records look evicted.

use std::sync::Arc;

use super::OpenLog;
use crate::log::{
    Change, LogEntry, LogError, Offset, RemovalFacts, RemovalKind, RemovalPlan, SegmentInfo,
    counted_for_hold,
};
use crate::service::{Evicted, ServedLog};

impl OpenLog {
    /// Removes the segments that lie wholly below `offset`, unless a cursor or an open transaction holds them. The next
    /// offset empties the log. Returns the new log start offset.
    pub(super) fn trim(
        self: &Arc<Self>,
        kind: RemovalKind,
        offset: Offset,
    ) -> Result<Offset, LogError> {
        let _removing = self.removing.lock();
        let (entry, segments) = self.entry_and_segments()?;
        let plan = self.facts(&entry, &segments).plan(kind, offset)?;
        plan.warn_if_unread();
        // A log that is held from its start isn't opened.
        if plan.stops_early && plan.before <= self.first_retained(OpenLog::first_local(self)) {
            return Ok(plan.old_start);
        }
        self.remove_segments(&plan)?;

        let start = self.info().lowest;
        if let Some(change) = plan.final_change(start) {
            self.directory.commit(change)?;
        }
        Ok(start)
    }

    /// The log's latest entry, and its segments as a hold counts them. The caller holds `removing`.
    fn entry_and_segments(self: &Arc<Self>) -> Result<(LogEntry, Vec<SegmentInfo>), LogError> {
        let entry = self.directory.refresh()?.find(&self.name, Some(self.id))?.clone();
        let mut segments = OpenLog::segments(self);
        if entry.hold().is_some() {
            segments = counted_for_hold(segments, self.directory.config.hold_bytes, || {
                self.segment_sizes()
            })?;
        }
        Ok((entry, segments))
    }

    pub(super) fn facts<'a>(
        &self,
        entry: &'a LogEntry,
        segments: &'a [SegmentInfo],
    ) -> RemovalFacts<'a, 'a> {
        // Records that were appended after the segments were listed aren't judged, so they must not go.
        let listed_end = segments.last().map_or(Offset(u64::MAX), |last| last.next_offset);
        RemovalFacts {
            entry,
            segments,
            first_local: self.first_local(),
            stable_offset: self.info().next.min(listed_end),
            append_offset: self.append_offset(),
            hold_bytes: self.directory.config.hold_bytes,
        }
    }

    /// Removes the evicted records and the whole segments of a plan. The caller holds `removing`.
    pub(super) fn remove_segments(
        self: &Arc<Self>,
        plan: &RemovalPlan<'_>,
    ) -> Result<(), LogError> {
        self.changing(|log| {
            self.store_eviction(plan)?;
            self.producers.save_before_trim(log, plan.before);
            log.trim(plan.before)?;
            // On a full disk, the save succeeds only now.
            self.producers.save_before_trim(log, plan.before);
            Ok(())
        })
    }

    /// [`OpenLog::trim`] at an operator's request, for which the bucket saves its last state.
    pub(in crate::standalone::local) fn truncate(
        self: &Arc<Self>,
        offset: Offset,
    ) -> Result<Offset, LogError> {
        let note_truncation = || {
            if let Some(served) = self.directory.bucket.get() {
                served.note_truncation();
            }
        };
        // A cycle may see the new start before the truncation returns, or only later.
        note_truncation();
        let start = self.trim(RemovalKind::Truncation, offset);
        note_truncation();
        start
    }

    /// Evicts the sealed segments that lie wholly below `before`.
    pub(crate) fn evict_before(self: &Arc<Self>, before: Offset) -> Result<(), LogError> {
        let _removing = self.removing.lock();
        self.changing(|log| {
            // The log has just been deleted.
            let Some(entry) = self.entry() else { return Ok(()) };
            let mut sealed = log.segments();
            sealed.pop();
            let kind =
                RemovalKind::Eviction { last_timestamp_us: log.last_timestamp_us().unwrap_or(0) };
            let plan = self.facts(&entry, &sealed).plan(kind, before)?;
            self.store_eviction(&plan)?;
            self.producers.save_before_trim(log, plan.first_local);
            log.truncate_before(plan.first_local).map(drop)
        })
    }

    /// The log's entry in the catalog in memory.
    fn entry(&self) -> Option<LogEntry> {
        self.directory.cached()?.find(&self.name, Some(self.id)).ok().cloned()
    }

    fn store_eviction(&self, plan: &RemovalPlan<'_>) -> Result<(), LogError> {
        plan.eviction_change().map_or(Ok(()), |change| self.directory.commit(change))
    }

    /// The first offset on the disk or in the bucket, if the log's files begin at `first_local`. Never blocks.
    pub(super) fn first_retained(&self, first_local: Offset) -> Offset {
        if first_local == Offset(0) {
            return first_local;
        }
        match self.directory.cached() {
            Some(catalog) => catalog.eviction(&self.name).first_retained(first_local),
            // A read from the start has to report the damaged catalog, and not skip the evicted records.
            None if self.directory.bucket.get().is_some() => Offset(0),
            None => first_local,
        }
    }

    /// See [`Catalog::aborts_kept_from`](crate::log::Catalog::aborts_kept_from). Without a catalog, all are kept.
    pub(crate) fn aborts_kept_from(&self) -> Option<Offset> {
        self.directory
            .cached()
            .map_or(Some(Offset(0)), |catalog| catalog.aborts_kept_from(&self.name))
    }

    /// The log's evicted records. With a bucket and a damaged catalog, nobody knows whether there are any.
    pub(crate) fn evicted(&self) -> Result<Option<Evicted>, LogError> {
        let directory = &self.directory;
        let first_local = OpenLog::first_local(self);
        match directory.cached() {
            Some(catalog) => Ok(Evicted::of(
                (&self.name, self.id),
                first_local,
                &catalog,
                directory.bucket.get(),
            )),
            None if directory.bucket.get().is_some() && first_local > Offset(0) => {
                Err(directory.damaged_catalog())
            }
            None => Ok(None),
        }
    }
}

/// Kafka's DeleteRecords in a server's log. `src/log/log/maintenance.rs` explains where the new start is stored.
impl OpenLog {
    /// See [`Backend::delete_records`](crate::service::Backend::delete_records). Blocks.
    pub(crate) fn delete_records(self: &Arc<Self>, offset: Offset) -> Result<Offset, LogError> {
        let _removing = self.removing.lock();
        let (entry, segments) = self.entry_and_segments()?;
        let facts = self.facts(&entry, &segments);
        let plan = facts.plan(RemovalKind::Deletion { needs_space: false }, offset)?;
        plan.warn_if_unread();
        let start = plan.deleted_to.unwrap_or_default();

        // The start is stored first, so that a backup never takes the removed segments for a gap.
        match self.store_start(start) {
            Ok(()) if plan.first_local > facts.first_local || plan.eviction.is_some() => {
                self.remove_segments(&plan)?;
            }
            Err(error) if error.is_full_disk() => {
                self.remove_segments(
                    &facts.plan(RemovalKind::Deletion { needs_space: true }, offset)?,
                )?;
                self.store_start(start)?;
            }
            stored => stored?,
        }
        Ok(self.info().lowest)
    }

    /// Raises the log start offset durably. Repeating the call completes one that has failed.
    fn store_start(self: &Arc<Self>, start: Offset) -> Result<(), LogError> {
        let directory = &self.directory;
        self.changing(|log| {
            // After a failed write, the start that readers see may not be durable.
            let is_unsure = log.deleted_to() > Offset(0) && !directory.served.is_durable();
            if start > self.info().lowest || is_unsure {
                // No power cut may leave the log shorter than its start.
                if log.durable_offset() < start {
                    log.sync()?;
                }
                directory.commit(Change::DeleteRecords(self.name.clone(), self.id, start))?;
                self.hide_before(start);
            }
            if log.has_unsaved_deletion() { self.save(log) } else { Ok(()) }
        })
    }

    /// Hides the records that the catalog calls deleted. Never waits for the disk.
    pub(crate) fn hide_before(&self, deleted_to: Offset) {
        self.state.send_modify(|now| {
            now.deleted_to = now.deleted_to.max(deleted_to);
            if let Some(log) = now.files.log() {
                log.hide_before(deleted_to);
            }
        });
    }
}

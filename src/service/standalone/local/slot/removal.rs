//! Removes the oldest records of a slot's log, or evicts them.
//!
//! Invariant: the catalog has the log's start durably before any local file goes. Otherwise a crash would make evicted
//! records look removed, or removed records look evicted.

use std::sync::Arc;

use super::Slot;
use crate::log::{Change, Eviction, Log, LogEntry, LogError, Offset};
use crate::service::{Evicted, LogInfo};

impl Slot {
    /// Removes the segments that lie wholly below `offset`, unless a cursor or an open transaction holds them. The next
    /// offset empties the log. Returns the new log start offset.
    pub(in crate::service) fn trim(self: &Arc<Self>, offset: Offset) -> Result<Offset, LogError> {
        let _removing = self.removing.lock();
        let LogInfo { lowest, next: stable, .. } = self.info();
        let before = if offset <= self.append_offset() {
            self.owner.held_before(self, offset.min(stable))?
        } else {
            offset
        };
        if before < offset && before <= self.first_retained(self.first_local()) {
            return Ok(lowest);
        }
        self.remove_segments(before)?;
        Ok(self.info().lowest)
    }

    /// Removes the evicted records and the whole segments below an offset. The caller holds `removing`.
    pub(super) fn remove_segments(self: &Arc<Self>, before: Offset) -> Result<(), LogError> {
        self.changing(|log| {
            if let Some(entry) = self.entry()
                && before <= log.append_offset()
            {
                let end = if before == log.append_offset() {
                    before
                } else {
                    end_of_segments(log, before)
                };
                self.store(
                    &entry,
                    entry.eviction_after_truncation(before, log.first_local()..end),
                )?;
            }
            self.producers.save_before_trim(log, before);
            log.trim(before)?;
            // On a full disk, the save succeeds only now.
            self.producers.save_before_trim(log, before);
            Ok(())
        })
    }

    /// [`Slot::trim`] at an operator's request, for which the bucket saves its last state.
    pub(in crate::service::standalone::local) fn truncate(
        self: &Arc<Self>,
        offset: Offset,
    ) -> Result<Offset, LogError> {
        let note_truncation = || {
            if let Some(served) = self.owner.bucket() {
                served.note_truncation();
            }
        };
        // A cycle may see the new start before the truncation returns, or only later.
        note_truncation();
        let old_start = self.info().lowest;
        let trimmed = self.trim(offset);
        note_truncation();

        let start = trimmed?;
        if let Some(entry) = self.entry()
            && entry.swap_end > Offset(0)
            && start > old_start
        {
            self.owner.commit(Change::ForgetSwap(entry.name, entry.id))?;
        }
        Ok(start)
    }

    /// Evicts the sealed segments that lie wholly below `before`.
    pub(in crate::service) fn evict_before(
        self: &Arc<Self>,
        before: Offset,
    ) -> Result<(), LogError> {
        let _removing = self.removing.lock();
        self.changing(|log| {
            // The log has just been deleted.
            let Some(entry) = self.entry() else { return Ok(()) };
            let end = end_of_segments(log, before.min(log.stable_offset()));
            let eviction = entry
                .eviction
                .extended(log.first_local()..end, log.last_timestamp_us().unwrap_or(0));
            self.store(&entry, Some(eviction))?;
            self.producers.save_before_trim(log, end);
            log.truncate_before(end).map(drop)
        })
    }

    /// The log's entry in the catalog in memory.
    fn entry(&self) -> Option<LogEntry> {
        self.owner.cached_catalog()?.find(&self.name, Some(self.id)).ok().cloned()
    }

    fn store(&self, entry: &LogEntry, eviction: Option<Eviction>) -> Result<(), LogError> {
        let Some(eviction) = eviction else { return Ok(()) };
        self.owner.commit(Change::SetEviction(entry.name.clone(), entry.id, eviction))
    }

    /// The first offset on the disk or in the bucket, if the log's files begin at `first_local`. Never blocks.
    pub(super) fn first_retained(&self, first_local: Offset) -> Offset {
        if first_local == Offset(0) {
            return first_local;
        }
        match self.owner.cached_catalog() {
            Some(catalog) => catalog.eviction(&self.name).first_retained(first_local),
            // A read from the start has to report the damaged catalog, and not skip the evicted records.
            None if self.owner.bucket().is_some() => Offset(0),
            None => first_local,
        }
    }

    /// See [`Catalog::aborts_kept_from`](crate::log::Catalog::aborts_kept_from). Without a catalog, all are kept.
    pub(in crate::service) fn aborts_kept_from(&self) -> Option<Offset> {
        self.owner
            .cached_catalog()
            .map_or(Some(Offset(0)), |catalog| catalog.aborts_kept_from(&self.name))
    }

    /// The log's evicted records. With a bucket and a damaged catalog, nobody knows whether there are any.
    pub(in crate::service) fn evicted(&self) -> Result<Option<Evicted>, LogError> {
        let owner = &self.owner;
        let first_local = self.first_local();
        match owner.cached_catalog() {
            Some(catalog) => {
                Ok(Evicted::of((&self.name, self.id), first_local, &catalog, owner.bucket()))
            }
            None if owner.bucket().is_some() && first_local > Offset(0) => {
                Err(owner.damaged_catalog())
            }
            None => Ok(None),
        }
    }
}

/// The end of the last sealed segment that lies wholly below an offset, or else the log's first local offset.
fn end_of_segments(log: &Log, before: Offset) -> Offset {
    let bases = log.segments().into_iter().map(|segment| segment.base_offset);
    bases.take_while(|base| *base <= before).last().unwrap_or_default().max(log.first_local())
}

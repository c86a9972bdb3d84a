//! Finds evicted records in the bucket. Nothing here waits: whoever needs a download gets its [`PendingDownload`], and
//! tries again afterwards.
//!
//! Invariant: only the log start offset decides that an offset is out of range. A consumer would skip records if a
//! missing manifest or pack were reported in that way.

use std::ops::Range;
use std::sync::Arc;

use super::served::ServedBucket;
use crate::bucket::{PendingDownload, PieceFile};
use crate::log::copies::bucket::{BucketCopy, Manifest, StoredPack};
use crate::log::{Catalog, LogError, LogId, LogName, ObjectId, Offset};
use crate::text::words::offset_range;

/// The result of an attempt that may need a download.
#[derive(Debug)]
pub(crate) enum Attempt<T> {
    Done(T),
    Waiting(PendingDownload),
}

/// The evicted records of a log, at one moment.
#[derive(Debug)]
pub(crate) struct Evicted {
    /// From the log start offset to the first local offset.
    pub(crate) offsets: Range<Offset>,
    /// No evicted record is newer.
    pub(crate) last_timestamp_us: u64,
    log: LogId,
    confirmed: Option<ObjectId>,
    /// The manifest that was in memory. Another reader may load a newer one at any time, and a pack that only this one
    /// lists must not pass for lost then.
    loaded: Option<Arc<Manifest>>,
    served: Option<Arc<ServedBucket>>,
}

pub(in crate::service) fn unavailable(reason: &str) -> LogError {
    LogError::BucketUnavailable { reason: reason.to_owned() }
}

/// The error of a step that would remove the records from the bucket which a log has lost before its oldest segment.
pub(super) fn lost_start_error(log: &LogName, lost: &Range<Offset>) -> LogError {
    let reason = format!(
        "it has lost {} from its disk: restore a backup, or give them up with `proglog truncate --before {} \
         --log {}`",
        offset_range(lost),
        lost.end,
        log.alone()
    );
    LogError::BucketRejected { reason }
}

impl Evicted {
    /// `None` if the log has no evicted records. The catalog has to be read after the first local offset.
    pub(crate) fn of(
        (name, log): (&LogName, LogId),
        first_local: Offset,
        catalog: &Catalog,
        served: Option<&Arc<ServedBucket>>,
    ) -> Option<Evicted> {
        let eviction = catalog.eviction(name);
        if !eviction.has_records() {
            return None;
        }
        let offsets =
            eviction.first_retained(first_local).max(catalog.deleted_to(name))..first_local;
        (!offsets.is_empty()).then(|| Evicted {
            offsets,
            last_timestamp_us: eviction.last_timestamp_us,
            log,
            confirmed: catalog.bucket.as_ref().and_then(|state| state.confirmed),
            loaded: served.and_then(|served| served.manifests.loaded()),
            served: served.cloned(),
        })
    }

    fn served(&self) -> Result<&ServedBucket, LogError> {
        self.served.as_deref().ok_or_else(|| {
            unavailable("the records were evicted, and this server runs without --bucket")
        })
    }

    fn copy(&self) -> Option<&BucketCopy> {
        Some(&self.loaded.as_ref()?.logs.get(&self.log)?.copy)
    }

    /// Finds something in the log's copy. If the manifest in memory doesn't have it, this loads the confirmed one.
    fn find<T>(&self, find: impl FnOnce(&BucketCopy) -> Option<T>) -> Result<Attempt<T>, LogError> {
        if let Some(found) = self.copy().and_then(find) {
            return Ok(Attempt::Done(found));
        }
        self.reload()?
            .map(Attempt::Waiting)
            .ok_or_else(|| unavailable("its manifest lacks these evicted records"))
    }

    /// Begins to load the confirmed manifest, unless that one or a newer one is in memory.
    pub(in crate::service) fn reload(&self) -> Result<Option<PendingDownload>, LogError> {
        let manifests = &self.served()?.manifests;
        let is_newer =
            |id: &ObjectId| self.loaded.as_ref().is_none_or(|loaded| loaded.id.cycle < id.cycle);
        self.confirmed.filter(is_newer).map(|id| manifests.load(id)).transpose()
    }

    /// The pack with an evicted offset.
    pub(in crate::service) fn pack_of(
        &self,
        offset: Offset,
    ) -> Result<Attempt<Arc<PieceFile>>, LogError> {
        let pieces = &self.served()?.pieces;
        self.find(|copy| Some(PieceFile::new(pieces, self.log, copy.pack_of(offset)?)))
    }

    /// The offset after the evicted records of the pack that has this one.
    pub(in crate::service) fn end_of_pack(&self, offset: Offset) -> Option<Offset> {
        Some(self.copy()?.pack_of(offset)?.info.end.min(self.offsets.end))
    }

    /// The first evicted offset of the oldest pack that has a record of this time or a later one, if there is such a
    /// pack.
    pub(in crate::service) fn first_of_time(
        &self,
        timestamp_us: u64,
    ) -> Result<Attempt<Option<Offset>>, LogError> {
        let is_before = |pack: &StoredPack| {
            pack.info.end <= self.offsets.start || pack.info.last_timestamp_us < timestamp_us
        };
        self.find(|copy| {
            let pack = copy.packs.get(copy.packs.partition_point(is_before));
            let first = pack
                .map(|pack| pack.info.base.max(self.offsets.start))
                .filter(|first| *first < self.offsets.end);
            (first.is_some() || copy.packed_to() >= self.offsets.end).then_some(first)
        })
    }
}

//! Shows retention a log's evicted records as its oldest segments, so that one limit covers the bucket and the disk.
//! Retention never waits for the bucket: until the manifest is in memory, it goes by the local segments alone.

use std::ops::Range;

use super::served::ServedBucket;
use crate::log::copies::bucket::{Manifest, PackInfo, StoredPack};
use crate::log::{GapList, LogEntry, LogError, LogId, Offset, SegmentInfo, SegmentSize};
use crate::retention::enforcer::RetainedLog;
use crate::service::backend::{LogTable, ServedLog};

/// The gaps of a served log, on the disk and among its evicted records.
pub(in crate::service) fn gaps_of(table: &dyn LogTable, log: &dyn ServedLog, id: LogId) -> GapList {
    let manifest = table.bucket().and_then(|served| served.manifests.loaded());
    SegmentInfo::gaps_in(&WholeLog::new(log, id, manifest.as_deref()).segments())
}

/// The offsets of a served log, and the gaps among them.
pub(in crate::service) fn offsets_and_gaps(
    table: &dyn LogTable,
    entry: &LogEntry,
) -> Result<(Range<Offset>, GapList), LogError> {
    let log = table.log(entry)?;
    Ok((log.offsets(), gaps_of(table, &*log, entry.id)))
}

/// A log together with the packs of its evicted records.
pub(in crate::service) struct WholeLog<'a> {
    log: &'a dyn ServedLog,
    packs: &'a [StoredPack],
    evicted: Range<Offset>,
}

impl<'a> WholeLog<'a> {
    pub(in crate::service) fn new(
        log: &'a dyn ServedLog,
        id: LogId,
        manifest: Option<&'a Manifest>,
    ) -> WholeLog<'a> {
        let stored = manifest.and_then(|manifest| manifest.logs.get(&id));
        let packs: &[StoredPack] = stored.map_or(&[], |stored| &stored.copy.packs);
        let evicted = log.offsets().start..log.first_local();
        let packs = &packs[packs.partition_point(|pack| pack.info.end <= evicted.start)..];
        let n_evicted = if evicted.is_empty() {
            0
        } else {
            packs.partition_point(|pack| pack.info.base < evicted.end)
        };
        WholeLog { log, packs: &packs[..n_evicted], evicted }
    }

    /// The sizes of the evicted records, followed by those of the `local` segments. No record counts twice, although a
    /// pack may have local records, and a node's first segment evicted ones.
    pub(in crate::service) fn sizes(
        &self,
        local: impl IntoIterator<Item = SegmentSize>,
    ) -> Vec<SegmentSize> {
        let on_disk = self.evicted.end..Offset(u64::MAX);
        let local = local.into_iter().filter_map(|segment| segment.within(&on_disk));
        self.evicted_sizes().chain(local).collect()
    }

    fn pack_holding(&self, offset: Offset) -> Option<&PackInfo> {
        let number = self.packs.partition_point(|pack| pack.info.end <= offset);
        self.packs.get(number).map(|pack| &pack.info)
    }

    fn evicted_sizes(&self) -> impl Iterator<Item = SegmentSize> {
        self.packs.iter().filter_map(|pack| pack.info.size().within(&self.evicted))
    }
}

impl RetainedLog for WholeLog<'_> {
    fn segments(&self) -> Vec<SegmentInfo> {
        let evicted = self.evicted_sizes().map(|pack| SegmentInfo {
            is_gap: self.pack_holding(pack.offsets.start).is_some_and(PackInfo::is_gap),
            ..SegmentInfo::new(pack.offsets, pack.count, 0)
        });
        evicted.chain(self.log.segments()).collect()
    }

    /// An evicted record gets the newest time of its pack.
    fn timestamps(&self, offsets: &[Offset]) -> Result<Vec<Option<u64>>, LogError> {
        let is_local = |offset: &Offset| *offset >= self.evicted.end;
        let local = Vec::from_iter(offsets.iter().copied().filter(is_local));
        let mut local =
            if local.is_empty() { Vec::new() } else { self.log.timestamps(&local)? }.into_iter();
        let of_pack = |offset: &Offset| {
            Some(self.pack_holding(*offset)?.last_timestamp_us).filter(|time| *time > 0)
        };
        let time = |at: &Offset| if is_local(at) { local.next().flatten() } else { of_pack(at) };
        Ok(offsets.iter().map(time).collect())
    }

    fn seal(&self) -> Result<(), LogError> {
        self.log.seal()
    }

    fn truncate_before(&self, offset: Offset) -> Result<Offset, LogError> {
        self.log.truncate_before(offset)
    }
}

/// Seals the active segment of an evicting server's log if it has the size of a pack, or if the leader has evicted
/// some of it. Every node does this, since only whole segments leave a disk.
pub(in crate::service) fn seal_for_eviction(
    served: &ServedBucket,
    entry: &LogEntry,
    log: &dyn ServedLog,
) {
    let is_due = |active: SegmentInfo| {
        active.store_bytes >= served.settings.pack_bytes || active.base_offset < log.first_local()
    };
    if !entry.may_be_compacted() && log.segments().pop().is_some_and(is_due) {
        // The next tick tries again, and appends report why a log can't be written.
        let _ = log.seal_to_pack();
    }
}

//! Retention for all logs of a server, and the holds that limit it.

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::sync::Arc;

use super::backend::{LogTable, ServedLog};
use super::bucket::retention::{WholeLog, seal_for_eviction};
use super::catalog_space::SpaceWarning;
use super::rollback::RollbackWarning;
use crate::log::{Catalog, LogEntry, LogName, Offset, SegmentInfo, held_before};
use crate::service::retention::enforcer::{KeepFrom, RetentionEnforcer, TICK};
use crate::service::{Background, Retention};

/// Starts the thread that removes old segments. `default` is for logs without settings of their own.
pub(crate) fn start_retention(
    table: Arc<dyn LogTable>,
    default: Retention,
    background: &Background,
) -> io::Result<()> {
    let mut enforcers = BTreeMap::<_, (RetentionEnforcer, SizeFloor)>::new();
    let mut space = SpaceWarning::default();
    let mut rollback =
        table.catalog().map(|catalog| RollbackWarning::new(&catalog)).unwrap_or_default();
    background.start("proglog-retain", TICK, move || {
        // Without the catalog, holds are unknown.
        let Ok(catalog) = table.catalog() else { return };
        space.check(&catalog);
        rollback.check(&catalog);
        let manifest = table.bucket().and_then(|served| served.manifests.loaded());
        let evicting = table.bucket().filter(|served| served.settings.local_age.is_some());
        let mut previous = std::mem::take(&mut enforcers);
        for entry in catalog.logs() {
            if let Some(served) = evicting
                && let Ok(log) = table.log(entry)
            {
                seal_for_eviction(served, entry, &*log);
            }
            let retention = default.with(&entry.settings);
            if retention.keeps_all() {
                continue;
            }
            let (mut enforcer, mut floor) = previous.remove(&entry.id).unwrap_or_default();
            // Requests for a log report why it can't be opened.
            if table.enforces_retention()
                && let Ok(log) = table.log(entry)
            {
                let name = Some(entry.name.as_str()).filter(|_| !entry.name.is_default());
                let _named = name.map(|log| tracing::error_span!("retention", log).entered());
                let stored = manifest.as_ref().and_then(|manifest| manifest.logs.get(&entry.id));
                let whole = WholeLog::new(&*log, stored.map_or(&[], |stored| &stored.copy.packs));
                let max_bytes = retention.max_bytes.filter(|_| !whole.has_packs());
                let for_size = floor.keep_from(&*table, (&catalog, entry), &*log, max_bytes);
                enforcer.tick(
                    &whole,
                    retention,
                    KeepFrom { for_size, stable: log.stable_offset() },
                );
            }
            enforcers.insert(entry.id, (enforcer, floor));
        }
    })
}

/// Keeps a limit of size from removing the records of a packed log that would still be in the active segment, had the
/// packer not sealed that early.
#[derive(Default)]
struct SizeFloor {
    /// The last result, since finding it may read the files of a closed log.
    last: Option<(FloorInputs, Offset)>,
    has_warned: bool,
}

/// What the floor of a log depends on.
#[derive(PartialEq)]
struct FloorInputs {
    offsets: Range<Offset>,
    n_bytes: u64,
    segment_bytes: u64,
}

impl SizeFloor {
    /// The offset from which a limit of `max_bytes` must leave the records.
    fn keep_from(
        &mut self,
        table: &dyn LogTable,
        (catalog, entry): (&Catalog, &LogEntry),
        log: &dyn ServedLog,
        max_bytes: Option<u64>,
    ) -> Offset {
        let Some(max_bytes) = max_bytes else { return Offset(u64::MAX) };
        let settings = &entry.settings;
        let segments = log.segments();
        let is_packed = settings.compact
            || catalog.is_compressed(entry, table.compresses())
            || segments.iter().any(SegmentInfo::is_pack);
        if !is_packed {
            return Offset(u64::MAX);
        }
        let size = |segment: &SegmentInfo| segment.store_bytes + segment.index_bytes;
        let n_bytes: u64 = segments.iter().map(size).sum();
        if n_bytes <= max_bytes {
            return Offset(0);
        }
        let segment_bytes = table.segment_bytes(settings);
        let state = FloorInputs { offsets: log.offsets(), n_bytes, segment_bytes };
        if let Some((_, keep_from)) = self.last.as_ref().filter(|(last, _)| *last == state) {
            return *keep_from;
        }
        // Requests for a log report why it can't be read.
        let Ok(keep_from) = log.start_of_newest(segment_bytes) else { return Offset(0) };
        self.last = Some((state, keep_from));
        let kept = segments.iter().filter(|segment| segment.base_offset >= keep_from);
        if kept.map(size).sum::<u64>() > max_bytes && !std::mem::replace(&mut self.has_warned, true)
        {
            tracing::warn!(
                "this log takes more than its --retain-bytes, since a compacted or compressed log keeps the records \
                 of one full segment: lower its --segment-bytes"
            );
        }
        keep_from
    }
}

/// Lowers the offset `before` which segments are removed, for a holding cursor. Warns if it loses records even so.
pub(crate) fn kept_for_hold(
    log: &LogName,
    segments: &[SegmentInfo],
    before: Offset,
    hold: Option<Offset>,
    hold_bytes: u64,
) -> Offset {
    let held = held_before(segments, before, hold, hold_bytes);
    let mut removed = segments.iter().take_while(|segment| segment.next_offset <= held);
    if let Some(hold) = hold.filter(|hold| removed.any(|segment| segment.next_offset > *hold)) {
        let log = log.as_str();
        tracing::warn!(log, %hold, "a holding cursor is more than --hold-bytes behind: records are removed unread");
    }
    held
}

//! Retention for all logs of a server, and the holds that limit it.

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::time::Instant;

use super::backend::{LogTable, ServedLog};
use super::bucket::retention::{WholeLog, seal_for_eviction};
use super::catalog_space::SpaceWarning;
use super::rollback::RollbackWarning;
use crate::log::{Catalog, LogEntry, LogName, Offset, SegmentInfo, SegmentSize, held_before};
use crate::service::audit::{Actor, Event, Summary};
use crate::service::retention::enforcer::{KeepFrom, RetentionEnforcer, TICK};
use crate::service::retention::size::SizeRule;
use crate::service::{Background, Retention};

/// Starts the thread that removes old segments. `default` is for logs without settings of their own.
pub(crate) fn start_retention(
    table: Arc<dyn LogTable>,
    default: Retention,
    background: &Background,
) -> io::Result<()> {
    let mut enforcers = BTreeMap::<_, (RetentionEnforcer, SizeCheck)>::new();
    let mut space = SpaceWarning::default();
    let mut rollback = RollbackWarning::start(Arc::clone(&table));
    let summary = Summary::default();
    background.start("proglog-retain", TICK, move || {
        // Without the catalog, holds are unknown. A part of a change could have a size limit without its floor.
        let Ok(catalog) = table.whole_catalog() else { return };
        space.check(&catalog);
        rollback.check();
        let manifest = table.bucket().and_then(|served| served.manifests.loaded());
        let evicting = table.bucket().filter(|served| served.settings.local_age.is_some());
        let mut previous = std::mem::take(&mut enforcers);
        let mut removed = BTreeMap::<&str, u64>::new();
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
            let (mut enforcer, mut size) = previous.remove(&entry.id).unwrap_or_default();
            // Requests for a log report why it can't be opened.
            if table.enforces_retention()
                && let Ok(log) = table.log(entry)
            {
                let name = Some(entry.name.as_str()).filter(|_| !entry.name.is_default());
                let _named = name.map(|log| tracing::error_span!("retention", log).entered());
                let stored = manifest.as_ref().and_then(|manifest| manifest.logs.get(&entry.id));
                let whole = WholeLog::new(&*log, stored.map_or(&[], |stored| &stored.copy.packs));
                let for_size = retention.max_bytes.map_or(Offset(0), |max_bytes| {
                    let limit = SizeLimit::of(&*table, &catalog, entry, &*log, max_bytes);
                    size.keep_from(limit, &*log, &whole)
                });
                let start = log.offsets().start.max(entry.deleted_to);
                enforcer.tick(
                    &whole,
                    retention,
                    KeepFrom { for_size, stable: log.stable_offset() },
                );
                if enforcer.removed_to > start {
                    *removed.entry(entry.name.topic()).or_default() +=
                        enforcer.removed_to.since(start);
                }
            }
            enforcers.insert(entry.id, (enforcer, size));
        }
        for (topic, n_removed) in removed {
            summary.add(&Actor::default(), Event::records_expired(topic), n_removed);
        }
        summary.log_due(Instant::now());
    })
}

/// The size limit of a log on this server.
#[derive(Clone, Copy)]
struct SizeLimit {
    rule: SizeRule,
    is_packed: bool,
}

impl SizeLimit {
    fn of(
        table: &dyn LogTable,
        catalog: &Catalog,
        entry: &LogEntry,
        log: &dyn ServedLog,
        max_bytes: u64,
    ) -> SizeLimit {
        let is_compressed = catalog.is_compressed(entry, table.compresses());
        let is_packed = is_compressed
            || entry.settings.compact
            || log.segments().iter().any(SegmentInfo::is_pack);
        let mut rule = SizeRule::of(catalog, entry, max_bytes);
        if is_packed {
            rule = rule.packed(table.segment_bytes(&entry.settings), is_compressed);
        }
        SizeLimit { rule, is_packed }
    }
}

/// Applies the size limit of one log.
#[derive(Default)]
struct SizeCheck {
    /// The last result for a packed log, since finding it may read the files of a closed log.
    last: Option<(SizeInputs, Offset)>,
    has_warned: bool,
}

/// What the result for a packed log depends on.
#[derive(PartialEq)]
struct SizeInputs {
    offsets: Range<Offset>,
    n_bytes: u64,
    rule: SizeRule,
}

impl SizeCheck {
    /// The offset below which the limit removes segments.
    fn keep_from(&mut self, limit: SizeLimit, log: &dyn ServedLog, whole: &WholeLog<'_>) -> Offset {
        let SizeLimit { rule, is_packed } = limit;
        let sizes = whole.sizes(log.segments().iter().map(SegmentSize::of_plain));
        let n_bytes = sizes.iter().map(|size| size.n_bytes).sum();
        if !is_packed || n_bytes <= rule.limit_bytes {
            return rule.keep_from(&sizes);
        }
        let inputs = SizeInputs { offsets: log.offsets(), n_bytes, rule };
        if let Some((_, keep_from)) = self.last.as_ref().filter(|(last, _)| *last == inputs) {
            return *keep_from;
        }
        // Requests for a log report why it can't be read.
        let Ok(local) = log.segment_sizes() else { return Offset(0) };
        let sizes = whole.sizes(local);
        let keep_from = rule.keep_from(&sizes);
        self.last = Some((inputs, keep_from));
        if !self.has_warned && rule.is_held_up_by_segment_size(&sizes) {
            self.has_warned = true;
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

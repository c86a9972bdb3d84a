//! Decides which logs get a pack early because a disk is filling up. Only records in packs can be evicted.

use std::collections::{BTreeMap, BTreeSet};

use super::context::Context;
use crate::log::{LogEntry, LogError, LogId, Offset, SegmentInfo};
use crate::service::Logs;
use crate::service::backend::LogTable;

/// An early cycle needs this much on the disk besides what the last one had to leave, since its requests cost money.
const MIN_URGENT_BYTES: u64 = 4 << 20;

/// Which logs get a pack however few their new records are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum EarlyPacks {
    None,
    /// Those that take the most of a disk that is filling up, if they have at least `min_bytes`.
    Largest {
        min_bytes: u64,
    },
    All,
}

/// For each log, an offset up to which its records count.
pub(super) type Ends = BTreeMap<LogId, Offset>;

/// Whether a disk is filling up, so that records are evicted whatever their age.
pub(super) fn is_under_pressure(context: Context<'_>) -> bool {
    let settings = &context.served.settings;
    context.local_age().is_some()
        && context.logs.backend.disk_percent().is_some_and(|it| it >= settings.pressure_percent)
}

/// The logs that get an early pack because of the disks.
pub(super) fn early_packs(context: Context<'_>) -> EarlyPacks {
    if !is_under_pressure(context) {
        EarlyPacks::None
    } else if context.logs.backend.rejects_appends() {
        // Nodes seal at different offsets, so a follower may need only a few more records evicted before it can
        // remove a large segment. Each log needs just one such pack, since no new records arrive.
        EarlyPacks::Largest { min_bytes: 1 }
    } else {
        // If other files fill the disk, each cycle would otherwise upload a tiny pack for each slow log.
        EarlyPacks::Largest { min_bytes: context.served.settings.pack_bytes.div_ceil(256) }
    }
}

/// The least size of records that justifies an early cycle. While appends are rejected, any amount may help.
pub(super) fn min_urgent_bytes(logs: &Logs) -> u64 {
    if logs.backend.rejects_appends() { 1 } else { MIN_URGENT_BYTES }
}

pub(super) fn size(segment: &SegmentInfo) -> u64 {
    segment.store_bytes + segment.index_bytes
}

/// The size on the disk of each log that may be evicted. Only segments with records before the log's entry in `ends`
/// count, or with any records if it has no entry.
pub(super) fn local_sizes(
    table: &dyn LogTable,
    ends: &Ends,
) -> Result<BTreeMap<LogId, u64>, LogError> {
    let of_log = |entry: &LogEntry| {
        let end = ends.get(&entry.id).copied().unwrap_or(Offset(u64::MAX));
        let segments = table.log(entry).ok()?.segments();
        let counted = segments.iter().filter(|it| it.base_offset < it.next_offset.min(end));
        Some((entry.id, counted.map(size).sum()))
    };
    let catalog = table.catalog()?;
    Ok(catalog.logs().filter(|entry| !entry.may_be_compacted()).filter_map(of_log).collect())
}

/// The size on the disk of all logs that may be evicted.
pub(super) fn local_bytes(table: &dyn LogTable) -> Result<u64, LogError> {
    Ok(local_sizes(table, &Ends::new())?.values().sum())
}

/// Returns the logs that get an early pack. If the server `evicts`, this seals them, so that their packs will have
/// whole segments. The largest logs are those of at least the mean size.
pub(super) fn prepare_early_packs(
    table: &dyn LogTable,
    early: EarlyPacks,
    evicts: bool,
) -> Result<BTreeSet<LogId>, LogError> {
    let catalog = table.catalog()?;
    let chosen = match early {
        EarlyPacks::None => return Ok(BTreeSet::new()),
        EarlyPacks::All => BTreeSet::from_iter(catalog.logs().map(|entry| entry.id)),
        EarlyPacks::Largest { min_bytes } => {
            let sizes = local_sizes(table, &Ends::new())?;
            let mean = sizes.values().sum::<u64>() / (sizes.len() as u64).max(1);
            let largest = sizes.into_iter().filter(|(_, n_bytes)| *n_bytes >= mean.max(min_bytes));
            largest.map(|(id, _)| id).collect()
        }
    };

    if !evicts {
        return Ok(chosen);
    }
    for entry in catalog.logs().filter(|it| chosen.contains(&it.id) && !it.may_be_compacted()) {
        if let Ok(log) = table.log(entry)
            && log.segments().last().is_some_and(|it| it.base_offset < it.next_offset)
        {
            // A log that can't be sealed is still uploaded, and its appends report the cause.
            let _ = log.seal_to_pack();
        }
    }
    Ok(chosen)
}

//! Finds out what is in the way of a repair, so that the status names the true reason and the step that removes it.

use std::sync::Arc;

use crate::cluster::logs::frontend::Frontend;
use crate::cluster::runtime::machine::now_us;
use crate::log::node::replica::{AppliedLog, Protection, RepairError};
use crate::log::{Log, LogEntry, LogError, Offset};
use crate::service::{ServiceError, bytes_to_free_for_pack, limit_of_compaction};

/// What keeps a pass from compacting the log up to `limit` now, if anything does.
pub(super) fn find_protection(
    frontend: &Frontend,
    open: &Log,
    entry: &LogEntry,
    limit: Offset,
) -> Result<Option<Protection>, LogError> {
    let state = &frontend.state;
    if limit_of_compaction(open, entry, limit, state.limits.hold_bytes)? < limit {
        let is_young = entry.settings.first_within_lag(open, now_us())? < limit;
        let last = Offset(limit.0 - 1);
        return Ok(Some(if is_young { Protection::MinimumLag } else { Protection::Hold(last) }));
    }
    let is_paused = state.bucket.get().is_some_and(|served| served.is_compaction_paused());
    Ok(is_paused.then_some(Protection::Upload))
}

/// Why the node couldn't catch up with its cluster.
pub(super) fn of_read_index(error: ServiceError) -> RepairError {
    match error.cause() {
        Some(LogError::NoLeader) => RepairError::NoQuorum,
        Some(full @ LogError::DiskFull { .. }) => RepairError::Failed(full.clone()),
        _ => RepairError::NotCurrent,
    }
}

/// Adds what the log's settings and the disk say about a failed repair of the segment that holds `offset`. Blocks.
pub(super) fn explain(
    frontend: &Frontend,
    log: &Arc<AppliedLog>,
    offset: Offset,
    error: RepairError,
) -> RepairError {
    let explained = match &error {
        RepairError::PeersBehind(limit) => why_peers_stay_behind(frontend, log, *limit),
        RepairError::NoSpace(pack_bytes) => space_to_free(frontend, *pack_bytes),
        RepairError::Failed(failure) if failure.is_full_disk() => {
            let segment = log.segments().into_iter().rfind(|it| it.base_offset <= offset);
            space_to_free(frontend, segment.map_or(0, |it| it.store_bytes))
        }
        _ => None,
    };
    explained.unwrap_or(error)
}

/// `None` if the peers' next pass can compact up to `limit`. They have the same settings and holds as this node.
fn why_peers_stay_behind(
    frontend: &Frontend,
    log: &Arc<AppliedLog>,
    limit: Offset,
) -> Option<RepairError> {
    let replica = frontend.member.consensus.replica();
    let catalog = replica.catalog();
    let entry = catalog.find(&log.name, Some(log.id)).ok()?;
    if !entry.settings.compact {
        return Some(RepairError::CompactionOff { topic: log.name.topic_name() });
    }
    let protection = replica.with_log(log, |open| find_protection(frontend, open, entry, limit));
    protection.ok()?.map(RepairError::PeersHeldBack)
}

/// `None` if the disk seems to have the space, as when a quota is in the way.
fn space_to_free(frontend: &Frontend, pack_bytes: u64) -> Option<RepairError> {
    // The size is an estimate, and a pack adds a header to each block.
    let with_margin = pack_bytes.saturating_add(pack_bytes / 16);
    let n_bytes = bytes_to_free_for_pack(&*frontend.table, &frontend.state.config.dir, with_margin);
    (n_bytes > 0).then_some(RepairError::MustFree(n_bytes))
}

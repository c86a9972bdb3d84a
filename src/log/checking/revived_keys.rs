//! Finds segments that may have brought deleted keys back, as an older copy of a segment does.
//!
//! A delete marker is purged only after all segments before it have been compacted beyond it. So a segment that is
//! compacted less far than a later pack's `purged_to` may hold a value whose marker is gone.

use super::finding::{Finding, FindingKind};
use crate::log::catalog::{Checkpoint, OutcomeWatch};
use crate::log::opening::segment_state::SegmentReport;
use crate::log::raft::RaftDir;
use crate::log::segment::pack::Pack;
use crate::log::system::dir::LogDir;
use crate::log::types::{LogError, LogId, Offset};

/// One finding for each such segment. `node` has the directory of the log's node, and the log's id there.
pub(super) fn findings(
    dir: &LogDir,
    segments: &[SegmentReport],
    watch: &mut OutcomeWatch,
    node: Option<&(LogDir, LogId)>,
) -> Result<Vec<Finding>, LogError> {
    let mut suspects = Vec::new();
    let mut purged_to = Offset(0);
    for segment in segments.iter().rev() {
        let clean_to = segment.pack.as_ref().map_or(segment.base(), |head| head.clean_to());
        // Damage may hide a head, and has its own finding.
        if clean_to < purged_to && segment.damage().is_none() {
            suspects.push((segment, purged_to));
        }
        purged_to = segment.pack.as_ref().map_or(purged_to, |head| purged_to.max(head.purged_to));
    }
    if suspects.is_empty() {
        return Ok(Vec::new());
    }

    // No reader gets the records before this offset, so a backup or a node may keep them without their markers.
    let start = watch.deleted_to()?.max(node.and_then(trimmed_to).unwrap_or_default());
    let mut findings = Vec::new();
    for (segment, purged_to) in suspects {
        if segment.next() > start && is_still_behind(dir, segment.base(), purged_to)? {
            let message = format!(
                "delete markers below offset {purged_to} were purged, but {} wasn't compacted that far: it seems to \
                 be an older copy, and deleted keys may be back",
                dir.store_path(segment.base()).display()
            );
            findings.push(Finding::of_whole(FindingKind::RevivedKeys, segment.base(), message));
        }
    }
    Ok(findings)
}

fn trimmed_to((root, id): &(LogDir, LogId)) -> Option<Offset> {
    Some(Checkpoint::load(&RaftDir::of(root)).ok()?.logs.get(id)?.extent.first_local)
}

/// Reads the segment's head again. A writer may have compacted it after it was checked, and purged the markers then.
fn is_still_behind(dir: &LogDir, base: Offset, purged_to: Offset) -> Result<bool, LogError> {
    let path = dir.store_path(base);
    let Some(store) = dir.open_if_there(&path)? else { return Ok(false) };
    let pack = Pack::open(&store, base).map_err(|error| LogError::io("read", &path, error))?;
    Ok(pack.is_none_or(|pack| pack.head.clean_to() < purged_to))
}

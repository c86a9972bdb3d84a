//! Tells an item that a crash has cut short from one that was damaged later.
//!
//! A power cut leaves any of the sectors that were being written. Those that it has lost are missing at the end of the
//! file, or hold zeros.

use super::item;

const SECTOR_BYTES: usize = 512;

/// Whether the end of a journal, from the first invalid item on, is what a crash left of a single write. `position` is
/// where it lies in the file.
pub(in crate::log) fn is_torn(rest: &[u8], position: usize) -> bool {
    // Whatever follows was written after a sync.
    let is_followed = (4..rest.len()).step_by(4).any(|start| item::split(&rest[start..]).is_some());
    !is_followed && (lacks_a_sector(rest, position) || is_cut_short(rest))
}

fn is_cut_short(rest: &[u8]) -> bool {
    let is_short = item::claimed_bytes(rest).is_none_or(|claimed| claimed > rest.len());
    is_short && !item::is_intact_but_for_its_length(rest)
}

fn lacks_a_sector(rest: &[u8], position: usize) -> bool {
    let in_first = position.next_multiple_of(SECTOR_BYTES) - position;
    let (first, others) = rest.split_at(in_first.min(rest.len()));
    let is_lost = |sector: &[u8]| !sector.is_empty() && sector.iter().all(|byte| *byte == 0);
    is_lost(first) || others.chunks(SECTOR_BYTES).any(is_lost)
}

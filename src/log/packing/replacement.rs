//! Checks that a finished pack may take the place of its inputs, just before their files are deleted.

use std::sync::Arc;

use super::new_pack::NewPack;
use crate::log::format::pack::PackHead;
use crate::log::segment::Segment;
use crate::log::types::{LogError, UnsafeRemoval, check_removal};

/// Fails unless the pack has the offsets of its inputs, and says all that they say about removed records.
pub(in crate::log) fn check(inputs: &[Arc<Segment>], pack: &PackHead) -> Result<(), UnsafeRemoval> {
    let end =
        inputs.iter().try_fold(pack.base, |end, input| (input.base == end).then(|| input.next()));
    check_removal(end == Some(pack.end), "their pack has other offsets")?;
    for old in inputs.iter().filter_map(|input| input.pack.as_deref()) {
        // Copies go by these two offsets to tell whether they have the newest value of each key.
        check_removal(pack.compacted_to >= old.compacted_to, "their pack hides a compaction")?;
        check_removal(pack.purged_to >= old.purged_to, "their pack hides purged delete markers")?;
    }
    Ok(())
}

/// Fails unless the new pack has all records of its inputs, except for the `n_removed` that were left out on purpose.
pub(super) fn check_count(
    inputs: &[Arc<Segment>],
    new: &NewPack,
    n_removed: u64,
) -> Result<(), LogError> {
    let n_records = |input: &Arc<Segment>| {
        input.pack.as_ref().map_or(input.next().since(input.base), |head| head.n_records)
    };
    let n_expected: u64 = inputs.iter().map(n_records).sum();
    let n_seen = new.head().n_records + new.writer.n_tombstones + n_removed;
    check_removal(n_seen >= n_expected, "their pack lacks some of them")
        .map_err(|failure| new.rejected(failure))
}

//! Merges the small packs of a copy that gets a pack with each step, as a copy of stored batches does.
//!
//! A merge removes no record. It takes only segments that were never compacted, because compaction merges the others.

use std::ops::Range;
use std::sync::Arc;

use super::new_pack::NewPack;
use super::options::MAX_ACTIVE_BYTES;
use super::replacement;
use crate::log::format::pack::{ONLY_GAPS, PackHead};
use crate::log::segment::Segment;
use crate::log::segment::pack::writer::PackLayout;
use crate::log::system::dir::LogDir;
use crate::log::types::{LogError, Offset};

/// How many small segments a log may end with.
pub(crate) const MAX_SMALL_SEGMENTS: usize = 8;

/// A merge takes an older segment only if that is at most this many times as large as the newer ones together. So a
/// record is rewritten only a few times for each such factor by which the log grows.
const MAX_RATIO: u64 = 4;

/// What a merge does with gaps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::log) enum GapPolicy {
    /// A gap stays a segment of its own, by which retention and counts recognize it.
    Keep,
    /// For a copy of Kafka, which may get a gap for each marker of a transaction.
    Merge,
}

/// Chooses the next segments to merge among the sealed segments of a log.
pub(in crate::log) fn choose(sealed: &[Arc<Segment>], gaps: GapPolicy) -> Option<&[Arc<Segment>]> {
    let small_bytes = |segment: &Arc<Segment>| {
        if segment.is_gap() && gaps == GapPolicy::Keep {
            return None;
        }
        let n_bytes = segment.frame_bytes().max(segment.extent().end);
        (segment.compacted_to() <= ONLY_GAPS && n_bytes <= MAX_ACTIVE_BYTES / 2).then_some(n_bytes)
    };
    sealed.get(choose_by_size(&Vec::from_iter(sealed.iter().map(small_bytes)))?)
}

/// `sizes` has the size of each small segment, and `None` for the others.
fn choose_by_size(sizes: &[Option<u64>]) -> Option<Range<usize>> {
    let mut end = 0;
    sizes.chunk_by(|one, next| one.is_some() && next.is_some()).find_map(|run| {
        end += run.len();
        // Only the run at the log's end can still grow, so any other is merged as far as it fits.
        let (max_segments, max_ratio) =
            if end == sizes.len() { (MAX_SMALL_SEGMENTS, MAX_RATIO) } else { (1, u64::MAX) };
        (run.len() > max_segments).then(|| end - count_newest(run, max_ratio)..end)
    })
}

/// How many of the newest segments of a run become one pack: at least two.
fn count_newest(run: &[Option<u64>], max_ratio: u64) -> usize {
    let mut n_bytes = 0_u64;
    let taken = run.iter().rev().flatten().enumerate().take_while(|(n_taken, size)| {
        let is_similar = **size <= n_bytes.saturating_mul(max_ratio);
        n_bytes += **size;
        *n_taken < 2 || (is_similar && n_bytes <= MAX_ACTIVE_BYTES)
    });
    taken.count()
}

/// Writes all records of adjacent segments into a new pack. It is compressed if one of them is.
pub(in crate::log) fn write(
    dir: &LogDir,
    inputs: &[Arc<Segment>],
    layout: PackLayout,
    written_us: u64,
) -> Result<NewPack, LogError> {
    let heads = || inputs.iter().filter_map(|input| input.pack.as_deref());
    let head = PackHead {
        is_compressed: heads().any(|head| head.is_compressed),
        base: inputs.first().map(|first| first.base).unwrap_or_default(),
        written_us,
        compacted_to: heads().map(|head| head.compacted_to).max().unwrap_or_default(),
        ..PackHead::default()
    };
    let mut new = NewPack::create(dir, head, layout)?;

    for input in inputs {
        new.note_time(input.pack.as_ref().map_or(0, |old| old.first_timestamp_us));
        new.put_segment(input, Offset(0))?;
    }

    replacement::check_count(inputs, &new, 0)?;
    Ok(new)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Adds segments of these sizes one by one, and merges after each. Returns the most small segments that the log
    /// has had, and how often each byte was rewritten on average.
    fn follow(steps: impl Iterator<Item = u64>) -> (usize, u64) {
        let mut sizes: Vec<u64> = Vec::new();
        let small = |sizes: &[u64]| {
            Vec::from_iter(
                sizes.iter().map(|it| Some(*it).filter(|it| *it <= MAX_ACTIVE_BYTES / 2)),
            )
        };
        let mut max_small = 0;
        let mut rewritten_bytes = 0;
        for step in steps {
            sizes.push(step);
            while let Some(inputs) = choose_by_size(&small(&sizes)) {
                let n_bytes = sizes[inputs.clone()].iter().sum();
                assert!(n_bytes <= MAX_ACTIVE_BYTES);
                rewritten_bytes += n_bytes;
                sizes.splice(inputs, [n_bytes]);
            }
            max_small = max_small.max(small(&sizes).iter().flatten().count());
        }
        (max_small, rewritten_bytes / sizes.iter().sum::<u64>())
    }

    #[test]
    fn an_hour_of_steps_leaves_few_small_packs_and_rewrites_each_byte_a_few_times() {
        let rules: [fn(u64) -> u64; 5] = [
            |_| 400,
            |_| 100_000,
            |step| 400 + step * step % 9_973,
            |step| 7_600 - step,
            |step| if step % 1_000 == 999 { 5_000_000 } else { 400 },
        ];
        for (number, rule) in rules.into_iter().enumerate() {
            let (max_small, n_rewrites) = follow((0..7_200).map(rule));
            assert!(max_small <= 10 && n_rewrites <= 15, "{number}: {max_small} {n_rewrites}");
        }
    }

    #[test]
    fn small_packs_before_a_large_one_become_one() {
        assert_eq!(choose_by_size(&[None, Some(9_000), Some(90), Some(1), None]), Some(1..4));
        assert_eq!(choose_by_size(&[None, Some(1), None, None, Some(1), Some(1)]), None);
    }
}

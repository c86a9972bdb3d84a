//! The segments of a log in order, as a list of shared chunks.
//!
//! Readers keep the list that they have loaded, so a roll can't change it but makes a new one. A
//! log may have 100,000 segments, and copying a reference to each would soon cost more than the
//! rest of the roll. A new list shares all chunks with the old one except those that changed.
//!
//! Invariant: no chunk is empty.

use std::sync::Arc;

use crate::log::segment::Segment;
use crate::log::types::{GapList, Offset};

/// The most segments in a chunk. A change to a list of 100,000 then copies 400 references to
/// chunks, and one chunk.
const MAX_CHUNK_SEGMENTS: usize = 256;

/// All segments of a log in order. The last one may take appends.
#[derive(Clone, Debug, Default)]
pub(in crate::log) struct SegmentList {
    chunks: Vec<Arc<Vec<Arc<Segment>>>>,
}

impl From<Vec<Arc<Segment>>> for SegmentList {
    fn from(segments: Vec<Arc<Segment>>) -> Self {
        let chunks = segments.chunks(MAX_CHUNK_SEGMENTS);
        SegmentList { chunks: chunks.map(|chunk| Arc::new(chunk.to_vec())).collect() }
    }
}

impl SegmentList {
    pub(in crate::log) fn iter(&self) -> impl Iterator<Item = &Arc<Segment>> {
        self.chunks.iter().flat_map(|chunk| chunk.iter())
    }

    /// All segments but the gaps. Rules about records, their sizes and their compaction go by these.
    pub(in crate::log) fn without_gaps(&self) -> impl Iterator<Item = &Arc<Segment>> {
        self.iter().filter(|segment| !segment.is_gap())
    }

    pub(in crate::log) fn gaps(&self) -> GapList {
        self.iter().filter(|segment| segment.is_gap()).map(|gap| gap.base..gap.next()).collect()
    }

    pub(in crate::log) fn first(&self) -> Option<&Arc<Segment>> {
        self.chunks.first()?.first()
    }

    pub(in crate::log) fn last(&self) -> Option<&Arc<Segment>> {
        self.chunks.last()?.last()
    }

    /// The last segment for which `is_before` holds, and the one after it. `is_before` has to hold
    /// for a number of segments at the start of the list, and for none after them.
    pub(in crate::log) fn around(
        &self,
        is_before: impl Fn(&Arc<Segment>) -> bool,
    ) -> (Option<&Arc<Segment>>, Option<&Arc<Segment>>) {
        let n_chunks = self.chunks.partition_point(|chunk| chunk.first().is_some_and(&is_before));
        let after_chunk = self.chunks.get(n_chunks).and_then(|chunk| chunk.first());
        let Some(chunk) = n_chunks.checked_sub(1).and_then(|last| self.chunks.get(last)) else {
            return (None, after_chunk);
        };
        // `is_before` has just held for the first segment of the chunk. That counts even if `is_before` looks for
        // files, and now returns something else.
        let n_before = chunk.partition_point(&is_before).max(1);
        (chunk.get(n_before - 1), chunk.get(n_before).or(after_chunk))
    }

    /// The segment that holds `offset`.
    pub(in crate::log) fn holding(&self, offset: Offset) -> Option<&Arc<Segment>> {
        let (segment, _) = self.around(|segment| segment.first_visible <= offset);
        segment.filter(|segment| offset < segment.next())
    }

    /// The list with a pack in place of the segments that it covers.
    pub(in crate::log) fn with_pack(&self, pack: Arc<Segment>) -> SegmentList {
        let before = self.iter().take_while(|segment| segment.base < pack.base);
        let after = self.iter().skip_while(|segment| segment.base < pack.next());
        Vec::from_iter(before.chain([&pack]).chain(after).cloned()).into()
    }

    /// No record is superseded by one below this offset. The greatest offset if there is no record.
    pub(in crate::log) fn clean_to(&self) -> Offset {
        self.clean_to_from(Offset(0))
    }

    /// Like `clean_to`, without the segments that lie wholly below `start`.
    pub(in crate::log) fn clean_to_from(&self, start: Offset) -> Offset {
        let clean_to = |segment: &Arc<Segment>| match &segment.pack {
            Some(head) => Some(head.clean_to()),
            None => Some(segment.base).filter(|base| *base < segment.next()),
        };
        let kept = self.iter().filter(|segment| segment.next() > start);
        kept.filter_map(clean_to).min().unwrap_or(Offset(u64::MAX))
    }

    /// Records may have been removed for successors below this offset.
    pub(in crate::log) fn compacted_to(&self) -> Offset {
        self.without_gaps().map(|segment| segment.compacted_to()).max().unwrap_or_default()
    }

    pub(in crate::log) fn push(&mut self, segment: Arc<Segment>) {
        match self.chunks.last_mut().filter(|chunk| chunk.len() < MAX_CHUNK_SEGMENTS) {
            Some(chunk) => Arc::make_mut(chunk).push(segment),
            None => self.chunks.push(Arc::new(vec![segment])),
        }
    }

    pub(in crate::log) fn pop(&mut self) -> Option<Arc<Segment>> {
        let chunk = Arc::make_mut(self.chunks.last_mut()?);
        let segment = chunk.pop();
        if chunk.is_empty() {
            self.chunks.pop();
        }
        segment
    }

    /// Removes the first `n_segments`.
    pub(in crate::log) fn remove_first(&mut self, mut n_segments: usize) {
        while let Some(chunk) = self.chunks.first_mut().filter(|_| n_segments > 0) {
            if n_segments < chunk.len() {
                Arc::make_mut(chunk).drain(..n_segments);
                return;
            }
            n_segments -= chunk.len();
            self.chunks.remove(0);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::segment::{Lookup, SegmentExtent};
    use crate::log::system::dir::LogDir;
    use crate::log::system::fs::OsFileSystem;

    fn segments(bases: std::ops::Range<u64>) -> Vec<Arc<Segment>> {
        let dir = Arc::new(LogDir { fs: Arc::new(OsFileSystem), path: "none".into() });
        let sealed = |base| {
            let visible = SegmentExtent { n_records: 1, end: 1 };
            Arc::new(Segment::sealed(Offset(base), Arc::clone(&dir), Lookup::Read, visible))
        };
        bases.map(sealed).collect()
    }

    fn bases(list: &SegmentList) -> Vec<u64> {
        list.iter().map(|segment| segment.base.0).collect()
    }

    #[test]
    fn a_changed_list_leaves_the_one_before_as_it_was() {
        let before = SegmentList::from(segments(0..600));
        let mut list = before.clone();
        segments(600..1200).into_iter().for_each(|segment| list.push(segment));
        list.remove_first(300);
        for base in (1000..1200).rev() {
            assert_eq!(list.pop().map(|segment| segment.base), Some(Offset(base)));
        }
        assert_eq!(bases(&list), (300..1000).collect::<Vec<_>>());
        assert_eq!(bases(&before), (0..600).collect::<Vec<_>>());
        list.remove_first(700);
        assert!(list.pop().is_none() && list.first().is_none());
    }

    #[test]
    fn the_segments_around_a_place_are_found_in_all_chunks() {
        let mut list = SegmentList::from(segments(0..1000));
        list.remove_first(100);
        for place in 100..=1000 {
            let (before, after) = list.around(|segment| segment.base < Offset(place));
            assert_eq!(before.map(|segment| segment.base.0), (place > 100).then(|| place - 1));
            assert_eq!(after.map(|segment| segment.base.0), (place < 1000).then_some(place));
        }
    }
}

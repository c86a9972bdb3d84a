//! The merge of a live log with its backup.

use std::ops::Range;

use super::*;
use crate::log::copies::restore::VerifiedChunk;
use crate::log::copies::restore::chunk::UNSYNCED;
use crate::log::format::frame::Stamp;
use crate::log::format::record::NewRecord;

/// A part whose records at these offsets have this value.
fn part(range: Range<u64>, offsets: &[u64], value: &[u8]) -> Part {
    let mut frames = Vec::new();
    for offset in offsets.iter().copied().map(Offset) {
        let stamp = Stamp { offset, timestamp_us: Some(1), unsynced: UNSYNCED, ..Stamp::default() };
        frame::encode(&mut frames, &NewRecord::new(value), &stamp);
    }
    (ChunkHead::gap(Offset(range.start)..Offset(range.end)), frames)
}

fn offsets(merged: &Merged) -> Vec<u64> {
    VerifiedChunk::new(merged.head, merged.frames.clone())
        .expect("a server would accept the chunk");
    records(&merged.frames).map(|(record, _)| record.offset.0).collect()
}

#[test]
fn a_merge_has_each_record_of_either_side_once() {
    let of_bits = |bits: u64| Vec::from_iter((0_u64..4).filter(|offset| (bits >> offset) & 1 == 1));
    for (live, backup) in (0..16).flat_map(|live| (0..16).map(move |backup| (live, backup))) {
        let merged = merge(&part(0..4, &of_bits(live), b"a"), &part(0..4, &of_bits(backup), b"a"));
        assert_eq!((offsets(&merged), merged.head.end), (of_bits(live | backup), Offset(4)));
        assert_eq!(merged.n_filled, u64::from((backup & !live).count_ones()));
    }
}

#[test]
fn a_merge_ends_where_either_side_does_or_where_it_is_full() {
    let [short, long] = [part(0..2, &[0], b"a"), part(0..9, &[1, 2, 8], b"a")];
    for merged in [merge(&short, &long), merge(&long, &short)] {
        assert_eq!((offsets(&merged), merged.head.end), (vec![0, 1], Offset(2)));
    }
    let large = vec![0; MAX_CHUNK_BYTES as usize * 2 / 3];
    let merged = merge(&part(0..9, &[5], &large), &part(0..9, &[1], &large));
    assert_eq!((offsets(&merged), merged.head.end), (vec![1], Offset(5)));
}

#[test]
fn a_merge_reports_another_record_at_the_same_offset() {
    let merged = merge(&part(0..3, &[0, 2], b"live"), &part(0..3, &[1, 2], b"backup"));
    assert_eq!(merged.differs_at, Some(Offset(2)));
}

#[test]
fn an_offset_stays_lost_only_if_the_other_side_lacks_it() {
    let mut lost = part(0..2, &[], b"");
    lost.0.n_lost = 2;
    let filled = merge(&lost, &part(0..2, &[0, 1], b"a"));
    assert_eq!((offsets(&filled), filled.head.n_lost), (vec![0, 1], 0));
    assert_eq!(merge(&lost, &part(0..2, &[], b"")).head.n_lost, 2);
}

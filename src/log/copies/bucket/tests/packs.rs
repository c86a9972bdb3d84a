//! A pack of a bucket yields its own records or an error, whatever its bytes are.

use std::path::Path;
use std::sync::Arc;

use crate::log::copies::bucket::testing::{TIME_US, frames, pack, pack_of_frames};
use crate::log::copies::bucket::{PackBuilder, PackInfo, PackReader};
use crate::log::format::frame::{self, BatchFields, Stamp};
use crate::log::format::pack::{HEAD_BYTES, PackHead};
use crate::log::{Frames, LogError, LogReader, NewRecord, Offset, Verdict, verify};

const PATH: &str = "s3://backups/pack";
const VALUES: [&[u8]; 2] = [b"first", b"second"];

/// The frames of a whole pack.
fn read(info: &PackInfo, bytes: &[u8]) -> Result<Vec<u8>, LogError> {
    let mut read = Vec::new();
    let reader = PackReader::open(PATH.into(), info, Arc::new(bytes.to_vec()))?;
    reader.for_each(Offset(0)..Offset(u64::MAX), |frames| {
        read.extend(frames.bytes);
        Ok(())
    })?;
    Ok(read)
}

fn is_corrupt(read: &Result<Vec<u8>, LogError>) -> bool {
    matches!(read, Err(LogError::Corrupt(corruption)) if corruption.path == Path::new(PATH))
}

/// The frame of one record in a batch.
fn frame_with(offset: u64, batch: BatchFields) -> Frames {
    let timestamp_us = Some(TIME_US);
    let stamp = Stamp { offset: Offset(offset), timestamp_us, batch, ..Stamp::default() };
    let mut bytes = Vec::new();
    frame::encode(&mut bytes, &NewRecord::new(b"value"), &stamp);
    Frames { bytes, next: Offset(offset + 1), ..Frames::default() }
}

#[test]
fn a_flipped_bit_in_a_block_is_damage_and_elsewhere_costs_no_record() {
    let (info, mut bytes) = pack(10, &VALUES);
    let head = PackHead::decode(&bytes[..HEAD_BYTES as usize]).unwrap();
    let written = frames(10, &VALUES, TIME_US).bytes;
    for bit in 0..8 * bytes.len() {
        bytes[bit / 8] ^= 1 << (bit % 8);
        let read = read(&info, &bytes);
        if (HEAD_BYTES..head.table_position).contains(&(bit as u64 / 8)) {
            assert!(is_corrupt(&read), "bit {bit}: {read:?}");
        } else {
            assert_eq!(read.unwrap(), written, "bit {bit}");
        }
        bytes[bit / 8] ^= 1 << (bit % 8);
    }
}

#[test]
fn a_pack_that_is_cut_short_or_continued_is_corrupt() {
    let (info, bytes) = pack(10, &VALUES);
    for n_bytes in 0..bytes.len() {
        assert!(is_corrupt(&read(&info, &bytes[..n_bytes])), "{n_bytes} bytes pass");
    }
    assert!(is_corrupt(&read(&info, &bytes.repeat(2))));
}

/// A pack doesn't name its log. The packs of two logs are told apart by their sizes and timestamps.
#[test]
fn a_pack_of_another_range_size_or_time_is_rejected() {
    let (info, _) = pack(10, &VALUES);
    let others = [
        pack_of_frames(11, &frames(11, &VALUES, TIME_US - 1)),
        pack(10, &VALUES[..1]),
        pack(10, &[b"first", b"second!"]),
        pack_of_frames(10, &frames(10, &VALUES, TIME_US + 1)),
    ];
    for (other, bytes) in others {
        assert!(is_corrupt(&read(&info, &bytes)), "ANOTHER PACK is accepted: {other:?}");
        read(&other, &bytes).unwrap();
    }
}

#[test]
fn a_pack_is_a_log_beside_an_index_of_zeros() {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("10.store"), pack(10, &VALUES).1).unwrap();
    std::fs::write(dir.path().join("10.index"), [0; 12]).unwrap();
    assert_eq!(LogReader::open(dir.path()).unwrap().read(Offset(11)).unwrap().value, b"second");
    assert_eq!(verify(dir.path(), &|_| ()).unwrap().verdict(), Verdict::Sound);
}

#[test]
fn a_pack_has_no_raft_index() {
    let replicated = frame_with(0, BatchFields { has_more: false, raft_index: 77 });
    assert_eq!(
        pack_of_frames(0, &replicated),
        pack_of_frames(0, &frame_with(0, BatchFields::default()))
    );
}

#[test]
fn a_full_pack_still_takes_the_rest_of_a_batch() {
    let mut builder = PackBuilder::new(Offset(0), Default::default(), TIME_US);
    for (offset, has_more) in [(0, true), (1, false)] {
        let frames = frame_with(offset, BatchFields { has_more, raft_index: 0 });
        assert!(builder.has_room_for(&frames, 1));
        builder.add(&frames).unwrap();
    }
    let next = frame_with(2, BatchFields::default());
    assert!(!builder.has_room_for(&next, 1));
    assert!(builder.has_room_for(&next, 1000));
}

#[test]
fn a_damaged_frame_never_gets_into_a_pack() {
    let mut frames = frames(0, &VALUES, TIME_US);
    frames.bytes[12] ^= 1;
    assert!(PackBuilder::new(Offset(0), Default::default(), TIME_US).add(&frames).is_err());
}

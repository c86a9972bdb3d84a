//! Columns give back the frames that they were made of, and nothing else.

use super::*;
use crate::log::format::frame::BatchFields;
use crate::log::format::headers::Header;
use crate::log::format::pack::BlockKind;
use crate::log::format::producer::ProducerStamp;
use crate::log::format::record::NewRecord;

fn header_of(frames: &[u8], n_records: u64) -> BlockHeader {
    BlockHeader {
        kind: BlockKind::Columns,
        position: 0,
        offsets: Offset(0)..Offset(u64::MAX),
        n_records,
        decoded_bytes: frames.len() as u64,
        timestamp_us: 0,
    }
}

fn decode(header: &BlockHeader, data: &[u8]) -> Result<Vec<u8>, CorruptReason> {
    Columns::parse(header, data)?.frames()
}

fn frame_of(record: &NewRecord<'_>, stamp: &Stamp) -> Vec<u8> {
    let mut bytes = Vec::new();
    frame::encode(&mut bytes, record, stamp);
    bytes
}

fn stamp_at(offset: u64) -> Stamp {
    Stamp { offset: Offset(offset), timestamp_us: Some(1_000 + offset), ..Stamp::default() }
}

fn lines(values: &[&str]) -> Vec<u8> {
    let frame = |(offset, value): (u64, &&str)| {
        frame_of(&NewRecord::new(value.as_bytes()), &stamp_at(offset))
    };
    (0..).zip(values).flat_map(frame).collect()
}

/// A number that is often 0, and otherwise has any length.
fn any_number(random: &mut fastrand::Rng) -> u64 {
    if random.bool() { 0 } else { random.u64(..) >> random.u32(..64) }
}

/// A frame in which each field may be present, and needn't follow from the frame before it.
fn any_frame(random: &mut fastrand::Rng, alphabet: &[u8]) -> Vec<u8> {
    let mut any_bytes = |max_bytes: usize| {
        let n_bytes = random.usize(..max_bytes);
        Vec::from_iter((0..n_bytes).map(|_| alphabet[random.usize(..alphabet.len())]))
    };
    let value = any_bytes(200);
    let key = any_bytes(3);
    let headers = [Header { name: "trace".into(), value: any_bytes(9) }];
    let record = match random.u8(..10) {
        0 => NewRecord { record_type: TYPE_LOST, ..NewRecord::default() },
        1 => NewRecord::default(),
        _ => NewRecord {
            key: random.bool().then_some(&key[..]),
            headers: &headers[..random.usize(..2)],
            record_type: random.u32(..3),
            ..NewRecord::new(&value)
        },
    };
    let is_tombstone = record.record_type == TYPE_LOST;
    let producer = ProducerStamp::from_fields(&[7; 18], random.u64(..3));
    let stamp = Stamp {
        offset: Offset(any_number(random)),
        term: any_number(random),
        timestamp_us: Some(any_number(random)),
        unsynced: [0, 1, 2, u32::MAX][random.usize(..4)],
        batch: BatchFields { has_more: random.bool(), raft_index: any_number(random) },
        producer: if random.bool() { producer } else { None },
        transaction: any_number(random),
        created_ms: (!is_tombstone && random.bool()).then_some(17),
    };
    frame_of(&record, &stamp)
}

#[test]
fn any_frames_come_back_byte_for_byte() {
    let mut random = fastrand::Rng::with_seed(1);
    for alphabet in [&b"ab"[..], b"ab\n", b"\n", b"\0\x7d\x70\xff"].repeat(25) {
        let frames = Vec::from_iter((0..20).flat_map(|_| any_frame(&mut random, alphabet)));
        let data = encode(&frames, Effort::Usual).expect("columns");
        assert!(decode(&header_of(&frames, 20), &data) == Ok(frames));
    }
}

#[test]
fn a_visit_decodes_only_the_wanted_records() {
    let frames = lines(&["one", "two\nlines", "", "four"]);
    let header = header_of(&frames, 4);
    let data = encode(&frames, Effort::Usual).expect("columns");
    let columns = Columns::parse(&header, &data).expect("two parts");
    let values = columns.values().expect("the values");
    let mut found = Vec::new();
    let visited = columns.visit(
        &values,
        |line| values[line].contains(&b'n'),
        |record| {
            found.push((record.offset.0, record.timestamp_us, record.value.to_vec()));
            true
        },
    );
    assert_eq!(visited, Ok(()));
    assert_eq!(
        found,
        [(0, Some(1_000), b"one".to_vec()), (1, Some(1_001), b"two\nlines".to_vec())]
    );
}

#[test]
fn the_values_are_lines() {
    let frames = lines(&["one", "", "two\nlines", "\n"]);
    let header = header_of(&frames, 4);
    let data = encode(&frames, Effort::Usual).expect("columns");
    let columns = Columns::parse(&header, &data).expect("two parts");
    assert_eq!(columns.values().as_deref(), Ok(&b"one\n\ntwo\nlines\n\n\n"[..]));
    assert!(columns.are_ordinary);
}

#[test]
fn a_tombstone_and_a_transaction_are_not_ordinary() {
    let tombstone = NewRecord { record_type: TYPE_LOST, ..NewRecord::default() };
    for special in [
        frame_of(&tombstone, &stamp_at(1)),
        frame_of(&NewRecord::new(b"open"), &Stamp { transaction: 5, ..stamp_at(1) }),
    ] {
        let frames = [lines(&["one"]), special].concat();
        let header = header_of(&frames, 2);
        let data = encode(&frames, Effort::Usual).expect("columns");
        assert!(!Columns::parse(&header, &data).expect("two parts").are_ordinary);
    }
}

#[test]
fn frames_of_the_go_original_get_no_columns() {
    let without_time =
        frame_of(&NewRecord::new(b"go"), &Stamp { timestamp_us: None, ..stamp_at(1) });
    let without_checksum = b"\0\0\0\0\0\0\0\x06\x0a\x02go\x10\x01".to_vec();
    for foreign in [without_time, without_checksum] {
        assert!(frame::decode(&foreign).is_ok());
        assert_eq!(encode(&[lines(&["one"]), foreign].concat(), Effort::Usual), None);
    }
}

/// The checksums inside of the data are a second line of defence, against a bit that flips before the block gets its
/// own checksum. zstd ignores a few bits of its frames, and only the block's reader can judge the first byte.
#[test]
fn each_flipped_bit_is_found_and_none_gives_other_records() {
    let frames = lines(&["order 1 was paid", "order 2 was paid", "order 3\nwas returned"]);
    let header = header_of(&frames, 3);
    let data = encode(&frames, Effort::Usual).expect("columns");
    let values = Columns::parse(&header, &data).and_then(|it| it.values());
    let flips = |intact: Vec<u8>| {
        (0..intact.len() * 8).map(move |bit| {
            let mut bytes = intact.clone();
            bytes[bit / 8] ^= 1 << (bit % 8);
            (bit, bytes)
        })
    };

    for (bit, block) in flips(header.encode(&data)) {
        assert!(BlockHeader::decode(&block).is_err(), "bit {bit}");
    }
    for (bit, data) in flips(data) {
        let found = decode(&header, &data);
        assert!(found.is_err() || found.as_ref() == Ok(&frames), "bit {bit}");
        let found = Columns::parse(&header, &data).and_then(|it| it.values());
        assert!(found.is_err() || found == values, "bit {bit}");
    }
}

#[test]
fn a_record_that_has_changed_since_its_append_is_found() {
    let mut frames = lines(&["one", "two"]);
    frames[10] ^= 1;
    let decoded = decode(&header_of(&frames, 2), &encode(&frames, Effort::Usual).expect("columns"));
    assert!(matches!(decoded, Err(CorruptReason::Checksum { .. })), "{decoded:?}");
}

#[test]
fn a_header_with_other_counts_is_rejected() {
    let frames = lines(&["one", "two", "three"]);
    let data = encode(&frames, Effort::Usual).expect("columns");
    let right = header_of(&frames, 3);
    for n_records in [0, 2, 4, u64::MAX] {
        assert_eq!(decode(&BlockHeader { n_records, ..right.clone() }, &data), Err(MALFORMED));
    }
    for decoded_bytes in [0, right.decoded_bytes - 1, right.decoded_bytes + 1] {
        assert_eq!(decode(&BlockHeader { decoded_bytes, ..right.clone() }, &data), Err(MALFORMED));
    }
}

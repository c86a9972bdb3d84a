//! Frames: the documented bytes, rejected encodings, and every flipped bit.

use proptest::prelude::*;

use super::decode::parse;
use super::*;
use crate::log::format::headers::Header;
use crate::log::format::producer::ProducerStamp;
use crate::log::format::record::NewRecord;
use crate::log::types::{CorruptReason, Offset};

fn stamp(offset: u64) -> Stamp {
    let timestamp_us = Some(1_700_000_000_000_000);
    Stamp { offset: Offset(offset), timestamp_us, ..Stamp::default() }
}

fn encoded(record: &NewRecord<'_>, stamp: &Stamp) -> Vec<u8> {
    let mut buffer = Vec::new();
    encode(&mut buffer, record, stamp);
    buffer
}

/// A frame as the Go original writes it: fields 1 to 4, no checksum.
fn go_frame(payload: &[u8]) -> Vec<u8> {
    let mut frame = (payload.len() as u64).to_be_bytes().to_vec();
    frame.extend_from_slice(payload);
    frame
}

#[test]
fn a_frame_has_the_documented_bytes() {
    let record = NewRecord { key: Some(b"k"), ..NewRecord::new(b"hi") };
    let frame = encoded(&record, &Stamp { timestamp_us: Some(0x0102), ..stamp(300) });
    let mut expected = vec![0, 0, 0, 0, 0, 0, 0, 24];
    expected.extend_from_slice(b"\x0A\x02hi\x10\xAC\x02\x29\x02\x01\0\0\0\0\0\0\x3A\x01k\x7D");
    let checksum = crc32c::crc32c(&expected);
    expected.extend_from_slice(&checksum.to_le_bytes());
    assert_eq!(frame, expected);
}

#[test]
fn frames_of_the_go_original_are_read() {
    let record = decode(&go_frame(b"\x0A\x03abc\x10\x07\x18\x02\x20\x05")).map(|r| r.to_record());
    let record = record.expect("a record");
    assert_eq!(record.value, b"abc");
    assert_eq!((record.offset, record.term, record.record_type), (Offset(7), 2, 5));
    assert_eq!(record.timestamp_us, None);
    assert!(decode(&go_frame(b"")).is_ok_and(|record| record.offset == Offset(0)));
}

#[test]
fn anything_not_canonical_is_rejected() {
    let cases: [(&str, &[u8]); 15] = [
        ("unknown field", b"\x6A\x01a"),
        ("batch without checksum", b"\x48\x01"),
        ("Raft index without checksum", b"\x50\x07"),
        ("wrong wire type", b"\x08\x01"),
        ("field twice", b"\x10\x01\x10\x02"),
        ("out of order", b"\x10\x01\x0A\x01a"),
        ("zero written out", b"\x10\x00"),
        ("empty value written out", b"\x0A\x00"),
        ("overlong number", b"\x10\x81\x00"),
        ("number over 64 bits", b"\x10\xFF\xFF\xFF\xFF\xFF\xFF\xFF\xFF\xFF\x02"),
        ("type over 32 bits", b"\x20\xFF\xFF\xFF\xFF\x1F"),
        ("value past the end", b"\x0A\x05abc"),
        ("timestamp without checksum", b"\x29\0\0\0\0\0\0\0\0"),
        ("key without checksum", b"\x3A\x01k"),
        ("value of a tombstone", b"\x0A\x01v\x20\xD4\xA6\xBD\xE2\x04"),
    ];
    for (name, payload) in cases {
        assert!(decode(&go_frame(payload)).is_err(), "{name} was accepted");
    }
}

/// A frame with this payload and the right checksum.
fn sealed(payload: &[u8]) -> Vec<u8> {
    let mut frame = (payload.len() as u64 + 5).to_be_bytes().to_vec();
    frame.extend_from_slice(payload);
    frame.push(TAG_CRC);
    let checksum = crc32c::crc32c(&frame);
    frame.extend_from_slice(&checksum.to_le_bytes());
    frame
}

#[test]
fn the_fields_of_a_batch_have_the_documented_bytes() {
    let batch = BatchFields { has_more: true, raft_index: 300 };
    let record = NewRecord { key: Some(b"k"), ..NewRecord::new(b"hi") };
    let frame = encoded(&record, &Stamp { batch, timestamp_us: None, ..stamp(7) });
    assert_eq!(frame, sealed(b"\x0A\x02hi\x10\x07\x3A\x01k\x48\x01\x50\xAC\x02"));
    // A producer's number and sequence, which no version writes yet. The first sequence is 0, and left out.
    for producer in [&b"\x5A\x03abc\x60\x09"[..], b"\x5A\x03abc"] {
        let frame = sealed(&[b"\x10\x07\x50\x05", producer].concat());
        let record = decode(&frame).expect("a record");
        let batch = record.batch();
        assert_eq!(batch, BatchFields { has_more: false, raft_index: 5 });
    }
}

#[test]
fn the_number_of_a_transaction_is_the_last_field_before_the_checksum() {
    let batch = BatchFields { has_more: true, raft_index: 0 };
    let stamp = Stamp { batch, transaction: 300, timestamp_us: None, ..stamp(7) };
    let frame = encoded(&NewRecord::new(b"hi"), &stamp);
    assert_eq!(frame, sealed(b"\x0A\x02hi\x10\x07\x48\x01\x70\xAC\x02"));
    for fields in
        [&b"\x48\x01\x70\x00"[..], b"\x70\x81\x00", b"\x70\x01\x48\x01", b"\x70\x01\x70\x01"]
    {
        assert!(matches!(decode(&sealed(fields)), Err(CorruptReason::Malformed(_))), "{fields:?}");
    }
    assert_eq!(decode(&go_frame(b"\x10\x07\x70\x01")).err(), Some(CorruptReason::NoChecksum));
}

#[test]
fn the_end_of_a_frame_tells_transactions_apart_or_says_that_it_cannot() {
    let numbers = (0..64).flat_map(|shift| [1 << shift, (0x70 << shift) | 3]);
    let mut seen = vec![(0, TransactionHint::NONE)];
    for transaction in numbers {
        let frame = encoded(&NewRecord::new(b"\x70"), &Stamp { transaction, ..stamp(7) });
        let hint = TransactionHint::of(&frame);
        assert_eq!(hint == TransactionHint::UNKNOWN, transaction >= 1 << 49, "{transaction}");
        let is_shared = seen.iter().any(|other| other.0 != transaction && other.1 == hint);
        assert!(hint == TransactionHint::UNKNOWN || !is_shared, "{transaction}");
        seen.push((transaction, hint));
    }
}

#[test]
fn the_longest_fields_fit_into_the_overhead() {
    let producer = Some(ProducerStamp { id: [1; 16], epoch: u16::MAX, sequence: u32::MAX });
    let batch = BatchFields { has_more: true, raft_index: u64::MAX };
    let stamp = Stamp {
        term: u64::MAX,
        unsynced: u32::MAX,
        batch,
        producer,
        transaction: u64::MAX,
        ..stamp(u64::MAX)
    };
    let record = NewRecord { key: Some(b"k"), record_type: u32::MAX, ..NewRecord::new(b"v") };
    let frame = encoded(&record, &stamp);
    // The lengths of a long value and of a long key take four more bytes each.
    assert!(frame.len() as u64 + 8 <= record.content_bytes() + MAX_OVERHEAD_BYTES);
    let decoded = decode(&frame).expect("a record");
    assert_eq!((decoded.producer(), decoded.transaction()), (producer, u64::MAX));
}

#[test]
fn an_unknown_field_under_a_right_checksum_is_a_newer_versions() {
    let in_a_header = b"\x10\x07\x42\x06\x0A\x01n\x1A\x01x";
    for payload in
        [&b"\x10\x07\x68\x01"[..], b"\x10\x07\x6A\x01a", b"\x10\x07\x82\x01\x01a", in_a_header]
    {
        let mut frame = sealed(payload);
        assert_eq!(decode(&frame).expect_err("an unknown field"), CorruptReason::Newer);
        frame[10] ^= 1;
        assert!(matches!(decode(&frame), Err(CorruptReason::Checksum { .. })));
    }
}

#[test]
fn a_value_that_covers_its_checksum_is_not_taken_for_a_go_record() {
    // At offset 0 the value's length 0x10 with bit 5 set reaches exactly to the end.
    let key = vec![b'k'; 16];
    let record = NewRecord { key: Some(&key), ..NewRecord::new(b"0123456789abcdef") };
    let mut frame = encoded(&record, &stamp(0));
    assert!(decode(&frame).is_ok());
    assert_eq!(frame[9], 0x10);
    frame[9] = 0x30;
    assert!(parse(&frame[8..]).is_ok_and(|record| record.checksum.is_none()));
    assert_eq!(decode(&frame).err(), Some(CorruptReason::NoChecksum));
}

#[test]
fn a_go_record_may_end_like_a_checksum() {
    let frame = go_frame(b"\x0A\x06a}\r\n\r\n");
    assert!(decode(&frame).is_ok_and(|record| record.value == b"a}\r\n\r\n"));
}

/// If a bit of the value's length is flipped here, the last four bytes are the checksum of those
/// before them. But proglog writes this offset, so a value can't have swallowed its fields.
#[test]
fn a_go_record_with_an_offset_hides_no_checksum() {
    let frame = go_frame(b"\x0A\x0A{\"n\":R]x}}\x10\xF0\xA2\x04");
    assert!(decode(&frame).is_ok_and(|record| record.offset == Offset(70_000)));
}

/// Whether a reader that expects the record with this offset takes the frame.
fn is_accepted(frame: &[u8], expected: u64) -> bool {
    decode(frame).is_ok_and(|record| record.offset == Offset(expected))
}

/// With a damaged length the value ends where the checksum begins, whose bytes happen to be an offset field. Nothing in
/// the frame shows that, so only readers notice: they expect another offset.
#[test]
fn a_checksum_that_looks_like_an_offset_is_a_wrong_one() {
    let looks_like_offset = |frame: &[u8]| {
        let checksum = frame.last_chunk::<4>().expect("a checksum");
        checksum[0] == 0x10
            && checksum[1] >= 0x80
            && checksum[2] >= 0x80
            && (1..0x80).contains(&checksum[3])
    };
    // 16 bytes lie between value and checksum, so that bit 4 of the value's length makes it cover them.
    let mut frame = (0..1_000_000_u64)
        .map(|timestamp_us| {
            let record = NewRecord { key: Some(b"user"), ..NewRecord::new(b"hi") };
            encoded(&record, &Stamp { timestamp_us: Some(timestamp_us), ..stamp(0) })
        })
        .find(|frame| looks_like_offset(frame))
        .expect("one in 2,064 checksums looks like that");
    assert!(is_accepted(&frame, 0));
    frame[9] ^= 0x10;
    assert!(decode(&frame).is_ok_and(|record| record.offset > Offset(0)));
    assert!(!is_accepted(&frame, 0));
}

#[test]
fn a_length_is_rejected_before_anything_is_allocated() {
    assert_eq!(
        frame_len((1_u64 << 63).to_be_bytes()),
        Err(CorruptReason::BadLength { length: 1 << 63 })
    );
    assert_eq!(frame_len(12_u64.to_be_bytes()), Ok(20));
}

fn header() -> impl Strategy<Value = Header> {
    (".{0,8}", proptest::collection::vec(any::<u8>(), 0..8))
        .prop_map(|(name, value)| Header { name, value })
}

proptest! {
    #[test]
    fn what_is_encoded_is_decoded(
        value in proptest::collection::vec(any::<u8>(), 0..300),
        key in proptest::option::of(proptest::collection::vec(any::<u8>(), 0..40)),
        headers in proptest::collection::vec(header(), 0..4),
        record_type in any::<u32>(),
        (offset, term, timestamp_us, unsynced) in any::<(u64, u64, Option<u64>, u32)>(),
        (has_more, raft_index) in any::<(bool, u64)>(),
        transaction in (any::<u64>(), 0..65_u32).prop_map(|(number, shift)| number.unbounded_shr(shift)),
    ) {
        let record = NewRecord {
            value: &value, key: key.as_deref(), headers: &headers, timestamp_us: None, record_type,
        };
        let batch = BatchFields { has_more, raft_index };
        let stamp = Stamp { offset: Offset(offset), term, timestamp_us, unsynced, batch, transaction, ..Stamp::default() };
        let frame = encoded(&record, &stamp);
        prop_assert_eq!(frame_len(*frame.first_chunk().expect("a prefix")), Ok(frame.len() as u64));
        let decoded = decode(&frame).expect("the encoded record");
        prop_assert_eq!(decoded.unsynced, unsynced);
        prop_assert_eq!((decoded.batch(), decoded.transaction()), (batch, transaction));
        let decoded = decoded.to_record();
        prop_assert_eq!(decoded.value, value);
        prop_assert_eq!(decoded.key, key);
        prop_assert_eq!(decoded.headers, headers);
        prop_assert_eq!(decoded.timestamp_us, timestamp_us);
        prop_assert_eq!((decoded.offset, decoded.term, decoded.record_type), (Offset(offset), term, record_type));
    }

    #[test]
    fn no_flipped_bit_is_overlooked(
        value in proptest::collection::vec(any::<u8>(), 0..80),
        key in proptest::option::of(proptest::collection::vec(any::<u8>(), 0..40)),
        headers in proptest::collection::vec(header(), 0..3),
        offset in prop_oneof![Just(0_u64), any::<u64>()],
    ) {
        let record = NewRecord { key: key.as_deref(), headers: &headers, ..NewRecord::new(&value) };
        let mut frame = encoded(&record, &stamp(offset));
        for bit in 0..frame.len() * 8 {
            frame[bit / 8] ^= 1 << (bit % 8);
            prop_assert!(!is_accepted(&frame, offset), "bit {} of {:?}", bit, frame);
            frame[bit / 8] ^= 1 << (bit % 8);
        }
    }

    #[test]
    fn arbitrary_bytes_never_panic(bytes in proptest::collection::vec(any::<u8>(), 0..200)) {
        let _ = decode(&bytes);
        let _ = end_of_value(&bytes);
        let _ = is_unchecksummed_tail(&bytes);
    }
}

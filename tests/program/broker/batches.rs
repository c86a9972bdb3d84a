//! Record batches: each codec, nulls and headers, and batches that are damaged or contradict themselves.

use std::io::Write;

use crate::broker::support::{Broker, TOPIC};
use crate::kafka::{Batch, Connection, Fields, HEADER_BYTES, LATEST, Record, code, put_varint};

/// The number of a codec, and its encoder.
pub(crate) type Codec = (i16, fn(&[u8]) -> Vec<u8>);

pub(super) const CODECS: [Codec; 6] =
    [(0, <[u8]>::to_vec), (1, gzip), (2, snappy), (2, snappy_in_blocks), (3, lz4), (4, zstd)];

pub(crate) fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(bytes).expect("compressed");
    encoder.finish().expect("compressed")
}

fn snappy(bytes: &[u8]) -> Vec<u8> {
    snap::raw::Encoder::new().compress_vec(bytes).expect("compressed")
}

/// The framing of Java's clients.
pub(super) fn snappy_in_blocks(bytes: &[u8]) -> Vec<u8> {
    let header = Fields::default().raw(b"\x82SNAPPY\0").i32(1).i32(1);
    bytes.chunks(50).fold(header, |out, block| out.bytes(&snappy(block))).0
}

pub(crate) fn lz4(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = lz4_flex::frame::FrameEncoder::new(Vec::new());
    encoder.write_all(bytes).expect("compressed");
    encoder.finish().expect("compressed")
}

pub(super) fn zstd(bytes: &[u8]) -> Vec<u8> {
    ruzstd::encoding::compress_to_vec(bytes, ruzstd::encoding::CompressionLevel::Fastest)
}

/// Records with each field null, empty and filled, and with timestamps that go back.
fn records() -> Vec<Record> {
    let some = |bytes: &[u8]| Some(bytes.to_vec());
    let headers = [("a", some(b"1")), ("a", None), ("", some(b"")), ("ü", some(b"\xFF"))];
    let headers = headers.map(|(name, value)| (name.to_owned(), value)).to_vec();
    vec![
        Record { timestamp: 5000, key: some(b"\0key"), value: some(&[b'v'; 70]), headers },
        Record { timestamp: 3000, key: None, value: None, headers: Vec::new() },
        Record { timestamp: -1, key: some(b""), value: some(b""), headers: Vec::new() },
        Record {
            timestamp: 7000,
            key: some(b"key"),
            value: None,
            headers: vec![("h".into(), None)],
        },
    ]
}

fn compressed((attributes, compress): Codec) -> Batch {
    let plain = Batch::of(&records());
    Batch { attributes, records: compress(&plain.records), ..plain }
}

fn assert_nothing_stored(mut connection: Connection, broker: Broker) {
    assert_eq!(connection.offset_at(TOPIC, LATEST), Ok(0));
    drop(connection);
    broker.assert_no_panic();
}

#[test]
fn nulls_headers_and_timestamps_survive_each_codec() {
    let broker = Broker::start();
    let mut connection = broker.connect();
    for (first, codec) in (0..).step_by(records().len()).zip(CODECS) {
        assert_eq!(
            connection.produce(TOPIC, &compressed(codec).encode()),
            Ok(first),
            "{}",
            codec.0
        );
        let wanted = Vec::from_iter((first..).zip(records()));
        assert_eq!(connection.fetch(TOPIC, first), Ok(wanted), "codec {}", codec.0);
    }
}

#[test]
fn a_flipped_bit_in_the_checksum_or_after_it_is_found() {
    const CHECKSUM_AT: usize = 17;
    let broker = Broker::start();
    let mut connection = broker.connect();
    let good = Batch::of(&records()).encode();
    for position in CHECKSUM_AT..good.len() {
        let mut damaged = good.clone();
        damaged[position] ^= 1 << (position % 8);
        assert_eq!(connection.produce(TOPIC, &damaged), Err(code::CORRUPT_MESSAGE), "{position}");
    }
    assert_nothing_stored(connection, broker);
}

#[test]
fn a_batch_that_is_cut_or_followed_by_more_is_rejected() {
    let broker = Broker::start();
    let mut connection = broker.connect();
    let good = Batch::of(&records()).encode();
    for length in (0..=HEADER_BYTES + 1).chain([good.len() - 1]) {
        assert_eq!(
            connection.produce(TOPIC, &good[..length]),
            Err(code::INVALID_RECORD),
            "{length}"
        );
    }
    assert_eq!(connection.produce(TOPIC, &good.repeat(2)), Err(code::INVALID_RECORD));
    assert_nothing_stored(connection, broker);
}

#[test]
fn records_that_are_cut_under_a_good_checksum_are_rejected_with_each_codec() {
    let broker = Broker::start();
    let mut connection = broker.connect();
    for codec in CODECS {
        let good = compressed(codec);
        // The end mark of an lz4 frame has no records, and the decoder doesn't miss it.
        let n_optional = if codec.0 == 3 { 4 } else { 0 };
        for length in 0..good.records.len() - n_optional {
            let cut = Batch { records: good.records[..length].to_vec(), ..good.clone() };
            let outcome = connection.produce(TOPIC, &cut.encode());
            assert_eq!(outcome, Err(code::INVALID_RECORD), "codec {}, {length} bytes", codec.0);
        }
    }
    assert_nothing_stored(connection, broker);
}

#[test]
fn a_count_of_records_that_lies_is_rejected() {
    let broker = Broker::start();
    let mut connection = broker.connect();
    let good = Batch::of(&records());
    for n_records in [i32::MIN, -1, 0, good.n_records - 1, good.n_records + 1, 100_000] {
        let outcome = connection.produce(TOPIC, &Batch { n_records, ..good.clone() }.encode());
        assert_eq!(outcome, Err(code::INVALID_RECORD), "{n_records}");
    }
    for n_records in [100_001, i32::MAX] {
        let outcome = connection.produce(TOPIC, &Batch { n_records, ..good.clone() }.encode());
        assert_eq!(outcome, Err(code::MESSAGE_TOO_LARGE), "{n_records}");
    }
    assert_nothing_stored(connection, broker);
}

/// Encodes a record of these varints after its attributes. A key or a value of one byte is a small varint, too.
fn record_of(varints: &[i64]) -> Vec<u8> {
    let mut fields = vec![0];
    varints.iter().for_each(|number| put_varint(&mut fields, *number));
    let mut records = Vec::new();
    put_varint(&mut records, fields.len() as i64);
    records.extend(fields);
    Batch { records, ..Batch::of(&[Record::default()]) }.encode()
}

#[test]
fn a_length_within_a_record_that_lies_is_rejected() {
    // The deltas of timestamp and offset, a key, a value, and one header with a name and a value.
    const GOOD: [i64; 11] = [0, 0, 1, 40, 1, 40, 1, 1, 40, 1, 40];
    const OFFSET_AND_LENGTHS_AT: [usize; 6] = [1, 2, 4, 6, 7, 9];
    let broker = Broker::start();
    let mut connection = broker.connect();
    for position in OFFSET_AND_LENGTHS_AT {
        for lie in [i64::MIN, -2, 20, i64::from(i32::MAX), i64::MAX] {
            let mut varints = GOOD;
            varints[position] = lie;
            let outcome = connection.produce(TOPIC, &record_of(&varints));
            assert_eq!(outcome, Err(code::INVALID_RECORD), "{varints:?}");
        }
    }
    assert_eq!(connection.produce(TOPIC, &record_of(&GOOD)), Ok(0));
}

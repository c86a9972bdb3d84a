//! The whole command on responses of a real Kafka, with aborted transactions, markers, compaction and all codecs.
//!
//! A proxy replays the responses of `tests/data/kafka-fetches`, and a server provides the topic's metadata.

use std::fs;
use std::path::Path;

use bytes::Bytes;
use kafka_protocol::messages::FetchResponse;
use kafka_protocol::protocol::Decodable;

use super::proxy::Request;
use super::support::{Move, assert_says, bounds, consume, produce};
use crate::kafka::{EARLIEST, Fields, Record, api};

const FETCH_VERSION: i16 = 12;

fn recording(topic: &str, extension: &str) -> Vec<u8> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/kafka-fetches");
    fs::read(folder.join(topic).with_extension(extension)).expect("a recording")
}

/// A source with one topic, whose partition has the records and the offsets of its recording.
fn replaying(topic: &'static str, settings: &[(&str, &str)]) -> Move {
    replaying_response(topic, settings, recording(topic, "fetch"))
}

pub(super) fn replaying_response(
    topic: &'static str,
    settings: &[(&str, &str)],
    mut response: Vec<u8>,
) -> Move {
    // The correlation id is left out. The tagged fields of the header follow it.
    let fetched = response.split_off(4);
    let decoded = FetchResponse::decode(&mut Bytes::copy_from_slice(&fetched[1..]), FETCH_VERSION);
    let partition = decoded.expect("a response").responses.remove(0).partitions.remove(0);
    let moving = Move::behind_proxy(move |Request { api, version, mut body }| match api {
        api::FETCH if version == FETCH_VERSION => Some(Fields(fetched.clone())),
        api::LIST_OFFSETS if version == 5 => {
            let is_read_committed = body.skip(4).0[0] == 1;
            let offset = match body.skip(1).skip_partition().skip(4).i64() {
                EARLIEST => partition.log_start_offset,
                _ if is_read_committed => partition.last_stable_offset,
                _ => partition.high_watermark,
            };
            Some(Fields::default().i32(0).partition(topic, 0).i16(0).i64(-1).i64(offset).i32(0))
        }
        _ => None,
    });
    moving.create(topic, settings);
    moving
}

/// A record as the recording's file `.txt` has it, without the type of its timestamp.
fn line((offset, record): &(i64, Record)) -> String {
    let text = |bytes: &Option<Vec<u8>>| match bytes {
        Some(bytes) => format!("\"{}\"", String::from_utf8_lossy(bytes)),
        None => "null".to_owned(),
    };
    let Record { timestamp, key, value, headers } = record;
    let headers = headers.iter().map(|(name, value)| format!(" {name}={}", text(value)));
    format!("{offset} {timestamp} {} {}{}\n", text(key), text(value), String::from_iter(headers))
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_server_on_the_copy_has_what_a_read_committed_consumer_saw_in_kafka() {
    for (topic, setting) in [
        ("transactions", ("cleanup.policy", "delete")),
        ("compacted", ("cleanup.policy", "compact")),
        ("codecs", ("compression.type", "uncompressed")),
        ("append-time", ("message.timestamp.type", "LogAppendTime")),
    ] {
        let mut moving = replaying(topic, &[setting]);
        moving.backup("").success();
        assert_says(&moving.backup("").success(), "0 records copied");
        let mut copy = moving.serve(&[]);
        let records = consume(&mut copy, topic);
        let [_, end] = bounds(&mut copy, topic);
        let seen = String::from_iter(records.iter().map(line)) + format!("end {end}\n").as_str();
        let expected = String::from_utf8(recording(topic, "txt")).expect("text");
        assert_eq!(seen, expected.replace(" create ", " ").replace(" append ", " "), "{topic}");
        let next = Record { key: Some(b"k".to_vec()), ..Record::of(b"v") };
        assert_eq!(produce(&mut copy, topic, &[next]), end, "{topic}");
    }
}

#[test]
fn a_copy_is_not_final_while_a_transaction_is_open() {
    let moving = replaying("transactions", &[]);
    assert_says(&moving.backup("").success(), "open transaction");
    let error = moving.backup_fails("--final", 5, "not_final");
    assert_eq!(
        error["message"],
        "the copy isn't final: a transaction is open in topic transactions"
    );
}

#[test]
fn a_topic_whose_producers_compress_is_stored_compressed() {
    let moving = replaying("codecs", &[]);
    for _ in 0..2 {
        moving.backup("").success();
        assert_says(&moving.in_copy("info --log codecs"), "packing saves");
    }
}

#[test]
fn a_first_copy_that_meets_a_wrong_checksum_stays_incomplete() {
    let mut response = recording("codecs", "fetch");
    // The last batch ends a few bytes before the response does.
    let position = response.len() - 20;
    response[position] ^= 1;
    let moving = replaying_response("codecs", &[], response);
    moving.backup_fails("", 3, "corrupt");
    assert!(moving.is_incomplete());
}

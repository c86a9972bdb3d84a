//! The responses in tests/data/kafka-fetches, and what a `read_committed` consumer has read there.

use std::fs;
use std::ops::Range;

use bytes::{Buf, Bytes};

use crate::wire::kafka::consumed::ConsumedRecord;
use crate::wire::kafka::queries::decode_response;
use crate::wire::kafka::queries::partitions::{Fetch, FetchedPartition};

pub(super) const TOPICS: [&str; 4] = ["append-time", "codecs", "compacted", "transactions"];

fn read(name: &str) -> Vec<u8> {
    let path = format!("{}/tests/data/kafka-fetches/{name}", env!("CARGO_MANIFEST_DIR"));
    fs::read(path).expect("a recording")
}

pub(super) fn fetched(topic: &str) -> FetchedPartition {
    let response = decode_response::<Fetch<'_>>(read(&format!("{topic}.fetch")).into(), 12, 0);
    response.expect("a response").into_partitions().next().expect("a partition")
}

/// The offset at which the consumer has stopped.
pub(super) fn end(topic: &str) -> u64 {
    let text = String::from_utf8(read(&format!("{topic}.txt"))).expect("text");
    text.trim_end().rsplit_once("end ").expect("the last line").1.parse().expect("an offset")
}

/// The lines of the records that the consumer has read at these offsets.
pub(super) fn seen(topic: &str, offsets: Range<u64>) -> Vec<String> {
    let text = String::from_utf8(read(&format!("{topic}.txt"))).expect("text");
    let offset = |line: &str| line.split(' ').next()?.parse::<u64>().ok();
    let is_wanted = |line: &&str| offset(line).is_some_and(|offset| offsets.contains(&offset));
    let without_type = |line: &str| line.replace(" create ", " ").replace(" append ", " ");
    text.lines().filter(is_wanted).map(without_type).collect()
}

/// Writes a record as the recording does, but without the type of its timestamp.
pub(super) fn line(record: ConsumedRecord<'_>) -> String {
    let text = |bytes: Option<&[u8]>| {
        bytes.map_or("null".to_owned(), |bytes| format!("\"{}\"", bytes.escape_ascii()))
    };
    let ConsumedRecord { offset, timestamp_ms, key, value, headers } = record;
    let headers = headers.map(|(name, value)| format!(" {}={}", name.escape_ascii(), text(value)));
    format!("{offset} {timestamp_ms} {} {}{}", text(key), text(value), String::from_iter(headers))
}

/// Splits batches, and returns each with its offsets.
pub(super) fn split(mut bytes: Bytes) -> Vec<(Range<u64>, Bytes)> {
    let mut batches = Vec::new();
    while !bytes.is_empty() {
        let batch = bytes.split_to(12 + (&bytes[8..]).get_u32() as usize);
        let base = (&batch[..]).get_u64();
        batches.push((base..base + u64::from((&batch[23..]).get_u32()) + 1, batch));
    }
    batches
}

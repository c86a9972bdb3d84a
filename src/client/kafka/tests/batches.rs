//! The decoding of recorded batches: whole, cut off and damaged.

use std::ops::Range;

use bytes::Bytes;

use super::recorded::{TOPICS, end, fetched, line, seen, split};
use crate::log::BatchCodec;
use crate::wire::kafka::consumed::{BadBatch, ConsumedBatches, Defect};

const LIMIT: usize = 1 << 20;

fn batches(topic: &str, bytes: Bytes, wanted: Range<u64>) -> ConsumedBatches {
    ConsumedBatches::new(bytes, fetched(topic).aborted, wanted, LIMIT)
}

/// The lines of the records, the position after them, and the error.
fn consume(mut batches: ConsumedBatches) -> (Vec<String>, u64, Option<BadBatch>) {
    let mut lines = Vec::new();
    let mut error = None;
    for batch in batches.by_ref() {
        match batch {
            Ok(batch) => lines.extend(batch.records().map(line)),
            Err(bad) => error = Some(bad),
        }
    }
    (lines, batches.position(), error)
}

#[test]
fn every_range_has_the_records_that_a_read_committed_consumer_sees() {
    for topic in TOPICS {
        let bytes = fetched(topic).batches;
        let end = end(topic);
        assert_eq!(fetched(topic).last_stable, end.cast_signed());
        for wanted in (0..end).flat_map(|from| [from..from + 1, from..end, 0..from + 1]) {
            let expected = (seen(topic, wanted.clone()), wanted.end, None);
            let consumed = consume(batches(topic, bytes.clone(), wanted.clone()));
            assert_eq!(consumed, expected, "{topic}, {wanted:?}");
        }
    }
}

#[test]
fn each_codec_is_named() {
    let all = batches("codecs", fetched("codecs").batches, 0..end("codecs"));
    let codecs = Vec::from_iter(all.filter_map(|batch| batch.expect("a batch").codec));
    assert_eq!(codecs, BatchCodec::ALL.repeat(2));
}

#[test]
fn a_batch_that_is_cut_off_is_left_for_the_next_fetch() {
    let bytes = fetched("transactions").batches;
    let mut length = 0;
    for (offsets, batch) in split(bytes.clone()) {
        for cut in [1, 16, 17, 60, batch.len() - 1] {
            let consumed = consume(batches("transactions", bytes.slice(..length + cut), 0..99));
            assert_eq!(consumed, (seen("transactions", 0..offsets.start), offsets.start, None));
        }
        length += batch.len();
    }
}

#[test]
fn damage_is_reported_at_its_batch_even_if_that_is_aborted() {
    let bytes = fetched("transactions").batches;
    let mut length = 0;
    for (offsets, batch) in split(bytes.clone()) {
        let checksum = Defect::Corrupt("its checksum is wrong".to_owned());
        for (at, flip, defect) in [(batch.len() - 1, 1, checksum), (16, 3, Defect::OldFormat)] {
            let mut damaged = bytes.to_vec();
            damaged[length + at] ^= flip;
            let offset = offsets.start;
            let expected =
                (seen("transactions", 0..offset), offset, Some(BadBatch { offset, defect }));
            assert_eq!(consume(batches("transactions", damaged.into(), 0..99)), expected);
        }
        length += batch.len();
    }
}

#[test]
fn offsets_that_go_back_are_an_error() {
    let twice = fetched("append-time").batches.repeat(2);
    let (lines, position, error) = consume(batches("append-time", twice.into(), 0..99));
    assert_eq!((lines.len(), position, error.map(|bad| bad.offset)), (3, 3, Some(3)));
}

#[test]
fn no_codec_decompresses_past_the_limit() {
    for (offsets, batch) in split(fetched("codecs").batches) {
        let offset = offsets.start;
        let (_, _, error) = consume(ConsumedBatches::new(batch, Vec::new(), offsets, 200));
        let is_compressed = offset != 12;
        assert_eq!(error, is_compressed.then_some(BadBatch { offset, defect: Defect::TooLarge }));
    }
}

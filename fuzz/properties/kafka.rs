//! Kafka's requests and record batches: any bytes decode without a panic, and what is produced is fetched unchanged,
//! also if the batch is stored as it came.

use bytes::Bytes;

use crate::log::producers::BatchContent;
use crate::log::{
    BatchCodec, Headers, Offset, Position, RecordRef, StorableRecords, extend_checksum,
};
use crate::records::NewRecord;
#[cfg(feature = "program")]
pub(super) use crate::wire::kafka as protocol;

#[cfg(not(feature = "program"))]
#[allow(dead_code, unused_imports, reason = "neither the server nor the client is built")]
#[path = "../../src/wire/kafka/mod.rs"]
pub(super) mod protocol;

use protocol::batch::RecordBatch;
use protocol::fetched::{BatchOptions, BatchWriter};
use protocol::oversized::OversizedRequest;
use protocol::reader::Reader;
use protocol::request::{Header, Produce, Request};
use protocol::writer::Writer;

/// Takes `bytes` as a request in either encoding, and as a batch whose length and checksum are set right.
///
/// # Panics
/// A property doesn't hold.
pub fn kafka(bytes: &[u8]) {
    check_shortening(bytes);
    if let Some(produce) = decode_produce(bytes) {
        produce.topics.iter().flat_map(|topic| &topic.1).for_each(|(_, batch)| check_batch(batch));
    }
    if bytes.len() > 21 {
        let mut batch = bytes.to_vec();
        batch[8..12].copy_from_slice(&(bytes.len() as u32 - 12).to_be_bytes());
        batch[17..21].copy_from_slice(&extend_checksum(0, &bytes[21..]).to_be_bytes());
        check_batch(&batch.into());
    }
}

fn decode_produce(bytes: &[u8]) -> Option<Produce> {
    let mut reader = Reader::new(Bytes::copy_from_slice(bytes));
    match Header::decode(&mut reader).and_then(|it| Request::decode(&it, &mut reader)) {
        Ok(Request::Produce(produce)) => Some(produce),
        _ => None,
    }
}

/// Shortens a request that arrives in pieces. Only batches in its first half are kept.
fn shorten(bytes: &[u8], piece_bytes: usize) -> Option<Vec<u8>> {
    let mut request = OversizedRequest::new(bytes.len(), bytes.len());
    let mut buffer = Vec::new();
    for piece in bytes.chunks(piece_bytes) {
        buffer.extend_from_slice(piece);
        let n_used = request.feed(&buffer).ok()?;
        buffer.drain(..n_used);
    }
    assert!(request.is_complete() && buffer.is_empty());
    Some(request.kept)
}

/// A shortened request has the same partitions, however it arrives. Each batch is unchanged, or too large.
fn check_shortening(bytes: &[u8]) {
    let short = shorten(bytes, 1);
    assert_eq!(short, shorten(bytes, usize::MAX));
    let Some(whole) = decode_produce(bytes) else { return };
    let mut short = short.and_then(|it| decode_produce(&it)).expect("a valid request stays so");
    let originals = whole.topics.iter().flat_map(|topic| &topic.1);
    let batches = short.topics.iter_mut().flat_map(|topic| &mut topic.1);
    for ((_, batch), (_, original)) in batches.zip(originals) {
        assert_eq!(RecordBatch::producer_in(batch), RecordBatch::producer_in(original));
        if RecordBatch::check(batch).is_err_and(|it| it.code.name == "MESSAGE_TOO_LARGE") {
            batch.clone_from(original);
        }
    }
    assert_eq!(short.topics, whole.topics);
}

fn decompress(bytes: &Bytes) -> Option<RecordBatch> {
    let batch = RecordBatch::check(bytes).ok()?;
    if batch.is_compressed() { batch.decompress(2 << 20).ok() } else { Some(batch) }
}

fn decode(bytes: &Bytes) -> Option<Vec<NewRecord>> {
    decompress(bytes)?.decode().ok()
}

fn check_batch(bytes: &Bytes) {
    let Some(batch) = decompress(bytes).filter(|it| it.check_length(1 << 20).is_ok()) else {
        return;
    };
    let records = batch.decode();
    let prepared = RecordBatch::check(bytes).ok().and_then(|batch| batch.prepare(|_| true));
    if let Some(compressed) = prepared.and_then(|batch| batch.storable) {
        check_stored(&compressed, records.as_ref().expect("an invalid batch isn't stored"));
    }
    let Ok(records) = records else { return };
    let stored = (0..).zip(&records).map(|(offset, record)| RecordRef {
        offset: Offset(offset),
        headers: Headers::listed(&record.headers),
        value: &record.value,
        key: record.key.as_deref(),
        timestamp_us: record.timestamp_us,
        term: 0,
        record_type: 0,
        unsynced: 0,
        checksum: None,
        segment: Offset(0),
        position: Position(0),
        frame_bytes: 0,
    });
    let options = BatchOptions { max_bytes: usize::MAX, ..BatchOptions::default() };
    let mut writer = BatchWriter::new(options, 0);
    stored.for_each(|record| writer.push(&record).expect("there is no limit"));
    let mut batches = writer.finish();
    let plain = batches.bytes.clone();
    batches.compress(BatchCodec::ALL[bytes.len() % 4]);
    let mut response = Writer::bare();
    response.owned_bytes(batches.bytes, batches.pieces);
    // The batches follow their length.
    let compressed = Vec::from_iter(response.parts().iter().flat_map(|it| it.to_vec()).skip(4));
    for fetched in [plain, compressed] {
        assert_eq!(decode(&fetched.into()).as_ref(), Some(&records), "records come through");
    }
}

fn check_stored(compressed: &StorableRecords, records: &[NewRecord]) {
    assert_eq!(NewRecord::all_of(compressed), records);
    assert_eq!(compressed.content(), BatchContent::of(records.iter().map(NewRecord::borrowed)));
    let options = BatchOptions { max_bytes: usize::MAX, ..BatchOptions::default() };
    let mut writer = BatchWriter::new(options, 0);
    crate::log::fuzzing::stored_batch::with_frame(compressed, |stored| writer.push_stored(stored))
        .expect("there is no limit");
    let fetched = Bytes::from(writer.finish().bytes);
    assert!(RecordBatch::check(&fetched).is_ok_and(|it| !it.is_transactional));
    assert_eq!(decode(&fetched).as_deref(), Some(records), "a stored batch keeps them");
}

/// Mutations keep few batches within the limits of stored batches, so each codec needs a seed that is.
#[test]
fn a_seed_of_each_codec_is_stored_as_it_came() {
    for codec in ["gzip", "snappy", "lz4", "zstd"] {
        let path = format!("{}/fuzz/seeds/kafka/batch-stored-{codec}", env!("CARGO_MANIFEST_DIR"));
        let batch = RecordBatch::check(&std::fs::read(path).unwrap().into()).unwrap();
        assert!(batch.prepare(|_| true).unwrap().storable.is_some(), "{codec}");
    }
}

//! Kafka's requests and record batches: any bytes decode without a panic, and what is produced is fetched unchanged.

use bytes::Bytes;

use crate::log::{Headers, Offset, Position, RecordRef, extend_checksum};
use crate::text::NewRecord;
#[cfg(feature = "program")]
pub(super) use crate::wire::kafka as protocol;

#[cfg(not(feature = "program"))]
#[allow(dead_code, reason = "the server isn't built")]
#[path = "../../src/wire/kafka/mod.rs"]
pub(super) mod protocol;

use protocol::batch::RecordBatch;
use protocol::fetched::write_batches;
use protocol::reader::Reader;
use protocol::request::{Header, Request};
use protocol::writer::Writer;

/// Takes `bytes` as a request in either encoding, and as a batch whose length and checksum are set right.
///
/// # Panics
/// A property doesn't hold.
pub fn kafka(bytes: &[u8]) {
    let mut reader = Reader::new(Bytes::copy_from_slice(bytes));
    let request = Header::decode(&mut reader).and_then(|it| Request::decode(&it, &mut reader));
    if let Ok(Request::Produce(produce)) = request {
        produce.topics.iter().flat_map(|topic| &topic.1).for_each(|(_, batch)| check_batch(batch));
    }
    if bytes.len() > 21 {
        let mut batch = bytes.to_vec();
        batch[8..12].copy_from_slice(&(bytes.len() as u32 - 12).to_be_bytes());
        batch[17..21].copy_from_slice(&extend_checksum(0, &bytes[21..]).to_be_bytes());
        check_batch(&batch.into());
    }
}

fn decode(bytes: &Bytes) -> Option<Vec<NewRecord>> {
    let batch = RecordBatch::check(bytes).ok()?;
    let batch = if batch.is_compressed() { batch.decompress(1 << 20).ok()? } else { batch };
    batch.decode().ok()
}

fn check_batch(bytes: &Bytes) {
    let Some(records) = decode(bytes) else { return };
    let stored = (0..).zip(&records).map(|(offset, record)| RecordRef {
        offset: Offset(offset),
        headers: Headers::listed(&record.headers),
        value: &record.value,
        key: record.key.as_deref(),
        timestamp_us: None,
        term: 0,
        record_type: 0,
        unsynced: 0,
        checksum: None,
        segment: Offset(0),
        position: Position(0),
        frame_bytes: 0,
    });
    let mut fetched = Writer::bare();
    write_batches(&mut fetched, stored, false);
    assert_eq!(decode(&fetched.bytes.into()), Some(records), "records come through");
}

//! A parser and an encoder of frames that are independent of the engine.

use proglog::log::{Header, Offset, Record};
use prost::Message;

use crate::support::walk;

/// A record as it lies in a frame, without its checksum.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct StoredRecord {
    pub(crate) record: Record,
    pub(crate) raft_index: u64,
    /// Whether the next record belongs to the same batch.
    pub(crate) has_more: bool,
    pub(crate) unsynced: u32,
}

#[derive(Clone, PartialEq, Message)]
struct Payload {
    #[prost(bytes = "vec", tag = "1")]
    value: Vec<u8>,
    #[prost(uint64, tag = "2")]
    offset: u64,
    #[prost(uint64, tag = "3")]
    term: u64,
    #[prost(uint32, tag = "4")]
    r#type: u32,
    #[prost(fixed64, optional, tag = "5")]
    timestamp_us: Option<u64>,
    #[prost(uint32, tag = "6")]
    unsynced: u32,
    #[prost(bytes = "vec", optional, tag = "7")]
    key: Option<Vec<u8>>,
    #[prost(message, repeated, tag = "8")]
    headers: Vec<PayloadHeader>,
    #[prost(bool, tag = "9")]
    has_more: bool,
    #[prost(uint64, tag = "10")]
    raft_index: u64,
    #[prost(fixed32, optional, tag = "15")]
    crc32c: Option<u32>,
}

#[derive(Clone, PartialEq, Message)]
struct PayloadHeader {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(bytes = "vec", tag = "2")]
    value: Vec<u8>,
}

/// Reads whole frames that lie back to back. Panics if there is anything else.
pub(crate) fn parse(frames: &[u8]) -> Vec<StoredRecord> {
    let walked = walk(frames);
    assert_eq!(walked.last().map_or(0, |frame| frame.end()), frames.len(), "not whole frames");
    let stored = walked.iter().map(|frame| {
        let bytes = &frames[frame.position..frame.end()];
        let payload = Payload::decode(frame.payload.as_slice()).expect("a record");
        if let Some(checksum) = payload.crc32c {
            assert_eq!(crc32c::crc32c(&bytes[..bytes.len() - 4]), checksum, "a wrong checksum");
        }
        payload.into_stored()
    });
    stored.collect()
}

impl Payload {
    fn into_stored(self) -> StoredRecord {
        let header = |header: PayloadHeader| Header { name: header.name, value: header.value };
        let record = Record {
            value: self.value,
            offset: Offset(self.offset),
            term: self.term,
            record_type: self.r#type,
            timestamp_us: self.timestamp_us,
            key: self.key,
            headers: self.headers.into_iter().map(header).collect(),
        };
        let Payload { raft_index, has_more, unsynced, .. } = self;
        StoredRecord { record, raft_index, has_more, unsynced }
    }
}

impl StoredRecord {
    /// The frame of this record, with the right checksum.
    pub(crate) fn to_frame(&self) -> Vec<u8> {
        let record = self.record.clone();
        let header = |header: Header| PayloadHeader { name: header.name, value: header.value };
        let payload = Payload {
            value: record.value,
            offset: record.offset.0,
            term: record.term,
            r#type: record.record_type,
            timestamp_us: record.timestamp_us,
            unsynced: self.unsynced,
            key: record.key,
            headers: record.headers.into_iter().map(header).collect(),
            has_more: self.has_more,
            raft_index: self.raft_index,
            crc32c: None,
        };
        let n_bytes = payload.encoded_len() as u64 + 5;
        let mut frame = n_bytes.to_be_bytes().to_vec();
        payload.encode(&mut frame).expect("space");
        // The tag of the checksum.
        frame.push(0x7D);
        let checksum = crc32c::crc32c(&frame);
        frame.extend(checksum.to_le_bytes());
        frame
    }
}

/// The frames of a batch, with right checksums.
pub(crate) fn to_frames(records: &[StoredRecord]) -> Vec<u8> {
    records.iter().flat_map(StoredRecord::to_frame).collect()
}

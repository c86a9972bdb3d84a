//! Records as a Kafka producer sends them, and as a log has to keep them.

use std::io::Write;

use prost::encoding::encode_varint;

use crate::log::{BatchCodec, Header, Record, Reserved};

/// A record in Kafka's terms, in which `None` is null.
#[derive(Clone, Default)]
pub(super) struct Produced {
    pub(super) key: Option<Vec<u8>>,
    pub(super) value: Option<Vec<u8>>,
    pub(super) headers: Vec<(String, Option<Vec<u8>>)>,
    pub(super) timestamp_ms: u64,
}

impl Produced {
    pub(super) fn to_record(&self) -> Record {
        let mut reserved = Reserved { is_value_null: self.value.is_none(), ..Reserved::default() };
        let mut headers = Vec::new();
        for (position, (name, value)) in self.headers.iter().enumerate() {
            reserved.null_headers.extend(value.is_none().then_some(position));
            headers.push(Header { name: name.clone(), value: value.clone().unwrap_or_default() });
        }
        reserved.append_to(&mut headers);
        Record {
            key: self.key.clone(),
            value: self.value.clone().unwrap_or_default(),
            headers,
            timestamp_us: Some(1000 * self.timestamp_ms),
            ..Record::default()
        }
    }
}

/// The records of a batch whose base timestamp is that of the first.
pub(super) fn encode(records: &[Produced]) -> Vec<u8> {
    let mut plain = Vec::new();
    for (offset, record) in (0..).zip(records) {
        let mut fields = vec![0];
        put_number(record.timestamp_ms as i64 - records[0].timestamp_ms as i64, &mut fields);
        put_number(offset, &mut fields);
        put_bytes(record.key.as_deref(), &mut fields);
        put_bytes(record.value.as_deref(), &mut fields);
        put_number(record.headers.len() as i64, &mut fields);
        for (name, value) in &record.headers {
            put_bytes(Some(name.as_bytes()), &mut fields);
            put_bytes(value.as_deref(), &mut fields);
        }
        put_bytes(Some(&fields), &mut plain);
    }
    plain
}

fn put_number(number: i64, out: &mut Vec<u8>) {
    encode_varint(((number << 1) ^ (number >> 63)).cast_unsigned(), out);
}

fn put_bytes(bytes: Option<&[u8]>, out: &mut Vec<u8>) {
    put_number(bytes.map_or(-1, |bytes| bytes.len() as i64), out);
    out.extend(bytes.unwrap_or_default());
}

pub(super) fn compress(codec: BatchCodec, plain: &[u8]) -> Vec<u8> {
    match codec {
        BatchCodec::Gzip => {
            let mut encoder =
                flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
            encoder.write_all(plain).unwrap();
            encoder.finish().unwrap()
        }
        BatchCodec::Snappy => snap::raw::Encoder::new().compress_vec(plain).unwrap(),
        BatchCodec::Lz4 => {
            let mut encoder = lz4_flex::frame::FrameEncoder::new(Vec::new());
            encoder.write_all(plain).unwrap();
            encoder.finish().unwrap()
        }
        BatchCodec::Zstd => ::zstd::bulk::compress(plain, 1).unwrap(),
    }
}

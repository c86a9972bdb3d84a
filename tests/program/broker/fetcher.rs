//! A consumer that names its software, and sees the batches of a fetch as they were sent.

use std::io::Read;

use bytes::Buf;

use super::batches::Codec;
use super::support::block_on;
use crate::kafka::{Batch, Connection, Fields, HEADER_BYTES, Outcome, Record, api, decode};
use crate::servers::Servers;

/// The topic of these tests, which has one partition.
pub(super) const TOPIC: &str = "compressed";

/// The values of `compression.type`, by the numbers of their codecs.
pub(super) const CODEC_NAMES: [&str; 5] = ["uncompressed", "gzip", "snappy", "lz4", "zstd"];

const ATTRIBUTES_AT: usize = 21;
const APPEND_TIME_BIT: i16 = 0x08;

/// Creates [`TOPIC`], with one record that has a frame of its own.
pub(super) fn create_topic(producer: &mut Connection, codec: i16) {
    let configs = [("compression.type", CODEC_NAMES[codec as usize].to_owned())];
    producer.create_topic(TOPIC, 1, &configs).expect("created");
    let first = Record { key: Some(b"first".to_vec()), ..Record::of(b"") };
    producer.produce(TOPIC, &Batch::of(&[first]).encode()).expect("stored");
}

/// Changes a setting of [`TOPIC`] with IncrementalAlterConfigs.
pub(super) fn set(admin: &mut Connection, name: &str, value: &str) {
    assert_eq!(admin.set_config(TOPIC, name, value), Ok(()), "{name}={value}");
}

/// Records that compress well, but not too well for a stored batch. Each has about 115 bytes in a batch.
pub(super) fn compressible(n_records: usize) -> Vec<Record> {
    let record = |number: usize| Record {
        key: Some(format!("key-{}", number % 3).into_bytes()),
        timestamp: 1,
        ..Record::of(
            format!("{:x<100}", fastrand::Rng::with_seed(number as u64).u128(..)).as_bytes(),
        )
    };
    (0..n_records).map(record).collect()
}

pub(super) fn batch_of(records: &[Record], (attributes, compress): Codec) -> Batch {
    let plain = Batch::of(records);
    Batch { attributes, records: compress(&plain.records), ..plain }
}

/// A cluster of two nodes, and the address of its leader for Kafka's clients.
pub(super) fn cluster() -> (Servers, String) {
    let servers = block_on(Servers::with_kafka(2, &["--election-timeout=4s"]));
    let address = servers.kafka[block_on(servers.leader())].clone();
    (servers, address)
}

/// The number of records that the servers have sent in stored batches.
pub(super) fn n_stored_records(servers: &Servers) -> u64 {
    let all =
        (0..servers.kafka.len()).filter_map(|number| block_on(servers.get(number, "/metrics")));
    let name = "proglog_kafka_fetched_records_total{source=\"cache\"} ";
    let count = |(_, metrics): (u16, String)| {
        let value = metrics.lines().find_map(|line| line.strip_prefix(name));
        value.expect("the series").parse::<u64>().expect("a number")
    };
    all.map(count).sum()
}

/// A fetched batch.
#[derive(Debug)]
pub(super) struct Fetched {
    pub(super) codec: i16,
    pub(super) is_append_time: bool,
    /// The bytes after the header.
    pub(super) sent: Vec<u8>,
    /// The length of the batch without compression.
    pub(super) plain_bytes: usize,
    pub(super) records: Vec<(i64, Record)>,
}

impl Fetched {
    /// Decodes a batch, and checks its header against its records.
    fn of(batch: &[u8]) -> Fetched {
        let (header, sent) = batch.split_at(HEADER_BYTES);
        let checksum = |batch: &[u8]| crc32c::crc32c(&batch[ATTRIBUTES_AT..]).to_be_bytes();
        assert_eq!(header[17..ATTRIBUTES_AT], checksum(batch));
        let mut fields = &header[ATTRIBUTES_AT..];
        let attributes = fields.get_i16();
        let mut plain = [header, &decompress(attributes & 7, sent)].concat();
        let length = plain.len() as u32 - 12;
        let plain_checksum = checksum(&plain);
        plain[8..12].copy_from_slice(&length.to_be_bytes());
        plain[17..ATTRIBUTES_AT].copy_from_slice(&plain_checksum);
        let records = decode(&plain);
        let last_offset = (&header[..]).get_i64() + i64::from(fields.get_i32());
        assert_eq!(records.last().map(|(offset, _)| *offset), Some(last_offset));
        let _base_timestamp = fields.get_i64();
        assert_eq!(records.iter().map(|(_, it)| it.timestamp).max(), Some(fields.get_i64()));
        assert_eq!(fields[..14], [0xFF; 14], "there is no producer");
        let is_append_time = attributes & APPEND_TIME_BIT != 0;
        let plain_bytes = plain.len();
        Fetched { codec: attributes & 7, is_append_time, sent: sent.to_vec(), plain_bytes, records }
    }
}

fn decompress(codec: i16, mut bytes: &[u8]) -> Vec<u8> {
    let all = |decoder: &mut dyn Read| {
        let mut plain = Vec::new();
        decoder.read_to_end(&mut plain).expect("decompressed");
        plain
    };
    let snappy = |block: &[u8]| snap::raw::Decoder::new().decompress_vec(block).expect("snappy");
    match codec {
        0 => bytes.to_vec(),
        1 => all(&mut flate2::read::GzDecoder::new(bytes)),
        2 if bytes.starts_with(b"\x82SNAPPY") => {
            let mut plain = Vec::new();
            bytes.advance(16);
            while !bytes.is_empty() {
                let length = bytes.get_u32() as usize;
                plain.extend(snappy(bytes.split_off(..length).expect("a block")));
            }
            plain
        }
        2 => snappy(bytes),
        3 => all(&mut lz4_flex::frame::FrameDecoder::new(bytes)),
        _ => all(&mut ruzstd::decoding::StreamingDecoder::new(bytes).expect("a frame")),
    }
}

/// A consumer of [`TOPIC`].
pub(super) struct Fetcher {
    connection: Connection,
    /// The version of Fetch, 9 or 10, which have the same fields.
    pub(super) version: i16,
    pub(super) min_bytes: i32,
    /// The limit for the partition.
    pub(super) max_bytes: i32,
}

impl Fetcher {
    /// Connects, and sends ApiVersions unless `software` is empty.
    pub(super) fn new(address: &str, software: &str) -> Fetcher {
        let mut connection = Connection::to(address);
        if !software.is_empty() {
            // The header's tagged fields, the name and the version as compact strings, and the body's tagged fields.
            let name =
                Fields::default().i8(0).i8(software.len() as i8 + 1).raw(software.as_bytes());
            let mut response = connection.call(api::API_VERSIONS, 3, &name.raw(b"\x021\0"));
            assert_eq!(response.outcome(), Ok(()));
        }
        Fetcher { connection, version: 10, min_bytes: 1, max_bytes: 1 << 20 }
    }

    pub(super) fn send(&mut self, offset: i64, max_wait_ms: i32) {
        let limits = Fields::default().i32(-1).i32(max_wait_ms).i32(self.min_bytes).i32(50 << 20);
        let wanted = limits.i8(0).i32(0).i32(-1).partition(TOPIC, 0).i32(-1).i64(offset).i64(-1);
        self.connection.send(api::FETCH, self.version, &wanted.i32(self.max_bytes).i32(0));
    }

    pub(super) fn receive(&mut self) -> Outcome<Vec<Fetched>> {
        let mut response = self.connection.receive();
        // The error code and the id of the session.
        response.skip_throttle_time().skip(2 + 4).skip_partition().outcome()?;
        // Three offsets, and no aborted transactions.
        let bytes = response.skip(3 * 8 + 4).bytes();
        let mut rest = &bytes[..];
        let mut batches = Vec::new();
        while !rest.is_empty() {
            let length = 12 + (&rest[8..]).get_u32() as usize;
            batches.push(Fetched::of(rest.split_off(..length).expect("a whole batch")));
        }
        Ok(batches)
    }

    pub(super) fn fetch(&mut self, offset: i64) -> Outcome<Vec<Fetched>> {
        self.send(offset, 0);
        self.receive()
    }

    /// Fetches up to the end of the log. Returns each record with its offset, and whether it has `LogAppendTime`.
    pub(super) fn read_from(&mut self, mut offset: i64) -> Outcome<Vec<(i64, Record, bool)>> {
        let mut all = Vec::new();
        loop {
            let batches = self.fetch(offset)?;
            let n_records: usize = batches.iter().map(|it| it.records.len()).sum();
            let sent_bytes: usize = batches.iter().map(|it| HEADER_BYTES + it.sent.len()).sum();
            let longest = batches.iter().map(|it| it.plain_bytes).fold(sent_bytes, usize::max);
            assert!(longest <= self.max_bytes as usize || n_records == 1, "{longest}");
            for Fetched { records, is_append_time, .. } in batches {
                all.extend(records.into_iter().map(|(at, record)| (at, record, is_append_time)));
            }
            match all.last() {
                Some((last, ..)) if n_records > 0 => offset = last + 1,
                _ => return Ok(all),
            }
        }
    }
}

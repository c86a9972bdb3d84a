//! Kafka's record batches of format 2.

use bytes::Buf;

use super::Fields;

/// The position of the first byte that a batch's checksum covers, and the length of its header.
const CHECKSUMMED_AT: usize = 21;
pub(crate) const HEADER_BYTES: usize = 61;

/// The attribute of a batch that has a marker in place of records.
pub(crate) const CONTROL: i16 = 0x20;

/// A record. `None` is null.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Record {
    /// In Unix milliseconds.
    pub(crate) timestamp: i64,
    pub(crate) key: Option<Vec<u8>>,
    pub(crate) value: Option<Vec<u8>>,
    pub(crate) headers: Vec<(String, Option<Vec<u8>>)>,
}

impl Record {
    /// Creates a record without a timestamp.
    pub(crate) fn of(value: &[u8]) -> Record {
        Record { timestamp: -1, value: Some(value.to_vec()), ..Record::default() }
    }
}

/// A batch before it is encoded. Tests may make its fields contradict each other.
#[derive(Clone, Debug)]
pub(crate) struct Batch {
    /// The lowest three bits are the codec.
    pub(crate) attributes: i16,
    /// The id, the epoch and the first sequence; all -1 unless the producer is idempotent.
    pub(crate) producer: (i64, i16, i32),
    pub(crate) n_records: i32,
    pub(crate) records: Vec<u8>,
}

impl Batch {
    pub(crate) fn of(records: &[Record]) -> Batch {
        let mut bytes = Vec::new();
        for (offset_delta, record) in (0..).zip(records) {
            let mut fields = vec![0];
            put_varint(&mut fields, record.timestamp);
            put_varint(&mut fields, offset_delta);
            put_bytes(&mut fields, record.key.as_deref());
            put_bytes(&mut fields, record.value.as_deref());
            put_varint(&mut fields, record.headers.len() as i64);
            for (name, value) in &record.headers {
                put_bytes(&mut fields, Some(name.as_bytes()));
                put_bytes(&mut fields, value.as_deref());
            }
            put_bytes(&mut bytes, Some(&fields));
        }
        let n_records = records.len() as i32;
        Batch { attributes: 0, producer: (-1, -1, -1), n_records, records: bytes }
    }

    /// Encodes the batch, with the base timestamp 0 and a correct checksum.
    pub(crate) fn encode(&self) -> Vec<u8> {
        let (id, epoch, sequence) = self.producer;
        let checked = Fields::default().i16(self.attributes).i32(self.n_records.wrapping_sub(1));
        let checked = checked.i64(0).i64(0).i64(id).i16(epoch).i32(sequence);
        let checked = checked.i32(self.n_records).raw(&self.records).0;
        let checksum = crc32c::crc32c(&checked).cast_signed();
        let rest = Fields::default().i32(-1).i8(2).i32(checksum).raw(&checked);
        Fields::default().i64(0).bytes(&rest.0).0
    }
}

pub(crate) fn put_varint(out: &mut Vec<u8>, number: i64) {
    prost::encoding::encode_varint(((number << 1) ^ (number >> 63)).cast_unsigned(), out);
}

fn put_bytes(out: &mut Vec<u8>, bytes: Option<&[u8]>) {
    put_varint(out, bytes.map_or(-1, |bytes| bytes.len() as i64));
    out.extend_from_slice(bytes.unwrap_or_default());
}

/// The offset at which a client goes on after these batches. Control batches count.
pub(crate) fn position_after(mut batches: &[u8]) -> Option<i64> {
    let mut position = None;
    while !batches.is_empty() {
        let last_delta = (&batches[CHECKSUMMED_AT + 2..]).get_i32();
        position = Some((&batches[..]).get_i64() + i64::from(last_delta) + 1);
        batches.advance(12 + (&batches[8..]).get_u32() as usize);
    }
    position
}

/// Decodes fetched batches, which have no compression, into records with their offsets. Like a client, it drops
/// control batches.
pub(crate) fn decode(mut batches: &[u8]) -> Vec<(i64, Record)> {
    let mut records = Vec::new();
    while !batches.is_empty() {
        let length = 12 + (&batches[8..]).get_u32() as usize;
        let batch = batches.split_off(..length).expect("a whole batch");
        let checksum = (&batch[CHECKSUMMED_AT - 4..]).get_u32();
        assert_eq!(checksum, crc32c::crc32c(&batch[CHECKSUMMED_AT..]), "the checksum");
        if (&batch[CHECKSUMMED_AT..]).get_i16() & CONTROL != 0 {
            continue;
        }
        let base_offset = (&batch[..]).get_i64();
        let base_timestamp = (&batch[CHECKSUMMED_AT + 6..]).get_i64();
        let mut rest = &batch[HEADER_BYTES - 4..];
        for _ in 0..rest.get_i32() {
            let fields = take_bytes(&mut rest).expect("a record");
            let fields = &mut &fields[1..];
            let timestamp = base_timestamp + take_varint(fields);
            let offset = base_offset + take_varint(fields);
            let key = take_bytes(fields);
            let value = take_bytes(fields);
            let headers = (0..take_varint(fields)).map(|_| take_header(fields)).collect();
            records.push((offset, Record { timestamp, key, value, headers }));
        }
        assert!(rest.is_empty(), "bytes follow the last record");
    }
    records
}

fn take_header(rest: &mut &[u8]) -> (String, Option<Vec<u8>>) {
    let name = String::from_utf8(take_bytes(rest).expect("a name")).expect("UTF-8");
    (name, take_bytes(rest))
}

fn take_varint(rest: &mut &[u8]) -> i64 {
    let number = prost::encoding::decode_varint(rest).expect("a varint");
    (number >> 1).cast_signed() ^ -(number & 1).cast_signed()
}

fn take_bytes(rest: &mut &[u8]) -> Option<Vec<u8>> {
    let length = usize::try_from(take_varint(rest)).ok()?;
    Some(rest.split_off(..length).expect("the bytes").to_vec())
}

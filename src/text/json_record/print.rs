//! Printing a record as a line of JSON.

use std::io::{self, Write};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::ser::{Serialize, SerializeMap, SerializeSeq, Serializer};

use crate::log::{RecordRef, Reserved, TYPE_DATA};
use crate::text::time::format_rfc3339;

/// Writes a record as a line.
pub(crate) fn write(record: &RecordRef<'_>, out: &mut impl Write) -> io::Result<()> {
    write_object(record, out)?;
    out.write_all(b"\n")
}

/// Writes a record as an object, without a line end.
pub(crate) fn write_object(record: &RecordRef<'_>, out: &mut impl Write) -> io::Result<()> {
    Ok(serde_json::to_writer(out, &RecordObject { record, partition: None })?)
}

/// Writes a record of a topic as a line.
pub(crate) fn write_of_partition(
    record: &RecordRef<'_>,
    partition: u32,
    out: &mut impl Write,
) -> io::Result<()> {
    serde_json::to_writer(&mut *out, &RecordObject { record, partition: Some(partition) })?;
    out.write_all(b"\n")
}

struct RecordObject<'a> {
    record: &'a RecordRef<'a>,
    partition: Option<u32>,
}

impl Serialize for RecordObject<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let record = self.record;
        let mut map = serializer.serialize_map(None)?;
        if let Some(partition) = self.partition {
            map.serialize_entry("partition", &partition)?;
        }
        map.serialize_entry("offset", &record.offset.0)?;
        if let Some(micros) = record.timestamp_us {
            match format_rfc3339(micros) {
                Some(time) => map.serialize_entry("timestamp", &time)?,
                None => map.serialize_entry("timestamp", &micros)?,
            }
        }
        let mut headers = Vec::from_iter(record.headers.iter());
        let reserved = Reserved::take(record.value, &mut headers);
        if let Some(created_ms) = reserved.created_ms {
            map.serialize_entry("created_ms", &created_ms)?;
        }
        if record.term != 0 {
            map.serialize_entry("term", &record.term)?;
        }
        if record.record_type != TYPE_DATA {
            map.serialize_entry("type", &record.record_type)?;
        }
        if let Some(key) = record.key {
            match std::str::from_utf8(key) {
                Ok(text) => map.serialize_entry("key", text)?,
                Err(_) => {
                    map.serialize_entry("key", &BytesObject { name: None, bytes: Some(key) })?
                }
            }
        }
        if !headers.is_empty() {
            map.serialize_entry("headers", &HeaderArray(&headers, &reserved))?;
        }
        entry_of_bytes(&mut map, (!reserved.is_value_null).then_some(record.value))?;
        map.end()
    }
}

struct HeaderArray<'a>(&'a [(&'a str, &'a [u8])], &'a Reserved);

impl Serialize for HeaderArray<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut list = serializer.serialize_seq(None)?;
        for (position, (name, bytes)) in self.0.iter().enumerate() {
            let bytes = (!self.1.is_header_null(position)).then_some(*bytes);
            list.serialize_element(&BytesObject { name: Some(name), bytes })?;
        }
        list.end()
    }
}

/// Bytes as an object: `{"name":…,"text":…}`, or with `value` and base64. Keys have no name.
struct BytesObject<'a> {
    name: Option<&'a str>,
    bytes: Option<&'a [u8]>,
}

impl Serialize for BytesObject<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(None)?;
        if let Some(name) = self.name {
            map.serialize_entry("name", name)?;
        }
        entry_of_bytes(&mut map, self.bytes)?;
        map.end()
    }
}

fn entry_of_bytes<M: SerializeMap>(map: &mut M, bytes: Option<&[u8]>) -> Result<(), M::Error> {
    let Some(bytes) = bytes else { return map.serialize_entry("value", &()) };
    match std::str::from_utf8(bytes) {
        Ok(text) => map.serialize_entry("text", text),
        Err(_) => map.serialize_entry("value", &STANDARD.encode(bytes)),
    }
}

//! The printer writes what `serde_json` writes for the same fields.

use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;
use serde::ser::{Serialize, SerializeMap, SerializeSeq, Serializer};

use super::*;
use crate::log::{Header, Headers, Offset};
use crate::records::testing;

/// The last second that is printed as a date.
const LAST_SECOND_US: u64 = 253_402_207_200_000_000;

fn assert_as_serde_prints(record: &RecordRef<'_>, partition: Option<u32>) {
    let mut line = Vec::new();
    match partition {
        Some(partition) => write_of_partition(record, partition, &mut line).unwrap(),
        None => write(record, &mut line).unwrap(),
    }
    let expected = serde_json::to_string(&RecordObject { record, partition }).unwrap();
    assert_eq!(String::from_utf8(line).unwrap(), expected + "\n");
}

#[test]
fn each_character_is_escaped_or_kept_at_each_place_of_a_word() {
    for character in '\0'..='\u{ff}' {
        for place in 0..20 {
            let text = format!("{}{character}{}", "#".repeat(place), "]".repeat(19 - place));
            assert_as_serde_prints(&testing::record(text.as_bytes(), None), None);
        }
    }
}

fn bytes() -> impl Strategy<Value = Vec<u8>> {
    let text = prop_oneof![".{0,40}", r#"[\x00-\x23\\\]\x7fä]{0,40}"#];
    prop_oneof![text.prop_map(String::into_bytes), vec(any::<u8>(), 0..12), Just(Vec::new())]
}

/// Ordinary headers, followed by those that are reserved for a producer's time and for nulls.
fn headers() -> impl Strategy<Value = Vec<Header>> {
    let header = (".{0,9}", bytes()).prop_map(|(name, value)| Header { name, value });
    let parts = (vec(header, 0..3), option::of(any::<i64>()), any::<bool>(), any::<bool>());
    parts.prop_map(|(mut headers, created_ms, is_value_null, has_null_header)| {
        let mut null_headers = Vec::new();
        if has_null_header {
            null_headers.push(headers.len());
            headers.push(Header::new("null", ""));
        }
        Reserved { created_ms, is_value_null, null_headers }.append_to(&mut headers);
        headers
    })
}

/// Consecutive times often share their second, which the printer remembers.
fn times() -> impl Strategy<Value = Vec<Option<u64>>> {
    let start =
        prop_oneof![Just(0), 0..LAST_SECOND_US, Just(LAST_SECOND_US - 500_000), any::<u64>()];
    (start, vec(option::of(0..2_000_000_u64), 1..8)).prop_map(|(start, distances)| {
        distances.into_iter().map(|it| Some(start.saturating_add(it?))).collect()
    })
}

proptest! {
    #[test]
    fn any_records_are_printed_as_serde_prints_them(
        value in bytes(),
        key in option::of(bytes()),
        headers in headers(),
        times in times(),
        offset in any::<u64>(),
        term in prop_oneof![Just(0), any::<u64>()],
        record_type in prop_oneof![Just(0), any::<u32>()],
        partition in option::of(any::<u32>()),
    ) {
        for timestamp_us in times {
            let record = RecordRef {
                offset: Offset(offset),
                term,
                record_type,
                timestamp_us,
                headers: Headers::listed(&headers),
                ..testing::record(&value, key.as_deref())
            };
            assert_as_serde_prints(&record, partition);
        }
    }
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

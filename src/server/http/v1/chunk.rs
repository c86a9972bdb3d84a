//! Writes a chunk of the log as JSON: its records, and ranges of missing records in their places.

use super::super::schemas;
use super::tag::Tag;
use crate::service::{Chunk, DecodedFields, Missing, Record, ServiceError};
use crate::text::json_record;

/// A record, or a range of missing ones.
pub(super) enum ChunkItem<'a> {
    Record(&'a Record),
    Missing(&'a Missing),
}

/// Iterates over the records and missing ranges of a chunk in the order of their offsets.
pub(super) fn in_order(chunk: &Chunk) -> impl Iterator<Item = ChunkItem<'_>> {
    let mut missing = chunk.missing.iter().peekable();
    let mut records = chunk.records.iter().peekable();
    std::iter::from_fn(move || {
        let next = records.peek().map(|record| record.offset);
        let is_before = |missing: &&Missing| next.is_none_or(|next| missing.offsets.start < next);
        let gap = missing.next_if(is_before);
        gap.map(ChunkItem::Missing).or_else(|| records.next().map(ChunkItem::Record))
    })
}

/// The approximate length of a chunk as JSON. Values in base64 take a third more.
pub(super) fn text_bytes(chunk: &Chunk) -> usize {
    chunk.records.iter().map(|record| record.value.len() + 96).sum()
}

/// Writes a record as a JSON object.
pub(super) fn write_record(
    record: &Record,
    has_tags: bool,
    decoded: &DecodedFields,
    out: &mut Vec<u8>,
) -> Result<(), ServiceError> {
    json_record::write_object(&record.borrowed(), out).map_err(ServiceError::internal)?;
    add_decoded(record, decoded, b"}", out);
    if has_tags {
        // The tag replaces the closing brace.
        out.pop();
        out.extend_from_slice(format!(r#","tag":"{}"}}"#, Tag::of(record)).as_bytes());
    }
    Ok(())
}

/// Adds the field `decoded`, if a record has one, to its JSON. That stands last in `out`, and closes with `end`.
pub(super) fn add_decoded(record: &Record, decoded: &DecodedFields, end: &[u8], out: &mut Vec<u8>) {
    if let Some(field) = decoded.get(&record.offset) {
        out.truncate(out.len() - end.len());
        out.extend_from_slice(field);
        out.extend_from_slice(end);
    }
}

/// A comma and the field that counts the records which a search couldn't decode; nothing if there are none.
pub(super) fn undecoded_field(n_records: usize) -> String {
    if n_records == 0 { String::new() } else { format!(",\"undecoded\":{n_records}") }
}

/// Writes a range of missing records as a JSON object, with other fields than a record, so that nobody mistakes it for
/// one.
pub(super) fn write_missing(
    missing: &Missing,
    partition: Option<u32>,
    out: &mut Vec<u8>,
) -> Result<(), ServiceError> {
    let object = schemas::Missing {
        first_offset: missing.offsets.start.0,
        end_offset: missing.offsets.end.0,
        reason: missing.reason.clone(),
        lost: missing.is_lost,
        partition,
    };
    serde_json::to_writer(out, &object).map_err(ServiceError::internal)
}

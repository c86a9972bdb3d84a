//! A record together with its decoded key and value: what filters match, and what formats print.

use super::format::RecordFormat;
use crate::decoding::{DecodeError, Decoded, Embedding, Framed, Side};
use crate::log::{Position, RecordRef, Reserved};
use crate::records::filter::RecordFilter;

/// Like [`Framed::of`]. A null names no schema, whatever headers it has.
pub(crate) fn framed<'a>(
    record: &RecordRef<'a>,
    side: Side,
) -> Result<Option<Framed<'a>>, DecodeError> {
    match (side, record.key) {
        (Side::Key, Some(key)) => Framed::of(key, side, record.headers.iter()),
        (Side::Value, _) if !is_value_null(record) => {
            Framed::of(record.value, side, record.headers.iter())
        }
        _ => Ok(None),
    }
}

pub(crate) fn is_value_null(record: &RecordRef<'_>) -> bool {
    record.value.is_empty()
        && Reserved::take(record.value, &mut Vec::from_iter(record.headers.iter())).is_value_null
}

/// Whether a filter has a condition on the key that may mean its JSON. No JSON begins with a zero byte, as ids and
/// small numbers do, so such a key means the stored bytes.
pub(crate) fn needs_decoded_key(filter: &RecordFilter) -> bool {
    filter.looks_at_key() && !filter.key.as_deref().is_some_and(|key| key.starts_with(&[0]))
}

pub(crate) struct DecodedRecord<'a> {
    pub(crate) stored: RecordRef<'a>,
    pub(crate) decoded: &'a Decoded,
}

impl<'a> DecodedRecord<'a> {
    /// The record with JSON in place of all that was decoded.
    fn shown(&self) -> RecordRef<'a> {
        RecordRef {
            key: self.decoded.key.json().or(self.stored.key),
            value: self.decoded.value.json().unwrap_or(self.stored.value),
            ..self.stored
        }
    }

    /// A pattern has to match the value as it is shown, or with Protobuf's defaults; an inverted one must match
    /// neither. A key may be given in any form.
    pub(crate) fn matches(&self, filter: &RecordFilter) -> bool {
        let key = self.key_for(filter);
        let matches = |value| filter.matches(&RecordRef { key, value, ..self.stored });
        self.values().any(matches) && !self.values().any(|value| filter.excludes(value))
    }

    /// The form of the key that a filter is to see.
    fn key_for<'b>(&self, filter: &'b RecordFilter) -> Option<&'b [u8]>
    where
        'a: 'b,
    {
        match filter.key.as_deref() {
            Some(wanted) if self.decoded.has_key(wanted) => Some(wanted),
            // A pattern for the key sees only what is shown.
            None => self.shown().key,
            Some(_) => {
                self.decoded.key.json().filter(|json| filter.matches_key(json)).or(self.stored.key)
            }
        }
    }

    /// The forms of the value that a pattern is to see.
    fn values(&self) -> impl Iterator<Item = &'a [u8]> {
        [Some(self.shown().value), self.decoded.value.json_with_defaults()].into_iter().flatten()
    }

    /// Whether a filter sees bytes where it should have seen JSON, and no other condition rules the record out.
    pub(crate) fn is_undecoded_for(&self, filter: &RecordFilter) -> bool {
        let lacks_key = needs_decoded_key(filter) && self.decoded.key.error().is_some();
        let lacks_value = filter.has_pattern() && self.decoded.value.error().is_some();
        if !(lacks_key || lacks_value) || !filter.matches_headers(&self.stored) {
            return false;
        }
        let has_key = || self.key_for(filter).is_some_and(|key| filter.matches_key(key));
        let has_value = || {
            self.values().any(|value| filter.includes(value))
                && !self.values().any(|value| filter.excludes(value))
        };
        (lacks_key || !filter.looks_at_key() || has_key()) && (lacks_value || has_value())
    }

    /// Like [`RecordFormat::write`], or with a partition like [`RecordFormat::write_of_partition`]. Formats that are
    /// made for bytes print the stored ones.
    pub(crate) fn write(
        &self,
        format: &RecordFormat,
        partition: Option<u32>,
        delimiter: u8,
        out: &mut Vec<u8>,
    ) {
        let mut stored = self.stored;
        // Writing to a `Vec` never fails.
        let _ = match (format, partition) {
            (RecordFormat::Value, _) => format.write(&self.shown(), delimiter, out),
            (RecordFormat::Template(template), _) => {
                stored.position = partition.map_or(stored.position, |it| Position(it.into()));
                template.write_shown(&stored, &self.shown(), delimiter, out)
            }
            (_, Some(partition)) => format.write_of_partition(&stored, partition, delimiter, out),
            (_, None) => format.write(&stored, delimiter, out),
        };
        if *format == RecordFormat::Json {
            out.truncate(out.len() - "}\n".len());
            self.decoded.write_field(Embedding::Json, out);
            out.extend_from_slice(b"}\n");
        }
    }
}

//! A record together with its decoded key and value: what filters match, and what formats print.

use super::filter::RecordFilter;
use super::format::RecordFormat;
use crate::decoding::{Decoded, Embedding};
use crate::log::{Position, RecordRef};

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

    /// A pattern has to match the value as it is shown. A key may be given in either form.
    pub(crate) fn matches(&self, filter: &RecordFilter) -> bool {
        let key = match filter.key.as_deref() {
            Some(wanted) if self.decoded.has_key(wanted) => Some(wanted),
            _ => self.stored.key,
        };
        filter.matches(&RecordRef { key, ..self.shown() })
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

//! Turns a record into the text that `read --decode` prints.

use std::fmt;

use super::notes::Notes;
use super::source::Schemas;
use crate::cli::reporting::failure::Failure;
use crate::decoding::{Decoded, FileSchema, Part, Side};
use crate::locks::Mutex;
use crate::log::{RecordRef, Reserved};
use crate::text::decoded_record::DecodedRecord;
use crate::text::filter::RecordFilter;
use crate::text::format::RecordFormat;

/// Decodes, filters and formats the records of one command.
pub(in crate::cli::commands::read) struct Decoder {
    pub(super) schemas: Mutex<Schemas>,
    /// For values without an id.
    pub(super) file: Option<FileSchema>,
    /// The conditions on keys and values, which no scan can check.
    pub(super) filter: Option<RecordFilter>,
    pub(super) notes: Mutex<Notes>,
}

impl fmt::Debug for Decoder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Decoder")
    }
}

impl Decoder {
    /// Appends a record to `text` as it is to be printed. Returns `false` if it doesn't match the filter.
    pub(in crate::cli::commands::read) fn render(
        &self,
        record: &RecordRef<'_>,
        format: &RecordFormat,
        partition: Option<u32>,
        delimiter: u8,
        text: &mut Vec<u8>,
    ) -> Result<bool, Failure> {
        let decoded = self.decode(record)?;
        // A search notes these records, too, since their JSON might have matched.
        self.notes.lock().add(&decoded, partition, record.offset);
        let record = DecodedRecord { stored: *record, decoded: &decoded };
        let is_match = self.filter.as_ref().is_none_or(|filter| record.matches(filter));
        if is_match {
            record.write(format, partition, delimiter, text);
        }
        Ok(is_match)
    }

    fn decode(&self, record: &RecordRef<'_>) -> Result<Decoded, Failure> {
        let mut schemas = self.schemas.lock();
        let key = schemas.decode(record.key.unwrap_or_default(), Side::Key)?;
        let mut value = schemas.decode(record.value, Side::Value)?;
        if let Some(file) = &self.file
            && !is_value_null(record)
        {
            value = Part::with_file(record.value, file, value);
        }
        Ok(Decoded { key, value })
    }

    /// Whether [`Decoder::render`] may leave records out.
    pub(in crate::cli::commands::read) const fn has_filter(&self) -> bool {
        self.filter.is_some()
    }

    /// Ends the command's notes.
    pub(in crate::cli::commands::read) fn finish(&self) {
        self.notes.lock().sum_up();
    }
}

fn is_value_null(record: &RecordRef<'_>) -> bool {
    record.value.is_empty()
        && Reserved::take(record.value, &mut Vec::from_iter(record.headers.iter())).is_value_null
}

//! Turns a record into the text that `read --decode` prints.

use std::fmt;

use super::notes::Notes;
use super::registry::RegistrySchemas;
use super::topic::TopicSchemas;
use crate::cli::reporting::failure::Failure;
use crate::decoding::{DecodeError, Decoded, FileSchema, Part, Side, Style};
use crate::locks::Mutex;
use crate::log::RecordRef;
use crate::records::filter::RecordFilter;
use crate::text::decoded_record::{DecodedRecord, framed, is_value_null};
use crate::text::format::RecordFormat;

#[allow(clippy::large_enum_variant, reason = "a command has one")]
pub(super) enum Schemas {
    Topic(TopicSchemas),
    Registry(RegistrySchemas),
}

/// Decodes, filters and formats the records of one command.
pub(in crate::cli::commands::read) struct Decoder {
    pub(super) schemas: Mutex<Schemas>,
    /// For values without an id.
    pub(super) file: Option<FileSchema>,
    pub(super) file_overrides_id: bool,
    pub(super) style: Style,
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
        let decoded = Decoded { key: self.by_id(record, Side::Key)?, value: self.value(record)? };
        let record = DecodedRecord { stored: *record, decoded: &decoded };
        // A search notes these records, too, since their JSON might have matched.
        if decoded.key.error().is_some() || decoded.value.error().is_some() {
            self.notes.lock().add(&record, partition, self.filter.as_ref());
        }
        for (side, part) in [(Side::Key, &decoded.key), (Side::Value, &decoded.value)] {
            for caveat in part.caveats() {
                self.notes.lock().add_caveat(caveat, side, record.stored.offset, partition);
            }
        }
        let is_match = self.filter.as_ref().is_none_or(|filter| record.matches(filter));
        if is_match {
            record.write(format, partition, delimiter, text);
        }
        Ok(is_match)
    }

    /// Whether [`Decoder::render`] would print a record, without its notes. `None` if it wouldn't, but has seen only
    /// bytes where the filter needs JSON.
    pub(in crate::cli::commands::read) fn is_match(
        &self,
        record: &RecordRef<'_>,
    ) -> Result<Option<bool>, Failure> {
        let Some(filter) = &self.filter else { return Ok(Some(true)) };
        let decoded = Decoded { key: self.by_id(record, Side::Key)?, value: self.value(record)? };
        let record = DecodedRecord { stored: *record, decoded: &decoded };
        let is_match = record.matches(filter);
        Ok((is_match || !record.is_undecoded_for(filter)).then_some(is_match))
    }

    fn by_id(&self, record: &RecordRef<'_>, side: Side) -> Result<Part, Failure> {
        let framed = match framed(record, side) {
            Ok(Some(framed)) => framed,
            Ok(None) => return Ok(Part::Plain),
            Err(error) => return Ok(Part::Failed(error)),
        };
        if self.file_overrides_id
            && side == Side::Value
            && let Some(file) = &self.file
        {
            return Ok(Part::despite_id(&framed, file, self.style));
        }
        match &mut *self.schemas.lock() {
            Schemas::Topic(topic) => topic.decode(&framed, self.style),
            Schemas::Registry(registry) => registry.decode(&framed, self.style),
        }
    }

    fn value(&self, record: &RecordRef<'_>) -> Result<Part, Failure> {
        let by_id = self.by_id(record, Side::Value)?;
        let Some(file) = &self.file else { return Ok(by_id) };
        // Unlike a prefix, a header isn't there by chance. So the file only stands in for a schema that is lacking.
        if let Ok(Some(framed)) = framed(record, Side::Value)
            && framed.is_in_header()
        {
            let lacks_schema = by_id.error().is_some_and(DecodeError::is_of_schema);
            return Ok(if lacks_schema {
                Part::despite_id(&framed, file, self.style)
            } else {
                by_id
            });
        }
        if is_value_null(record) {
            return Ok(by_id);
        }
        Ok(Part::with_file(record.value, file, by_id, self.style))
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

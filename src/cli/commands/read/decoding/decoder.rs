//! Turns a record into the text that `read --decode` prints.

use super::super::filter_args::FilterVerdict;
use super::notes::Notes;
use super::registry::RegistrySchemas;
use super::topic::TopicSchemas;
use crate::cli::reporting::failure::Failure;
use crate::decoding::{DecodeError, Decoded, DecodedPart, FileSchema, Side, Style};
use crate::locks::Mutex;
use crate::log::{LogName, RecordRef};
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
    /// Whether a record that doesn't match may still be printed.
    pub(super) prints_context: bool,
    pub(super) notes: Mutex<Notes>,
}

impl Decoder {
    /// Appends a record to `text` as it is to be printed, unless it can be neither a match nor context.
    pub(in crate::cli::commands::read) fn render(
        &self,
        record: &RecordRef<'_>,
        format: &RecordFormat,
        partition: Option<u32>,
        delimiter: u8,
        text: &mut Vec<u8>,
    ) -> Result<FilterVerdict, Failure> {
        let decoded = Decoded { key: self.by_id(record, Side::Key)?, value: self.value(record)? };
        let record = DecodedRecord { stored: *record, decoded: &decoded };
        // A search notes these records, too, since their JSON might have matched.
        if decoded.key.error().is_some() || decoded.value.error().is_some() {
            self.notes.lock().add(&record, partition);
        }
        for (side, part) in [(Side::Key, &decoded.key), (Side::Value, &decoded.value)] {
            for caveat in part.caveats() {
                self.notes.lock().add_caveat(caveat, side, record.stored.offset, partition);
            }
        }
        let verdict = self.verdict(&record);
        if verdict.is_match || self.prints_context {
            record.write(format, partition, delimiter, text);
        }
        Ok(verdict)
    }

    /// The verdict of [`Decoder::render`], without its text and its notes.
    pub(in crate::cli::commands::read) fn judge(
        &self,
        record: &RecordRef<'_>,
    ) -> Result<FilterVerdict, Failure> {
        if self.filter.is_none() {
            return Ok(FilterVerdict::MATCH);
        }
        let decoded = Decoded { key: self.by_id(record, Side::Key)?, value: self.value(record)? };
        Ok(self.verdict(&DecodedRecord { stored: *record, decoded: &decoded }))
    }

    fn verdict(&self, record: &DecodedRecord<'_>) -> FilterVerdict {
        self.filter.as_ref().map_or(FilterVerdict::MATCH, |filter| FilterVerdict {
            is_match: record.matches(filter),
            is_undecoded: record.is_undecoded_for(filter),
        })
    }

    fn by_id(&self, record: &RecordRef<'_>, side: Side) -> Result<DecodedPart, Failure> {
        let framed = match framed(record, side) {
            Ok(Some(framed)) => framed,
            Ok(None) => return Ok(DecodedPart::Plain),
            Err(error) => return Ok(DecodedPart::Failed(error)),
        };
        if self.file_overrides_id
            && side == Side::Value
            && let Some(file) = &self.file
        {
            return Ok(DecodedPart::despite_id(&framed, file, self.style));
        }
        match &mut *self.schemas.lock() {
            Schemas::Topic(topic) => topic.decode(&framed, self.style),
            Schemas::Registry(registry) => registry.decode(&framed, self.style),
        }
    }

    fn value(&self, record: &RecordRef<'_>) -> Result<DecodedPart, Failure> {
        let by_id = self.by_id(record, Side::Value)?;
        let Some(file) = &self.file else { return Ok(by_id) };
        // Unlike a prefix, a header isn't there by chance. So the file only stands in for a schema that is lacking.
        if let Ok(Some(framed)) = framed(record, Side::Value)
            && framed.is_in_header()
        {
            let lacks_schema = by_id.error().is_some_and(DecodeError::is_of_schema);
            return Ok(if lacks_schema {
                DecodedPart::despite_id(&framed, file, self.style)
            } else {
                by_id
            });
        }
        if is_value_null(record) {
            return Ok(by_id);
        }
        Ok(DecodedPart::with_file(record.value, file, by_id, self.style))
    }

    /// Lets the notes name the decoder's log, since the command has several.
    pub(in crate::cli::commands::read) fn name_log(&self, log: &LogName) {
        self.notes.lock().log = Some(log.clone());
    }

    /// Ends the command's notes.
    pub(in crate::cli::commands::read) fn finish(&self) {
        self.notes.lock().sum_up();
    }
}

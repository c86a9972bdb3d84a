//! Turns the records of one log into the text that `read` prints.
//!
//! The plain values of a single log bypass this file: `Printer::print` writes them itself.

use std::io::{self, Write};
use std::sync::Arc;

use super::args::ReadArgs;
use super::decoding::Decoder;
use super::filter_args::FilterVerdict;
use crate::cli::reporting::failure::Failure;
use crate::log::{LogName, RecordRef};
use crate::text::format::RecordFormat;

pub(super) struct Renderer {
    pub(super) format: RecordFormat,
    pub(super) delimiter: u8,
    pub(super) decoder: Option<Arc<Decoder>>,
    /// The log's partition, if it is read as a part of its topic.
    partition: Option<u32>,
    /// The first field of JSON, if `--log` names several logs.
    log_field: Option<String>,
}

impl Renderer {
    pub(super) fn new(args: &ReadArgs, log: &LogName, decoder: Option<Arc<Decoder>>) -> Renderer {
        let format = args.format().of_log(log);
        let names_log = args.logs.len() > 1 && format == RecordFormat::Json;
        let of_topic = args.topic.as_ref().map(|_| log.partition_number());
        Renderer {
            format,
            delimiter: args.delimiter(),
            decoder,
            partition: of_topic.or(args.partition.number),
            // A log's name has no character that JSON escapes.
            log_field: names_log.then(|| format!("\"log\":\"{log}\",")),
        }
    }

    /// Writes a record as it is stored.
    #[inline]
    pub(super) fn write(&self, record: &RecordRef<'_>, out: &mut impl Write) -> io::Result<()> {
        match self.partition {
            Some(number) => self.format.write_of_partition(record, number, self.delimiter, out),
            None => self.format.write(record, self.delimiter, out),
        }
    }

    /// Appends a record to `text`. One that doesn't match once it is decoded is left out, unless it may be context.
    pub(super) fn render(
        &self,
        record: &RecordRef<'_>,
        text: &mut Vec<u8>,
    ) -> Result<FilterVerdict, Failure> {
        let start = text.len();
        let verdict = if let Some(decoder) = &self.decoder {
            decoder.render(record, &self.format, self.partition, self.delimiter, text)?
        } else {
            // Writing to a `Vec` never fails.
            let _ = self.write(record, text);
            FilterVerdict::MATCH
        };
        if let Some(field) = &self.log_field
            && text.len() > start
        {
            let after_brace = start + 1;
            text.splice(after_brace..after_brace, field.bytes());
        }
        Ok(verdict)
    }
}

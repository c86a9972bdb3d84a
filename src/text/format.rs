//! The formats of `read --format`, in which records are printed.

use std::io::{self, Write};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use super::template::Template;
use crate::log::{LogName, Position, RecordRef};
use crate::text::json_record;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum RecordFormat {
    /// The value, followed by a delimiter.
    Value,
    /// A line of JSON, which `append --format json` accepts.
    Json,
    Base64,
    Hex,
    /// The value alone, without a delimiter.
    Raw,
    Template(Template),
}

impl RecordFormat {
    pub(crate) fn parse(text: &str) -> Result<RecordFormat, String> {
        Ok(match text {
            "value" => RecordFormat::Value,
            "json" => RecordFormat::Json,
            "base64" => RecordFormat::Base64,
            "hex" => RecordFormat::Hex,
            "raw" => RecordFormat::Raw,
            template if template.contains('%') => {
                RecordFormat::Template(Template::parse(template)?)
            }
            _ => {
                let message = "is none of value, json, base64, hex, raw, and no template such as";
                return Err(format!("`{text}` {message} '%o %v'"));
            }
        })
    }

    /// Whether the format prints the position of a record in its file.
    pub(crate) fn has_position(&self) -> bool {
        matches!(self, RecordFormat::Template(template) if template.has_position())
    }

    /// Whether a line feed follows each record.
    pub(crate) fn ends_in_line_feed(&self, delimiter: u8) -> bool {
        match self {
            RecordFormat::Value | RecordFormat::Base64 | RecordFormat::Hex => delimiter == b'\n',
            RecordFormat::Json => true,
            RecordFormat::Raw => false,
            RecordFormat::Template(template) => template.last_byte(delimiter) == Some(b'\n'),
        }
    }

    /// The format for the records of one log, whose name a template may print.
    pub(crate) fn of_log(&self, log: &LogName) -> RecordFormat {
        match self {
            RecordFormat::Template(template) => {
                RecordFormat::Template(template.of_log(log.as_str()))
            }
            other => other.clone(),
        }
    }

    /// The line between two matches whose context doesn't meet. Only text has one, since programs parse the others.
    pub(crate) fn separator(&self, delimiter: u8) -> Option<[u8; 3]> {
        let end = match self {
            RecordFormat::Value => delimiter,
            RecordFormat::Template(template) => match template.last_byte(delimiter) {
                Some(byte) if byte == delimiter || byte == 0 => byte,
                _ => b'\n',
            },
            _ => return None,
        };
        Some([b'-', b'-', end])
    }

    /// Whether the user can choose a delimiter.
    pub(crate) fn has_delimiter(&self) -> bool {
        !matches!(self, RecordFormat::Json | RecordFormat::Raw)
    }

    /// Like [`RecordFormat::write`], for a record of a topic: JSON has its partition, and `%p` prints that.
    pub(crate) fn write_of_partition(
        &self,
        record: &RecordRef<'_>,
        partition: u32,
        delimiter: u8,
        out: &mut impl Write,
    ) -> io::Result<()> {
        if *self == RecordFormat::Json {
            return json_record::write_of_partition(record, partition, out);
        }
        let mut record = *record;
        record.position = Position(partition.into());
        self.write(&record, delimiter, out)
    }

    pub(crate) fn write(
        &self,
        record: &RecordRef<'_>,
        delimiter: u8,
        out: &mut impl Write,
    ) -> io::Result<()> {
        match self {
            RecordFormat::Value => out.write_all(record.value)?,
            RecordFormat::Base64 => out.write_all(STANDARD.encode(record.value).as_bytes())?,
            RecordFormat::Hex => out.write_all(const_hex::encode(record.value).as_bytes())?,
            RecordFormat::Raw => return out.write_all(record.value),
            RecordFormat::Json => return json_record::write(record, out),
            RecordFormat::Template(template) => return template.write(record, delimiter, out),
        }
        out.write_all(&[delimiter])
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::records::testing::record;

    fn print(format: &str, value: &[u8], delimiter: u8) -> Vec<u8> {
        let mut out = Vec::new();
        let format = RecordFormat::parse(format).expect(format);
        format.write(&record(value, None), delimiter, &mut out).expect("a Vec takes all");
        out
    }

    #[test]
    fn each_format_prints_the_value() {
        assert_eq!(print("value", b"\xFFa", b'\n'), b"\xFFa\n");
        assert_eq!(print("value", b"a", 0), b"a\0");
        assert_eq!(print("raw", b"a", b'\n'), b"a");
        assert_eq!(print("base64", b"hi", b'\n'), b"aGk=\n");
        assert_eq!(print("hex", b"\x00\xAf", b'\n'), b"00af\n");
        assert_eq!(print("%o:%v", b"hi", 0), b"5:hi\0");
        assert!(print("json", b"hi", b'\n').ends_with(b"\"text\":\"hi\"}\n"));
    }

    #[test]
    fn a_format_has_a_name_or_a_percent_sign() {
        let message = RecordFormat::parse("jsn").expect_err("no such format");
        assert!(message.contains("none of value, json"), "{message}");
        assert!(RecordFormat::parse("").is_err());
        assert!(RecordFormat::parse("%q").is_err());
    }
}

//! Templates of `read --format`: they say with `%` and `\` what is printed of each record.

use std::io::{self, Write};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use jiff::tz::TimeZone;

use crate::log::RecordRef;
use crate::text::time::{format_in_zone, format_rfc3339, local_zone};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Template {
    parts: Vec<TemplatePart>,
    /// Whether each record is followed by a delimiter. It isn't if the template itself ends in one.
    adds_delimiter: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum TemplatePart {
    Text(Vec<u8>),
    Offset,
    Value,
    Base64,
    Key,
    Headers,
    Time,
    LocalTime(TimeZone),
    Micros,
    Size,
    Position,
    /// [`Template::of_log`] replaces it, since a record doesn't know its log.
    LogName,
}

impl Template {
    /// Parses a template. Unknown letters are an error, so that a typo isn't printed a million times.
    pub(crate) fn parse(text: &str) -> Result<Template, String> {
        let mut template = Template { parts: Vec::new(), adds_delimiter: true };
        let mut chars = text.chars();
        while let Some(char) = chars.next() {
            template.adds_delimiter = true;
            match char {
                '%' => template.percent(chars.next())?,
                '\\' => template.escape(chars.next())?,
                char => template.text(char.encode_utf8(&mut [0; 4]).as_bytes()),
            }
        }
        Ok(template)
    }

    /// The template for the records of a log, with its name in place of `%n`.
    pub(crate) fn of_log(&self, name: &str) -> Template {
        let named = |part: &TemplatePart| match part {
            TemplatePart::LogName => TemplatePart::Text(name.into()),
            other => other.clone(),
        };
        Template { parts: self.parts.iter().map(named).collect(), ..*self }
    }

    /// The byte that ends each record, if there is one.
    pub(crate) fn last_byte(&self, delimiter: u8) -> Option<u8> {
        match self.parts.last() {
            _ if self.adds_delimiter => Some(delimiter),
            Some(TemplatePart::Text(text)) => text.last().copied(),
            _ => None,
        }
    }

    pub(crate) const fn adds_delimiter(&self) -> bool {
        self.adds_delimiter
    }

    /// Whether the template has a `%p`.
    pub(crate) fn has_position(&self) -> bool {
        self.parts.contains(&TemplatePart::Position)
    }

    /// Whether the template prints the size of the value, but not the value itself.
    pub(crate) fn has_size_without_value(&self) -> bool {
        let has = |part| self.parts.contains(&part);
        has(TemplatePart::Size) && !has(TemplatePart::Value) && !has(TemplatePart::Base64)
    }

    fn percent(&mut self, letter: Option<char>) -> Result<(), String> {
        self.parts.push(match letter {
            Some('o') => TemplatePart::Offset,
            Some('v') => TemplatePart::Value,
            Some('b') => TemplatePart::Base64,
            Some('k') => TemplatePart::Key,
            Some('h') => TemplatePart::Headers,
            Some('t') => TemplatePart::Time,
            Some('l') => TemplatePart::LocalTime(
                local_zone().map_err(|reason| format!("{reason}: use %t, which prints UTC"))?,
            ),
            Some('T') => TemplatePart::Micros,
            Some('s') => TemplatePart::Size,
            Some('p') => TemplatePart::Position,
            Some('n') => TemplatePart::LogName,
            Some('%') => {
                self.text(b"%");
                return Ok(());
            }
            other => {
                let found = other.map(String::from).unwrap_or_default();
                return Err(format!(
                    "`%{found}` means nothing in a template: use %o offset, %v value, %b base64, \
                     %k key, %h headers, %t time, %l local time, %T microseconds, %s size, %p position, \
                     %n log, or %%"
                ));
            }
        });
        Ok(())
    }

    fn escape(&mut self, letter: Option<char>) -> Result<(), String> {
        match letter {
            Some('n') => self.text(b"\n"),
            Some('0') => self.text(b"\0"),
            Some('t') => self.text(b"\t"),
            Some('r') => self.text(b"\r"),
            Some('\\') => self.text(b"\\"),
            Some('c') => {}
            other => {
                let found = other.map(String::from).unwrap_or_default();
                return Err(format!(
                    "`\\{found}` means nothing in a template: use \\n, \\t, \\r, \\0, \\\\, or \\c \
                     at the end for no line end"
                ));
            }
        }
        self.adds_delimiter = !matches!(letter, Some('n' | '0' | 'c'));
        Ok(())
    }

    fn text(&mut self, bytes: &[u8]) {
        match self.parts.last_mut() {
            Some(TemplatePart::Text(text)) => text.extend_from_slice(bytes),
            _ => self.parts.push(TemplatePart::Text(bytes.to_vec())),
        }
    }

    pub(crate) fn write(
        &self,
        record: &RecordRef<'_>,
        delimiter: u8,
        out: &mut impl Write,
    ) -> io::Result<()> {
        self.write_shown(record, record, delimiter, out)
    }

    /// Prints a record, with the key and the value of `shown` for `%k` and `%v`.
    pub(crate) fn write_shown(
        &self,
        stored: &RecordRef<'_>,
        shown: &RecordRef<'_>,
        delimiter: u8,
        out: &mut impl Write,
    ) -> io::Result<()> {
        for part in &self.parts {
            let is_shown = matches!(part, TemplatePart::Key | TemplatePart::Value);
            part.write(if is_shown { shown } else { stored }, out)?;
        }
        if self.adds_delimiter { out.write_all(&[delimiter]) } else { Ok(()) }
    }
}

impl TemplatePart {
    fn write(&self, record: &RecordRef<'_>, out: &mut impl Write) -> io::Result<()> {
        match self {
            TemplatePart::Text(text) => out.write_all(text),
            TemplatePart::Offset => write!(out, "{}", record.offset),
            TemplatePart::Value => out.write_all(record.value),
            TemplatePart::Base64 => out.write_all(STANDARD.encode(record.value).as_bytes()),
            TemplatePart::Key => out.write_all(record.key.unwrap_or_default()),
            TemplatePart::Headers => write_headers(record, out),
            TemplatePart::Time => write_time(record, format_rfc3339, out),
            TemplatePart::LocalTime(zone) => {
                write_time(record, |micros| format_in_zone(micros, zone), out)
            }
            TemplatePart::Micros => match record.timestamp_us {
                Some(micros) => write!(out, "{micros}"),
                None => out.write_all(b"-"),
            },
            TemplatePart::Size => write!(out, "{}", record.value.len()),
            TemplatePart::LogName => Ok(()),
            TemplatePart::Position => write!(out, "{}", record.position),
        }
    }
}

/// Writes the record's own time, or its microseconds if `format` can't show it.
fn write_time(
    record: &RecordRef<'_>,
    format: impl FnOnce(u64) -> Option<String>,
    out: &mut impl Write,
) -> io::Result<()> {
    let Some(micros) = record.own_time_us() else { return out.write_all(b"-") };
    match format(micros) {
        Some(time) => out.write_all(time.as_bytes()),
        None => write!(out, "{micros}"),
    }
}

fn write_headers(record: &RecordRef<'_>, out: &mut impl Write) -> io::Result<()> {
    for (index, (name, value)) in record.headers.iter().enumerate() {
        let comma = if index == 0 { "" } else { "," };
        write!(out, "{comma}{name}:")?;
        out.write_all(value)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::records::testing::record;

    fn print(template: &str) -> String {
        let template = Template::parse(template).expect(template);
        let mut out = Vec::new();
        template.write(&record(b"hi", Some(b"key")), b'\n', &mut out).expect("a Vec takes all");
        String::from_utf8(out).expect("UTF-8")
    }

    #[test]
    fn every_letter_prints_its_part() {
        assert_eq!(print("%o|%v|%b|%k|%h|%T|%s|%p"), "5|hi|aGk=|key||1000000|2|120\n");
        assert_eq!(print("%t"), "1970-01-01T00:00:01.000000Z\n");
        assert_eq!(print("100%%\\t\\\\é"), "100%\t\\é\n");
    }

    #[test]
    fn a_template_that_ends_a_line_gets_no_second_end() {
        assert_eq!(print("%v\\n"), "hi\n");
        assert_eq!(print("%v\\0"), "hi\0");
        assert_eq!(print("%v\\c"), "hi");
        assert_eq!(print("\\n%v"), "\nhi\n");
        assert_eq!(print("%v\\t"), "hi\t\n");
    }

    #[test]
    fn typos_are_refused() {
        for bad in ["%x", "%", "%o\\q", "%o\\"] {
            let message = Template::parse(bad).expect_err(bad);
            assert!(message.contains("means nothing"), "{message}");
        }
    }
}

//! The formats of `append --format`: decoding the pieces of an input into records.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;

use super::pieces::Delimiter;
use crate::records::NewRecord;
use crate::text::byte_order_mark::{check_first_line, without_mark};
use crate::text::json_record::{self, FromJson};

/// The format of an input.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "directory", derive(clap::ValueEnum))]
pub(crate) enum InputFormat {
    /// Each line is a record.
    #[default]
    Line,
    /// Each line is a JSON object: {"text": ...} or {"value": base64}; key, headers, timestamp.
    Json,
    /// Each input as a whole is one record.
    Raw,
    /// Each line is a record in base64.
    Base64,
}

impl InputFormat {
    /// Returns the delimiter between records. For lines, the user may have `chosen` one.
    pub(crate) fn delimiter(self, chosen: Option<u8>) -> Delimiter {
        match self {
            InputFormat::Raw => Delimiter::None,
            InputFormat::Line => Delimiter::Byte(chosen.unwrap_or(b'\n')),
            InputFormat::Json | InputFormat::Base64 => Delimiter::Byte(b'\n'),
        }
    }

    /// Returns the length of the longest piece whose record can be within `max_record_bytes`.
    pub(crate) fn max_piece_bytes(self, max_record_bytes: u64) -> usize {
        let bytes = match self {
            InputFormat::Line | InputFormat::Raw => max_record_bytes,
            InputFormat::Base64 => max_record_bytes.div_ceil(3).saturating_mul(4).saturating_add(1),
            // In JSON, an escape may take six bytes for one. Field names add some more.
            InputFormat::Json => max_record_bytes.saturating_mul(6).saturating_add(64 * 1024),
        };
        usize::try_from(bytes).unwrap_or(usize::MAX)
    }

    /// Whether the piece is a blank line between JSON objects. In the other formats a blank line is a record.
    #[cfg(feature = "directory")]
    pub(crate) fn skips(self, piece: &[u8]) -> bool {
        self == InputFormat::Json
            && without_mark(piece).is_ok_and(|line| line.trim_ascii().is_empty())
    }

    /// Decodes one piece. What the piece doesn't say of its record is taken from `defaults`, such as the headers.
    pub(crate) fn decode<R: FromJson>(
        self,
        piece: Bytes,
        is_first: bool,
        defaults: &NewRecord,
    ) -> Result<R, String> {
        let value = match self {
            InputFormat::Line => {
                if is_first {
                    check_first_line(&piece)?;
                }
                piece
            }
            InputFormat::Raw => piece,
            InputFormat::Base64 => decode_base64(&piece)?,
            InputFormat::Json => return decode_json(&piece, defaults),
        };
        Ok(NewRecord { value, ..defaults.clone() }.into())
    }
}

const AS_IT_IS: &str = "JSON of an application is appended as it is by --format line";

fn decode_base64(piece: &Bytes) -> Result<Bytes, String> {
    let text = without_mark(piece)?;
    let text = text.strip_suffix(b"\r").unwrap_or(text);
    STANDARD
        .decode(text)
        .map(Bytes::from)
        .map_err(|error| format!("not base64: {}", error.to_string().trim_end_matches('.')))
}

fn decode_json<R: FromJson>(piece: &Bytes, defaults: &NewRecord) -> Result<R, String> {
    json_record::parse(piece, defaults).map_err(|reason| {
        if json_record::is_application_json(piece) {
            format!("{reason}; {AS_IT_IS}")
        } else {
            reason
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::Header;

    fn decode(format: InputFormat, piece: &'static str) -> Result<NewRecord, String> {
        let headers = vec![Header { name: "a".into(), value: vec![] }];
        let defaults = NewRecord { key: Some("default".into()), headers, ..NewRecord::default() };
        format.decode(Bytes::from_static(piece.as_bytes()), false, &defaults)
    }

    #[test]
    fn a_line_is_a_record_byte_for_byte() {
        let record = decode(InputFormat::Line, " a\r").expect("a record");
        assert_eq!(record.value, " a\r");
        assert_eq!(record.key.expect("a key"), "default");
        assert_eq!(record.headers.len(), 1);
    }

    #[test]
    fn base64_is_strict_but_for_a_line_end() {
        assert_eq!(decode(InputFormat::Base64, "aGk=\r").expect("a record").value, "hi");
        assert_eq!(decode(InputFormat::Base64, "").expect("a record").value, "");
        assert_eq!(decode(InputFormat::Base64, "\u{feff}aGk=").expect("a record").value, "hi");
        for bad in ["aGk", "a Gk=", "ä", "aGl="] {
            let message = decode(InputFormat::Base64, bad).expect_err(bad);
            assert!(message.starts_with("not base64: "), "{message}");
        }
    }

    #[test]
    fn json_has_its_own_key_and_headers_or_takes_those_of_the_command_line() {
        let own = decode(InputFormat::Json, r#"{"text":"a","key":"own","headers":[]}"#);
        let own = own.expect("a record");
        assert_eq!(own.key.as_deref(), Some(b"own".as_slice()));
        assert!(own.headers.is_empty());
        let none = decode(InputFormat::Json, r#"{"text":"a"}"#).expect("a record");
        assert_eq!(none.key.as_deref(), Some(b"default".as_slice()));
        assert_eq!(none.headers.len(), 1);
    }

    #[test]
    fn an_error_for_application_json_names_the_right_format() {
        let message = decode(InputFormat::Json, r#"{"level":"info"}"#).expect_err("no record");
        assert!(
            message.contains("unknown field `level`") && message.ends_with(AS_IT_IS),
            "{message}"
        );
        let message = decode(InputFormat::Json, r#"{"text":1}"#).expect_err("a slip");
        assert!(!message.contains(AS_IT_IS), "{message}");
    }

    #[test]
    fn a_piece_may_be_as_long_as_its_record_needs() {
        assert_eq!(InputFormat::Line.max_piece_bytes(10), 10);
        assert_eq!(InputFormat::Base64.max_piece_bytes(10), 17);
        assert!(InputFormat::Json.max_piece_bytes(10) > 60);
        assert_eq!(InputFormat::Json.max_piece_bytes(u64::MAX), usize::MAX);
    }
}

//! Decides by the Content-Type how a body is read: as records in lines, as records in a document, or as one raw record.

use std::borrow::Cow;

use hyper::HeaderMap;
use hyper::header::CONTENT_TYPE;

use super::super::request_error::RequestError;
use super::charset;

/// How a body is read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum BodyType {
    /// `application/x-ndjson` and its many other names: one record in each line.
    Lines,
    /// `application/json`: one document with a list of records.
    Document,
    /// `application/vnd.example+json`: a document of another format. It is one raw record, unless it has a list of
    /// records.
    OtherDocument,
    /// Any other type, or none: the whole body is one raw record.
    Raw,
}

const EXPECTED: &str =
    "application/x-ndjson, application/json, or any other type for one raw record";

impl BodyType {
    /// Reads the headers. An empty value counts as no header.
    pub(super) fn of(headers: &HeaderMap) -> Result<BodyType, RequestError> {
        let content_type = headers.get(CONTENT_TYPE).map(|value| value.as_bytes().trim_ascii());
        let Some(content_type) = content_type.filter(|value| !value.is_empty()) else {
            return Ok(BodyType::Raw);
        };
        let (essence, parameters) = split_at_first(content_type, b';');
        let mut essence = Cow::from(essence.trim_ascii());
        if essence.iter().any(u8::is_ascii_uppercase) {
            essence.to_mut().make_ascii_lowercase();
        }
        let (kind, subtype) = split_at_first(&essence, b'/');
        if !is_token(kind) || !is_token(subtype) {
            return Err(unsupported("the Content-Type is not a type/subtype", EXPECTED));
        }
        if *essence == *b"multipart/form-data" {
            let file = "only the file: with curl, `--data-binary @FILE` instead of `-F`";
            return Err(unsupported("it is a form, with other parts around the data", file));
        }
        let body_type = of_essence(kind, subtype);
        if body_type != BodyType::Raw {
            charset::check(&String::from_utf8_lossy(parameters))?;
        }
        Ok(body_type)
    }

    /// Rejects all but a JSON document. This prevents CSRF: browsers send JSON to another origin only if CORS allows
    /// it.
    pub(super) fn expect_document(headers: &HeaderMap) -> Result<(), RequestError> {
        match BodyType::of(headers)? {
            BodyType::Document => Ok(()),
            BodyType::Lines | BodyType::OtherDocument | BodyType::Raw => {
                Err(unsupported("it must be a JSON document", "application/json"))
            }
        }
    }
}

/// The suffixes of other formats with one JSON text in each line, such as Elasticsearch's
/// `application/vnd.elasticsearch+x-ndjson`.
const OTHER_LINE_SUFFIXES: [&[u8]; 4] = [b"+json-seq", b"+ndjson", b"+x-ndjson", b"+jsonl"];

/// Recognizes the names of JSON types. Lines of JSON have no registered type, so there are many names for them.
fn of_essence(kind: &[u8], subtype: &[u8]) -> BodyType {
    if !matches!(kind, b"application" | b"text") {
        return if subtype.ends_with(b"+json") { BodyType::OtherDocument } else { BodyType::Raw };
    }
    match subtype.strip_prefix(b"x-").unwrap_or(subtype) {
        b"ndjson" | b"ldjson" | b"jsonl" | b"jsonlines" | b"json-lines" | b"json-l"
        | b"json-seq" | b"json-stream" | b"stream+json" | b"jsonstream" => BodyType::Lines,
        b"json" => BodyType::Document,
        subtype if OTHER_LINE_SUFFIXES.iter().any(|ending| subtype.ends_with(ending)) => {
            BodyType::Lines
        }
        subtype if subtype.ends_with(b"+json") => BodyType::OtherDocument,
        _ => BodyType::Raw,
    }
}

fn unsupported(reason: &str, expected: &'static str) -> RequestError {
    RequestError::UnsupportedMediaType { reason: reason.to_owned(), expected }
}

/// The bytes before and after a separator. Without one, the second part is empty.
fn split_at_first(text: &[u8], separator: u8) -> (&[u8], &[u8]) {
    memchr::memchr(separator, text).map_or((text, &[][..]), |at| (&text[..at], &text[at + 1..]))
}

/// Whether a type or a subtype, in lower case, is a token (RFC 9110).
fn is_token(text: &[u8]) -> bool {
    let of_token = |byte: &u8| {
        matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-') || b"!#$%&'*+.^_`|~".contains(byte)
    };
    !text.is_empty() && text.iter().all(of_token)
}

#[cfg(test)]
mod tests {
    use hyper::header::HeaderValue;

    use super::*;

    fn body_type(content_type: &'static str) -> Option<BodyType> {
        let mut headers = HeaderMap::new();
        headers.insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
        BodyType::of(&headers).ok()
    }

    #[test]
    fn json_is_read_and_any_other_type_is_one_record() {
        for (content_type, expected) in [
            ("application/x-ndjson", Some(BodyType::Lines)),
            ("application/ndjson", Some(BodyType::Lines)),
            ("application/jsonl", Some(BodyType::Lines)),
            ("application/json-seq", Some(BodyType::Lines)),
            ("application/stream+json", Some(BodyType::Lines)),
            ("text/x-ndjson", Some(BodyType::Lines)),
            ("Application/JSON; charset=\"UTF-8\"", Some(BodyType::Document)),
            ("text/json", Some(BodyType::Document)),
            ("application/json;charset=latin1", None),
            ("application/vnd.example.v1+json", Some(BodyType::OtherDocument)),
            ("application/x-www-form-urlencoded", Some(BodyType::Raw)),
            ("text/plain; charset=latin1", Some(BodyType::Raw)),
            ("application/jsonp", Some(BodyType::Raw)),
            ("image/svg+xml", Some(BodyType::Raw)),
            ("", Some(BodyType::Raw)),
            ("multipart/form-data; boundary=x", None),
            ("json", None),
            ("application/", None),
            ("a b/c", None),
        ] {
            assert_eq!(body_type(content_type), expected, "{content_type}");
        }
        assert_eq!(BodyType::of(&HeaderMap::new()).ok(), Some(BodyType::Raw));
    }
}

//! Decides by the Content-Type how a body is read: as records in lines, as records in a document, or as one raw record.

use std::borrow::Cow;

use bytes::Bytes;
use hyper::HeaderMap;
use hyper::header::CONTENT_TYPE;

use super::super::request_error::RequestError;
use crate::text::byte_order_mark::without_mark;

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
        let content_type = match headers.get(CONTENT_TYPE).map(|it| it.as_bytes().trim_ascii()) {
            // Most single appends have this type, and parsing it would be a fortieth of their work.
            None | Some(b"" | b"application/octet-stream") => return Ok(BodyType::Raw),
            Some(content_type) => content_type,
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
            check(&String::from_utf8_lossy(parameters))?;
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

// Checks that JSON and lines are in UTF-8. Text in another encoding is rejected, never misread.

const EXPECTED_CHARSET: &str = "it in UTF-8: `iconv -t UTF-8` converts a file, and PowerShell writes one with `Out-File -Encoding utf8`";

/// Checks the parameters of a Content-Type. They may name UTF-8 or ASCII, or no charset at all.
pub(super) fn check(parameters: &str) -> Result<(), RequestError> {
    let parameters = parameters.split(';').filter_map(|parameter| parameter.split_once('='));
    for (_, charset) in parameters.filter(|(name, _)| name.trim().eq_ignore_ascii_case("charset")) {
        let charset = charset.trim().trim_matches(['"', '\'']).trim();
        let plain = charset.to_ascii_lowercase().replace(['-', '_'], "");
        if !matches!(plain.as_str(), "" | "utf8" | "ascii" | "usascii") {
            return Err(not_utf8(format!("its charset is `{charset}`, but it must be UTF-8")));
        }
    }
    Ok(())
}

/// Removes the byte order mark, which some programs write at the start of a file in UTF-8. Rejects UTF-16.
pub(super) fn without_byte_order_mark(body: &Bytes) -> Result<Bytes, RequestError> {
    let text = without_mark(body)
        .map_err(|_| not_utf8("it is in UTF-16, but it must be UTF-8".to_owned()))?;
    Ok(body.slice_ref(text))
}

fn not_utf8(reason: String) -> RequestError {
    RequestError::UnsupportedMediaType { reason, expected: EXPECTED_CHARSET }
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

    #[test]
    fn utf8_has_many_spellings() {
        for parameters in [
            "",
            "charset=utf-8",
            " Charset = \"UTF-8\"",
            "charset=utf8; boundary=x",
            "charset='utf_8'",
            "charset=US-ASCII",
            "charset=",
            "charset",
            "version=1",
        ] {
            assert!(check(parameters).is_ok(), "{parameters}");
        }
        for parameters in ["charset=latin1", "a=b;charset=utf-16", "charset=utf-8;charset=koi8-r"] {
            assert!(check(parameters).is_err(), "{parameters}");
        }
    }

    #[test]
    fn a_byte_order_mark_is_removed_and_utf16_is_rejected() {
        let read = |body: &'static [u8]| without_byte_order_mark(&Bytes::from_static(body));
        assert_eq!(read(b"\xEF\xBB\xBF{}").ok().as_deref(), Some(&b"{}"[..]));
        assert_eq!(read(b"{}").ok().as_deref(), Some(&b"{}"[..]));
        assert_eq!(read(b"").ok().as_deref(), Some(&b""[..]));
        for body in [&b"\xFF\xFE{\0}\0"[..], b"\xFE\xFF\0{\0}", b"{\0}\0", b"\0{\0}"] {
            let error = without_byte_order_mark(&Bytes::copy_from_slice(body)).expect_err("UTF-16");
            assert!(error.to_string().contains("UTF-16"), "{error}");
        }
    }
}

//! Limits the headers of the records in a body of JSON before they are parsed: a short header takes ten times its JSON
//! in memory.

use std::fmt;

use serde::Deserialize;
use serde::de::{DeserializeSeed, Deserializer, Error, IgnoredAny, MapAccess, SeqAccess, Visitor};

use super::super::request_error::RequestError;
use crate::server::config::MAX_BATCH_HEADERS;

/// The shortest header in JSON.
const MIN_HEADER_BYTES: usize = r#""":"","#.len();

/// Rejects the JSON texts of a body, each a record or a document, if they have too many headers together. What is
/// malformed is left to the parser.
pub(super) fn check<'a>(
    body: &[u8],
    texts: impl Iterator<Item = &'a [u8]>,
) -> Result<(), RequestError> {
    if body.len() / MIN_HEADER_BYTES > MAX_BATCH_HEADERS && count(texts) > MAX_BATCH_HEADERS {
        return Err(RequestError::TooManyHeaders { max: MAX_BATCH_HEADERS });
    }
    Ok(())
}

/// Counts up to the first malformed place, where the parser stops, too.
fn count<'a>(mut texts: impl Iterator<Item = &'a [u8]>) -> usize {
    let mut n_headers = 0;
    let _ = texts.try_for_each(|text| {
        // The parser allows a byte-order mark before each line.
        let text = text.strip_prefix("\u{FEFF}".as_bytes()).unwrap_or(text);
        let mut json = serde_json::Deserializer::from_slice(text);
        Counter { n_headers: &mut n_headers, is_in_headers: false }.deserialize(&mut json)
    });
    n_headers
}

#[derive(Deserialize)]
#[serde(field_identifier, rename_all = "lowercase")]
enum Field {
    Records,
    Headers,
    #[serde(other)]
    Other,
}

/// Visits a document, its list of records, a record, or its headers.
struct Counter<'a> {
    n_headers: &'a mut usize,
    is_in_headers: bool,
}

impl Counter<'_> {
    const fn inner(&mut self, is_in_headers: bool) -> Counter<'_> {
        Counter { n_headers: self.n_headers, is_in_headers }
    }
}

impl<'de> DeserializeSeed<'de> for Counter<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Counter<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object or a list")
    }

    fn visit_unit<E: Error>(self) -> Result<(), E> {
        Ok(())
    }

    fn visit_seq<S: SeqAccess<'de>>(mut self, mut list: S) -> Result<(), S::Error> {
        if self.is_in_headers {
            while list.next_element::<IgnoredAny>()?.is_some() {
                *self.n_headers += 1;
            }
        } else {
            while list.next_element_seed(self.inner(false))?.is_some() {}
        }
        Ok(())
    }

    fn visit_map<M: MapAccess<'de>>(mut self, mut map: M) -> Result<(), M::Error> {
        while let Some(field) = map.next_key()? {
            match (self.is_in_headers, field) {
                (false, Field::Records) => map.next_value_seed(self.inner(false))?,
                (false, Field::Headers) => map.next_value_seed(self.inner(true))?,
                (is_header, _) => {
                    map.next_value::<IgnoredAny>()?;
                    *self.n_headers += usize::from(is_header);
                }
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn headers_are_counted_in_both_forms_and_nothing_else_is() {
        for (lines, n_headers) in [
            (r#"{"text":"headers","key":{"text":"k"},"headers":null}"#, 0),
            (r#"{"headers":[{"name":"a","text":""},{"name":"a","text":""}],"text":""}"#, 2),
            (r#"{"\u0068eaders":{"a":"","records":"","headers":""},"text":""}"#, 3),
            (r#"{"records":[{"headers":{"a":""}},{},{"headers":[{}]}],"next_offset":3}"#, 2),
            ("{\"headers\":{\"a\":\"\"}}\n\u{FEFF}{\"headers\":{\"a\":\"\"}}", 2),
            (r#"{"headers":{"a":"","b":"","#, 2),
        ] {
            assert_eq!(count(lines.lines().map(str::as_bytes)), n_headers, "{lines}");
        }
    }
}

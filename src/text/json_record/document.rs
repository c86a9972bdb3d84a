//! Parsing a JSON document with several records, `{"records":[…]}`. Each is parsed as strictly as a line.

use std::fmt;
use std::marker::PhantomData;

use serde::Deserialize;
use serde::de::{Deserializer, Error, IgnoredAny, SeqAccess, Visitor};

use super::parse::{FromJson, RECORD, RecordLine};
use crate::records::NewRecord;
use crate::text::byte_order_mark::without_mark;
use crate::text::object::{from_object, parse_object};

const DOCUMENT: &str = "an object such as {\"records\":[{\"text\":\"hello\"}]}";

/// The most records in a document. There is a limit since a small record takes more memory than its JSON.
pub(crate) const MAX_DOCUMENT_RECORDS: usize = 100_000;

/// Parses a document; `None` if it has more than [`MAX_DOCUMENT_RECORDS`]. An error names the number of the bad record,
/// from 1, and its place.
pub(crate) fn parse_document<R: FromJson>(document: &[u8]) -> Result<Option<Vec<R>>, String> {
    let parsed: Result<RecordsDocument<R>, _> = parse_object(without_mark(document)?, DOCUMENT);
    parsed.map(|document| document.records.0).map_err(|error| error.to_string())
}

/// A document. Pages of records that the server returns are accepted, too: where they continue is ignored. But a page
/// with `missing` records is rejected, so that nobody copies a log with a gap without noticing.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, bound = "R: FromJson")]
struct RecordsDocument<R> {
    records: RecordList<R>,
    #[serde(rename = "next_offset")]
    _next_offset: Option<IgnoredAny>,
    #[serde(rename = "resume")]
    _resume: Option<IgnoredAny>,
    #[serde(rename = "more")]
    _more: Option<IgnoredAny>,
}

struct RecordList<R>(Option<Vec<R>>);

impl<'de, R: FromJson> Deserialize<'de> for RecordList<R> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct RecordListVisitor<R>(PhantomData<R>);
        impl<'de, R: FromJson> Visitor<'de> for RecordListVisitor<R> {
            type Value = RecordList<R>;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a list of records")
            }

            fn visit_seq<S: SeqAccess<'de>>(self, mut list: S) -> Result<Self::Value, S::Error> {
                let mut records = Vec::new();
                loop {
                    let number = records.len() + 1;
                    let in_record = |error: String| format!("record {number}: {error}");
                    let line: Option<RecordLine> = list
                        .next_element_seed(from_object(RECORD))
                        .map_err(|error| S::Error::custom(in_record(error.to_string())))?;
                    let Some(line) = line else { return Ok(RecordList(Some(records))) };
                    if records.len() == MAX_DOCUMENT_RECORDS {
                        while list.next_element::<IgnoredAny>()?.is_some() {}
                        return Ok(RecordList(None));
                    }
                    let record = R::from_json(line, &NewRecord::default());
                    records.push(record.map_err(|error| S::Error::custom(in_record(error)))?);
                }
            }
        }
        deserializer.deserialize_seq(RecordListVisitor(PhantomData))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse_document(document: &[u8]) -> Result<Option<Vec<NewRecord>>, String> {
        super::parse_document(document)
    }

    fn rejected(document: &str) -> String {
        parse_document(document.as_bytes()).expect_err(document)
    }

    #[test]
    fn a_page_is_a_document() {
        let page = r#"{"records":[{"offset":7,"text":"a"},{"value":"/w=="}],"next_offset":9}"#;
        let records = parse_document(page.as_bytes()).expect(page).expect("few");
        let values: Vec<_> = records.into_iter().map(|record| record.value).collect();
        assert_eq!(values, [b"a".to_vec(), b"\xFF".to_vec()]);
        assert_eq!(parse_document(br#"{"records":[]}"#), Ok(Some(Vec::new())));
    }

    #[test]
    fn too_many_records_are_not_kept() {
        let list = |n: usize| format!("{{\"records\":[{}]}}", vec!["{\"text\":\"\"}"; n].join(","));
        let most = parse_document(list(MAX_DOCUMENT_RECORDS).as_bytes()).expect("a document");
        assert_eq!(most.map(|records| records.len()), Some(MAX_DOCUMENT_RECORDS));
        let more = parse_document(list(MAX_DOCUMENT_RECORDS + 7).as_bytes());
        assert_eq!(more, Ok(None));
    }

    #[test]
    fn a_message_names_the_record_and_its_place() {
        for (document, said) in [
            ("{\"records\":[{\"text\":\"a\"},\n{}]}", "record 2: has neither"),
            ("{\"records\":[{\"text\":\"a\"},\n{}]}", "at line 2 column 3"),
            ("{\"records\":[{\"txt\":\"a\"}]}", "record 1: unknown field `txt`"),
            ("{\"records\":[{\"text\":\"a\"}", "EOF"),
            ("{\"records\":{}}", "a list of records"),
            ("{}", "missing field `records`"),
            ("{\"records\":[],\"missing\":[]}", "unknown field `missing`"),
            ("[[{\"text\":\"a\"}]]", "found a list, expected an object"),
            ("{\"records\":[[\"a\",null]]}", "record 1: found a list, expected a record"),
            ("", "EOF"),
            ("{\"records\":[]} x", "trailing"),
        ] {
            let message = rejected(document);
            assert!(message.contains(said), "{document}: {message}");
        }
    }
}

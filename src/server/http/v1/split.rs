//! `?split=`: makes a raw record of each line or each JSON object of a body.

use bytes::Bytes;
use serde::de::IgnoredAny;

use super::super::request_error::RequestError;
use crate::server::config::MAX_BATCH_RECORDS;

/// The parts of a body that become records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Split {
    /// Each line, without its line end.
    Lines,
    /// Each JSON object, in a list, in lines, or one after the other.
    Json,
}

const OBJECTS: &str = "JSON objects: in a list, in lines, or one after the other";

impl Split {
    pub(super) fn parse(text: &str) -> Result<Split, String> {
        match text {
            "lines" => Ok(Split::Lines),
            "json" => Ok(Split::Json),
            _ => Err(format!("`{text}` is neither lines nor json")),
        }
    }

    /// Splits a body into the values of records, without copying them.
    pub(super) fn values(self, body: &Bytes) -> Result<Vec<Bytes>, RequestError> {
        match self {
            Split::Lines => lines(body),
            Split::Json => objects(body),
        }
    }
}

/// Splits lines as the command line does: a line ends with `\n`, which may be missing after the last one.
fn lines(body: &Bytes) -> Result<Vec<Bytes>, RequestError> {
    let mut lines = Vec::new();
    let mut from = 0;
    while from < body.len() {
        let to = memchr::memchr(b'\n', &body[from..]).map_or(body.len(), |length| from + length);
        push(&mut lines, body.slice(from..to))?;
        from = to + 1;
    }
    Ok(lines)
}

/// Splits JSON objects, and keeps each byte for byte. There may be several lists, but not within each other.
fn objects(body: &Bytes) -> Result<Vec<Bytes>, RequestError> {
    let utf8_bytes = std::str::from_utf8(body).map_or_else(|error| error.valid_up_to(), str::len);
    let mut objects = Vec::new();
    let mut list = ListPosition::Outside;
    let mut at = 0;

    loop {
        at += body[at..].iter().take_while(|byte| is_space(**byte)).count();
        let Some(&byte) = body.get(at) else { break };
        if let Some(next) = list.after(byte) {
            list = next;
            at += 1;
            continue;
        }

        if at == utf8_bytes {
            return Err(not_utf8(at, objects.len()));
        }
        if byte != b'{' || !list.takes_an_object() {
            return Err(unexpected(body, at, objects.len()));
        }
        let length = length_of_object(&body[at..]).map_err(|reason| {
            malformed(format!("record {}, at byte {}: {reason}", objects.len() + 1, at + 1))
        })?;
        if at + length > utf8_bytes {
            return Err(not_utf8(utf8_bytes, objects.len()));
        }

        push(&mut objects, body.slice(at..at + length))?;
        list = list.after_an_object();
        at += length;
    }

    if list == ListPosition::Outside {
        return Ok(objects);
    }
    Err(malformed(format!("the list has no end after record {}", objects.len())))
}

/// The position of the parser, in relation to lists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ListPosition {
    Outside,
    /// After the `[` of a list.
    AfterStart,
    AfterObject,
    AfterComma,
}

impl ListPosition {
    /// The position after a byte that belongs to a list itself; `None` for any other byte.
    const fn after(self, byte: u8) -> Option<ListPosition> {
        match (self, byte) {
            (ListPosition::Outside, b'[') => Some(ListPosition::AfterStart),
            (ListPosition::AfterStart | ListPosition::AfterObject, b']') => {
                Some(ListPosition::Outside)
            }
            (ListPosition::AfterObject, b',') => Some(ListPosition::AfterComma),
            _ => None,
        }
    }

    fn takes_an_object(self) -> bool {
        self != ListPosition::AfterObject
    }

    const fn after_an_object(self) -> ListPosition {
        match self {
            ListPosition::Outside => ListPosition::Outside,
            ListPosition::AfterStart | ListPosition::AfterObject | ListPosition::AfterComma => {
                ListPosition::AfterObject
            }
        }
    }
}

/// White space of JSON, and the separator of `application/json-seq`.
const fn is_space(byte: u8) -> bool {
    matches!(byte, b' ' | b'\t' | b'\r' | b'\n' | 0x1E)
}

/// The length of the object at the start of `text`.
fn length_of_object(text: &[u8]) -> Result<usize, String> {
    let mut values = serde_json::Deserializer::from_slice(text).into_iter::<IgnoredAny>();
    match values.next() {
        Some(Ok(_)) => Ok(values.byte_offset()),
        Some(Err(error)) => Err(error.to_string()),
        None => Err("it is empty".to_owned()),
    }
}

fn push(records: &mut Vec<Bytes>, record: Bytes) -> Result<(), RequestError> {
    if records.len() == MAX_BATCH_RECORDS {
        return Err(RequestError::TooManyRecords { max: MAX_BATCH_RECORDS });
    }
    records.push(record);
    Ok(())
}

fn unexpected(body: &Bytes, at: usize, n_before: usize) -> RequestError {
    let position = at + 1;
    let end = body.len().min(at + 4);
    let found = String::from_utf8_lossy(&body[at..end]).chars().next().unwrap_or_default();
    let number = n_before + 1;
    malformed(format!(
        "record {number}, at byte {position}: {found:?} is not the start of an object"
    ))
}

fn not_utf8(at: usize, n_before: usize) -> RequestError {
    let number = n_before + 1;
    let position = at + 1;
    malformed(format!("record {number}: it isn't UTF-8 at byte {position}, so it isn't JSON"))
}

fn malformed(reason: String) -> RequestError {
    RequestError::Malformed { reason, expected: OBJECTS }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn split(how: Split, body: &str) -> Result<Vec<String>, String> {
        let values = how.values(&Bytes::copy_from_slice(body.as_bytes()));
        let text = |value: Bytes| String::from_utf8(value.to_vec()).expect("text");
        values
            .map(|values| values.into_iter().map(text).collect())
            .map_err(|error| error.to_string())
    }

    #[test]
    fn objects_stay_as_they_came_however_they_are_put_together() {
        let a = r#"{ "a":1.0e2, "a":"}\u00e9\"" }"#;
        let b = "{\n\"b\":[{}]}";
        for body in [
            format!("[{a},{b}]"),
            format!(" [ {a}\r\n,\n {b} ]\n"),
            format!("{a}\n{b}\n"),
            format!("{a}{b}"),
            format!("\u{1E}{a}\n\u{1E}{b}\n"),
            format!("[{a}]\n[]\n[{b}]"),
        ] {
            assert_eq!(split(Split::Json, &body), Ok(vec![a.to_owned(), b.to_owned()]), "{body}");
        }
        for nothing in ["", " \n", "[]"] {
            assert_eq!(split(Split::Json, nothing), Ok(Vec::new()));
        }
    }

    #[test]
    fn an_error_names_the_record_and_its_position() {
        for (body, said) in [
            ("{} 1", "record 2, at byte 4: '1' is not the start of an object"),
            ("[{},[{}]]", "at byte 5: '['"),
            ("[{}{}]", "at byte 4: '{'"),
            ("[{},]", "at byte 5: ']'"),
            ("[,{}]", "at byte 2: ','"),
            ("{},{}", "at byte 3: ','"),
            ("[{}", "no end after record 1"),
            ("]", "at byte 1: ']'"),
            ("\"é\"", "at byte 1: '\"'"),
            ("{}\n{\"a\":}", "record 2, at byte 4: expected value"),
            ("{}{\"a\"", "record 2, at byte 3: EOF"),
        ] {
            let error = split(Split::Json, body).expect_err(body);
            assert!(error.contains(said), "{body}: {error}");
        }
        for (body, said) in [
            (&b"{}\x92"[..], "record 2: it isn't UTF-8 at byte 3"),
            (b"[{},{},{\"a\":\"\xE9\"},{}]", "record 3: it isn't UTF-8 at byte 14"),
        ] {
            let error = Split::Json.values(&Bytes::from_static(body)).expect_err(said);
            assert!(error.to_string().contains(said), "{error}");
        }
    }

    #[test]
    fn lines_are_those_of_the_command_line() {
        let lines = |body: &str| split(Split::Lines, body).expect(body);
        assert_eq!(lines("a\n\nb\r\nc"), ["a", "", "b\r", "c"]);
        assert_eq!(lines("a\n"), ["a"]);
        assert!(lines("").is_empty());
    }

    #[test]
    fn the_number_of_records_is_bounded() {
        for (how, body) in [(Split::Lines, "\n"), (Split::Json, "{}")] {
            assert_eq!(
                split(how, &body.repeat(MAX_BATCH_RECORDS)).map(|all| all.len()),
                Ok(100_000)
            );
            let error = split(how, &body.repeat(MAX_BATCH_RECORDS + 1)).expect_err(body);
            assert!(error.contains("more than 100000 records"), "{error}");
        }
    }
}

//! Layouts of messages, written as in Kafka's specification. They make requests, and check responses.
//!
//! A layout is a list of `NAME:TYPE@VERSIONS=VALUE`, where versions and value may be missing.
//! - A type is `i8`, `i16`, `i32`, `i64`, `string`, `bytes`, or `[` for an array whose fields end with `]`. `{` begins
//!   a compact array.
//! - `@3` is version 3 and later, `@1-2` a range.
//! - In a request, the value is sent: by default zero, nothing, or one element. `$` stands for the version, `null` for
//!   a null string, and `batch` for a record batch. In a response, the value is demanded; of an array, its count.
//! - `|` precedes the fields of a request that the server doesn't read.

use std::ops::RangeInclusive;
use std::str::SplitWhitespace;

use bytes::Buf;

use crate::kafka::{Batch, Fields, Record, Response};

pub(crate) struct Layout(Vec<Field>);

struct Field {
    name: &'static str,
    kind: &'static str,
    versions: RangeInclusive<i16>,
    value: Option<&'static str>,
    /// The fields of an array's elements.
    inner: Layout,
}

/// The body of a request.
#[derive(Default)]
pub(crate) struct Body {
    pub(crate) fields: Fields,
    /// The position and the width of each length or count that the server reads.
    pub(crate) lengths: Vec<(usize, usize)>,
    /// The position of `|`.
    unread_at: Option<usize>,
}

impl Body {
    /// The number of bytes that the server reads.
    pub(crate) fn n_needed(&self) -> usize {
        self.unread_at.unwrap_or(self.fields.0.len())
    }

    fn put_number(&mut self, number: i64, width: usize) {
        self.fields.0.extend(&number.to_be_bytes()[8 - width..]);
    }

    fn put_length(&mut self, length: i64, width: usize) {
        if self.unread_at.is_none() {
            self.lengths.push((self.fields.0.len(), width));
        }
        self.put_number(length, width);
    }

    fn put_bytes(&mut self, bytes: &[u8], width: usize) {
        self.put_length(bytes.len() as i64, width);
        self.fields.0.extend(bytes);
    }
}

fn number<T: std::str::FromStr>(text: &str) -> T {
    text.parse().unwrap_or_else(|_| panic!("{text} is no number"))
}

fn width(kind: &str) -> usize {
    number::<usize>(&kind[1..]) / 8
}

impl Layout {
    pub(crate) fn parse(text: &'static str) -> Layout {
        Layout::of_words(&mut text.split_whitespace())
    }

    fn of_words(words: &mut SplitWhitespace<'static>) -> Layout {
        let mut fields = Vec::new();
        while let Some(word) = words.next().filter(|word| !["]", "}"].contains(word)) {
            let (word, value) = word.split_once('=').map_or((word, None), |(a, b)| (a, Some(b)));
            let (word, versions) = word.split_once('@').unwrap_or((word, "0"));
            let (first, last) = versions.split_once('-').unwrap_or((versions, "99"));
            let (name, kind) = word.split_once(':').unwrap_or((word, word));
            let is_array = ["[", "{"].contains(&kind);
            let inner = if is_array { Layout::of_words(words) } else { Layout(Vec::new()) };
            fields.push(Field { name, kind, versions: number(first)..=number(last), value, inner });
        }
        Layout(fields)
    }

    fn fields(&self, version: i16) -> impl Iterator<Item = &Field> {
        self.0.iter().filter(move |field| field.versions.contains(&version))
    }

    pub(crate) fn request(&self, version: i16) -> Body {
        let mut body = Body::default();
        self.write(version, &mut body);
        body
    }

    fn write(&self, version: i16, body: &mut Body) {
        for Field { kind, value, inner, .. } in self.fields(version) {
            let text = value.unwrap_or_default().replace('$', &version.to_string());
            match (*kind, *value) {
                ("|", _) => body.unread_at = Some(body.fields.0.len()),
                ("string", Some("null")) => body.put_length(-1, 2),
                ("string", _) => body.put_bytes(text.as_bytes(), 2),
                ("bytes", Some("batch")) => {
                    body.put_bytes(&Batch::of(&[Record::of(b"a")]).encode(), 4)
                }
                ("bytes", _) => body.put_bytes(text.as_bytes(), 4),
                ("[", _) => {
                    let count = value.map_or(1, number);
                    body.put_length(count, 4);
                    (0..count).for_each(|_| inner.write(version, body));
                }
                _ => body.put_number(value.map_or(0, number), width(kind)),
            }
        }
    }

    /// Reads a response, and compares the values that the layout has. `context` names the response.
    pub(crate) fn check(&self, version: i16, response: &mut Response, context: &str) {
        for Field { name, kind, value, inner, .. } in self.fields(version) {
            assert!(response.0.has_remaining(), "{context}: the response ends before {name}");
            let found = match *kind {
                "string" => response.string(),
                "bytes" => String::from_utf8_lossy(&response.bytes()).into_owned(),
                "[" | "{" => {
                    let count = if *kind == "[" {
                        response.i32()
                    } else {
                        i32::from(response.0.get_u8()) - 1
                    };
                    (0..count).for_each(|_| inner.check(version, response, context));
                    count.to_string()
                }
                _ => response.0.get_int(width(kind)).to_string(),
            };
            if let Some(wanted) = value {
                assert_eq!(found, *wanted, "{context}: {name}");
            }
        }
    }
}

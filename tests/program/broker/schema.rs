//! Layouts of requests, written as in Kafka's specification. Their samples know where each length is.
//!
//! A layout is a list of `NAME:TYPE@VERSIONS=VALUE`, where versions and value may be missing.
//! - A type is `i8`, `i16`, `i32`, `i64`, `uuid`, `string`, `bytes`, or `[` for an array of structures whose fields end
//!   with `]`. `(` begins an array of plain values.
//! - `@3` is version 3 and later, `@1-2` a range.
//! - The value is by default zero, nothing, or one element. `$` stands for the version, `null` for a null string, and
//!   `batch` for a record batch.
//! - `|` precedes the fields that the server needn't read.

use std::ops::{Range, RangeInclusive};
use std::str::SplitWhitespace;

use kafka_protocol::messages::ApiKey;

use crate::kafka::{Batch, Fields, Record, request};

pub(crate) struct Layout(Vec<Field>);

struct Field {
    kind: &'static str,
    versions: RangeInclusive<i16>,
    value: Option<&'static str>,
    /// The fields of an array's elements.
    inner: Layout,
}

/// A request with its header. In the flexible encoding, each structure has one unknown tagged field.
pub(crate) struct Sample {
    pub(crate) bytes: Vec<u8>,
    /// The number of bytes that the server has to read.
    pub(crate) n_needed: usize,
    /// The positions of the lengths and counts after the client's id.
    lengths: Vec<Range<usize>>,
    is_flexible: bool,
}

fn varint(number: u64) -> Vec<u8> {
    let mut bytes = Vec::new();
    prost::encoding::encode_varint(number, &mut bytes);
    bytes
}

impl Sample {
    /// Returns copies in which one length or count is impossible.
    pub(crate) fn lies(&self) -> impl Iterator<Item = Vec<u8>> {
        let needed = self.lengths.iter().filter(|length| length.start < self.n_needed);
        needed.flat_map(|length| {
            let rest = &self.bytes[length.end..];
            let too_long = rest.len() as i64 + 1;
            let lies = if self.is_flexible {
                // Cut to 32 bits, the last one would be an empty string or array.
                [too_long as u64 + 1, u32::MAX.into(), (1 << 32) + 1].map(varint)
            } else {
                let largest = (1_i64 << (8 * length.len() - 1)) - 1;
                [too_long, largest, -2].map(|lie| lie.to_be_bytes()[8 - length.len()..].to_vec())
            };
            lies.map(|lie| [&self.bytes[..length.start], &lie, rest].concat())
        })
    }

    fn put_number(&mut self, number: i64, width: usize) {
        self.bytes.extend(&number.to_be_bytes()[8 - width..]);
    }

    fn put_length(&mut self, length: i64, width: usize) {
        let start = self.bytes.len();
        if self.is_flexible {
            self.bytes.extend(varint((length + 1) as u64));
        } else {
            self.put_number(length, width);
        }
        self.lengths.push(start..self.bytes.len());
    }

    fn put_bytes(&mut self, bytes: &[u8], width: usize) {
        self.put_length(bytes.len() as i64, width);
        self.bytes.extend(bytes);
    }

    fn put_tagged_fields(&mut self) {
        if self.is_flexible {
            let start = self.bytes.len();
            // The count, a tag, its length and its value.
            self.bytes.extend([1, 40, 1, 0xff]);
            self.lengths.extend([start..start + 1, start + 2..start + 3]);
        }
    }

    fn end_needed(&mut self) {
        self.n_needed = self.n_needed.min(self.bytes.len());
    }
}

fn number<T: std::str::FromStr>(text: &str) -> T {
    text.parse().unwrap_or_else(|_| panic!("{text} is no number"))
}

impl Layout {
    pub(crate) fn parse(text: &'static str) -> Layout {
        Layout::of_words(&mut text.split_whitespace())
    }

    fn of_words(words: &mut SplitWhitespace<'static>) -> Layout {
        let mut fields = Vec::new();
        while let Some(word) = words.next().filter(|word| !["]", ")"].contains(word)) {
            let (word, value) = word.split_once('=').map_or((word, None), |(a, b)| (a, Some(b)));
            let (word, versions) = word.split_once('@').unwrap_or((word, "0"));
            let (first, last) = versions.split_once('-').unwrap_or((versions, "99"));
            let kind = word.split_once(':').map_or(word, |(_name, kind)| kind);
            let is_array = ["[", "("].contains(&kind);
            let inner = if is_array { Layout::of_words(words) } else { Layout(Vec::new()) };
            fields.push(Field { kind, versions: number(first)..=number(last), value, inner });
        }
        Layout(fields)
    }

    pub(crate) fn sample(&self, api: ApiKey, version: i16) -> Sample {
        let mut sample = Sample {
            bytes: request(api as i16, version, &Fields::default()),
            n_needed: usize::MAX,
            lengths: Vec::new(),
            is_flexible: api.request_header_version(version) >= 2,
        };
        // Every version of ApiVersions gets a response, so the rest of its header doesn't matter.
        if api == ApiKey::ApiVersions {
            sample.end_needed();
        }
        sample.put_tagged_fields();
        self.write(version, &mut sample);
        sample.end_needed();
        sample.put_tagged_fields();
        sample
    }

    fn write(&self, version: i16, out: &mut Sample) {
        let fields = self.0.iter().filter(|field| field.versions.contains(&version));
        for Field { kind, value, inner, .. } in fields {
            let text = value.unwrap_or_default().replace('$', &version.to_string());
            match (*kind, *value) {
                ("|", _) => out.end_needed(),
                ("uuid", _) => out.bytes.extend([0; 16]),
                ("string", Some("null")) => out.put_length(-1, 2),
                ("string", _) => out.put_bytes(text.as_bytes(), 2),
                ("bytes", Some("batch")) => {
                    out.put_bytes(&Batch::of(&[Record::of(b"a")]).encode(), 4)
                }
                ("bytes", _) => out.put_bytes(text.as_bytes(), 4),
                ("[" | "(", _) => {
                    let count = value.map_or(1, number);
                    out.put_length(count, 4);
                    for _ in 0..count {
                        inner.write(version, out);
                        if *kind == "[" {
                            out.put_tagged_fields();
                        }
                    }
                }
                _ => out.put_number(value.map_or(0, number), number::<usize>(&kind[1..]) / 8),
            }
        }
    }
}

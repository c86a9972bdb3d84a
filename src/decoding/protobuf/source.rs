//! Parses the text of a `.proto` into its descriptor.
//!
//! Registries accept and write options and `reserved` statements that the parser rejects. Neither changes how a record
//! is read, so they are replaced with spaces first. That keeps the lines and columns of errors. Karapace also
//! drops the label `optional` from a descriptor of proto2, so that is put back.

use std::ops::Range;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use prost::Message;
use prost_reflect::prost_types::FileDescriptorProto;
use protox::file::File;

use crate::decoding::error::{DecodeError, Result, invalid};

/// Some clients register a file as its descriptor in base64, and some registries store it that way.
pub(super) fn parse(name: &str, text: &str) -> Result<FileDescriptorProto> {
    let encoded = STANDARD.decode(text).ok();
    if let Some(file) = encoded.and_then(|bytes| FileDescriptorProto::decode(&*bytes).ok()) {
        return Ok(file);
    }
    // The error's `Debug` has the line and the column.
    let file = File::from_source(name, &essentials(text)?)
        .map_err(|error| invalid(format!("{error:?}")))?;
    Ok(file.file_descriptor_proto().clone())
}

/// The text with only the tokens that matter for reading a record.
fn essentials(text: &str) -> Result<String> {
    let text = text.trim_start_matches('\u{feff}').as_bytes();
    let blank = |byte: &u8| if *byte == b'\n' { b'\n' } else { b' ' };
    let mut kept = Vec::with_capacity(text.len());
    let mut kept_to = 0;
    let mut tokens = Tokens { text, at: 0 };
    let mut place = Place::default();
    while let Some(range) = tokens.next() {
        let token = &text[range.clone()];
        match (place.statement, token) {
            (b"", b"edition") if place.blocks.is_empty() => return Err(DecodeError::Editions),
            (b"syntax", b"\"editions\"") => return Err(DecodeError::Editions),
            (_, b"[") => tokens.skip_past(b"]")?,
            (b"", b"option" | b"reserved") if tokens.peek() != b"map_entry" => {
                tokens.skip_past(b";")?;
            }
            _ => {
                kept.extend(text[kept_to..range.start].iter().map(blank));
                if place.needs_label(token) {
                    kept.extend_from_slice(b"optional ");
                }
                kept.extend_from_slice(token);
                kept_to = range.end;
                place.pass(token);
            }
        }
    }
    Ok(String::from_utf8_lossy(&kept).into_owned())
}

/// Where in a text a token is.
#[derive(Default)]
struct Place<'a> {
    /// The first token of the current statement. It is empty between statements.
    statement: &'a [u8],
    /// The first token of each block that is open.
    blocks: Vec<&'a [u8]>,
    is_proto3: bool,
}

impl<'a> Place<'a> {
    fn pass(&mut self, token: &'a [u8]) {
        match token {
            b"{" => self.blocks.push(std::mem::take(&mut self.statement)),
            b"}" => {
                self.blocks.pop();
                self.statement = b"";
            }
            b";" => self.statement = b"",
            b"\"proto3\"" | b"'proto3'" => self.is_proto3 |= self.statement == b"syntax",
            _ if self.statement.is_empty() => self.statement = token,
            _ => {}
        }
    }

    /// Whether a field of proto2 begins with this token, which isn't a label.
    fn needs_label(&self, token: &[u8]) -> bool {
        const OTHERS: &str =
            "optional required repeated map oneof message enum extend extensions option ; }";
        !self.is_proto3
            && self.statement.is_empty()
            && matches!(self.blocks[..], [.., b"message"])
            && OTHERS.split(' ').all(|other| other.as_bytes() != token)
    }
}

/// The words, strings and other characters of a text, without its spaces and comments.
#[derive(Clone)]
struct Tokens<'a> {
    text: &'a [u8],
    at: usize,
}

impl Tokens<'_> {
    fn peek(&self) -> &[u8] {
        &self.text[self.clone().next().unwrap_or_default()]
    }

    /// Skips all tokens up to an `end` that is outside of further brackets.
    fn skip_past(&mut self, end: &[u8]) -> Result<()> {
        let Tokens { text, at: start } = *self;
        let mut depth = 0_usize;
        for range in self {
            match &text[range] {
                token if depth == 0 && token == end => return Ok(()),
                b"[" | b"{" => depth += 1,
                b"]" | b"}" if depth == 0 => break,
                b"]" | b"}" => depth -= 1,
                _ => {}
            }
        }
        let line = text[..start].split(|byte| *byte == b'\n').count();
        Err(invalid(format!("the statement in line {line} lacks a `{}`", end.escape_ascii())))
    }
}

impl Iterator for Tokens<'_> {
    type Item = Range<usize>;

    fn next(&mut self) -> Option<Range<usize>> {
        let is_of_word = |byte: &&u8| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'.');
        loop {
            let start = self.at;
            let rest = &self.text[start..];
            let (n_bytes, is_token) = match rest {
                [] => return None,
                [b'/', b'/', comment @ ..] => (2 + bytes_through(comment, b"\n"), false),
                [b'/', b'*', comment @ ..] => (2 + bytes_through(comment, b"*/"), false),
                [b'"' | b'\'', ..] => (string_bytes(rest), true),
                [first, ..] if first.is_ascii_whitespace() => (1, false),
                _ => (rest.iter().take_while(is_of_word).count().max(1), true),
            };
            self.at += n_bytes;
            if is_token {
                return Some(start..self.at);
            }
        }
    }
}

fn bytes_through(text: &[u8], end: &[u8]) -> usize {
    text.windows(end.len()).position(|it| it == end).map_or(text.len(), |at| at + end.len())
}

/// The length of the string at the start of a text, with its quotes.
fn string_bytes(text: &[u8]) -> usize {
    let mut at = 1;
    while at < text.len() && text[at] != text[0] {
        at += if text[at] == b'\\' { 2 } else { 1 };
    }
    text.len().min(at + 1)
}

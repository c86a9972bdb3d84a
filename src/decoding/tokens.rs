//! Splits the text of a schema into tokens. Protobuf and Java's Avro have the same comments and strings.
//!
//! The registry derives the id of a Protobuf text from these tokens, so their boundaries must never change.

use std::ops::Range;

use super::error::{Result, invalid};

/// The words, strings and other characters of a text, without its spaces and comments.
#[derive(Clone)]
pub(crate) struct Tokens<'a> {
    text: &'a [u8],
    at: usize,
}

impl<'a> Tokens<'a> {
    pub(crate) const fn of(text: &'a [u8]) -> Tokens<'a> {
        Tokens { text, at: 0 }
    }

    pub(super) fn peek(&self) -> &[u8] {
        &self.text[self.clone().next().unwrap_or_default()]
    }

    /// Skips all tokens up to an `end` that is outside of further brackets.
    pub(super) fn skip_past(&mut self, end: &[u8]) -> Result<()> {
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
pub(super) fn string_bytes(text: &[u8]) -> usize {
    let mut at = 1;
    while at < text.len() && text[at] != text[0] {
        at += if text[at] == b'\\' { 2 } else { 1 };
    }
    text.len().min(at + 1)
}

/// Replaces the comments with spaces, so that the lines and columns of errors stay right.
pub(crate) fn without_comments(text: &[u8]) -> Vec<u8> {
    let mut kept = Vec::from_iter(text.iter().map(blank));
    for range in Tokens::of(text) {
        kept[range.clone()].copy_from_slice(&text[range]);
    }
    kept
}

/// What stands in for a byte that a parser isn't to see.
pub(super) const fn blank(byte: &u8) -> u8 {
    if *byte == b'\n' { b'\n' } else { b' ' }
}

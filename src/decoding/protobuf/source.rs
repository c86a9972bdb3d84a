//! Parses the text of a `.proto` into its descriptor.
//!
//! Registries accept and write options and `reserved` statements that the parser rejects. Only a message's reserved
//! numbers change how a record is read, so the rest is replaced with spaces first. That keeps the lines and columns of
//! errors. Karapace also drops the label `optional` from a descriptor of proto2, so that is put back.

use std::ops::Range;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use prost::Message;
use prost_reflect::prost_types::FileDescriptorProto;
use protox::file::File;

use super::memory;
use crate::decoding::error::{DecodeError, Result, invalid};
use crate::decoding::json::check_depth;
use crate::decoding::tokens::{Tokens, blank};

pub(crate) const MAX_FIELD_NUMBER: u32 = (1 << 29) - 1;

/// Some clients register a file as its descriptor in base64, and some registries store it that way.
pub(crate) fn parse(name: &str, text: &str) -> Result<FileDescriptorProto> {
    if let Ok(bytes) = STANDARD.decode(text) {
        memory::check_descriptor(&bytes)?;
        if let Ok(file) = FileDescriptorProto::decode(&*bytes) {
            return Ok(file);
        }
    }
    let text = essentials(text)?;
    memory::check_text(text.as_bytes())?;
    // The error's `Debug` has the line and the column.
    let file = File::from_source(name, &text).map_err(|error| invalid(format!("{error:?}")))?;
    Ok(file.into())
}

/// The text with only the tokens that matter for reading a record.
fn essentials(text: &str) -> Result<String> {
    let text = text.trim_start_matches('\u{feff}').as_bytes();
    let mut kept = Kept { text, bytes: Vec::with_capacity(text.len()), end: 0 };
    let mut tokens = Tokens::of(text);
    let mut place = TextPosition::default();
    while let Some(range) = tokens.next() {
        let token = &text[range.clone()];
        match (place.statement, token) {
            (b"", b"edition") if place.blocks.is_empty() => return Err(DecodeError::Editions),
            (b"syntax", b"\"editions\"") => return Err(DecodeError::Editions),
            (_, b"[") => tokens.skip_past(b"]")?,
            (b"", b"reserved") if place.blocks.last().is_some_and(|block| *block != b"enum") => {
                let statement = tokens.clone();
                tokens.skip_past(b";")?;
                kept.add_reserved_numbers(range, statement);
            }
            (b"", b"option" | b"reserved") if tokens.peek() != b"map_entry" => {
                tokens.skip_past(b";")?;
            }
            _ => {
                kept.add(if place.needs_label(token) { "optional " } else { "" }, range);
                place.pass(token);
                check_depth(place.blocks.len())?;
            }
        }
    }
    Ok(String::from_utf8_lossy(&kept.bytes).into_owned())
}

/// The tokens of a text that the parser gets, each in its place.
struct Kept<'a> {
    text: &'a [u8],
    bytes: Vec<u8>,
    /// Where in the text the last of these tokens ends.
    end: usize,
}

impl Kept<'_> {
    fn add(&mut self, prefix: &str, token: Range<usize>) {
        self.bytes.extend(self.text[self.end..token.start].iter().map(blank));
        self.bytes.extend_from_slice(prefix.as_bytes());
        self.end = token.end;
        self.bytes.extend_from_slice(&self.text[token]);
    }

    /// Adds the valid numbers and ranges of a `reserved` statement, if it has any. `tokens` follow its keyword.
    fn add_reserved_numbers(&mut self, keyword: Range<usize>, tokens: Tokens<'_>) {
        let text = self.text;
        // The keyword, or the comma after the last item that was kept.
        let mut lead = keyword.clone();
        let mut item: Vec<Range<usize>> = Vec::new();
        for token in tokens {
            if !matches!(&text[token.clone()], b"," | b";") {
                // An item of four tokens is invalid, whatever follows them.
                item.truncate(3);
                item.push(token);
                continue;
            }
            if is_number_range(&Vec::from_iter(item.iter().map(|it| &text[it.clone()]))) {
                self.add("", std::mem::replace(&mut lead, token.clone()));
                item.iter().for_each(|it| self.add("", it.clone()));
            }
            item.clear();
            if text[token.start] == b';' {
                if lead != keyword {
                    self.add("", token);
                }
                return;
            }
        }
    }
}

fn is_number_range(item: &[&[u8]]) -> bool {
    match *item {
        [only] | [only, b"to", b"max"] => is_field_number(only),
        [first, b"to", last] => is_field_number(first) && is_field_number(last),
        _ => false,
    }
}

fn is_field_number(token: &[u8]) -> bool {
    let (digits, radix) = match token {
        [b'0', b'x' | b'X', digits @ ..] => (digits, 16),
        [b'0', digits @ ..] => (digits, 8),
        _ => (token, 10),
    };
    let number = u32::from_str_radix(&String::from_utf8_lossy(digits), radix);
    number.is_ok_and(|number| (1..=MAX_FIELD_NUMBER).contains(&number))
}

/// Where in a text a token is.
#[derive(Default)]
struct TextPosition<'a> {
    /// The first token of the current statement. It is empty between statements.
    statement: &'a [u8],
    /// The first token of each block that is open.
    blocks: Vec<&'a [u8]>,
    is_proto3: bool,
}

impl<'a> TextPosition<'a> {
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

//! Parses the text of a `.proto` into its descriptor.
//!
//! Registries accept and write options and `reserved` statements that the parser rejects. Neither changes how a record
//! is read, so they are replaced with spaces first. That keeps the lines and columns of errors. Karapace also
//! drops the label `optional` from a descriptor of proto2, so that is put back.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use prost::Message;
use prost_reflect::prost_types::FileDescriptorProto;
use protox::file::File;

use super::memory;
use crate::decoding::error::{DecodeError, Result, invalid};
use crate::decoding::json::check_depth;
use crate::decoding::tokens::{Tokens, blank};

/// Some clients register a file as its descriptor in base64, and some registries store it that way.
pub(super) fn parse(name: &str, text: &str) -> Result<FileDescriptorProto> {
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
    let mut kept = Vec::with_capacity(text.len());
    let mut kept_to = 0;
    let mut tokens = Tokens::of(text);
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
                check_depth(place.blocks.len())?;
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

//! The limits on schemas of all types.

use super::error::{DecodeError, Result};
use super::tokens::Tokens;

/// The most text of a schema together with all that it references, and the most of those.
pub(crate) const MAX_SCHEMA_BYTES: usize = 4 << 20;
pub(crate) const MAX_REFERENCES: usize = 500;

/// The most memory for parsing one text.
const MAX_PARSER_BYTES: usize = 128 << 20;

/// Each type keeps a copy of its namespace, so a long one could take gigabytes.
const MAX_NAME_BYTES: usize = 1024;

/// The most work for finding the types that one schema takes from other files. A lookup counts once more for each
/// `LOOKUP_BYTES` of its name.
const MAX_LOOKUPS: usize = 20_000_000;
const LOOKUP_BYTES: usize = 32;

pub(crate) fn check_name(n_bytes: usize) -> Result<()> {
    if n_bytes > MAX_NAME_BYTES {
        let cause = format!("the full name of a type is longer than {MAX_NAME_BYTES} bytes");
        return Err(DecodeError::OverLimit(cause));
    }
    Ok(())
}

/// Bounds the time for linking a schema, which grows with the product of its names and its files.
#[derive(Default)]
pub(crate) struct Lookups(usize);

impl Lookups {
    pub(super) fn count(&mut self, name: &str, n_files: usize) -> Result<()> {
        self.0 += n_files * (1 + name.len() / LOOKUP_BYTES);
        if self.0 > MAX_LOOKUPS {
            return Err(DecodeError::OverLimit("it uses too many types of other files".to_owned()));
        }
        Ok(())
    }
}

/// Estimates a parser's memory before it runs. A dense text takes several hundred times its length, and the parsers
/// have no limit of their own.
#[derive(Default)]
pub(super) struct ParserMemory(usize);

impl ParserMemory {
    pub(super) fn count(&mut self, n_bytes: usize) -> Result<()> {
        self.0 += n_bytes;
        if self.0 > MAX_PARSER_BYTES {
            let cause = format!("parsing it could take over {} MiB", MAX_PARSER_BYTES >> 20);
            return Err(DecodeError::OverLimit(cause));
        }
        Ok(())
    }
}

/// Fails if JSON would take too much memory as a tree of values.
pub(crate) fn check_json_memory(text: &[u8]) -> Result<()> {
    let mut memory = ParserMemory::default();
    Tokens::of(text).try_for_each(|token| {
        // Even the smallest object and array have room for several items.
        memory.count(match text[token.start] {
            b'{' => 640,
            b'[' => 160,
            b',' | b':' => 96,
            _ => token.len(),
        })
    })
}

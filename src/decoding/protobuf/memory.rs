//! Rejects a file whose parsing would take too much memory, in both of its forms.

use prost::encoding::WireType;

use super::wire::{Raw, read_tag};
use crate::decoding::error::Result;
use crate::decoding::json::check_depth;
use crate::decoding::limits::ParserMemory;
use crate::decoding::tokens::Tokens;

/// What `protox` takes for a token: its share of the syntax tree, of the descriptor and of the source locations.
const TOKEN_BYTES: usize = 512;

/// What it takes for each byte of a token. A name is split at its dots, and a string has an error for each bad escape.
const BYTES_PER_BYTE: usize = 32;

/// What a token takes in addition for each block around it, since a source location has its whole path.
const LEVEL_BYTES: usize = 16;

/// What `prost` takes for a part of a descriptor. A list with one item has room for four.
const PART_BYTES: usize = 1024;

pub(crate) fn check_text(text: &[u8]) -> Result<()> {
    let mut memory = ParserMemory::default();
    // For each open block, the additional bytes of a token in it.
    let mut surcharges: Vec<usize> = Vec::new();
    let mut statement_bytes = 0;
    for token in Tokens::of(text) {
        let surcharge = surcharges.last().copied().unwrap_or(0);
        memory.count(TOKEN_BYTES + BYTES_PER_BYTE * token.len() + surcharge)?;
        statement_bytes += token.len();
        match text[token.start] {
            // Each field of an `extend`, which has at least four tokens, gets a copy of the name before the brace.
            b'{' => surcharges.push(surcharge + LEVEL_BYTES + statement_bytes / 4),
            b'}' => surcharges.truncate(surcharges.len().saturating_sub(1)),
            b';' => {}
            _ => continue,
        }
        statement_bytes = 0;
    }
    Ok(())
}

pub(super) fn check_descriptor(bytes: &[u8]) -> Result<()> {
    count_parts(bytes, 0, &mut ParserMemory::default())
}

/// Takes each field with a length for a message, as far as its bytes look like one.
fn count_parts(mut rest: &[u8], depth: usize, memory: &mut ParserMemory) -> Result<()> {
    while check_depth(depth).is_ok()
        && let Ok((number, wire_type)) = read_tag(&mut rest)
        && let Ok(raw) = Raw::read(&mut rest, number, wire_type, 0)
    {
        if wire_type == WireType::LengthDelimited {
            memory.count(PART_BYTES)?;
            count_parts(raw.bytes, depth + 1, memory)?;
        }
    }
    Ok(())
}

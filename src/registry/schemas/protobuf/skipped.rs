//! Validates the parts of a text that decoding skips: options, and `reserved` statements.
//!
//! Registries have stored kinds of these that `protox` rejects, so any that are well delimited are valid. But after a
//! forgotten `;` or a stray bracket, decoding would also skip the declarations that follow.

use std::ops::Range;

use crate::decoding::Tokens;
use crate::registry::schemas::verdict::SchemaError;

pub(super) fn check_skipped(text: &str) -> Result<(), SchemaError> {
    let text = text.trim_start_matches('\u{feff}').as_bytes();
    let mut tokens = Tokens::of(text);
    let mut begins_statement = true;
    while let Some(range) = tokens.next() {
        let token = &text[range];
        let end = match token {
            b"option" | b"reserved" if begins_statement => b';',
            b"[" => b']',
            _ => {
                begins_statement = matches!(token, b";" | b"{" | b"}");
                continue;
            }
        };
        if let Some(fault) = find_fault(text, &mut tokens, end) {
            let line = text[..fault.start].split(|byte| *byte == b'\n').count();
            let token = String::from_utf8_lossy(&text[fault]);
            return Err(SchemaError::new(format!(
                "line {line} has an unexpected `{token}`: check the separators and brackets before it"
            )));
        }
    }
    Ok(())
}

/// Reads up to `end`. Returns a bracket of the wrong kind, or a name or value that directly follows another.
fn find_fault(text: &[u8], tokens: &mut Tokens<'_>, end: u8) -> Option<Range<usize>> {
    let mut closers = Vec::new();
    let mut previous = b'=';
    for range in tokens {
        let token = &text[range.clone()];
        let first = token[0];
        if closers.is_empty() {
            if first == end {
                return None;
            }
            let follows_value = is_of_word(previous) || b"\"'}]".contains(&previous);
            let is_value = is_of_word(first) || b"\"'{[".contains(&first);
            // Adjacent strings are one value.
            let is_joined = [previous, first].iter().all(|it| b"\"'".contains(it));
            if follows_value && is_value && !is_joined && token != b"to" {
                return Some(range);
            }
        }
        match first {
            b'{' => closers.push(b'}'),
            b'[' => closers.push(b']'),
            b'}' | b']' if closers.pop() != Some(first) => return Some(range),
            _ => {}
        }
        previous = if token == b"to" { b',' } else { token[token.len() - 1] };
    }
    None
}

const fn is_of_word(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || byte == b'_'
}

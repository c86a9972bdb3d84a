//! The escapes that some JSON writers use although JSON doesn't require them, such as `\u00fc` for `ü`.
//!
//! Python escapes all that isn't ASCII. Go, Gson and .NET escape what has a meaning in HTML, and PHP the slash.

use std::ops::Range;

use memchr::memchr;

/// The length of `\u00fc`.
const ESCAPE_BYTES: usize = 6;

/// Whether some writers escape this character, and others don't.
pub(super) const fn is_sometimes_escaped(character: char) -> bool {
    !character.is_ascii() || matches!(character, '&' | '\'' | '+' | '/' | '<' | '=' | '>' | '`')
}

/// Each such escape begins with one of these.
pub(super) const BEGINNINGS: [&[u8]; 2] = [br"\u", br"\/"];

/// The text with the characters in place of such escapes; `None` if it has none.
pub(super) fn resolve(text: &[u8]) -> Option<Vec<u8>> {
    let mut resolved = Vec::new();
    let mut copied_to = 0;
    for (place, character) in escapes(text) {
        resolved.extend_from_slice(&text[copied_to..place.start]);
        resolved.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes());
        copied_to = place.end;
    }
    if copied_to == 0 {
        return None;
    }
    resolved.extend_from_slice(&text[copied_to..]);
    Some(resolved)
}

/// The position in `text` that corresponds to a position in the result of [`resolve`].
pub(super) fn stored_position(text: &[u8], mut position: usize) -> usize {
    for (place, character) in escapes(text) {
        if place.start >= position {
            break;
        }
        position += place.len() - character.len_utf8();
    }
    position
}

/// The place of each such escape in a text, and its character.
fn escapes(text: &[u8]) -> impl Iterator<Item = (Range<usize>, char)> {
    let mut at = 0;
    std::iter::from_fn(move || {
        loop {
            at += memchr(b'\\', &text[at..])?;
            if let Some((character, n_bytes)) = first_escape(&text[at..]) {
                at += n_bytes;
                return Some((at - n_bytes..at, character));
            }
            // The next byte may be an escaped backslash, which begins no escape.
            at = text.len().min(at + 2);
        }
    })
}

/// The character of such an escape at the start of a text, and the length of the escape.
fn first_escape(text: &[u8]) -> Option<(char, usize)> {
    if text.starts_with(br"\/") {
        return Some(('/', 2));
    }
    let (escapes, _) = text.as_chunks::<ESCAPE_BYTES>();
    let character = char::decode_utf16(escapes.iter().map_while(code_unit)).next()?.ok()?;
    is_sometimes_escaped(character).then_some((character, ESCAPE_BYTES * character.len_utf16()))
}

fn code_unit(escape: &[u8; ESCAPE_BYTES]) -> Option<u16> {
    let mut digits = escape.strip_prefix(br"\u")?.iter();
    digits.try_fold(0, |high: u16, digit| Some(high << 4 | char::from(*digit).to_digit(16)? as u16))
}

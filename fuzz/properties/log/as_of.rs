//! The file `logs/as-of`: whatever decodes survives being written again, and no part of it passes for the whole.
//!
//! The library compiles this file as a module of its log, since the codec is private to that.

use crate::log::copies::backup::as_of::AsOf;
use crate::log::format::checksum;

/// Takes `bytes` as a whole file, and as the lines of one with a valid checksum.
///
/// # Panics
/// A property doesn't hold.
pub fn as_of(bytes: &[u8]) {
    let text = String::from_utf8_lossy(bytes);
    check(&text);
    check(&format!("{text}checksum {:08x}\n", checksum::of(text.as_bytes())));
}

fn check(text: &str) {
    let Some(read) = AsOf::decode(text) else { return };
    assert_eq!(AsOf::decode(&text[..text.len() - 1]), None, "a truncated file is accepted");
    assert_eq!(AsOf::decode(&read.encode()), Some(read));
}

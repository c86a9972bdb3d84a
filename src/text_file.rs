//! Decoding small text files, in the encodings in which editors save them: UTF-8 or UTF-16, with or without a
//! byte-order mark.
//!
//! A leaf: it imports no other module of this crate, so that every layer can use it.

use std::borrow::Cow;

use thiserror::Error;

const UTF8_BOM: &[u8] = b"\xef\xbb\xbf";

/// The error for bytes that aren't text. The message continues a sentence that names the file.
#[derive(Clone, Copy, Debug, Error, PartialEq, Eq)]
#[error("line {line} is not text in {encoding}: save the file as UTF-8")]
pub(crate) struct NotText {
    /// The first line that can't be decoded, from 1.
    pub(crate) line: usize,
    /// The encoding that the start of the file indicates.
    pub(crate) encoding: &'static str,
}

/// Decodes a text, and strips its byte-order mark. UTF-8 is borrowed. Line ends stay as they are.
pub(crate) fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, NotText> {
    match bytes {
        [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] => {
            Err(NotText { line: 1, encoding: "UTF-8 or UTF-16, but in UTF-32" })
        }
        [0xff, 0xfe, rest @ ..] => from_utf16(rest, u16::from_le_bytes),
        [0xfe, 0xff, rest @ ..] => from_utf16(rest, u16::from_be_bytes),
        // These have no BOM. Texts contain no NUL, but in UTF-16 every other byte of ASCII characters is one.
        [1..=0x7f, 0, ..] => from_utf16(bytes, u16::from_le_bytes),
        [0, 1..=0x7f, ..] => from_utf16(bytes, u16::from_be_bytes),
        _ => from_utf8(bytes.strip_prefix(UTF8_BOM).unwrap_or(bytes)),
    }
}

fn from_utf8(bytes: &[u8]) -> Result<Cow<'_, str>, NotText> {
    std::str::from_utf8(bytes).map(Cow::Borrowed).map_err(|error| {
        let read = &bytes[..error.valid_up_to()];
        let line = 1 + read.iter().filter(|byte| **byte == b'\n').count();
        NotText { line, encoding: "UTF-8" }
    })
}

fn from_utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<Cow<'_, str>, NotText> {
    // The capacity fits the longest result, since a `String` that grows leaves copies of a key in memory.
    let mut text = String::with_capacity(bytes.len() / 2 * 3);
    let (pairs, half) = bytes.as_chunks();
    for c in char::decode_utf16(pairs.iter().map(|pair| unit(*pair))) {
        match c {
            Ok(c) => text.push(c),
            Err(_) => return Err(broken_utf16(&text)),
        }
    }
    if half.is_empty() { Ok(Cow::Owned(text)) } else { Err(broken_utf16(&text)) }
}

fn broken_utf16(read: &str) -> NotText {
    NotText { line: 1 + read.matches('\n').count(), encoding: "UTF-16" }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "p, müller, 🦀\r\np\n";

    fn utf16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(bytes).collect()
    }

    #[test]
    fn text_is_the_same_in_every_encoding() {
        let marked = format!("\u{feff}{TEXT}");
        for bytes in [
            TEXT.as_bytes().to_vec(),
            marked.as_bytes().to_vec(),
            utf16(&marked, u16::to_le_bytes),
            utf16(&marked, u16::to_be_bytes),
            utf16(TEXT, u16::to_le_bytes),
            utf16(TEXT, u16::to_be_bytes),
        ] {
            assert_eq!(decode(&bytes).expect("text"), TEXT, "{bytes:x?}");
        }
        for empty in [b"".as_slice(), UTF8_BOM, b"\xff\xfe", b"\xfe\xff"] {
            assert_eq!(decode(empty).expect("text"), "", "{empty:x?}");
        }
    }

    #[test]
    fn other_bytes_are_rejected_with_their_line() {
        let mut half = utf16("\u{feff}a\nb", u16::to_le_bytes);
        half.push(b'c');
        let mut lone = utf16("\u{feff}a\n", u16::to_le_bytes);
        lone.extend(0xd800_u16.to_le_bytes());
        for (bytes, line, encoding) in [
            (b"a\nb\nm\xfcller".to_vec(), 3, "UTF-8"),
            (half, 2, "UTF-16"),
            (lone, 2, "UTF-16"),
            (b"\xff\xfe\0\0a\0\0\0".to_vec(), 1, "UTF-8 or UTF-16, but in UTF-32"),
        ] {
            assert_eq!(decode(&bytes), Err(NotText { line, encoding }), "{bytes:x?}");
        }
    }
}

//! Decoding small text files, in the encodings in which editors save them: UTF-8, or what a byte-order mark names.
//!
//! A leaf: it imports no other module of this crate, so that every layer can use it.

use std::borrow::Cow;

use thiserror::Error;

/// The error for bytes that aren't text. The message continues a sentence that names the file.
#[derive(Clone, Copy, Debug, Error, PartialEq, Eq)]
#[error("line {line} is not text in UTF-8: save the file as UTF-8")]
pub(crate) struct NotText {
    /// The first line that can't be decoded, from 1.
    pub(crate) line: usize,
}

/// Decodes a text, and strips its byte-order mark. UTF-8 is borrowed. Line ends stay as they are.
pub(crate) fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, NotText> {
    let (text, _, has_errors) = encoding_rs::UTF_8.decode(bytes);
    // No text has a NUL, but UTF-32, and UTF-16 without a mark, decode to many.
    if has_errors || text.contains('\0') {
        let readable =
            text.chars().take_while(|c| !matches!(*c, '\0' | char::REPLACEMENT_CHARACTER));
        return Err(NotText { line: 1 + readable.filter(|c| *c == '\n').count() });
    }
    Ok(text)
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
        ] {
            assert_eq!(decode(&bytes).expect("text"), TEXT, "{bytes:x?}");
        }
        for empty in [b"".as_slice(), b"\xef\xbb\xbf", b"\xff\xfe", b"\xfe\xff"] {
            assert_eq!(decode(empty).expect("text"), "", "{empty:x?}");
        }
    }

    #[test]
    fn other_bytes_are_rejected_with_their_line() {
        let mut half = utf16("\u{feff}a\nb", u16::to_le_bytes);
        half.push(b'c');
        let mut lone = utf16("\u{feff}a\n", u16::to_le_bytes);
        lone.extend(0xd800_u16.to_le_bytes());
        for (bytes, line) in [
            (b"a\nb\nm\xfcller".to_vec(), 3),
            (b"a\nb\0".to_vec(), 2),
            (half, 2),
            (lone, 2),
            (utf16("a\nb", u16::to_le_bytes), 1),
            (utf16("a\nb", u16::to_be_bytes), 1),
            (b"\xff\xfe\0\0a\0\0\0".to_vec(), 1),
            (b"\0\0\xfe\xff\0\0\0a".to_vec(), 1),
        ] {
            assert_eq!(decode(&bytes), Err(NotText { line }), "{bytes:x?}");
        }
    }
}

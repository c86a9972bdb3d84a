//! Text files as editors save them: in UTF-8, or in UTF-16 with a byte-order mark, and with any line ends.

use std::borrow::Cow;
use std::path::Path;

use super::file::{FileError, read_public};
use super::secret::Secret;
use crate::text_file::decode;

/// Reads a text file that others may read, too. The lines of the result end with `\n`.
pub(super) fn read_text(path: &Path) -> Result<String, FileError> {
    let bytes = read_public(path)?;
    let text = decode(&bytes).map_err(|reason| FileError::NotText {
        path: path.to_owned(),
        reason: reason.to_string(),
    })?;
    Ok(text.replace("\r\n", "\n").replace('\r', "\n"))
}

/// Converts PEM to the form that its parsers accept: one byte a character, no white space around lines, no empty lines.
pub(crate) fn clean_pem(bytes: &[u8]) -> Secret {
    let decoded = decode(bytes);
    // Comments outside of the blocks may be in any encoding, so bytes that can't be decoded are kept.
    let text = decoded.as_deref().map_or(bytes, str::as_bytes);
    // The capacity fits the whole text, since a `Vec` that grows leaves copies of a key in memory.
    let mut clean = Vec::with_capacity(text.len() + 1);
    for line in text.split(|byte| matches!(byte, b'\n' | b'\r')) {
        let line = line.trim_ascii();
        if !line.is_empty() {
            clean.extend_from_slice(line);
            clean.push(b'\n');
        }
    }
    if let Ok(Cow::Owned(copy)) = decoded {
        drop(Secret::from(copy.into_bytes()));
    }
    Secret::from(clean)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_is_the_same_however_it_was_saved() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("text");
        let utf16: Vec<u8> =
            "\u{feff}a\r\nb\r\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
        for bytes in [b"a\nb\n", &b"\xef\xbb\xbfa\r\nb\r\n"[..], b"a\rb\r", &utf16] {
            std::fs::write(&path, bytes).expect("written");
            assert_eq!(read_text(&path).expect("text"), "a\nb\n", "{bytes:x?}");
        }
        std::fs::write(&path, b"a\nm\xfcller\n").expect("written");
        let said = read_text(&path).expect_err("Latin-1").to_string();
        assert!(
            said.ends_with("text: line 2 is not text in UTF-8: save the file as UTF-8"),
            "{said}"
        );
    }

    #[test]
    fn pem_is_cleaned_even_beside_a_comment_in_another_encoding() {
        let clean = |bytes: &[u8]| String::from_utf8_lossy(clean_pem(bytes).expose()).into_owned();
        assert_eq!(
            clean(b"\xef\xbb\xbf  -----BEGIN X-----\t\r\n  AA==\r-----END X-----"),
            "-----BEGIN X-----\nAA==\n-----END X-----\n"
        );
        assert_eq!(clean(b"m\xfcller\n -----BEGIN X-----"), "m\u{fffd}ller\n-----BEGIN X-----\n");
    }
}

//! Detection from a text's first bytes: byte-order marks, which editors put there, UTF-16, and compressed files.
//!
//! No line of JSON or base64 can begin with a mark, so it is removed from the start of each line, not only of the first
//! one: files that were joined have marks in the middle.

use encoding_rs::{Encoding, UTF_8};

const UTF_16: &str = "the text is in UTF-16, not in UTF-8: save it as UTF-8, or convert it with \
                      `iconv -f UTF-16 -t UTF-8`";

/// Strips the mark from `line`. UTF-16 is rejected, since it can't be split into lines at single bytes.
pub(crate) fn without_mark(line: &[u8]) -> Result<&[u8], String> {
    match Encoding::for_bom(line) {
        Some((encoding, n_bytes)) if encoding == UTF_8 => Ok(&line[n_bytes..]),
        None if !begins_like_utf_16(line) => Ok(line),
        _ => Err(UTF_16.to_owned()),
    }
}

/// Whether one of the first two bytes is a NUL, as in an ASCII character in UTF-16.
fn begins_like_utf_16(text: &[u8]) -> bool {
    matches!(text, [0, 1..=0xff, ..] | [1..=0xff, 0, ..])
}

const COMPRESSED: &str =
    "the file is compressed: append what `zcat`, `bzcat`, `zstdcat` or `xzcat` prints";

/// How the files of gzip, zstd, xz, lz4, lzip, compress, zip and 7-Zip begin.
const MAGIC_NUMBERS: [&[u8]; 8] = [
    b"\x1f\x8b\x08",
    b"\x28\xb5\x2f\xfd",
    b"\xfd7zXZ\0",
    b"\x04\x22\x4d\x18",
    b"LZIP\x01",
    b"\x1f\x9d\x90",
    b"PK\x03\x04",
    b"7z\xbc\xaf\x27\x1c",
];

fn is_compressed(line: &[u8]) -> bool {
    match line {
        // The magic number of bzip2 could be text, so that of a block, or of an empty file's end, has to follow.
        [b'B', b'Z', b'h', b'1'..=b'9', rest @ ..] => {
            rest.starts_with(b"1AY&SY") || rest.starts_with(b"\x17rE8P\x90")
        }
        _ => MAGIC_NUMBERS.iter().any(|start| line.starts_with(start)),
    }
}

/// Refuses the first line of a text in UTF-16 or of a compressed file, whose lines would all become broken records.
///
/// A mark in UTF-8 is accepted and kept, since plain lines are stored byte for byte.
pub(crate) fn check_first_line(line: &[u8]) -> Result<(), String> {
    let is_utf_16 = Encoding::for_bom(line).is_some_and(|(encoding, n_bytes)| {
        encoding != UTF_8 && begins_like_utf_16(&line[n_bytes..])
    });
    let reason = is_utf_16.then_some(UTF_16).or_else(|| is_compressed(line).then_some(COMPRESSED));
    reason.map_or(Ok(()), |reason| {
        Err(format!("{reason}; --format raw appends the whole file as one record"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mark_is_stripped_and_utf_16_is_refused() {
        assert_eq!(without_mark(b"\xef\xbb\xbf{}"), Ok(b"{}".as_slice()));
        for text in [b"{}".as_slice(), b"", b"{", b"\xff"] {
            assert_eq!(without_mark(text), Ok(text));
        }
        for text in [b"\xff\xfe{\0".as_slice(), b"\xfe\xff\0{", b"{\0}\0", b"\0{\0}"] {
            assert!(without_mark(text).expect_err("UTF-16").contains("UTF-16"), "{text:?}");
        }
    }

    #[test]
    fn plain_lines_may_have_any_bytes_but_utf_16_and_those_of_compressed_files() {
        let others =
            [b"\xff\xfea\0".as_slice(), b"\xfe\xff\0a", b"BZh91AY&SY\xc1", b"BZh1\x17rE8P\x90\0"];
        for text in others.into_iter().chain(MAGIC_NUMBERS) {
            assert!(
                check_first_line(text).expect_err("UTF-16").contains("--format raw"),
                "{text:?}"
            );
        }
        for text in [
            b"\xef\xbb\xbfa".as_slice(),
            b"a\0",
            b"\0a",
            b"\xff\xfe",
            b"\xff\xfe\0\0",
            b"",
            b"BZh9 up",
        ] {
            assert_eq!(check_first_line(text), Ok(()), "{text:?}");
        }
    }
}

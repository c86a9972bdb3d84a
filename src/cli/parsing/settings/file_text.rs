//! Reads a configuration file in the encodings that editors use, and finds quotes and spaces that an editor has
//! replaced.

use std::borrow::Cow;
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::text_file;

/// The size limit of a configuration file.
const MAX_BYTES: u64 = 1 << 20;

/// Reads the whole file, in UTF-8 or UTF-16, with or without a byte-order mark.
pub(super) fn read(path: &Path) -> Result<String, Failure> {
    let bytes = read_bytes(path).map_err(|error| {
        let failure = Failure::io("read the configuration", path, &error);
        Failure { exit: Exit::Usage, code: "config".into(), ..failure }
    })?;
    let text = text_file::decode(&bytes).map_err(|error| {
        let path = path.display().to_string();
        Failure::new(Exit::Usage, "config", format!("{path}: {error}")).field("path", path)
    });
    text.map(Cow::into_owned)
}

fn read_bytes(path: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    File::open(path)?.take(MAX_BYTES + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > MAX_BYTES {
        return Err(io::Error::other(
            "it is longer than 1 MiB, so it can't be a configuration file",
        ));
    }
    Ok(bytes)
}

/// The hint for a line that isn't valid TOML, if a word processor or a web page has replaced a quote or a space in it.
pub(super) fn strange_character(line: &str) -> Option<String> {
    let (found, plain) = line.chars().find_map(|c| match c {
        '\u{201c}'..='\u{201f}' | '\u{ab}' | '\u{bb}' => Some((c, "the plain quote \"")),
        '\u{2018}'..='\u{201b}' => Some((c, "the plain quote '")),
        '\u{a0}' | '\u{202f}' => Some((c, "a plain space")),
        _ => None,
    })?;
    let code = u32::from(found);
    Some(match plain {
        "a plain space" => {
            format!("it has a special space (U+{code:04X}), which TOML doesn't allow: use {plain}")
        }
        _ => format!("{found} is a typographic quote: use {plain}"),
    })
}

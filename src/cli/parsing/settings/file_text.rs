//! Reads a configuration file in the encodings that editors use.

use std::borrow::Cow;
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::error::StableCode;
use crate::text_file;

/// The size limit of a configuration file.
const MAX_BYTES: u64 = 1 << 20;

/// Reads the whole file, in UTF-8, or in UTF-16 with a byte-order mark.
pub(super) fn read(path: &Path) -> Result<String, Failure> {
    let bytes = read_bytes(path).map_err(|error| {
        let failure = Failure::io("read the configuration", path, &error);
        Failure { exit: Exit::Usage, code: StableCode::Config, ..failure }
    })?;
    let text = text_file::decode(&bytes).map_err(|error| {
        let path = path.display().to_string();
        Failure::new(StableCode::Config, format!("{path}: {error}")).field("path", path)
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

//! Reads the file of `--schema`, whose extension tells its type.

use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, absolute};

use crate::cli::reporting::failure::Failure;
use crate::decoding::{FileSchema, MAX_SCHEMA_BYTES};
use crate::encoding;

const TYPES: &str = "--schema takes an .avsc, a .proto, or a descriptor set with its imports";

pub(super) fn load(path: &Path, message: Option<&str>) -> Result<FileSchema, Failure> {
    let bytes = read(path).map_err(|error| Failure::io("read", path, &error))?;
    let unusable = |cause| Failure::usage(format!("can't use {}: {cause}", path.display()));
    let extension = path.extension().unwrap_or_default().to_ascii_lowercase();
    match extension.to_str() {
        Some("avsc" | "json") if message.is_some() => {
            Err(Failure::usage("--message is for Protobuf, not for Avro"))
        }
        Some("avsc" | "json") => {
            text(&bytes).and_then(|it| FileSchema::avro(&it)).map_err(unusable)
        }
        Some("proto") => {
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            let text = text(&bytes).map_err(unusable)?;
            FileSchema::proto(&name, &text, &|name| import(path, name), message).map_err(unusable)
        }
        _ => FileSchema::descriptor_set(&bytes, message).map_err(|it| unusable(it).hint(TYPES)),
    }
}

/// Looks for an import in the directory of `root` and in those above it, since it may be relative to any of them.
fn import(root: &Path, name: &str) -> Result<Option<String>, String> {
    let root = absolute(root).map_err(|error| error.to_string())?;
    let mut candidates = root.ancestors().skip(1).map(|directory| directory.join(name));
    let Some(path) = candidates.find(|path| path.is_file()) else { return Ok(None) };
    let found = read(&path).map_err(|error| error.to_string()).and_then(|bytes| text(&bytes));
    found.map(Some).map_err(|cause| format!("{}: {cause}", path.display()))
}

fn read(path: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    File::open(path)?.take(MAX_SCHEMA_BYTES as u64 + 1).read_to_end(&mut bytes)?;
    if bytes.len() > MAX_SCHEMA_BYTES {
        return Err(io::Error::other(format!("it is longer than {} MiB", MAX_SCHEMA_BYTES >> 20)));
    }
    Ok(bytes)
}

fn text(bytes: &[u8]) -> Result<String, String> {
    encoding::decode(bytes).map(String::from).map_err(|error| error.to_string())
}

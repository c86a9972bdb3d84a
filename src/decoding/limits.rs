//! The limits on schemas of all types.

use super::error::{DecodeError, Result};

/// The most text of a schema together with all that it references, and the most of those.
pub(crate) const MAX_SCHEMA_BYTES: usize = 4 << 20;
pub(crate) const MAX_REFERENCES: usize = 500;

/// Each type keeps a copy of its namespace, so a long one could take gigabytes.
const MAX_NAME_BYTES: usize = 1024;

/// The most work for finding the types that one schema takes from other files. A lookup counts once more for each
/// `LOOKUP_BYTES` of its name.
const MAX_LOOKUPS: usize = 20_000_000;
const LOOKUP_BYTES: usize = 32;

pub(super) fn check_name(n_bytes: usize) -> Result<()> {
    if n_bytes > MAX_NAME_BYTES {
        let cause = format!("the full name of a type is longer than {MAX_NAME_BYTES} bytes");
        return Err(DecodeError::OverLimit(cause));
    }
    Ok(())
}

/// Bounds the time for linking a schema, which grows with the product of its names and its files.
#[derive(Default)]
pub(super) struct Lookups(usize);

impl Lookups {
    pub(super) fn count(&mut self, name: &str, n_files: usize) -> Result<()> {
        self.0 += n_files * (1 + name.len() / LOOKUP_BYTES);
        if self.0 > MAX_LOOKUPS {
            return Err(DecodeError::OverLimit("it uses too many types of other files".to_owned()));
        }
        Ok(())
    }
}

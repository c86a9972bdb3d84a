//! Generates random IDs, and adds the data directory's path to I/O errors.

use std::io;
use std::path::Path;
use std::sync::Arc;

use crate::log::LogError;

/// Generates a node, cluster or incarnation ID. It is never 0.
pub(crate) fn random_id(dir: &Path) -> Result<u64, LogError> {
    loop {
        let drawn = getrandom::u64();
        let id = drawn.map_err(|error| failed("generate an ID for", dir, error.into()))?;
        if id != 0 {
            return Ok(id);
        }
    }
}

pub(crate) fn failed(action: &'static str, dir: &Path, error: io::Error) -> LogError {
    LogError::Io { action, path: dir.to_owned(), source: Arc::new(error) }
}

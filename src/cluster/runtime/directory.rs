//! The directory of a server: a number is drawn for it when it is new, and errors name it.

use std::io;
use std::path::Path;
use std::sync::Arc;

use crate::log::LogError;

/// Draws the number of a server or of a cluster. It is never 0.
pub(crate) fn random_id(dir: &Path) -> Result<u64, LogError> {
    loop {
        let drawn = getrandom::u64();
        let id = drawn.map_err(|error| failed("draw a number for", dir, error.into()))?;
        if id != 0 {
            return Ok(id);
        }
    }
}

pub(crate) fn failed(action: &'static str, dir: &Path, error: io::Error) -> LogError {
    LogError::Io { action, path: dir.to_owned(), source: Arc::new(error) }
}

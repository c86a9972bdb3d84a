//! Generates the random IDs of a node's directory.

use std::path::Path;

use crate::log::LogError;

/// Generates a node, cluster or incarnation ID. It is never 0.
pub(crate) fn random_id(dir: &Path) -> Result<u64, LogError> {
    loop {
        let drawn = getrandom::u64();
        let id = drawn.map_err(|error| LogError::io("generate an ID for", dir, error.into()))?;
        if id != 0 {
            return Ok(id);
        }
    }
}

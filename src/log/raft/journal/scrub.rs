//! The scrub of the journal `control`.

use super::replay::replay;
use super::{Journal, KIND};
use crate::log::system::rewriting::{FileFault, rewrite_if_damaged};
use crate::log::types::LogError;

impl Journal {
    /// Writes the journal anew if its file doesn't add up to its state. One with a pending removal is left alone, since
    /// a new file couldn't record that.
    pub(in crate::log) fn scrub(&mut self) -> Result<Option<FileFault>, LogError> {
        if self.state.pending().is_some() {
            return Ok(None);
        }
        let state = self.state.clone();
        let is_right = |bytes: &[u8]| {
            replay(bytes).is_ok_and(|(stored, last)| stored == state && last.end == bytes.len())
        };
        let path = self.dir.path(KIND);
        rewrite_if_damaged(&path, is_right, || self.replace_with(state.clone()))
    }
}

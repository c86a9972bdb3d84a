//! The errors of loading an ACL.

use std::path::PathBuf;

use thiserror::Error;

use crate::security::file::FileError;

/// Why the files of an ACL can't be used.
#[derive(Debug, Error)]
pub enum AccessListError {
    #[error(transparent)]
    File(#[from] FileError),
    /// The model can't be parsed, or isn't supported.
    #[error("the model {}: {reason}", path.as_ref().map_or("(default)".into(), |it| it.to_string_lossy()))]
    Model {
        /// The file; `None` for the default model.
        path: Option<PathBuf>,
        reason: String,
    },
    /// A line of the policy is not a valid rule.
    #[error("{}:{line}: {reason}", path.display())]
    Policy {
        path: PathBuf,
        /// The line's number, from 1.
        line: usize,
        reason: String,
    },
}

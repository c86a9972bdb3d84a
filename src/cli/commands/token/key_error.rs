//! The failure for an unusable key.

use crate::cli::reporting::failure::Failure;
use crate::error::StableCode;
use crate::security::KeyError;

/// A key that can't be used is a usage error, which has another exit code than an invalid token.
pub(super) fn bad_key(error: &KeyError) -> Failure {
    Failure::new(StableCode::Key, error.to_string())
}

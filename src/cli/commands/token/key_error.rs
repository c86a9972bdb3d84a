//! The failure for an unusable key.

use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::security::KeyError;

/// A key that can't be used is a usage error, which has another exit code than an invalid token.
pub(super) fn bad_key(error: &KeyError) -> Failure {
    // Command error `key`: A key for tokens can't be read or used.
    Failure::new(Exit::Usage, "key", error.to_string())
}

//! A dry run's check that deleting a live topic would lose none of its records.

use super::RestoreArgs;
use crate::backup::restore::Uncopied;
use crate::cli::reporting::failure::Failure;
use crate::error::StableCode;
use crate::text::words::{counted, named};

/// Warns if a live topic has records that none of the named directories has. With the flags of the last dry run before
/// a deletion, it fails instead.
pub(super) fn check(uncopied: &Uncopied, args: &RestoreArgs) -> Result<(), Failure> {
    let Some(logs) = named("log", &uncopied.logs) else { return Ok(()) };
    let message = format!(
        "{logs}: the live topic has up to {} that no named copy has, so deleting it would lose them",
        counted(uncopied.n_offsets, "record")
    );
    if args.append_from.is_none() && !args.include_deleted {
        tracing::warn!("{message}; --replace keeps them");
        return Ok(());
    }
    Err(Failure::new(StableCode::UncopiedRecords, message).hint(
        "restore with --replace, which keeps them and needs no deletion; or stop all producers, and back the topic up again",
    ))
}

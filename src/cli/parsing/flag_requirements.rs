//! Flags that need other flags. clap can't check this: to it, values from the configuration file are defaults, which
//! neither need another flag nor count as the one that is needed.

use crate::cli::reporting::failure::Failure;

/// A flag, whether it is set, the flag that it needs, and whether that one is set.
pub(crate) type Requirement = (&'static str, bool, &'static str, bool);

/// Rejects a flag that is set without the one that it needs.
///
/// # Errors
/// The first such flag.
pub(crate) fn check(pairs: &[Requirement]) -> Result<(), Failure> {
    let half = pairs.iter().find(|(_, is_set, _, is_there)| *is_set && !is_there);
    half.map_or(Ok(()), |(flag, _, needed, _)| {
        let message = format!("{flag} needs {needed}");
        Err(Failure::usage(message).hint(format!("add {needed}")))
    })
}

//! Which versions of what servers say to each other this one understands, so that a cluster can be upgraded server by
//! server.

use std::ops::RangeInclusive;

/// A change of the messages or of the entries that an older server wouldn't understand needs a new version.
pub(crate) const PROTOCOLS: RangeInclusive<u32> = 1..=1;

/// Why nothing goes between two servers whose versions have nothing in common.
pub(crate) const INCOMPATIBLE: &str =
    "its version of proglog and the one here don't understand each other: upgrade the older one";

/// Whether this server understands a version of those from `lowest` to `highest`. Who names none understands the first.
pub(crate) fn is_compatible(lowest: u32, highest: u32) -> bool {
    lowest <= *PROTOCOLS.end() && highest.max(1) >= *PROTOCOLS.start()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_versions_need_one_protocol_in_common() {
        assert!(is_compatible(1, 1) && is_compatible(1, 7) && is_compatible(0, 0));
        assert!(!is_compatible(2, 7));
    }
}

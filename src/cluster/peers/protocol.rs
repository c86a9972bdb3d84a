//! The versions of the peer protocol that this node supports, for rolling upgrades.

use std::ops::RangeInclusive;

use crate::log::Release;

/// A change of the messages or entries that an older node wouldn't understand needs a new version. So does a new
/// version of one of Kafka's APIs, which is offered only once all nodes have it.
pub(crate) const PROTOCOLS: RangeInclusive<u32> =
    Release::OLDER[0].protocol()..=Release::CURRENT.protocol();

/// Why two nodes without a common protocol version reject each other.
pub(crate) const INCOMPATIBLE: &str = "its proglog and the one here have no peer protocol in common: if a node has \
    --compatible-with 0.1.7 or older, restart it without that flag; if a node is older than 0.1.9, stop all nodes, \
    and upgrade them together";

/// Whether this node supports a version in `lowest..=highest`.
pub(crate) fn is_compatible(lowest: u32, highest: u32) -> bool {
    lowest <= *PROTOCOLS.end() && highest >= *PROTOCOLS.start()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_versions_need_one_protocol_in_common() {
        assert!(is_compatible(1, 12) && is_compatible(1, 13) && is_compatible(14, 15));
        assert!(!is_compatible(0, 0) && !is_compatible(1, 11) && !is_compatible(15, 16));
    }
}

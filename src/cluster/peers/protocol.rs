//! The versions of the peer protocol that this node supports, for rolling upgrades.

use std::ops::RangeInclusive;

use crate::log::Release;

/// A change of the messages or entries that an older node wouldn't understand needs a new version. So does a new
/// version of one of Kafka's APIs, which is offered only once all nodes have it.
pub(crate) const PROTOCOLS: RangeInclusive<u32> = 1..=protocol_of(Release::CURRENT);

/// The first version with rounds, checkpoints and named logs.
pub(crate) const WAL_PROTOCOL: u32 = 2;

/// The first version with marked cursors and packed logs, whose leaders change whole topics and groups.
pub(crate) const TOPICS_PROTOCOL: u32 = 3;

/// The first version with the definitions of topics, and with Kafka's APIs for reassignments.
pub(crate) const DEFINITIONS_PROTOCOL: u32 = 4;

/// The first version with compressed rounds, and with the codec that a topic's producers use.
pub(crate) const COMPRESSION_PROTOCOL: u32 = 5;

/// The first version with transactions.
pub(crate) const TRANSACTIONS_PROTOCOL: u32 = 6;

/// The first version with a bucket's state and evicted records in the catalog.
pub(crate) const BUCKET_PROTOCOL: u32 = 7;

/// The highest version of a release. `StoredFeature` lists what the releases after 0.1.3 have added.
pub(crate) const fn protocol_of(release: Release) -> u32 {
    release.protocol()
}

/// The highest version that a node reports. A node that has to stay compatible with an older release reports that
/// release's version, so the rule for mixed clusters keeps all newer features off.
pub(crate) fn reported_protocol(compatible_with: Option<Release>) -> u32 {
    protocol_of(compatible_with.unwrap_or(Release::CURRENT))
}

/// Why two nodes without a common protocol version reject each other.
pub(crate) const INCOMPATIBLE: &str =
    "its version of proglog and the one here don't understand each other: upgrade the older one";

/// Whether this node supports a version in `lowest..=highest`. A peer that names none supports version 1.
pub(crate) fn is_compatible(lowest: u32, highest: u32) -> bool {
    lowest <= *PROTOCOLS.end() && highest.max(1) >= *PROTOCOLS.start()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_versions_need_one_protocol_in_common() {
        assert!(is_compatible(1, 1) && is_compatible(1, 9) && is_compatible(0, 0));
        assert!(!is_compatible(14, 15));
    }
}

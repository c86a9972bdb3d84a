//! The releases with which a server can stay compatible.

/// A release with which a server can stay compatible, or this one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Release {
    V0_1_8,
    V0_1_9,
    V0_2_0,
}

impl Release {
    pub(crate) const CURRENT: Release = Release::V0_2_0;

    /// The release to which a rollback returns, unless `--compatible-with` names another one.
    pub(crate) const PREVIOUS: Release = Release::V0_1_9;

    /// The releases that `--compatible-with` accepts. The protocol of the first one is the lowest that a node speaks.
    /// A node of 0.1.9 reports that protocol while it has the flag of its own upgrade.
    pub(crate) const OLDER: [Release; 2] = [Release::V0_1_8, Release::V0_1_9];

    /// The highest version of the peer protocol, which also says which versions of Kafka's APIs the release has.
    pub(crate) const fn protocol(self) -> u32 {
        match self {
            Release::V0_1_8 => 12,
            Release::V0_1_9 => 13,
            Release::V0_2_0 => 14,
        }
    }

    pub(crate) const fn name(self) -> &'static str {
        match self {
            Release::V0_1_8 => "0.1.8",
            Release::V0_1_9 => "0.1.9",
            Release::V0_2_0 => "0.2.0",
        }
    }
}

//! The releases with which a server can stay compatible.

/// A release with which a server can stay compatible, or this one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Release {
    V0_1_3,
    V0_1_4,
    V0_1_5,
    V0_1_6,
    V0_1_7,
    V0_1_8,
    V0_1_9,
}

impl Release {
    pub(crate) const CURRENT: Release = Release::V0_1_9;

    /// The release to which a rollback returns, unless `--compatible-with` names another one.
    pub(crate) const PREVIOUS: Release = Release::V0_1_8;

    /// The releases that `--compatible-with` accepts.
    pub(crate) const OLDER: [Release; 6] = [
        Release::V0_1_3,
        Release::V0_1_4,
        Release::V0_1_5,
        Release::V0_1_6,
        Release::V0_1_7,
        Release::V0_1_8,
    ];

    /// The highest version of the peer protocol, which also says which versions of Kafka's APIs the release has.
    pub(crate) const fn protocol(self) -> u32 {
        match self {
            Release::V0_1_3 => 7,
            Release::V0_1_4 => 8,
            Release::V0_1_5 => 9,
            Release::V0_1_6 => 10,
            Release::V0_1_7 => 11,
            Release::V0_1_8 => 12,
            Release::V0_1_9 => 13,
        }
    }

    pub(crate) const fn name(self) -> &'static str {
        match self {
            Release::V0_1_3 => "0.1.3",
            Release::V0_1_4 => "0.1.4",
            Release::V0_1_5 => "0.1.5",
            Release::V0_1_6 => "0.1.6",
            Release::V0_1_7 => "0.1.7",
            Release::V0_1_8 => "0.1.8",
            Release::V0_1_9 => "0.1.9",
        }
    }
}

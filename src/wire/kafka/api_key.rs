//! The APIs that are offered, and their versions.

use std::ops::RangeInclusive;

macro_rules! apis {
    ($($name:ident = $key:literal, $flexible:expr, [$($protocol:literal: $versions:expr),+];)*) => {
        /// An API that is offered.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub(crate) enum ApiKey {
            $($name,)*
        }

        impl ApiKey {
            /// All API keys, in the order of the variants.
            pub(crate) const ALL: &[ApiKey] = &[$(ApiKey::$name,)*];

            pub(crate) const fn from_number(number: i16) -> Option<ApiKey> {
                match number {
                    $($key => Some(ApiKey::$name),)*
                    _ => None,
                }
            }

            pub(crate) const fn number(self) -> i16 {
                match self {
                    $(ApiKey::$name => $key,)*
                }
            }

            pub(crate) const fn name(self) -> &'static str {
                match self {
                    $(ApiKey::$name => stringify!($name),)*
                }
            }

            /// Lists each cluster protocol that has added versions of this API, oldest first, together with all the
            /// versions that it serves.
            const fn history(self) -> &'static [(u32, RangeInclusive<i16>)] {
                match self {
                    $(ApiKey::$name => &[$(($protocol, $versions)),+],)*
                }
            }

            pub(crate) const fn is_flexible(self, version: i16) -> bool {
                match self {
                    $(ApiKey::$name => version >= $flexible,)*
                }
            }
        }
    };
}

impl ApiKey {
    /// The last cluster protocol that has added a version of any API.
    pub(crate) fn newest_protocol() -> u32 {
        let additions = ApiKey::ALL.iter().flat_map(|api| api.history());
        additions.map(|(since, _)| *since).max().unwrap_or_default()
    }

    /// The versions that this server serves.
    pub(crate) fn versions(self) -> RangeInclusive<i16> {
        self.versions_in(u32::MAX).expect("each API has versions")
    }

    /// The versions that nodes with this cluster protocol serve. `None` if they don't have the API.
    pub(crate) fn versions_in(self, protocol: u32) -> Option<RangeInclusive<i16>> {
        let mut history = self.history().iter();
        history.rfind(|(since, _)| *since <= protocol).map(|(_, versions)| versions.clone())
    }
}

/// Stands in for the first flexible version of an API that has no flexible versions.
const NEVER: i16 = 1000;

// Each line has the API's key, its first flexible version, and its versions for each cluster protocol. A version
// is offered only once all nodes serve it, so a new version needs a new protocol and a new item in its list. The
// highest versions are those of Kafka 3.9, except that Fetch stops before the version in which topic ids replace names,
// and AddPartitionsToTxn before those that only brokers send.
apis! {
    // Versions 0 to 2 can only carry records in the old formats, which are rejected. They are offered all the same,
    // because librdkafka otherwise turns compression off without saying so.
    Produce = 0, 9, [12: 0..=11];
    Fetch = 1, 12, [12: 4..=12];
    ListOffsets = 2, 6, [12: 1..=9];
    Metadata = 3, 9, [12: 0..=12];
    OffsetCommit = 8, 8, [12: 1..=9];
    OffsetFetch = 9, 6, [12: 1..=9];
    FindCoordinator = 10, 3, [12: 0..=6];
    JoinGroup = 11, 6, [12: 0..=9];
    Heartbeat = 12, 4, [12: 0..=4];
    LeaveGroup = 13, 4, [12: 0..=5];
    SyncGroup = 14, 4, [12: 0..=5];
    DescribeGroups = 15, 5, [12: 0..=5];
    ListGroups = 16, 3, [12: 0..=5];
    SaslHandshake = 17, NEVER, [12: 0..=1];
    ApiVersions = 18, 3, [12: 0..=4];
    CreateTopics = 19, 5, [12: 1..=7];
    DeleteTopics = 20, 4, [12: 1..=6];
    DeleteRecords = 21, 2, [12: 0..=2];
    InitProducerId = 22, 2, [12: 0..=5];
    AddPartitionsToTxn = 24, 3, [12: 0..=3];
    AddOffsetsToTxn = 25, 3, [12: 0..=4];
    EndTxn = 26, 3, [12: 0..=4];
    TxnOffsetCommit = 28, 3, [12: 0..=4];
    DescribeAcls = 29, 2, [12: 0..=3];
    CreateAcls = 30, 2, [12: 0..=3];
    DeleteAcls = 31, 2, [12: 0..=3];
    DescribeConfigs = 32, 4, [12: 0..=4];
    AlterConfigs = 33, 2, [12: 0..=2];
    DescribeLogDirs = 35, 2, [12: 0..=4];
    SaslAuthenticate = 36, 2, [12: 0..=2];
    CreatePartitions = 37, 2, [12: 0..=3];
    DeleteGroups = 42, 2, [12: 0..=2];
    IncrementalAlterConfigs = 44, 1, [12: 0..=1];
    AlterPartitionReassignments = 45, 0, [12: 0..=0];
    ListPartitionReassignments = 46, 0, [12: 0..=0];
    OffsetDelete = 47, NEVER, [12: 0..=0];
    DescribeClientQuotas = 48, 1, [12: 0..=1];
    DescribeUserScramCredentials = 50, 0, [12: 0..=0];
    AlterUserScramCredentials = 51, 0, [12: 0..=0];
    DescribeCluster = 60, 0, [12: 0..=1];
    DescribeProducers = 61, 0, [12: 0..=0];
    DescribeTransactions = 65, 0, [12: 0..=0];
    ListTransactions = 66, 0, [12: 0..=1];
    // Version 1 of these two is from Kafka 4.0.
    ConsumerGroupHeartbeat = 68, 0, [12: 0..=1];
    ConsumerGroupDescribe = 69, 0, [12: 0..=1];
}

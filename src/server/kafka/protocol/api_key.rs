//! The APIs that are offered, and their versions.

use std::ops::RangeInclusive;

macro_rules! apis {
    ($($name:ident = $key:literal, $versions:expr, $flexible:expr;)*) => {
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

            pub(crate) const fn versions(self) -> RangeInclusive<i16> {
                match self {
                    $(ApiKey::$name => $versions,)*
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

/// The first flexible version of an API that has none.
const NEVER: i16 = 1000;

// The key, the versions, and the first flexible one. The last versions are those of Kafka 3.9, except that Fetch ends
// before topic ids replace names.
apis! {
    // Versions 0 to 2 only have records that are rejected. But without them, librdkafka silently doesn't compress.
    Produce = 0, 0..=11, 9;
    Fetch = 1, 4..=12, 12;
    ListOffsets = 2, 1..=9, 6;
    Metadata = 3, 0..=12, 9;
    OffsetCommit = 8, 1..=9, 8;
    OffsetFetch = 9, 1..=9, 6;
    FindCoordinator = 10, 0..=6, 3;
    JoinGroup = 11, 0..=9, 6;
    Heartbeat = 12, 0..=4, 4;
    LeaveGroup = 13, 0..=5, 4;
    SyncGroup = 14, 0..=5, 4;
    DescribeGroups = 15, 0..=5, 5;
    ListGroups = 16, 0..=5, 3;
    SaslHandshake = 17, 0..=1, NEVER;
    ApiVersions = 18, 0..=4, 3;
    CreateTopics = 19, 1..=7, 5;
    DeleteTopics = 20, 1..=6, 4;
    DeleteRecords = 21, 0..=2, 2;
    InitProducerId = 22, 0..=5, 2;
    DescribeConfigs = 32, 0..=4, 4;
    AlterConfigs = 33, 0..=2, 2;
    DescribeLogDirs = 35, 0..=4, 2;
    SaslAuthenticate = 36, 0..=2, 2;
    CreatePartitions = 37, 0..=3, 2;
    DeleteGroups = 42, 0..=2, 2;
    IncrementalAlterConfigs = 44, 0..=1, 1;
    OffsetDelete = 47, 0..=0, NEVER;
    DescribeCluster = 60, 0..=1, 0;
}

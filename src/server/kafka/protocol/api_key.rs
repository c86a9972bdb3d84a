//! The APIs that are offered, and their versions.

use std::ops::RangeInclusive;

macro_rules! apis {
    ($($name:ident = $key:literal, $versions:expr;)*) => {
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
        }
    };
}

apis! {
    // Versions 0 to 2 only have records that are rejected. But without them, librdkafka silently doesn't compress.
    Produce = 0, 0..=8;
    Fetch = 1, 4..=11;
    ListOffsets = 2, 1..=5;
    Metadata = 3, 0..=8;
    OffsetCommit = 8, 1..=7;
    OffsetFetch = 9, 1..=5;
    FindCoordinator = 10, 0..=2;
    JoinGroup = 11, 0..=5;
    Heartbeat = 12, 0..=3;
    LeaveGroup = 13, 0..=3;
    SyncGroup = 14, 0..=3;
    DescribeGroups = 15, 0..=4;
    ListGroups = 16, 0..=2;
    SaslHandshake = 17, 0..=1;
    ApiVersions = 18, 0..=3;
    CreateTopics = 19, 2..=4;
    DeleteTopics = 20, 1..=3;
    DeleteRecords = 21, 0..=1;
    InitProducerId = 22, 0..=1;
    DescribeConfigs = 32, 0..=2;
    SaslAuthenticate = 36, 0..=1;
    CreatePartitions = 37, 0..=1;
    DeleteGroups = 42, 0..=1;
}

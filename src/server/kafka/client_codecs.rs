//! Decides which consumers get compressed batches. A fetch doesn't say which codecs its client has, so the server goes
//! by the software that the client has named in ApiVersions.

use crate::log::BatchCodec;

/// The libraries that come with all four codecs. Others, such as kafkajs and kafka-python, need extra packages for all
/// but gzip.
const WITH_ALL_CODECS: [&str; 8] = [
    "apache-kafka-java",
    // kcat, and all bindings that don't set a name of their own.
    "librdkafka",
    "confluent-kafka-dotnet",
    "confluent-kafka-go",
    "confluent-kafka-javascript",
    "confluent-kafka-python",
    // franz-go.
    "kgo",
    "sarama",
];

/// The first version of Fetch whose clients know zstd (KIP-110).
const ZSTD_VERSION: i16 = 10;

/// The codecs that the client of a connection can read. The default is none.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct ClientCodecs {
    has_all: bool,
}

impl ClientCodecs {
    pub(super) fn of(software: &str) -> ClientCodecs {
        ClientCodecs { has_all: WITH_ALL_CODECS.contains(&software) }
    }

    /// Whether the response to a fetch of this version may have the codec.
    pub(super) fn allows(self, codec: BatchCodec, version: i16) -> bool {
        self.has_all && (codec != BatchCodec::Zstd || version >= ZSTD_VERSION)
    }
}

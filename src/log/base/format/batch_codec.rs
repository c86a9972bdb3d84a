//! The codecs with which Kafka's clients compress record batches.

/// A codec of Kafka's protocol. Its discriminant is its number in the attributes of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BatchCodec {
    Gzip = 1,
    Snappy = 2,
    Lz4 = 3,
    Zstd = 4,
}

impl BatchCodec {
    pub(crate) const ALL: [BatchCodec; 4] =
        [BatchCodec::Gzip, BatchCodec::Snappy, BatchCodec::Lz4, BatchCodec::Zstd];

    /// The codec's name as a value of `compression.type`.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            BatchCodec::Gzip => "gzip",
            BatchCodec::Snappy => "snappy",
            BatchCodec::Lz4 => "lz4",
            BatchCodec::Zstd => "zstd",
        }
    }

    pub(crate) fn with_name(name: &str) -> Option<BatchCodec> {
        BatchCodec::ALL.into_iter().find(|codec| codec.name().eq_ignore_ascii_case(name))
    }

    /// `None` for 0, which means no compression, and for a number that Kafka doesn't have.
    pub(crate) fn with_number(number: u64) -> Option<BatchCodec> {
        BatchCodec::ALL.into_iter().find(|codec| *codec as u64 == number)
    }
}

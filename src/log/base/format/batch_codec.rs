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

    /// Whether a batch with this many bytes before compression takes no more space than its records would in the
    /// compressed blocks of a pack. Snappy and lz4 compress less than zstd does, and a small batch has too little to
    /// work with.
    pub(crate) const fn is_compact(self, plain_bytes: usize) -> bool {
        matches!(self, BatchCodec::Zstd | BatchCodec::Gzip) && plain_bytes >= 8 << 10
    }

    pub(crate) fn with_name(name: &str) -> Option<BatchCodec> {
        BatchCodec::ALL.into_iter().find(|codec| codec.name().eq_ignore_ascii_case(name))
    }

    /// `None` for 0, which means no compression, and for a number that Kafka doesn't have.
    pub(crate) fn with_number(number: u64) -> Option<BatchCodec> {
        BatchCodec::ALL.into_iter().find(|codec| *codec as u64 == number)
    }
}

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

    /// Whether this is a *fast codec*, which trades space for speed. Its batches take about half as much again as their
    /// records would in the compressed blocks of a pack.
    pub(crate) const fn is_fast(self) -> bool {
        matches!(self, BatchCodec::Snappy | BatchCodec::Lz4)
    }

    /// Whether a pack keeps a batch whole that has this many bytes before compression. A small batch compresses too
    /// badly for that. A pass makes one exception, in `packing/pass.rs`.
    pub(crate) const fn stays_whole(self, plain_bytes: usize, keeps_fast_codecs: bool) -> bool {
        plain_bytes >= 8 << 10 && (keeps_fast_codecs || !self.is_fast())
    }

    pub(crate) fn with_name(name: &str) -> Option<BatchCodec> {
        BatchCodec::ALL.into_iter().find(|codec| codec.name().eq_ignore_ascii_case(name))
    }

    /// `None` for 0, which means no compression, and for a number that Kafka doesn't have.
    pub(crate) fn with_number(number: u64) -> Option<BatchCodec> {
        BatchCodec::ALL.into_iter().find(|codec| *codec as u64 == number)
    }
}

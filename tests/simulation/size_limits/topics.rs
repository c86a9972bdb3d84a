//! The kinds of topics, with their settings and the batches that their producers send.

use crate::kafka::{Batch, Record};
use crate::random::Random;
use crate::transactions::requests::{self, Request};

/// The `retention.bytes` of every topic.
pub(super) const LIMIT_BYTES: u64 = 16 << 10;

/// What a server may add for its headers: to each batch, and to each record that it stores uncompressed.
const BATCH_OVERHEAD_BYTES: u64 = 256;
const RECORD_OVERHEAD_BYTES: u64 = 64;
/// What it may add beyond that to a batch that it compresses, since a slow producer's batches each get a pack.
const PACK_OVERHEAD_BYTES: u64 = 128;

/// The number of zstd in the attributes of a batch.
const ZSTD: i16 = 4;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// Nobody compresses its records.
    Plain,
    /// The server compresses its records, so they are far larger while they wait for the packer.
    Packed,
    /// It has stored batches of long, similar records. A copy in small blocks is twice as large. The server stores
    /// a batch as it came only up to a ratio of 32, and these have 30.
    Documents,
    /// It has stored batches of tiny records. A copy is larger, since it gives each record a frame.
    Events,
    /// It is compacted. Its live keys take a quarter of the limit, and those of its first batch are never updated.
    Table,
}

/// A batch that is ready to be sent.
pub(super) struct Produced {
    pub(super) records: Vec<Record>,
    pub(super) batch: Batch,
    /// The most bytes that the batch may count towards the limit. No size of the server goes into this.
    pub(super) weight: u64,
}

impl Kind {
    pub(crate) const ALL: [Kind; 5] =
        [Kind::Plain, Kind::Packed, Kind::Documents, Kind::Events, Kind::Table];

    pub(super) fn topic(self) -> String {
        format!("{self:?}").to_lowercase()
    }

    pub(super) fn creation(self) -> Request<()> {
        let limit = LIMIT_BYTES.to_string();
        let mut configs = vec![("retention.bytes", limit.as_str()), ("segment.bytes", "4096")];
        match self {
            Kind::Packed => configs.push(("compression.type", "zstd")),
            Kind::Table => configs
                .extend([("cleanup.policy", "compact,delete"), ("max.compaction.lag.ms", "1000")]),
            Kind::Plain | Kind::Documents | Kind::Events => {}
        }
        requests::create_topic_with(&self.topic(), &configs)
    }

    /// Makes up the batch that begins at this offset.
    pub(super) fn produce(self, offset: u64, random: &mut Random) -> Produced {
        let records = self.records(offset, random);
        let mut batch = Batch::of(&records);
        let compressed = zstd::bulk::compress(&batch.records, 3).expect("compression");
        let record_overhead = records.len() as u64 * RECORD_OVERHEAD_BYTES;
        let n_bytes = match self {
            Kind::Plain | Kind::Table => batch.records.len() as u64 + record_overhead,
            Kind::Packed => compressed.len() as u64 + record_overhead + PACK_OVERHEAD_BYTES,
            Kind::Documents | Kind::Events => {
                batch.attributes = ZSTD;
                batch.records = compressed;
                batch.records.len() as u64
            }
        };
        Produced { records, batch, weight: n_bytes + BATCH_OVERHEAD_BYTES }
    }

    fn records(self, first: u64, random: &mut Random) -> Vec<Record> {
        let n_records = match self {
            Kind::Plain | Kind::Packed | Kind::Table => 2,
            Kind::Documents => 3,
            Kind::Events => 100,
        };
        let shared = noise(1600, random);
        let record = |offset: u64| {
            let value = match self {
                Kind::Plain | Kind::Table => noise(800, random),
                Kind::Packed => [noise(800, random), vec![b' '; 8000]].concat(),
                Kind::Documents => [shared.clone(), noise(8, random), vec![b' '; 15_000]].concat(),
                Kind::Events if offset == first => shared.clone(),
                Kind::Events => vec![offset as u8],
            };
            let key =
                if first == 0 { format!("cold{offset}") } else { format!("hot{}", offset % 3) };
            let key = (self == Kind::Table).then(|| key.into_bytes());
            Record { timestamp: 1, key, value: Some(value), headers: Vec::new() }
        };
        (first..first + n_records).map(record).collect()
    }
}

/// Bytes that can't be compressed.
fn noise(n_bytes: usize, random: &mut Random) -> Vec<u8> {
    Vec::from_iter((0..n_bytes / 8).map(|_| random.number().to_le_bytes())).into_flattened()
}

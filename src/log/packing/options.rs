//! What a pass is asked to do, and what it reports.

use std::time::Duration;

use crate::log::segment::pack::writer::PackLayout;
use crate::log::types::Offset;

/// Default of [`PackOptions::memory_bytes`]: 100 MiB, which hold 3.6 million keys.
pub(crate) const DEFAULT_COMPACT_MEMORY_BYTES: u64 = 100 << 20;

/// A compressed log's active segment is sealed at this size.
pub(crate) const MAX_ACTIVE_BYTES: u64 = 64 << 20;

/// The size from which a compressed log's active segment is sealed early: an eighth of the size of its packs, but at
/// least 1 MiB. Each seal leaves a pack that is never merged, so the number of packs must grow more slowly than the log.
pub(crate) fn early_seal_bytes(packed_bytes: u64) -> u64 {
    (packed_bytes / 8).clamp(1 << 20, MAX_ACTIVE_BYTES)
}

/// The options of [`Log::pack`](crate::log::Log::pack). By default a pass does nothing.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct PackOptions {
    /// Compresses the blocks of new packs. A pack that is compressed stays so even without this option. A build without
    /// the feature `zstd` compresses nothing.
    pub compress: bool,
    /// Removes each record that has a later one with the same key.
    pub compact: bool,
    /// Only segments that end at or before this offset are rewritten. Default: all sealed ones.
    pub before: Offset,
    /// Records from this offset on are not removed, and don't cause the removal of older records with their keys.
    /// Default: no limit.
    pub keep_from: Offset,
    /// Purges a delete marker once it has been its key's only record for this long. Default: never.
    pub retain_deletes: Option<Duration>,
    /// The most memory that the map of keys may take. If the keys don't fit, compaction takes several passes.
    pub memory_bytes: u64,
    /// Compaction merges adjacent segments up to this size, but never beyond the log's `segment_bytes`.
    pub merge_bytes: u64,
    /// Compaction merges adjacent segments only if their records span at most this time. Retention removes only whole
    /// packs, so a longer span would keep old records for longer.
    pub merge_age: Option<Duration>,
    /// The free disk space. A pack that would be larger isn't written, and the pass fails. Default: no limit.
    pub free_bytes: u64,
    /// The time in Unix microseconds. Default: the system's clock.
    pub now_us: Option<u64>,
    /// A cluster has truncated the records below this offset, so a pack leaves them out.
    pub(crate) trimmed_to: Offset,
    /// The segments that begin below this offset are compressed even without `compress`.
    pub(crate) compress_to: Offset,
    /// Whether stored batches of lz4 and snappy stay whole. See `Catalog::keeps_fast_codecs`.
    pub(crate) keeps_fast_codecs: bool,
    pub(crate) layout: PackLayout,
}

impl Default for PackOptions {
    fn default() -> Self {
        PackOptions {
            compress: false,
            compact: false,
            before: Offset(u64::MAX),
            keep_from: Offset(u64::MAX),
            retain_deletes: None,
            memory_bytes: DEFAULT_COMPACT_MEMORY_BYTES,
            merge_bytes: u64::MAX,
            merge_age: None,
            free_bytes: u64::MAX,
            now_us: None,
            trimmed_to: Offset(0),
            compress_to: Offset(0),
            keeps_fast_codecs: false,
            layout: PackLayout::default(),
        }
    }
}

/// The result of a pass.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Packed {
    /// The number of segments that were rewritten; 0 if there was nothing to do.
    pub n_segments: u64,
    /// The number of packs that have taken their place.
    pub n_packs: u64,
    /// The number of records that were removed.
    pub n_removed: u64,
    /// The size of the rewritten segments' files.
    pub bytes_before: u64,
    /// The size of the new packs' files.
    pub bytes_after: u64,
    /// Whether the pass was stopped before its end.
    pub is_stopped: bool,
    /// Whether some keys didn't fit into memory, so that another pass is needed to finish the compaction.
    pub has_more_keys: bool,
}

/// How far a pass has come.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct PackProgress {
    /// The bytes of frames that were read.
    pub done_bytes: u64,
    /// The bytes of frames that the pass will read in total. This estimate may change while the pass runs.
    pub total_bytes: u64,
}

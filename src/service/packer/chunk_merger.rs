//! Merges the small packs of restored logs, which get one for each chunk that is compressed or has gaps.
//!
//! A restore may be faster than the merging, which therefore goes on after a log is published. A restart ends it
//! there, and that only leaves more files.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use super::run::{lacks_space, may_pack, with_low_priority};
use crate::log::{
    Catalog, LogEntry, LogError, LogId, LogName, MAX_ACTIVE_BYTES, MAX_SMALL_SEGMENTS, Offset,
};
use crate::service::DiskUse;
use crate::service::backend::LogTable;

/// How long the merges of one tick may keep the packer from the other logs.
const MAX_TURN: Duration = Duration::from_secs(2);

/// A merge needs space for its new pack, and must not take the last of it from appends.
const MIN_FREE_BYTES: u64 = 4 * MAX_ACTIVE_BYTES;

/// The logs that have been staged, and may still have packs to merge.
#[derive(Default)]
pub(super) struct ChunkMerger(BTreeMap<LogId, Restored>);

struct Restored {
    name: LogName,
    /// Where the sealed segments ended when the log was first seen published.
    end: Option<Offset>,
    /// Nothing is left to merge below this offset.
    merged_to: Offset,
}

impl ChunkMerger {
    pub(super) fn tick(&mut self, table: &dyn LogTable) {
        let Ok(catalog) = table.catalog() else { return };
        for log in catalog.staged_logs() {
            self.0.entry(log.id).or_insert_with(|| Restored {
                name: log.name.clone(),
                end: None,
                merged_to: Offset(0),
            });
        }
        let deadline = Instant::now() + MAX_TURN;
        self.0.retain(|id, restored| {
            let Ok(entry) = catalog.find_stored(&restored.name, Some(*id)) else { return false };
            match restored.merge(table, &catalog, entry, deadline) {
                // The log has been deleted or closed meanwhile.
                Ok(()) | Err(LogError::Catalog(_) | LogError::Closed) => {}
                Err(error) => {
                    tracing::warn!(log = entry.name.as_str(), %error, "small packs weren't merged")
                }
            }
            restored.end.is_none_or(|end| restored.merged_to < end)
        });
    }
}

impl Restored {
    fn merge(
        &mut self,
        table: &dyn LogTable,
        catalog: &Catalog,
        entry: &LogEntry,
        deadline: Instant,
    ) -> Result<(), LogError> {
        let log = table.log(entry)?;
        let segments = log.segments();
        let sealed_end = segments.last().map_or(Offset(0), |active| active.base_offset);
        if !catalog.is_staged(&entry.name, entry.id) {
            self.end.get_or_insert(sealed_end);
        }
        let before = self.end.unwrap_or(sealed_end).min(log.pass_limit());
        if segments.len() <= MAX_SMALL_SEGMENTS {
            self.merged_to = before;
        }

        let may_merge =
            || may_pack(table) && !lacks_space(table, &*log) && !log.is_pass_in_the_way();
        while self.merged_to < before && Instant::now() < deadline && may_merge() {
            let mut has_merged = false;
            let merged = log.with_files(&mut |files| {
                let needed_bytes = table.min_free_bytes() + MIN_FREE_BYTES;
                if DiskUse::measure(files.path())
                    .is_ok_and(|disk| disk.available_bytes < needed_bytes)
                {
                    return Ok(());
                }
                has_merged =
                    with_low_priority(|| files.merge_chunks(before, catalog.pack_layout(entry)))
                        .map_err(|error| {
                        LogError::io("start a thread to pack", files.path(), error)
                    })??;
                Ok(())
            });

            // Don't retry a failed merge until the log has a new segment.
            if !has_merged {
                self.merged_to = before;
            }
            merged?;
        }
        Ok(())
    }
}

//! The catalog's rules and lookups for a server with a bucket.

use super::Catalog;
use crate::log::catalog::baseline::Baselines;
use crate::log::catalog::bucket::Eviction;
use crate::log::catalog::entry::LogEntry;
use crate::log::catalog::feature::StoredFeature;
use crate::log::types::{CatalogError, ConfigError, LogName, Offset};

/// Rejects a compacted log with evicted records. Compaction would purge delete markers whose values are in the bucket.
pub(super) fn check_compaction(is_compacted: bool, eviction: Eviction) -> Result<(), CatalogError> {
    if is_compacted && eviction.has_records() {
        return Err(CatalogError::BadLogSettings(ConfigError::CompactedAndEvicted));
    }
    Ok(())
}

impl Catalog {
    pub(super) fn put_eviction(&mut self, name: &LogName, eviction: Eviction) {
        if let Some(log) = self.logs.get_mut(name) {
            log.eviction = Eviction { was_compacted: log.eviction.was_compacted, ..eviction };
        }
    }

    /// Whether logs may have evicted records.
    pub(crate) fn evicts(&self) -> bool {
        self.bucket.as_ref().is_some_and(|bucket| bucket.evicts)
    }

    /// Whether any log has records that are only in the bucket.
    pub(crate) fn has_evicted_records(&self) -> bool {
        self.logs().any(|log| log.eviction.has_records())
    }

    /// The evicted records of a log. Costs no lookup on a server that doesn't evict.
    pub(crate) fn eviction(&self, name: &LogName) -> Eviction {
        self.evicts()
            .then(|| self.logs.get(name))
            .flatten()
            .map(|log| log.eviction)
            .unwrap_or_default()
    }

    /// The offset from which a log has to keep its aborts although their records have left the disk. A node that
    /// catches up may remove records before it learns that they were evicted, so this holds for all logs of a server
    /// that evicts.
    pub(crate) fn aborts_kept_from(&self, name: &LogName) -> Option<Offset> {
        self.evicts().then(|| self.eviction(name).start)
    }

    /// The catalog of a backup: the logs with their settings, cursors, numbers and baselines, and the transactional
    /// ids. It has no ACL rules and no users, so a restore can't bring back a revoked right or reveal a credential.
    pub(crate) fn for_backup(&self) -> Catalog {
        let as_copied = |log: &LogEntry| {
            let mut log = log.clone();
            log.eviction = Eviction::default();
            log.swap_end = Offset(0);
            log
        };
        let mut catalog = Catalog::of(self.logs().map(as_copied), []).with_transactions_of(self);
        if self.features.contains(StoredFeature::ColumnBlocks) {
            catalog.features.insert(StoredFeature::ColumnBlocks);
        }
        Catalog { baselines: self.baselines_for_copies(), ..catalog }
    }

    /// The baselines that a copy takes over, without which version 0.1.9 writes no counts there. Copies of
    /// uncompressed batches need counts at once, but a server may not have stored its baselines yet.
    pub(crate) fn baselines_for_copies(&self) -> Option<Baselines> {
        let has_batches = self.features.contains(StoredFeature::UncompressedBatches);
        self.baselines.clone().or_else(|| has_batches.then(Baselines::default))
    }
}

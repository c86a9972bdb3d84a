//! Reads the first two steps of a cut, as `src/log/copies/backup/cut.rs` describes them, for both kinds of backup.

use std::sync::Arc;

use super::logs::Logs;
use crate::error::StableCode;
use crate::log::copies::backup::cut::StableOffsets;
use crate::log::{Catalog, LogEntry, LogId, LogName};
use crate::service::ServiceError;

impl Logs {
    /// Reads the stable offsets of the wanted logs, and then the catalog. So that catalog has decided every record
    /// below those offsets.
    pub(crate) async fn cut(
        &self,
        is_wanted: fn(&LogEntry) -> bool,
    ) -> Result<(StableOffsets, Arc<Catalog>), ServiceError> {
        Ok((self.stable_offsets(is_wanted).await?, self.backend.read_barrier().await?))
    }

    /// Like [`Logs::cut`] for a client's backup. If a standalone server has lost the file of its catalog, this returns
    /// the one in its memory. The server may then have the only copy of records, too.
    pub(crate) async fn cut_for_client(
        &self,
    ) -> Result<(StableOffsets, Arc<Catalog>), ServiceError> {
        let stable = self.stable_offsets(LogEntry::needs_stable_offset).await?;
        let catalog = match self.backend.read_barrier().await {
            Err(error)
                if error.code == StableCode::CatalogDamaged && !self.backend.is_replicated() =>
            {
                self.backend.cached_catalog().ok_or(error)?
            }
            catalog => catalog?,
        };
        Ok((stable, catalog))
    }

    /// Returns the `ids` of the logs that a user has deleted, as far as this server has recorded that.
    pub(crate) async fn deleted_among(&self, ids: Vec<LogId>) -> Result<Vec<LogId>, ServiceError> {
        if self.backend.is_replicated() {
            // The caller may have learned of the deletion from another node.
            self.backend.read_barrier().await?;
        }
        self.query_table(move |table| table.deleted_among(&ids)).await
    }

    /// Whether a copy of this log may get batches of lz4 and snappy whole. Under this server's size limit they would
    /// count more than here, so a restored server would remove records that this one keeps.
    pub(crate) fn copies_fast_codecs(&self, name: &LogName) -> bool {
        let catalog = self.backend.cached_catalog().unwrap_or_default();
        let settings = catalog.get(name).map(|log| log.settings).unwrap_or_default();
        settings.size_limit(self.backend.default_retention().max_bytes).is_none()
    }

    async fn stable_offsets(
        &self,
        is_wanted: fn(&LogEntry) -> bool,
    ) -> Result<StableOffsets, ServiceError> {
        let stable = self.with_table(move |table| {
            let catalog = table.catalog()?;
            let logs = catalog.logs().filter(|log| is_wanted(log));
            Ok(StableOffsets::read(logs, |log| Some(table.log(log).ok()?.stable_offset())))
        });
        stable.await
    }
}

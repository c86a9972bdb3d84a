//! Reads the first two steps of a cut, as `src/log/copies/backup/cut.rs` describes them, for both kinds of backup.

use std::sync::Arc;

use super::service::Logs;
use crate::log::copies::backup::cut::StableOffsets;
use crate::log::{Catalog, LogEntry};
use crate::service::ServiceError;

impl Logs {
    /// Reads the stable offsets of the wanted logs, and then the catalog. So that catalog has decided every record
    /// below those offsets.
    pub(crate) async fn cut(
        &self,
        is_wanted: fn(&LogEntry) -> bool,
    ) -> Result<(StableOffsets, Arc<Catalog>), ServiceError> {
        let stable = self.with_table(move |table| {
            let catalog = table.catalog()?;
            let logs = catalog.logs().filter(|log| is_wanted(log));
            Ok(StableOffsets::read(logs, |log| Some(table.log(log).ok()?.stable_offset())))
        });
        Ok((stable.await?, self.backend.read_barrier().await?))
    }
}

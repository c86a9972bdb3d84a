//! One version of the catalog, which defines the state that a backup copies.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::service::Logs;
use crate::log::{Catalog, LogEntry, LogId, Offset};
use crate::service::ServiceError;

impl Logs {
    /// Reads the stable offsets of the logs whose backups need them, and then the catalog. So that catalog has decided
    /// every record below those offsets.
    pub(crate) async fn cut(
        &self,
    ) -> Result<(BTreeMap<LogId, Offset>, Arc<Catalog>), ServiceError> {
        let stable = self.with_table(|table| {
            let stable_offset =
                |log: &LogEntry| Some((log.id, table.log(log).ok()?.stable_offset()));
            let catalog = table.catalog()?;
            Ok(catalog
                .logs()
                .filter(|log| log.needs_stable_offset())
                .filter_map(stable_offset)
                .collect())
        });
        Ok((stable.await?, self.backend.read_barrier().await?))
    }
}

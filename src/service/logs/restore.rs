//! The calls of `Logs` that restore topics, which `log/restore` explains.

use std::time::Duration;

use super::service::Logs;
use crate::log::restore::{RestoreStep, RestoredLog};
use crate::log::{CatalogError, LogError, LogId};
use crate::service::{Retention, ServiceError};
use crate::text::time::now_us;
use crate::wire::v1;

impl Logs {
    /// Stages empty logs, and returns their ids.
    pub(crate) async fn begin_restore(
        &self,
        mut logs: Vec<RestoredLog>,
        accepts_loss: bool,
    ) -> Result<Vec<LogId>, ServiceError> {
        // Staging thousands of logs may outlast a request. Its retry must not begin again, or it would never finish.
        let catalog = self.backend.read_barrier().await?;
        if let Some(ids) = catalog.staged_by_same_run(&RestoredLog::entries(&logs)) {
            return Ok(ids);
        }
        for log in &mut logs {
            if !accepts_loss {
                check_retention(log, self.backend.default_retention())?;
            }
            log.entry.id = LogId::for_new_log(&log.entry.name);
        }
        let ids = logs.iter().map(|log| log.entry.id).collect();
        self.backend.restore(RestoreStep::Begin(logs)).await?;
        Ok(ids)
    }

    /// Verifies a chunk on a thread that may block, and appends it.
    pub(crate) async fn append_chunk(&self, chunk: v1::RestoreChunk) -> Result<(), ServiceError> {
        let step = self.with_table(move |_| Ok(chunk.parse()?)).await?;
        self.backend.restore(step).await
    }
}

/// Fails if a log has records beyond its own retention, or beyond that of the server.
fn check_retention(log: &RestoredLog, of_server: Retention) -> Result<(), LogError> {
    let Retention { max_age, max_bytes } = of_server.with(&log.entry.settings);
    let age = Duration::from_micros(
        log.oldest_us.map_or(0, |oldest_us| now_us().saturating_sub(oldest_us)),
    );
    let settings = &log.entry.settings;
    let whose = |is_own: bool| if is_own { "topic's" } else { "server's" };
    let reason = if let Some(max) = max_age.filter(|max| age > *max) {
        let whose = whose(settings.retain_age.is_some());
        format!(
            "the oldest one is {} seconds old, and the {whose} limit is {}",
            age.as_secs(),
            max.as_secs()
        )
    } else if let Some(max) = max_bytes.filter(|max| log.count > *max) {
        let whose = whose(settings.retain_bytes.is_some());
        format!("they count up to {} bytes, and the {whose} limit is {max}", log.count)
    } else {
        return Ok(());
    };
    Err(CatalogError::BeyondRetention { name: log.entry.name.to_string(), reason }.into())
}

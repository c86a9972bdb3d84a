//! The calls of `Logs` that restore topics, which `log/copies/restore` explains.

use std::collections::BTreeMap;
use std::time::Duration;

use super::backend::LogTable;
use super::logs::Logs;
use crate::log::copies::restore::{RestoreStep, RestoredLog};
use crate::log::{Catalog, CatalogError, Log, LogEntry, LogError, LogId, LogName, LogSettings};
use crate::service::vitals::Producers;
use crate::service::{Retention, ServiceError};
use crate::text::time::{display_time, exact_duration, now_us};
use crate::text::words::{binary_bytes, exact_bytes};
use crate::wire::{peers, v1};

impl Logs {
    /// Makes the checks of [`Logs::begin_restore`] as if the topics' names were free, and tells what a client has to
    /// know before it sends records.
    pub(crate) async fn check_restore(
        &self,
        logs: Vec<RestoredLog>,
        accepts_loss: bool,
        own_producers: &Producers,
    ) -> Result<v1::CheckRestoreResponse, ServiceError> {
        let catalog = self.backend.read_barrier().await?;
        let replaced =
            logs.iter().filter(|log| log.entry.is_replacement).map(|log| &log.entry.name);
        let replaced =
            Vec::from_iter(replaced.filter(|name| name.partition_number() == 0).cloned());
        let mut listed = peers::ProducersResponse::default();
        if !replaced.is_empty() {
            let at_leader = self.backend.producers_at_leader(&replaced).await?;
            listed = at_leader
                .unwrap_or_else(|| own_producers.of(&replaced, self.backend.leading_term()));
        }
        // A node gets a deleted file back from its peers.
        let is_standalone = !self.backend.is_replicated();

        let limits = self.backend.limits();
        let retention = self.backend.default_retention();
        let of_server = v1::CheckRestoreResponse {
            retain_age_ms: retention.max_age.map(LogSettings::age_to_ms),
            retain_bytes: retention.max_bytes,
            hold_bytes: limits.hold_bytes,
            max_record_bytes: limits.max_record_bytes,
            compresses: self.backend.table().does_any_member_compress(),
            time_us: now_us(),
            // Without this, `topics restore` of version 0.1.9 skips its check for running producers.
            guards_clients: true,
            producers: listed.producers,
            producers_id: listed.id,
            disks: self.backend.restore_disks().await?,
            ..v1::CheckRestoreResponse::default()
        };

        self.with_table(move |table| {
            let existing = catalog.check_staging(&RestoredLog::entries(&logs), limits.max_logs)?;
            if !accepts_loss {
                logs.iter().try_for_each(|log| check_retention(log, retention))?;
            }
            let published = existing.iter().filter(|log| !catalog.is_staged(&log.name, log.id));
            let mut topics = Vec::from_iter(published.map(|log| log.name.topic().to_owned()));
            topics.dedup();
            let with_deleted_files = replaced.iter().filter(|topic| {
                is_standalone
                    && catalog.logs_of_topic(topic).any(|log| reads_deleted_file(table, log))
            });
            Ok(v1::CheckRestoreResponse {
                existing_topics: topics,
                topics_with_deleted_files: with_deleted_files.map(ToString::to_string).collect(),
                existing_bytes: existing.iter().map(|log| size_of_log(table, log)).sum(),
                ..of_server
            })
        })
        .await
    }

    /// The hidden topics with their sizes, as far as this server knows. Needs no leader.
    pub(crate) async fn unfinished_restores(&self) -> Vec<(LogName, u64)> {
        let Some(catalog) = self.backend.cached_catalog() else { return Vec::new() };
        if catalog.staged_logs().next().is_none() {
            return Vec::new();
        }
        let sizes = self.with_table(move |table| Ok(staged_sizes(table, &catalog))).await;
        Vec::from_iter(sizes.unwrap_or_default())
    }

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

/// The size of each topic whose restore hasn't finished.
pub(super) fn staged_sizes(table: &dyn LogTable, catalog: &Catalog) -> BTreeMap<LogName, u64> {
    let mut sizes = BTreeMap::new();
    for log in catalog.staged_logs() {
        *sizes.entry(log.name.topic_name()).or_default() += size_of_log(table, log);
    }
    sizes
}

fn reads_deleted_file(table: &dyn LogTable, log: &LogEntry) -> bool {
    table
        .log(log)
        .is_ok_and(|log| log.files().lock.read().log().is_some_and(Log::reads_deleted_store))
}

fn size_of_log(table: &dyn LogTable, log: &LogEntry) -> u64 {
    let segments = table.log(log).map(|log| log.segments()).unwrap_or_default();
    segments.iter().map(|segment| segment.store_bytes + segment.index_bytes).sum()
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
        let oldest = display_time(log.oldest_us.unwrap_or_default());
        format!("the oldest one is from {oldest}, and the {whose} limit is {}", exact_duration(max))
    } else if let Some(max) = max_bytes.filter(|max| log.count > *max) {
        let whose = whose(settings.retain_bytes.is_some());
        let count = binary_bytes(log.count);
        format!("they count up to {count}, more than the {whose} limit of {}", exact_bytes(max))
    } else {
        return Ok(());
    };
    Err(CatalogError::BeyondRetention { name: log.entry.name.to_string(), reason }.into())
}

//! `Logs`: the calls about a server's logs and cursors, written once for both backends.

use std::fmt;
use std::sync::Arc;

use tokio::sync::oneshot;

use super::backend::{Backend, LogTable};
use super::bucket::retention::{gaps_of, offsets_and_gaps};
use super::handle::LogHandle;
use super::retention::size_limit_status;
use crate::error::StableCode;
use crate::log::{
    Catalog, CatalogError, Change, ConfigError, CursorStatus, CursorUpdate, Expected, GapList,
    LogEntry, LogError, LogId, LogName, LogSettings, LogSummary, PackStatus, SettingsChange,
    describe_hole,
};
use crate::service::ServiceError;

/// All logs of a server, with their cursors. Every call is linearizable, and every change durable when it returns.
///
/// A method that takes an id rejects a log of the same name that has another one, with `log_replaced`.
#[derive(Clone)]
pub struct Logs {
    pub(crate) backend: Arc<dyn Backend>,
}

impl Logs {
    /// A catalog in which these names are current. A name may stand for another log by now, but an id never does.
    async fn catalog_for<'a>(
        &self,
        mut logs: impl Iterator<Item = (&'a LogName, Option<LogId>)> + Send,
    ) -> Result<Arc<Catalog>, ServiceError> {
        let is_current = |catalog: &Arc<Catalog>| {
            !self.backend.is_replicated()
                || logs.all(|(name, id)| {
                    (id.is_some() || name.is_default()) && catalog.find(name, id).is_ok()
                })
        };
        match self.backend.cached_catalog().filter(is_current) {
            Some(catalog) => Ok(catalog),
            None => self.backend.read_barrier().await,
        }
    }

    /// The id of a log. The default log needs no catalog, so it is served despite a damaged one.
    pub(crate) async fn resolve(
        &self,
        name: &LogName,
        id: Option<LogId>,
    ) -> Result<LogId, ServiceError> {
        if is_default(name, id) {
            return Ok(LogId::default());
        }
        let catalog = self.catalog_for([(name, id)].into_iter()).await?;
        Ok(find(&catalog, name, id)?.id)
    }

    /// Returns a log.
    pub async fn get(&self, name: &LogName, id: Option<LogId>) -> Result<LogHandle, ServiceError> {
        let id = self.resolve(name, id).await?;
        let copy = Arc::clone(&self.backend).log(name, id).await?;
        Ok(LogHandle::new(name, id, copy, Arc::clone(&self.backend)))
    }

    pub(crate) async fn describe(
        &self,
        name: &LogName,
        id: Option<LogId>,
    ) -> Result<LogSummary, ServiceError> {
        let needs_catalog = self.backend.is_replicated() || !is_default(name, id);
        let catalog =
            if needs_catalog { self.backend.read_barrier().await? } else { Arc::default() };
        let name = name.clone();
        self.query_table(move |table| {
            let entry = catalog.find(&name, id)?;
            let packs = pack_status(table, entry);
            let found = summary(table, &catalog, entry).map(|log| match &packs {
                Ok(packs) => log.with_packs(packs),
                Err(error) => LogSummary { packs_error: Some(error.to_string()), ..log },
            });
            let found = found.ok_or(CatalogError::NoSuchLog { name: name.to_string() })?;
            Ok(LogSummary { size_limit: size_limit_status(table, entry), ..found })
        })
        .await
    }

    /// The settings that this server's flags give a log without settings of its own.
    pub(crate) fn server_settings(&self) -> LogSettings {
        let retention = self.backend.default_retention();
        let table = self.backend.table();
        LogSettings {
            retain_age: retention.max_age,
            retain_bytes: retention.max_bytes,
            segment_bytes: Some(table.segment_bytes(&LogSettings::default())),
            max_record_bytes: Some(self.backend.limits().max_record_bytes),
            compress: table.compresses().then_some(true),
            retain_deletes: self.backend.default_retain_deletes(),
            ..LogSettings::default()
        }
    }

    /// The saved bytes and the gaps in this server's copy of the default log. Needs no leader.
    pub(crate) async fn packs_of_default_log(&self) -> Result<LogSummary, ServiceError> {
        self.query_table(|table| {
            let entry = LogEntry::default();
            let saved_bytes = pack_status(table, &entry).map_or(0, |packs| packs.saved_bytes());
            let (_, gaps) = offsets_and_gaps(table, &entry).unwrap_or_default();
            Ok(LogSummary { saved_bytes, gaps, ..LogSummary::default() })
        })
        .await
    }

    /// Lists up to `limit` logs by name, beginning after `after`. Only those count that `is_visible` accepts.
    pub async fn list(
        &self,
        after: Option<LogName>,
        limit: usize,
        is_visible: impl Fn(&LogName) -> bool + Send + 'static,
    ) -> Result<Vec<LogSummary>, ServiceError> {
        let catalog = self.backend.read_barrier().await?;
        self.query_table(move |table| {
            let visible =
                catalog.logs_after(after.as_ref()).filter(|entry| is_visible(&entry.name));
            Ok(visible.filter_map(|entry| summary(table, &catalog, entry)).take(limit).collect())
        })
        .await
    }

    /// Creates an empty log.
    pub async fn create(
        &self,
        name: &LogName,
        settings: LogSettings,
    ) -> Result<LogSummary, ServiceError> {
        self.check_record_limit(&settings)?;
        let id = LogId::for_new_log(name);
        let max_logs = self.backend.limits().max_logs;
        self.commit(Change::Create { name: name.clone(), id, settings, max_logs }).await?;
        Ok(LogSummary::of_new(name.clone(), id, settings))
    }

    pub(crate) async fn configure(
        &self,
        name: &LogName,
        id: Option<LogId>,
        change: SettingsChange,
    ) -> Result<LogSummary, ServiceError> {
        self.check_record_limit(&change.settings())?;
        let id = self.resolve(name, id).await?;
        self.commit(Change::Configure { name: name.clone(), id, change }).await?;
        after_change(self.describe(name, Some(id)).await)
    }

    /// Deletes a log with its records and cursors.
    pub async fn delete(&self, name: &LogName, id: Option<LogId>) -> Result<(), ServiceError> {
        let id = self.resolve(name, id).await?;
        self.commit(Change::Delete { name: name.clone(), id }).await?;
        if let Some(catalog) = self.backend.cached_catalog() {
            let mut others = catalog.topic(&name.topic_name()).unwrap_or_default();
            // A follower may not have applied the deletion yet.
            others.retain(|log| log.id != id);
            warn_of_hole(&others);
        }
        Ok(())
    }

    /// The cursors of a log, sorted by name; with `only`, just that one.
    pub async fn cursors(
        &self,
        name: &LogName,
        id: Option<LogId>,
        only: Option<String>,
    ) -> Result<Vec<CursorStatus>, ServiceError> {
        let catalog = self.backend.read_barrier().await?;
        let entry = find(&catalog, name, id)?;
        let next = Arc::clone(&self.backend).log(name, entry.id).await?.append_offset();
        let gaps = self.gaps_of(entry).await?;
        Ok(CursorStatus::list(entry, only.as_deref(), next, &gaps).map_err(LogError::from)?)
    }

    pub(crate) async fn gaps_of(&self, log: &LogEntry) -> Result<GapList, ServiceError> {
        let log = log.clone();
        self.query_table(move |table| Ok(offsets_and_gaps(table, &log)?.1)).await
    }

    /// Sets cursors of any logs, all or none.
    pub async fn set_cursors(
        &self,
        updates: Vec<(LogName, Option<LogId>, CursorUpdate)>,
    ) -> Result<Vec<CursorStatus>, ServiceError> {
        if updates.is_empty() {
            return Ok(Vec::new());
        }
        let logs = Vec::from_iter(updates.iter().map(|(name, id, _)| (name, *id)));
        let catalog = self.catalog_for(logs.into_iter()).await?;
        let mut bound = Vec::with_capacity(updates.len());
        for (name, id, update) in updates {
            let id = find(&catalog, &name, id)?.id;
            bound.push((name, id, update));
        }
        drop(catalog);
        let logs = Vec::from_iter(bound.iter().map(|(name, id, _)| (name.clone(), *id)));
        let cursors = self.commit(Change::SetCursors(bound)).await?;
        Ok(self.without_gaps_in_lag(cursors, logs).await)
    }

    /// A commit knows only where each cursor's log ends. The cursors are stored by now, so this must not fail.
    async fn without_gaps_in_lag(
        &self,
        mut cursors: Vec<CursorStatus>,
        logs: Vec<(LogName, LogId)>,
    ) -> Vec<CursorStatus> {
        if cursors.iter().all(|status| status.lag == 0) {
            return cursors;
        }
        let found = self.query_table(move |table| {
            let catalog = table.catalog()?;
            let of_log = |(name, id): &(LogName, LogId)| {
                offsets_and_gaps(table, catalog.find(name, Some(*id)).ok()?).ok()
            };
            Ok(Vec::from_iter(logs.iter().map(of_log)))
        });
        for (status, found) in cursors.iter_mut().zip(found.await.unwrap_or_default()) {
            let offset = status.cursor.offset;
            let (_, gaps) = found.unwrap_or_default();
            status.lag = gaps.n_records(offset..offset.plus(status.lag));
        }
        cursors
    }

    /// Deletes a cursor.
    pub async fn delete_cursor(
        &self,
        name: &LogName,
        id: Option<LogId>,
        cursor: String,
        expected: Expected,
    ) -> Result<(), ServiceError> {
        let id = self.resolve(name, id).await?;
        let change = Change::DeleteCursor { name: name.clone(), id, cursor, expected };
        self.commit(change).await.map(drop)
    }

    pub(super) async fn commit(&self, change: Change) -> Result<Vec<CursorStatus>, ServiceError> {
        change.validate().map_err(LogError::from)?;
        self.backend.commit(change).await
    }

    /// Rejects a limit on records above the server's own, from which its limit on requests follows.
    pub(super) fn check_record_limit(&self, settings: &LogSettings) -> Result<(), LogError> {
        let max = self.backend.limits().max_record_bytes;
        let Some(bytes) = settings.max_record_bytes.filter(|bytes| *bytes > max) else {
            return Ok(());
        };
        Err(CatalogError::BadLogSettings(ConfigError::RecordLimit { bytes, max }).into())
    }

    /// Like [`Logs::with_table`], for work that a client waits for.
    pub(super) async fn query_table<T: Send + 'static>(
        &self,
        work: impl FnOnce(&dyn LogTable) -> Result<T, LogError> + Send + 'static,
    ) -> Result<T, ServiceError> {
        let wait = self.backend.begin_wait();
        self.with_table(move |table| (work(table), wait).0).await
    }

    pub(super) async fn with_table<T: Send + 'static>(
        &self,
        work: impl FnOnce(&dyn LogTable) -> Result<T, LogError> + Send + 'static,
    ) -> Result<T, ServiceError> {
        let (sender, result) = oneshot::channel();
        let table = self.backend.table();
        self.backend.run_blocking(Box::new(move || drop(sender.send(work(&*table))))).await?;
        Ok(result.await.unwrap_or(Err(LogError::Closed))?)
    }
}

impl LogHandle {
    /// The log's gaps, on the disk and among its evicted records.
    pub(crate) async fn gaps(&self) -> Result<GapList, ServiceError> {
        let name = self.name.clone();
        let id = Some(self.id);
        let logs = Logs { backend: Arc::clone(&self.backend) };
        logs.query_table(move |table| {
            let catalog = if is_default(&name, id) { Arc::default() } else { table.catalog()? };
            Ok(offsets_and_gaps(table, find(&catalog, &name, id)?)?.1)
        })
        .await
    }
}

impl fmt::Debug for Logs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Logs")
    }
}

/// The result of a read that follows a change. The change is made, so no error may say that nothing was done.
pub(super) fn after_change<T>(read: Result<T, ServiceError>) -> Result<T, ServiceError> {
    match read {
        Err(error) if error.code == StableCode::NoLeader || error.code == StableCode::Closed => {
            Err(ServiceError::answer_lost())
        }
        read => read,
    }
}

/// Warns of a missing partition among the logs of a topic.
pub(crate) fn warn_of_hole(logs: &[&LogEntry]) {
    if let Some((missing, hole)) = describe_hole(logs.iter().map(|log| &log.name)) {
        tracing::warn!(
            topic = missing.topic(),
            "{hole}; creating the log {missing} fills the hole"
        );
    }
}

fn is_default(name: &LogName, id: Option<LogId>) -> bool {
    name.is_default() && id.unwrap_or_default() == LogId::default()
}

fn find<'a>(
    catalog: &'a Catalog,
    name: &LogName,
    id: Option<LogId>,
) -> Result<&'a LogEntry, LogError> {
    Ok(catalog.find(name, id)?)
}

fn pack_status(table: &dyn LogTable, entry: &LogEntry) -> Result<PackStatus, LogError> {
    table.log(entry)?.pack_status()
}

/// `None` if the log has just been deleted.
pub(super) fn summary(
    table: &dyn LogTable,
    catalog: &Catalog,
    entry: &LogEntry,
) -> Option<LogSummary> {
    match table.log(entry) {
        Ok(log) => {
            let lost_start = || {
                let lost = log.lost_start().or_else(|| table.newly_lost_start(entry, &*log))?;
                Some(LogSummary::lost_start_problem(lost.start))
            };
            let problem = log.problem().map(|problem| problem.to_string()).or_else(lost_start);
            let summary =
                LogSummary::of(entry, &log.segments(), problem).with_waiting_retention(catalog);
            let lowest = log.log_start();
            let summary = LogSummary {
                lowest,
                first_local: log.first_local().max(lowest),
                append_offset: log.offsets().end,
                gaps: gaps_of(table, &*log, entry.id),
                backlog: table.backlogs().get(entry.id).describe(entry.settings.compact),
                ..summary
            };
            // The stable offset is read last, so that a concurrent append doesn't look like an open transaction.
            Some(summary.with_stable_offset(log.stable_offset()))
        }
        Err(LogError::Catalog(CatalogError::NoSuchLog { .. })) => None,
        Err(error) => Some(
            LogSummary::of(entry, &[], Some(error.to_string())).with_waiting_retention(catalog),
        ),
    }
}

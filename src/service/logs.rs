//! `Logs`: the calls of a server that use its catalog, written once for both backends.
//!
//! They manage logs, cursors, topics and consumer groups, restore topics, read the cut of a backup, and change the
//! stored rules and users.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::sync::oneshot;

use super::backend::{Backend, LogRef, LogTable};
use super::bucket::retention::{gaps_of, offsets_and_gaps};
use super::handle::LogHandle;
use super::retention::size_limit_status;
use super::trust_lease::TrustLease;
use crate::error::StableCode;
use crate::log::access::{AccessChange, AccessOutcome};
use crate::log::copies::backup::cut::StableOffsets;
use crate::log::copies::restore::{RestoreStep, RestoredLog};
use crate::log::{
    Catalog, CatalogError, Change, ConfigError, CursorStatus, CursorUpdate, Destination, Expected,
    GapList, GroupChange, GroupReader, GroupReset, GroupStatus, GroupSummary, Log, LogEntry,
    LogError, LogId, LogName, LogSettings, LogSummary, PackStatus, ResetOptions, ResetPlan,
    ResetTo, SettingsChange, TopicAction, TopicChange, TopicSummary, describe_hole,
};
use crate::security::AccessTrust;
use crate::service::audit::Actor;
use crate::service::health::Producers;
use crate::service::{Retention, ServiceError};
use crate::text::time::{display_time, exact_duration, now_us};
use crate::text::words::{binary_bytes, exact_bytes};
use crate::wire::{peers, v1};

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
        Ok(catalog.find(name, id)?.id)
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
        let entry = catalog.find(name, id)?;
        let next = Arc::clone(&self.backend).log(name, entry.id).await?.append_offset();
        let gaps = self.gaps_of(entry).await?;
        Ok(CursorStatus::list(entry, only.as_deref(), next, &gaps)?)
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
            let id = catalog.find(&name, id)?.id;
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
        change.validate()?;
        self.backend.commit(change).await
    }

    /// Rejects a limit on records above the server's own, from which its limit on requests follows.
    fn check_record_limit(&self, settings: &LogSettings) -> Result<(), LogError> {
        let max = self.backend.limits().max_record_bytes;
        let Some(bytes) = settings.max_record_bytes.filter(|bytes| *bytes > max) else {
            return Ok(());
        };
        Err(CatalogError::BadLogSettings(ConfigError::RecordLimit { bytes, max }).into())
    }

    /// Like [`Logs::with_table`], for work that a client waits for.
    async fn query_table<T: Send + 'static>(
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
            Ok(offsets_and_gaps(table, catalog.find(&name, id)?)?.1)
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
fn after_change<T>(read: Result<T, ServiceError>) -> Result<T, ServiceError> {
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

/// The default and the largest number of topics in a page.
const MAX_PAGE_TOPICS: u64 = 1000;

/// A page ends with the topic that gives it this many logs.
const MAX_PAGE_LOGS: usize = 10_000;

/// The calls of `Logs` about topics. Each change is one change of the catalog, and one round in a cluster.
impl Logs {
    /// A page of the topics that `is_visible` accepts, and the name after which the next page begins.
    pub(crate) async fn topics(
        &self,
        after: Option<LogName>,
        limit: Option<u64>,
        is_visible: impl Fn(&LogName) -> bool + Send + 'static,
    ) -> Result<(Vec<TopicSummary>, Option<LogName>), ServiceError> {
        let limit = limit.unwrap_or(MAX_PAGE_TOPICS).min(MAX_PAGE_TOPICS) as usize;
        let catalog = self.backend.read_barrier().await?;

        self.query_table(move |table| {
            let mut names = catalog.topic_names();
            names.extend(catalog.staged_logs().map(|log| log.name.topic_name()));

            let mut topics = Vec::<TopicSummary>::new();
            let mut n_logs = 0;
            for name in
                names.into_iter().filter(|name| Some(name) > after.as_ref() && is_visible(name))
            {
                if topics.len() >= limit || n_logs >= MAX_PAGE_LOGS {
                    let next_after = topics.last().map(|last| last.name.clone());
                    return Ok((topics, next_after));
                }
                let topic = if catalog.is_restoring(&name) {
                    staged_summary(table, &catalog, name)
                } else {
                    topic_summary(table, &catalog, name)?
                };
                n_logs += topic.logs.len();
                topics.push(topic);
            }
            Ok((topics, None))
        })
        .await
    }

    pub(crate) async fn topic(&self, name: &LogName) -> Result<TopicSummary, ServiceError> {
        let catalog = self.backend.read_barrier().await?;
        let name = name.clone();
        self.query_table(move |table| topic_summary(table, &catalog, name)).await
    }

    /// Like [`Logs::topic`], with what the size limits see. That may open all logs of the topic.
    pub(crate) async fn topic_with_size_limits(
        &self,
        name: &LogName,
    ) -> Result<TopicSummary, ServiceError> {
        let catalog = self.backend.read_barrier().await?;
        let name = name.clone();
        self.query_table(move |table| {
            let mut topic = topic_summary(table, &catalog, name)?;
            for log in &mut topic.logs {
                log.size_limit = size_limit_status(table, catalog.get(&log.name)?);
            }
            Ok(topic)
        })
        .await
    }

    /// A catalog that has the current logs and settings of every topic. Its cursors may be stale.
    pub(crate) async fn current_catalog(&self) -> Result<Arc<Catalog>, ServiceError> {
        match self.backend.cached_catalog().filter(|_| !self.backend.is_replicated()) {
            Some(catalog) => Ok(catalog),
            None => self.backend.read_barrier().await,
        }
    }

    /// Creates, grows, configures or deletes a topic: all of its logs, or none.
    pub(crate) async fn change_topic(&self, change: TopicChange) -> Result<(), ServiceError> {
        self.validate_topic_change(&change)?;
        self.backend.change_topic(change.clone()).await?;
        let topic = change.topic.as_str();
        let partitions = change.n_partitions();
        // The audit trail has the other changes, with their clients.
        if partitions.is_some() {
            let is_new = matches!(change.action, TopicAction::Create { .. });
            let verb = if is_new { "created" } else { "changed" };
            tracing::info!(topic, partitions, "a topic was {verb}");
        }
        Ok(())
    }

    /// Creates or configures a topic, and returns it.
    pub(crate) async fn put_topic(
        &self,
        change: TopicChange,
    ) -> Result<TopicSummary, ServiceError> {
        let name = change.topic.clone();
        self.change_topic(change).await?;
        after_change(self.topic(&name).await)
    }

    /// Fails as [`Logs::change_topic`] would with this catalog, and changes nothing.
    pub(crate) fn check_topic_change(
        &self,
        catalog: &Catalog,
        change: &TopicChange,
    ) -> Result<(), ServiceError> {
        self.validate_topic_change(change)?;
        catalog.plan(change, self.backend.limits().max_logs)?;
        Ok(())
    }

    /// Rejects what no state of the catalog can make acceptable.
    fn validate_topic_change(&self, change: &TopicChange) -> Result<(), LogError> {
        change.topic.check_changeable_topic()?;
        let settings = match change.action {
            TopicAction::Create { settings, .. } => settings,
            TopicAction::Configure { settings, .. } => settings.settings(),
            TopicAction::Delete => LogSettings::default(),
        };
        self.check_record_limit(&settings)?;
        Ok(settings.validate()?)
    }
}

fn topic_summary(
    table: &dyn LogTable,
    catalog: &Catalog,
    name: LogName,
) -> Result<TopicSummary, LogError> {
    // Leaving out a log that has just been deleted would show half a topic.
    let deleted = |log: &LogEntry| {
        let problem = CatalogError::NoSuchLog { name: log.name.to_string() };
        LogSummary::of(log, &[], Some(problem.to_string()))
    };
    let logs = catalog.topic(&name)?.into_iter();
    let logs =
        logs.map(|log| summary(table, catalog, log).unwrap_or_else(|| deleted(log))).collect();
    Ok(TopicSummary { name, logs })
}

fn staged_summary(table: &dyn LogTable, catalog: &Catalog, name: LogName) -> TopicSummary {
    let staged = |log: &LogEntry| {
        let segments = table.log(log).map(|log| log.segments()).unwrap_or_default();
        LogSummary::of(log, &segments, None).into_staged()
    };
    TopicSummary { logs: catalog.staged_topic(&name).into_iter().map(staged).collect(), name }
}

/// The default and the largest number of groups in a page.
const MAX_PAGE_GROUPS: u64 = 1000;

/// A caller's permissions.
pub(crate) trait GroupAccess: Send + Sync + 'static {
    /// Whether the caller may change the group's offsets as cursors.
    fn may_use_group(&self, group: &str) -> bool;

    fn may_list_group(&self, group: &str) -> bool;

    /// Whether the caller may also see the group's topics and lag.
    fn may_see_group(&self, group: &str) -> bool;

    fn may_see_offsets(&self, topic: &LogName) -> bool;

    fn may_release_holds(&self, log: &LogName) -> bool;
}

/// The calls about consumer groups. They need only the catalog, so every node serves them, with or without a
/// coordinator.
impl Logs {
    /// A page of the groups that the caller may list, and the name after which the next page begins.
    pub(crate) async fn list_groups(
        &self,
        after: String,
        limit: Option<u64>,
        caller: impl GroupAccess,
    ) -> Result<(Vec<GroupSummary>, Option<String>), ServiceError> {
        let limit = limit.unwrap_or(MAX_PAGE_GROUPS).min(MAX_PAGE_GROUPS) as usize;
        let catalog = self.backend.read_barrier().await?;
        self.query_table(move |table| {
            let offsets_of = |entry: &LogEntry| offsets_and_gaps(table, entry);
            let is_visible = |topic: &LogName| caller.may_see_offsets(topic);
            let mut reader = GroupReader::new(&catalog, &offsets_of, &is_visible);
            let is_never_visible = |_: &LogName| false;
            let mut without_topics = GroupReader::new(&catalog, &offsets_of, &is_never_visible);
            let summary = |name: &str| match caller.may_see_group(name) {
                true => reader.summary(name),
                false => without_topics.summary(name),
            };
            let mut names = catalog.group_names(&after).filter(|name| caller.may_list_group(name));
            let groups = Vec::from_iter(names.by_ref().take(limit).map(summary));
            let next_after = names.next().and(groups.last()).map(|last| last.name.clone());
            Ok((groups, next_after))
        })
        .await
    }

    /// A group, with the topics whose offsets the caller may see.
    pub(crate) async fn describe_group(
        &self,
        name: String,
        caller: impl GroupAccess,
    ) -> Result<GroupStatus, ServiceError> {
        let catalog = self.backend.read_barrier().await?;
        self.query_table(move |table| {
            let offsets_of = |entry: &LogEntry| offsets_and_gaps(table, entry);
            let is_visible = |topic: &LogName| caller.may_see_offsets(topic);
            Ok(GroupReader::new(&catalog, &offsets_of, &is_visible).status(&name)?)
        })
        .await
    }

    /// Moves a group in one or all partitions of a topic, atomically.
    pub(crate) async fn reset_group(
        &self,
        name: &str,
        topic: &LogName,
        options: ResetOptions,
    ) -> Result<GroupReset, ServiceError> {
        let catalog = self.backend.read_barrier().await?;
        let (mut plan, logs) = ResetPlan::begin(&catalog, name, topic, options)?;
        for entry in logs {
            let log = self.get(&entry.name, Some(entry.id)).await?;
            let info = log.info();
            // A group that moves to the end must still get the records of transactions that commit later.
            let end = if options.to == ResetTo::End { info.next } else { log.append_offset() };
            let offset = match plan.destination(entry, info.lowest..end) {
                Destination::Offset(offset) => offset,
                Destination::Time(timestamp_us) => log.offset_at_time(timestamp_us).await?,
            };
            if !options.dry_run {
                self.backend.sync_before(&entry.name, entry.id, offset).await?;
            }
            plan.add(entry, offset, log.append_offset(), &self.gaps_of(entry).await?);
        }
        let (change, reset) = plan.finish();
        if !options.dry_run {
            self.commit(change).await?;
        }
        Ok(reset)
    }

    /// The logs in which a group has offsets, on which its deletion needs permissions.
    pub(crate) async fn logs_of_group(&self, name: &str) -> Result<Vec<LogRef>, ServiceError> {
        Ok(self.backend.read_barrier().await?.logs_of_group(name)?)
    }

    /// Deletes a group's offsets in these logs, atomically.
    pub(crate) async fn delete_group(
        &self,
        name: String,
        logs: Vec<LogRef>,
        force: bool,
    ) -> Result<(), ServiceError> {
        self.commit(Change::Group(name, GroupChange::Delete { logs, force })).await.map(drop)
    }

    /// Deletes a group's offsets in one topic, atomically. Its members may go on consuming other topics.
    pub(crate) async fn delete_group_offsets(
        &self,
        name: &str,
        topic: &LogName,
        force: bool,
    ) -> Result<(), ServiceError> {
        let change = self.backend.read_barrier().await?.plan_offset_deletion(name, topic, force)?;
        self.commit(change).await.map(drop)
    }

    /// The log of the first of these cursors that has a hold which the caller may not release.
    pub(crate) async fn forbidden_hold<'a>(
        &self,
        mut cursors: Vec<(&'a LogName, &str)>,
        caller: &impl GroupAccess,
    ) -> Result<Option<&'a LogName>, ServiceError> {
        cursors.retain(|(log, _)| !caller.may_release_holds(log));
        if cursors.is_empty() {
            return Ok(None);
        }
        let catalog = self.backend.read_barrier().await?;
        cursors.retain(|(log, name)| catalog.get(log).is_ok_and(|log| log.is_held_by(name)));
        Ok(cursors.first().map(|(log, _)| *log))
    }

    /// The name of the first of these cursors that is the offset of a group which the caller may not use.
    pub(crate) async fn forbidden_group<'a>(
        &self,
        mut cursors: Vec<(&LogName, &'a str)>,
        caller: &impl GroupAccess,
    ) -> Result<Option<&'a str>, ServiceError> {
        cursors.retain(|(_, name)| !caller.may_use_group(name));
        if cursors.is_empty() {
            return Ok(None);
        }
        let catalog = self.backend.read_barrier().await?;
        let forbidden = cursors.into_iter().find(|(log, name)| catalog.is_group_offset(log, name));
        Ok(forbidden.map(|(_, name)| name))
    }
}

/// The calls of `Logs` that restore topics, which `log/copies/restore` explains.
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
    let age_us = log.oldest_us.map_or(0, |oldest_us| now_us().saturating_sub(oldest_us));
    let age = Duration::from_micros(age_us);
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

/// Reads the first two steps of a cut, as `src/log/copies/backup/cut.rs` describes them, for both kinds of backup.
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

/// Changes the stored rules and users, and decides for how long this server trusts its copy of them.
impl Logs {
    /// Commits a change, logs what it has changed, and waits until this server has applied it. Returns an outcome for
    /// each entry. `catalog` has to be from a read barrier after the request's arrival.
    pub(crate) async fn change_access(
        &self,
        actor: &Actor,
        catalog: &Catalog,
        change: AccessChange,
    ) -> Result<Vec<AccessOutcome>, ServiceError> {
        if let Err(reason) = change.check_size() {
            return Ok(change.rejected(&reason));
        }

        // Operators repeat all their changes in each round, which must not cause any write.
        let expected = catalog.access().evaluate(&change);
        if expected.edits.is_empty() && self.backend.is_catalog_durable() {
            return Ok(expected.outcomes);
        }

        let commit = self.backend.commit_access(change.clone());
        let outcomes = actor.record_access(&change, commit).await?;
        // The change is made, so no error may say that nothing was done.
        self.backend.read_barrier().await.map_err(|_| ServiceError::answer_lost())?;
        Ok(outcomes)
    }

    /// Whether the catalog in memory has any stored rule or user.
    pub(crate) fn has_stored_access(&self) -> bool {
        self.backend.cached_catalog().is_some_and(|catalog| !catalog.access().is_empty())
    }

    /// Gives a guard this server's rules and users, whenever they can be trusted. A standalone server has the only
    /// copy, so it trusts any catalog that it can read.
    pub(crate) fn connect_access(&self, trust: &AccessTrust) {
        // The guard may outlive the logs, and must not keep their directory locked.
        let backend = Arc::downgrade(&self.backend);
        let lease = self.backend.is_replicated().then(|| TrustLease::start(Weak::clone(&backend)));
        trust.connect(move || {
            // The lease is checked first, so that the catalog is at least as new as the lease's last renewal.
            if lease.as_ref().is_some_and(|lease| !lease.is_valid()) {
                return None;
            }
            Some(Arc::clone(backend.upgrade()?.cached_catalog()?.access()))
        });
    }
}

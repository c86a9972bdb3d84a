//! The calls about consumer groups. They need only the catalog, so every node serves them, with or without a coordinator.

use super::backend::LogRef;
use super::bucket::retention::offsets_and_gaps;
use super::logs::Logs;
use crate::log::{
    Change, Destination, GroupChange, GroupReader, GroupReset, GroupStatus, GroupSummary, LogEntry,
    LogError, LogName, ResetOptions, ResetPlan, ResetTo,
};
use crate::service::ServiceError;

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
        let (mut plan, logs) =
            ResetPlan::begin(&catalog, name, topic, options).map_err(LogError::from)?;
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
        Ok(self.backend.read_barrier().await?.logs_of_group(name).map_err(LogError::from)?)
    }

    /// Deletes a group's offsets in these logs, atomically.
    pub(crate) async fn delete_group(
        &self,
        name: String,
        logs: Vec<LogRef>,
        force: bool,
    ) -> Result<(), ServiceError> {
        self.commit(Change::Group(name, GroupChange::Delete { logs, force })).await?;
        Ok(())
    }

    /// Deletes a group's offsets in one topic, atomically. Its members may go on consuming other topics.
    pub(crate) async fn delete_group_offsets(
        &self,
        name: &str,
        topic: &LogName,
        force: bool,
    ) -> Result<(), ServiceError> {
        let change = self.backend.read_barrier().await?.plan_offset_deletion(name, topic, force);
        self.commit(change.map_err(LogError::from)?).await?;
        Ok(())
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

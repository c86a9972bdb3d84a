//! The changes that clients of HTTP and gRPC can ask for.
//!
//! Each function checks the caller's permissions, makes its change, and leaves the line in the audit log. A handler only
//! parses the request and converts the result. Permissions come first, so that a server which is still starting denies
//! what any other would.

use std::collections::BTreeSet;

use super::admission::{Action, Need};
use crate::log::{
    CursorStatus, CursorUpdate, Expected, GroupReset, LogId, LogName, LogSettings, LogSummary,
    Offset, ResetOptions, SettingsChange, TopicAction, TopicChange, TopicSummary,
};
use crate::security::AccessError;
use crate::server::caller::Caller;
use crate::service::audit::{Actor, Event};
use crate::service::{BucketAction, BucketStatus, LogRegistry, ServiceError};

/// What it takes to use plain cursors.
pub(super) const CURSORS: Need = Need::InFile(Action::Consume);

/// What it takes to set or release a hold.
pub(super) const HOLDS: Need = Need::InFile(Action::Admin);

const ADMIN: Need = Need::InFile(Action::Admin);

/// Why a change wasn't made.
#[derive(Debug, thiserror::Error)]
pub(super) enum ChangeError {
    #[error(transparent)]
    Denied(#[from] AccessError),
    #[error(transparent)]
    Failed(#[from] ServiceError),
}

type Changed<T> = Result<T, ChangeError>;

/// An update of a cursor, with the name of its log and the id that this log has to have.
type LogCursorUpdate = (LogName, Option<LogId>, CursorUpdate);

/// Makes changes for one caller. Handlers check a group's permission before they parse the rest of a request, so that
/// a denial comes first.
pub(super) struct Changes<'a> {
    pub(super) logs: &'a LogRegistry,
    pub(super) caller: Caller,
    pub(super) actor: Actor,
}

impl Changes<'_> {
    pub(super) async fn create_log(
        &self,
        name: &LogName,
        settings: LogSettings,
    ) -> Changed<LogSummary> {
        self.caller.require(name, Need::CreateTopic)?;
        Ok(self.logs.set()?.create(name, settings).await?)
    }

    pub(super) async fn configure_log(
        &self,
        name: &LogName,
        id: Option<LogId>,
        change: SettingsChange,
    ) -> Changed<LogSummary> {
        self.caller.require(name, Need::ChangeTopic)?;
        self.caller.require(name, Need::Configure)?;
        let changed = self.logs.set()?.configure(name, id, change);
        Ok(self.actor.record(Event::of_log_change(name, change), changed).await?)
    }

    pub(super) async fn delete_log(&self, name: &LogName, id: Option<LogId>) -> Changed<()> {
        self.caller.require(name, Need::DeleteTopic)?;
        let logs = self.logs.set()?;
        // Kafka can delete only a whole topic, so no stored rule allows deleting one of its partitions.
        let catalog = logs.backend.cached_catalog().unwrap_or_default();
        if catalog.topic(name).is_ok_and(|partitions| partitions.len() > 1) {
            self.caller.require(name, ADMIN)?;
        }
        self.caller.require_topic_deletion(logs, name)?;
        Ok(self.actor.record(Event::log_deleted(name), logs.delete(name, id)).await?)
    }

    /// Returns the new log start offset.
    pub(super) async fn truncate_log(
        &self,
        name: &LogName,
        id: Option<LogId>,
        before: Offset,
    ) -> Changed<Offset> {
        self.caller.require(name, Need::Truncate)?;
        let log = self.logs.get(name, id).await?;
        Ok(self.actor.record_truncation(name, log.truncate_before(before)).await?)
    }

    pub(super) async fn create_topic(
        &self,
        topic: &LogName,
        n_partitions: Option<u32>,
        settings: LogSettings,
    ) -> Changed<TopicSummary> {
        self.caller.require(topic, Need::CreateTopic)?;
        let action = TopicAction::Create { n_partitions: n_partitions.unwrap_or(1), settings };
        Ok(self.logs.set()?.put_topic(TopicChange::new(topic, action)).await?)
    }

    pub(super) async fn configure_topic(
        &self,
        topic: &LogName,
        id: Option<LogId>,
        n_partitions: Option<u32>,
        settings: SettingsChange,
    ) -> Changed<TopicSummary> {
        self.caller.require(topic, Need::ChangeTopic)?;
        if n_partitions.is_some() {
            self.caller.require(topic, Need::Grow)?;
        }
        if settings != SettingsChange::default() {
            self.caller.require(topic, Need::Configure)?;
        }
        let action = TopicAction::Configure { n_partitions, settings };
        let change = TopicChange { id, ..TopicChange::new(topic, action) };
        let event = Event::of_topic_change(&change);
        Ok(self.actor.record(event, self.logs.set()?.put_topic(change)).await?)
    }

    pub(super) async fn delete_topic(&self, topic: &LogName, id: Option<LogId>) -> Changed<()> {
        self.caller.require(topic, Need::DeleteTopic)?;
        let logs = self.logs.set()?;
        self.caller.require_topic_deletion(logs, topic)?;
        let change = TopicChange { id, ..TopicChange::new(topic, TopicAction::Delete) };
        let event = Event::of_topic_change(&change);
        Ok(self.actor.record(event, logs.change_topic(change)).await?)
    }

    /// Sets cursors atomically. A caller that meets `group_need` on a cursor's name may move a group's offset with it.
    pub(super) async fn set_cursors(
        &self,
        mut updates: Vec<LogCursorUpdate>,
        group_need: Need,
    ) -> Changed<Vec<CursorStatus>> {
        let are_commits = self.find_stored_commits(&updates).await?;
        for ((log, _, update), is_commit) in updates.iter_mut().zip(are_commits) {
            self.caller.require(log, if is_commit { Need::Read } else { CURSORS })?;
            if update.hold == Some(true) {
                self.caller.require(log, HOLDS)?;
            }
            update.is_foreign = !self.caller.may_in_group(&update.name, group_need);
        }

        let foreign = updates.iter().filter(|(_, _, update)| update.is_foreign);
        self.require_groups(foreign.map(|(log, _, update)| (log, &*update.name)).collect()).await?;
        let released = updates.iter().filter(|(_, _, update)| update.hold == Some(false));
        self.require_holds(released.map(|(log, _, update)| (log, &*update.name)).collect()).await?;

        // Only an update that releases a hold or moves a group has an event.
        let logs = self.logs.set()?;
        let mut events = Vec::new();
        if let Some(catalog) = logs.backend.cached_catalog() {
            for (log, _, update) in &updates {
                events.extend(Event::of_cursor_update(&catalog, log, update));
            }
        }
        let cursors = logs.set_cursors(updates).await?;
        for event in events {
            self.logs.summary.add(&self.actor, event, 1);
        }
        Ok(cursors)
    }

    pub(super) async fn delete_cursor(
        &self,
        log: &LogName,
        id: Option<LogId>,
        cursor: &str,
        expected: Expected,
    ) -> Changed<()> {
        self.caller.require(log, CURSORS)?;
        self.require_groups(vec![(log, cursor)]).await?;
        self.require_holds(vec![(log, cursor)]).await?;
        let deleted = self.logs.set()?.delete_cursor(log, id, cursor.to_owned(), expected);
        Ok(self.actor.record(Event::cursor_deleted(log, cursor), deleted).await?)
    }

    pub(super) async fn reset_group(
        &self,
        group: &str,
        topic: &LogName,
        options: ResetOptions,
    ) -> Changed<GroupReset> {
        self.require_reset(group, topic)?;
        self.require_plain_cursors(group, |log| topic.covers(log)).await?;
        let reset = self.logs.set()?.reset_group(group, topic, options);
        Ok(self.actor.record_reset(group, topic, options, reset).await?)
    }

    /// Handlers ask this before they report a malformed request, so that a denial comes before any other error.
    pub(super) fn require_reset(&self, group: &str, topic: &LogName) -> Changed<()> {
        self.caller.require_group(group, Need::UseGroup)?;
        Ok(self.caller.require(topic, Need::Read)?)
    }

    /// `force` also removes the group's members.
    pub(super) async fn delete_group(&self, group: &str, force: bool) -> Changed<()> {
        self.require_group_deletion(group, force)?;
        let logs = self.logs.set()?;
        let found = logs.logs_of_group(group).await?;
        for (log, _) in &found {
            self.caller.require_log_of_group(group, log)?;
        }
        let names = BTreeSet::from_iter(found.iter().map(|(log, _)| log.clone()));
        self.require_plain_cursors(group, |log| names.contains(log)).await?;
        self.require_holds(found.iter().map(|(log, _)| (log, group)).collect()).await?;
        let deleted = logs.delete_group(group.to_owned(), found, force);
        Ok(self.actor.record(Event::group_deleted(group), deleted).await?)
    }

    pub(super) async fn delete_group_offsets(
        &self,
        group: &str,
        topic: &LogName,
        force: bool,
    ) -> Changed<()> {
        self.require_group_deletion(group, force)?;
        self.caller.require(topic, Need::Read)?;
        let logs = self.logs.set()?;
        let mut found = logs.logs_of_group(group).await?;
        found.retain(|(log, _)| topic.covers(log));
        self.require_plain_cursors(group, |log| topic.covers(log)).await?;
        self.require_holds(found.iter().map(|(log, _)| (log, group)).collect()).await?;
        let deleted = logs.delete_group_offsets(group, topic, force);
        Ok(self.actor.record(Event::offsets_deleted(group, topic.as_str()), deleted).await?)
    }

    pub(super) async fn abort_transaction(&self, id: &str) -> Changed<()> {
        self.caller.require_transaction(id, ADMIN)?;
        let aborted = self.logs.set()?.abort_transaction(id);
        Ok(self.actor.record(Event::transaction_aborted(id), aborted).await?)
    }

    /// Passes a request to the writer of the bucket. The routes and methods for its status name their own permission.
    pub(super) async fn ask_bucket(&self, action: BucketAction) -> Changed<BucketStatus> {
        if action != BucketAction::Status {
            self.require_bucket()?;
        }
        let event = (action == BucketAction::TakeOver).then(Event::bucket_taken_over);
        Ok(self.actor.record(event, self.logs.set()?.backend.ask_bucket(action)).await?)
    }

    pub(super) fn require_bucket(&self) -> Changed<()> {
        Ok(self.caller.require_for_all(ADMIN)?)
    }

    fn require_group_deletion(&self, group: &str, force: bool) -> Result<(), AccessError> {
        self.caller.require_group(group, Need::DeleteGroup)?;
        if force { self.caller.require_group(group, Need::UseGroup) } else { Ok(()) }
    }

    /// For each update, whether it is the commit of a group's offset that stored rules allow, although the policy file
    /// allows the caller no cursors. The topic has to be one of the group's already, so that no plain cursor is set.
    async fn find_stored_commits(&self, updates: &[LogCursorUpdate]) -> Changed<Vec<bool>> {
        let allowed = Vec::from_iter(updates.iter().map(|(log, _, update)| {
            update.hold.is_none()
                && !self.caller.may_by_file(log, Need::Read)
                && self.caller.may(log, Need::Read)
                && self.caller.may_in_group(&update.name, Need::UseGroup)
        }));
        if !allowed.contains(&true) {
            return Ok(allowed);
        }

        let catalog = self.logs.set()?.backend.read_barrier().await?;
        let is_of_group = |(log, _, update): &LogCursorUpdate| {
            let cursor = catalog.get(log).ok().and_then(|log| log.cursor(&update.name));
            catalog.is_group_offset(log, &update.name)
                && cursor.is_none_or(|cursor| cursor.is_group)
        };
        let checked = updates.iter().zip(allowed);
        Ok(checked.map(|(update, is_allowed)| is_allowed && is_of_group(update)).collect())
    }

    /// Checks the group's permission for each of these cursors that is a group's offset.
    async fn require_groups(&self, cursors: Vec<(&LogName, &str)>) -> Changed<()> {
        let group = self.logs.set()?.forbidden_group(cursors, &self.caller).await?;
        Ok(group.map_or(Ok(()), |group| self.caller.require_group(group, CURSORS))?)
    }

    /// Checks the permission to release the holds of these cursors, if they have any.
    async fn require_holds(&self, cursors: Vec<(&LogName, &str)>) -> Changed<()> {
        let log = self.logs.set()?.forbidden_hold(cursors, &self.caller).await?;
        Ok(log.map_or(Ok(()), |log| self.caller.require(log, HOLDS))?)
    }

    /// See [`Caller::require_cursors`].
    async fn require_plain_cursors(
        &self,
        group: &str,
        is_changed: impl Fn(&LogName) -> bool,
    ) -> Changed<()> {
        let catalog = self.logs.set()?.backend.read_barrier().await?;
        Ok(self.caller.require_cursors(&catalog, group, is_changed)?)
    }
}

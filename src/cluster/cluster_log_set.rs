//! The named logs and the cursors of a cluster, for the clients of this node.

mod leader;

use std::sync::Arc;

use tokio::sync::oneshot;

use super::cluster_log::ClusterLog;
use super::frontend::Frontend;
use super::health::rejection;
use super::member::outcome::Outcome;
use super::member::request::Request;
use super::requests::router::{Reply, Submission};
use crate::log::replica::{AppliedLog, Replica};
use crate::log::{
    CatalogError, Change, CursorStatus, CursorUpdate, Expected, LogEntry, LogError, LogId, LogName,
    LogSettings, LogSummary, SettingsChange,
};
use crate::service::{LogHandle, ServiceError, any_log_set, check_record_limit};

/// All logs of a cluster, as one node offers them. Every call is linearizable, except that [`ClusterLogSet::get`] with
/// an id needs no quorum.
///
/// Methods that take an id reject a log of the same name that has another one, with `log_replaced`. Any of them may
/// fail with `no_leader`, and with `upgrade_needed` while the leader is of version 0.1.0. After `answer_lost` a change
/// may have been made or not.
#[derive(Clone)]
pub struct ClusterLogSet(pub(super) Arc<Frontend>);

impl ClusterLogSet {
    fn replica(&self) -> &Arc<Replica> {
        self.0.member.consensus.replica()
    }

    /// Waits until this node knows all changes that were acknowledged before the call.
    async fn catch_up(&self) -> Result<(), ServiceError> {
        self.0.wait_for_read_index().await?;
        let member = &self.0.member;
        match member.consensus.leadership().is_none_or(|it| member.is_upgraded(it.leader)) {
            true => Ok(()),
            false => Err(LogError::UpgradeNeeded.into()),
        }
    }

    fn applied(&self, name: &LogName, id: Option<LogId>) -> Result<Arc<AppliedLog>, LogError> {
        let id = self.replica().catalog().find(name, id)?.id;
        Ok(self
            .replica()
            .log(id)
            .ok_or_else(|| CatalogError::NoSuchLog { name: name.to_string() })?)
    }

    /// A name may stand for another log by now, but an id never does.
    async fn find(
        &self,
        name: &LogName,
        id: Option<LogId>,
    ) -> Result<Arc<AppliedLog>, ServiceError> {
        if (id.is_some() || name.is_default())
            && let Ok(log) = self.applied(name, id)
        {
            return Ok(log);
        }
        self.catch_up().await?;
        Ok(self.applied(name, id)?)
    }

    /// Returns a log. It stays bound to that id.
    ///
    /// # Errors
    /// `no_such_log`, `log_replaced`.
    pub async fn get(&self, name: &LogName, id: Option<LogId>) -> Result<ClusterLog, ServiceError> {
        Ok(ClusterLog::new(&self.0, self.find(name, id).await?))
    }

    async fn handle(&self, name: &LogName, id: Option<LogId>) -> Result<LogHandle, ServiceError> {
        self.get(name, id).await.map(|log| LogHandle::new(log.id(), Arc::new(log)))
    }

    async fn describe(
        &self,
        name: &LogName,
        id: Option<LogId>,
    ) -> Result<LogSummary, ServiceError> {
        self.catch_up().await?;
        let replica = Arc::clone(self.replica());
        let name = name.clone();
        Frontend::blocking(move || {
            let found = summary(&replica, replica.catalog().find(&name, id)?);
            Ok(found.ok_or(CatalogError::NoSuchLog { name: name.to_string() })?)
        })
        .await
    }

    /// Lists up to `limit` logs by name, beginning after `after`. Only those count that `is_visible` accepts.
    ///
    /// # Errors
    /// Those of all calls.
    pub async fn list(
        &self,
        after: Option<LogName>,
        limit: usize,
        is_visible: impl Fn(&LogName) -> bool + Send + 'static,
    ) -> Result<Vec<LogSummary>, ServiceError> {
        self.catch_up().await?;
        let replica = Arc::clone(self.replica());
        Frontend::blocking(move || {
            let catalog = replica.catalog();
            let visible =
                catalog.logs_after(after.as_ref()).filter(|entry| is_visible(&entry.name));
            Ok(visible.filter_map(|entry| summary(&replica, entry)).take(limit).collect())
        })
        .await
    }

    /// Creates an empty log.
    ///
    /// # Errors
    /// `log_exists`, `too_many_logs`, `bad_log_settings`, `catalog_full`, `disk_nearly_full`.
    pub async fn create(
        &self,
        name: &LogName,
        settings: LogSettings,
    ) -> Result<LogSummary, ServiceError> {
        check_record_limit(&settings, &self.0.state.config.log)?;
        let id = LogId::random();
        let max_logs = self.0.state.limits.max_logs;
        self.commit(Change::Create { name: name.clone(), id, settings, max_logs }).await?;
        tracing::info!(log = name.as_str(), %id, "a log was created");
        Ok(LogSummary::of_new(name.clone(), id, settings))
    }

    async fn configure(
        &self,
        name: &LogName,
        id: Option<LogId>,
        change: SettingsChange,
    ) -> Result<LogSummary, ServiceError> {
        check_record_limit(&change.settings(), &self.0.state.config.log)?;
        let id = self.find(name, id).await?.id;
        self.commit(Change::Configure { name: name.clone(), id, change }).await?;
        match self.describe(name, Some(id)).await {
            // The change is made, so this must not say that nothing was done.
            Err(error) if error.code() == crate::service::NO_LEADER => {
                Err(ServiceError::AnswerLost)
            }
            described => described,
        }
    }

    /// Deletes a log with its records and cursors.
    ///
    /// # Errors
    /// `no_such_log`, `log_replaced`.
    pub async fn delete(&self, name: &LogName, id: Option<LogId>) -> Result<(), ServiceError> {
        let id = self.find(name, id).await?.id;
        self.commit(Change::Delete { name: name.clone(), id }).await?;
        tracing::info!(log = name.as_str(), %id, "a log was deleted");
        Ok(())
    }

    /// The cursors of a log, sorted by name; with `only`, just that one.
    ///
    /// # Errors
    /// `no_such_log`, `no_such_cursor`, `log_replaced`.
    pub async fn cursors(
        &self,
        name: &LogName,
        id: Option<LogId>,
        only: Option<String>,
    ) -> Result<Vec<CursorStatus>, ServiceError> {
        self.catch_up().await?;
        let catalog = self.replica().catalog();
        let entry = catalog.find(name, id).map_err(LogError::from)?;
        let next = self.applied(name, Some(entry.id))?.extent().next;
        Ok(CursorStatus::list(entry, only.as_deref(), next).map_err(LogError::from)?)
    }

    /// Sets cursors of any logs, all or none.
    ///
    /// # Errors
    /// `cursor_mismatch`, `offset_out_of_range`, `bad_cursor`, or those of [`ClusterLogSet::get`].
    pub async fn set_cursors(
        &self,
        updates: Vec<(LogName, Option<LogId>, CursorUpdate)>,
    ) -> Result<Vec<CursorStatus>, ServiceError> {
        let is_known = |(name, id, _): &(LogName, Option<LogId>, _)| {
            (id.is_some() || name.is_default()) && self.applied(name, *id).is_ok()
        };
        if !updates.iter().all(is_known) {
            self.catch_up().await?;
        }
        let bind =
            |(name, id, update)| Ok((LogName::clone(&name), self.applied(&name, id)?.id, update));
        let bound = updates.into_iter().map(bind).collect::<Result<_, LogError>>()?;
        self.commit(Change::SetCursors(bound)).await
    }

    /// Deletes a cursor.
    ///
    /// # Errors
    /// `no_such_cursor`, `cursor_mismatch`, or those of [`ClusterLogSet::get`].
    pub async fn delete_cursor(
        &self,
        name: &LogName,
        id: Option<LogId>,
        cursor: String,
        expected: Expected,
    ) -> Result<(), ServiceError> {
        let id = self.find(name, id).await?.id;
        self.commit(Change::DeleteCursor { name: name.clone(), id, cursor, expected })
            .await
            .map(drop)
    }

    async fn commit(&self, change: Change) -> Result<Vec<CursorStatus>, ServiceError> {
        change.validate().map_err(LogError::from)?;
        let rejection = self.0.health.borrow().rejection.clone();
        rejection.filter(rejection::is_final).map_or(Ok(()), Err)?;
        let (reply, outcome) = oneshot::channel();
        let request = Arc::new(Request::Change(change));
        let deadline = Submission::deadline();
        self.0.queue.send(Submission { request, deadline, reply: Reply::Change(reply) })?;
        match outcome.await.unwrap_or(Outcome::Unknown) {
            Outcome::Changed(cursors) => Ok(cursors),
            other => Err(other.into_error()),
        }
    }
}

any_log_set!(ClusterLogSet);

/// `None` if the log has just been deleted.
fn summary(replica: &Replica, entry: &LogEntry) -> Option<LogSummary> {
    let log = replica.log(entry.id)?;
    let summary = LogSummary::of(entry, &log.segments(), None);
    let extent = log.extent();
    Some(LogSummary { lowest: extent.lowest, next: extent.next, ..summary })
}

//! The named logs and the cursors of a cluster, for the clients of this node.

use std::sync::Arc;

use super::cluster_log::ClusterLog;
use super::frontend::Frontend;
use crate::log::{CursorStatus, CursorUpdate, Expected, LogId, LogName, LogSettings, LogSummary};
use crate::service::{Logs, ServiceError};

/// All logs of a cluster, as one node offers them. Every call is linearizable, except that [`ClusterLogSet::get`] with
/// an id needs no quorum.
///
/// Methods that take an id reject a log of the same name that has another one, with `log_replaced`. Any of them may
/// fail with `no_leader`, and with `upgrade_needed` while the leader is of version 0.1.0. After `answer_lost` a change
/// may have been made or not.
#[derive(Clone)]
pub struct ClusterLogSet(pub(in crate::cluster) Arc<Frontend>);

impl ClusterLogSet {
    pub(crate) fn service(&self) -> Logs {
        Logs { backend: Arc::clone(&self.0) as _ }
    }

    /// Returns a log. It stays bound to that id.
    ///
    /// # Errors
    /// `no_such_log`, `log_replaced`.
    pub async fn get(&self, name: &LogName, id: Option<LogId>) -> Result<ClusterLog, ServiceError> {
        let id = self.service().resolve(name, id).await?;
        Ok(ClusterLog::new(Arc::clone(&self.0), name, id)?)
    }

    /// Lists up to `limit` logs by name, beginning after `after`. Only those count that `is_visible` accepts.
    ///
    /// # Errors
    /// The errors that any call can return.
    pub async fn list(
        &self,
        after: Option<LogName>,
        limit: usize,
        is_visible: impl Fn(&LogName) -> bool + Send + 'static,
    ) -> Result<Vec<LogSummary>, ServiceError> {
        self.service().list(after, limit, is_visible).await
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
        self.service().create(name, settings).await
    }

    /// Deletes a log with its records and cursors.
    ///
    /// # Errors
    /// `no_such_log`, `log_replaced`.
    pub async fn delete(&self, name: &LogName, id: Option<LogId>) -> Result<(), ServiceError> {
        self.service().delete(name, id).await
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
        self.service().cursors(name, id, only).await
    }

    /// Sets cursors of any logs, all or none.
    ///
    /// # Errors
    /// `cursor_mismatch`, `offset_out_of_range`, `bad_cursor`, or the errors of [`ClusterLogSet::get`].
    pub async fn set_cursors(
        &self,
        updates: Vec<(LogName, Option<LogId>, CursorUpdate)>,
    ) -> Result<Vec<CursorStatus>, ServiceError> {
        self.service().set_cursors(updates).await
    }

    /// Deletes a cursor.
    ///
    /// # Errors
    /// `no_such_cursor`, `cursor_mismatch`, or the errors of [`ClusterLogSet::get`].
    pub async fn delete_cursor(
        &self,
        name: &LogName,
        id: Option<LogId>,
        cursor: String,
        expected: Expected,
    ) -> Result<(), ServiceError> {
        self.service().delete_cursor(name, id, cursor, expected).await
    }
}

//! Named logs: creates, configures, truncates, lists and deletes them.

use super::attempt::AttemptFailure;
use super::connection::Connection;
use super::{Client, ClientError, Refusal};
use crate::error::StableCode;
use crate::log::{LogName, LogSettings, LogSummary, Offset, SettingsChange};
use crate::wire::v1;

impl Client {
    /// Creates an empty log. If a response is lost, and the retry finds an empty log with these settings, that counts
    /// as success.
    ///
    /// # Errors
    /// [`ClientError::Refused`] with `too_many_logs`, `bad_log_settings` or `log_exists`; with `answer_lost` if such a
    /// retry finds any other log.
    pub(crate) async fn create_log(
        &self,
        name: &LogName,
        settings: LogSettings,
    ) -> Result<LogSummary, ClientError> {
        let request =
            v1::CreateLogRequest { log: name.to_string(), settings: Some(settings.into()) };
        let call = |mut connection: Connection| {
            let request = request.clone();
            async move { connection.logs.create_log(request).await }
        };
        let Some(created) = self
            .unbound()
            .change(call, |refusal| refusal.stable_code() == StableCode::LogExists)
            .await?
        else {
            let log = self.describe_log(name).await?;
            if !is_as_created(&log, settings) {
                let found = format!("log `{name}` exists, with records or other settings");
                return Err(ClientError::after_lost_response(&found));
            }
            return Ok(log);
        };
        self.summary(created)
    }

    /// Changes the settings of one named log. [`Client::change_topic`] does so for all partitions of a topic.
    pub(crate) async fn change_settings(
        &self,
        name: &LogName,
        change: SettingsChange,
    ) -> Result<LogSummary, ClientError> {
        let call = |mut connection: Connection| {
            let (log, log_id) = connection.log_and_id();
            let request = v1::ConfigureLogRequest {
                log,
                log_id,
                settings: Some(v1::LogSettings::from_numbers(|key| change[key].flatten())),
                unset: change.unset_names(),
            };
            async move { connection.logs.configure_log(request).await }
        };
        self.summary(self.log(name).call_with_retries(call).await?)
    }

    /// Deletes a named log with its records and cursors. A retry never reaches a log that was created meanwhile.
    /// [`Client::delete_topic`] deletes all partitions of a topic.
    ///
    /// # Errors
    /// [`ClientError::Refused`] with `no_such_log`. After a timeout or a lost connection it may be deleted.
    pub(crate) async fn delete_log(&self, name: &LogName) -> Result<(), ClientError> {
        let call = |mut connection: Connection| async move {
            let (log, log_id) = connection.log_and_id();
            connection.logs.delete_log(v1::DeleteLogRequest { log, log_id }).await
        };
        let is_gone = |refusal: &Refusal| {
            matches!(refusal.stable_code(), StableCode::NoSuchLog | StableCode::LogReplaced)
        };
        self.log(name).change(call, is_gone).await.map(drop)
    }

    /// Removes the segments of this client's log whose records are all below `before`. Returns the new lowest offset.
    pub(crate) async fn truncate_before(&self, before: Offset) -> Result<Offset, ClientError> {
        let call = |mut connection: Connection| async move {
            let (log, log_id) = connection.log_and_id();
            let request = v1::TruncateLogRequest { log, log_id, before: before.0 };
            connection.logs.truncate_log(request).await
        };
        Ok(Offset(self.call_with_retries(call).await?.lowest_offset))
    }

    /// Lists the logs on which this client has any permission, sorted by name.
    ///
    /// # Errors
    /// [`ClientError::Refused`] with `catalog_damaged`; or no response in time.
    pub(crate) async fn list_logs(&self) -> Result<Vec<LogSummary>, ClientError> {
        let client = self.unbound();
        let mut logs = Vec::new();
        let mut after = String::new();
        loop {
            let call = |mut connection: Connection| {
                let request = v1::ListLogsRequest { after: after.clone(), ..Default::default() };
                async move { connection.logs.list_logs(request).await }
            };
            let page = client.call_with_retries(call).await?;
            for log in page.logs {
                logs.push(self.summary(log)?);
            }
            if page.next_after <= after {
                return Ok(logs);
            }
            after = page.next_after;
        }
    }

    /// Describes one log.
    pub(crate) async fn describe_log(&self, name: &LogName) -> Result<LogSummary, ClientError> {
        self.summary(self.list_only(name).await?.logs.pop().unwrap_or_default())
    }

    /// The settings that the server's flags give this log unless it has its own.
    pub(crate) async fn server_settings(
        &self,
        name: &LogName,
    ) -> Result<Option<LogSettings>, ClientError> {
        Ok(self.list_only(name).await?.server_settings.map(Into::into))
    }

    async fn list_only(&self, name: &LogName) -> Result<v1::ListLogsResponse, ClientError> {
        let call = |mut connection: Connection| {
            let request = v1::ListLogsRequest { only: name.to_string(), ..Default::default() };
            async move { connection.logs.list_logs(request).await }
        };
        self.unbound().call_with_retries(call).await
    }

    pub(super) fn summary(&self, log: v1::LogSummary) -> Result<LogSummary, ClientError> {
        log.parse().ok_or_else(|| {
            self.error(AttemptFailure::Protocol("a log has no valid name or id".to_owned()))
        })
    }
}

/// Whether a log is as a request with these settings creates it. Times are compared in milliseconds, as they are sent.
pub(super) fn is_as_created(log: &LogSummary, settings: LogSettings) -> bool {
    log.append_offset == Offset(0)
        && SettingsChange::to(log.settings) == SettingsChange::to(settings)
}

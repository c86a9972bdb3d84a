//! Named logs: creates, configures, truncates, lists and deletes them.

use tonic::{Code, Status};

use super::attempt::AttemptFailure;
use super::connection::Connection;
use super::{Client, ClientError, Refusal};
use crate::log::{LogName, LogSettings, LogSummary, Offset, SettingsChange};
use crate::service::UPGRADE_NEEDED;
use crate::wire::extended;
use crate::wire::status::with_code;

impl Client {
    /// Creates an empty log. If a response is lost, and the retry finds an empty log with these settings, that counts
    /// as success.
    ///
    /// # Errors
    /// [`ClientError::Refused`] with `too_many_logs`, `bad_log_settings` or `log_exists`; with `answer_lost` if such a
    /// retry finds any other log. A server without named logs responds with `upgrade_needed`. So does one without
    /// compaction and compression if they are asked for, but it may have created the log without them.
    pub async fn create_log(
        &self,
        name: &LogName,
        settings: LogSettings,
    ) -> Result<LogSummary, ClientError> {
        let request =
            extended::CreateLogRequest { log: name.to_string(), settings: Some(settings.into()) };
        let call = |mut connection: Connection| {
            let request = request.clone();
            async move { connection.logs.create_log(request).await.map_err(Connection::explain) }
        };
        let Some(created) =
            self.unbound().change(call, |refusal| refusal.code == "log_exists").await?
        else {
            let log = self.describe_log(name).await?;
            if !is_as_created(&log, settings) {
                let found = format!("log `{name}` exists, with records or other settings");
                return Err(ClientError::after_lost_response(&found));
            }
            return Ok(log);
        };
        let log = self.summary(created)?;
        self.check_packing(SettingsChange::to(settings), &log).map(|()| log)
    }

    /// Replaces the settings of one named log. [`Client::configure_topic`] does so for all partitions of a topic.
    ///
    /// # Errors
    /// [`ClientError::Refused`] with `no_such_log`, `bad_log_settings` or `upgrade_needed`.
    pub async fn configure_log(
        &self,
        name: &LogName,
        settings: LogSettings,
    ) -> Result<LogSummary, ClientError> {
        self.change_settings(name, SettingsChange::to(settings)).await
    }

    pub(crate) async fn change_settings(
        &self,
        name: &LogName,
        change: SettingsChange,
    ) -> Result<LogSummary, ClientError> {
        let basic = change.without_unset_packing();
        let log = match self.send_change(name, change).await {
            // Version 0.1.1 rejects the names of the settings that it lacks.
            Err(error) if error.code() == "bad_log_settings" && basic != change => {
                self.send_change(name, basic).await?
            }
            sent => sent?,
        };
        self.check_packing(change, &log).map(|()| log)
    }

    /// Fails if the server has ignored the settings about packing, as version 0.1.1 does.
    fn check_packing(&self, change: SettingsChange, log: &LogSummary) -> Result<(), ClientError> {
        if !change.settings().has_packing() || log.settings.has_packing() {
            return Ok(());
        }
        let message = format!(
            "the server has ignored the settings of compaction and compression: log {} exists, but without them",
            log.name
        );
        let hint = "upgrade it to version 0.1.2, and set them again";
        let status = with_code(Code::FailedPrecondition, UPGRADE_NEEDED, &message, hint);
        Err(self.error(AttemptFailure::of(&status)))
    }

    async fn send_change(
        &self,
        name: &LogName,
        change: SettingsChange,
    ) -> Result<LogSummary, ClientError> {
        let call = |mut connection: Connection| {
            let (log, log_id) = connection.log_and_id();
            let request = extended::ConfigureLogRequest {
                log,
                log_id,
                settings: Some(extended::LogSettings::from_numbers(|key| change[key].flatten())),
                unset: change.unset_names(),
            };
            async move { connection.logs.configure_log(request).await.map_err(Connection::explain) }
        };
        self.summary(self.log(name).call_with_retries(call).await?)
    }

    /// Deletes a named log with its records and cursors. A retry never reaches a log that was created meanwhile.
    /// [`Client::delete_topic`] deletes all partitions of a topic.
    ///
    /// # Errors
    /// [`ClientError::Refused`] with `no_such_log`. After a timeout or a lost connection it may be deleted.
    pub async fn delete_log(&self, name: &LogName) -> Result<(), ClientError> {
        let call = |mut connection: Connection| async move {
            let (log, log_id) = connection.log_and_id();
            connection
                .logs
                .delete_log(extended::DeleteLogRequest { log, log_id })
                .await
                .map_err(Connection::explain)
        };
        let is_gone = |refusal: &Refusal| matches!(&*refusal.code, "no_such_log" | "log_replaced");
        self.log(name).change(call, is_gone).await.map(drop)
    }

    /// Removes the segments of this client's log whose records are all below `before`. Returns the new lowest offset.
    pub(crate) async fn truncate_before(&self, before: Offset) -> Result<Offset, ClientError> {
        let explain = |status: Status| match status.code() {
            Code::Unimplemented => with_code(
                Code::FailedPrecondition,
                UPGRADE_NEEDED,
                "the server can't truncate a log over gRPC",
                "upgrade it, or use POST /v1/log/truncate",
            ),
            _ => status,
        };
        let call = |mut connection: Connection| async move {
            let (log, log_id) = connection.log_and_id();
            let request = extended::TruncateLogRequest { log, log_id, before: before.0 };
            connection.logs.truncate_log(request).await.map_err(explain)
        };
        Ok(Offset(self.call_with_retries(call).await?.lowest_offset))
    }

    /// Lists the logs on which this client has any permission, sorted by name.
    ///
    /// # Errors
    /// [`ClientError::Refused`] with `catalog_damaged` or `upgrade_needed`; or no response in time.
    pub async fn list_logs(&self) -> Result<Vec<LogSummary>, ClientError> {
        let client = self.unbound();
        let mut logs = Vec::new();
        let mut after = String::new();
        loop {
            let call = |mut connection: Connection| {
                let request =
                    extended::ListLogsRequest { after: after.clone(), ..Default::default() };
                async move { connection.logs.list_logs(request).await.map_err(Connection::explain) }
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

    /// The settings that the server's flags give this log unless it has its own. `None` before version 0.1.7.
    pub(crate) async fn server_settings(
        &self,
        name: &LogName,
    ) -> Result<Option<LogSettings>, ClientError> {
        Ok(self.list_only(name).await?.server_settings.map(Into::into))
    }

    async fn list_only(&self, name: &LogName) -> Result<extended::ListLogsResponse, ClientError> {
        let call = |mut connection: Connection| {
            let request =
                extended::ListLogsRequest { only: name.to_string(), ..Default::default() };
            async move { connection.logs.list_logs(request).await.map_err(Connection::explain) }
        };
        self.unbound().call_with_retries(call).await
    }

    pub(super) fn summary(&self, log: extended::LogSummary) -> Result<LogSummary, ClientError> {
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

//! The calls that manage a server: its named logs, topics, cursors, groups, transactions, bucket and cluster.

use std::time::Duration;

use tonic::{Response, Status};

use super::connection::Connection;
use super::{Client, ClientError, Refusal};
use crate::error::StableCode;
use crate::log::copies::restore::{RestoredLog, Swap};
use crate::log::{
    CursorStatus, CursorUpdate, Expected, GroupReset, GroupStatus, GroupSummary, LogEntry, LogId,
    LogName, LogSettings, LogSummary, Offset, ResetOptions, ResetTo, SettingsChange, TopicSummary,
};
use crate::service::{BucketAction, BucketStatus, ClusterChange, ClusterInfo};
use crate::text::rollback_status::RollbackStatus;
use crate::text::scrub_status::ScrubStatus;
use crate::text::time::display_time;
use crate::text::transaction_summary::TransactionSummary;
use crate::wire::codec::MAX_CURSORS;
use crate::wire::v1::reset_group_offsets_request::To;
use crate::wire::v1::{self, cursor_update};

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
        let call = |mut connection: Connection| async move {
            let request =
                v1::CreateLogRequest { log: name.to_string(), settings: Some(settings.into()) };
            connection.logs.create_log(request).await
        };
        let is_taken = |refusal: &Refusal| refusal.stable_code() == StableCode::LogExists;
        let Some(created) = self.unbound().change(call, is_taken).await? else {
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
        let call = |mut connection: Connection, after: String| async move {
            connection.logs.list_logs(v1::ListLogsRequest { after, ..Default::default() }).await
        };
        let pages = self.all_pages(call, |page| page.next_after.clone()).await?;
        pages.into_iter().flat_map(|page| page.logs).map(|log| self.summary(log)).collect()
    }

    /// Reads a list to its end. `call` requests the page after a name, and `next_after` finds the next such name.
    async fn all_pages<P, F: Future<Output = Result<Response<P>, Status>>>(
        &self,
        call: impl Fn(Connection, String) -> F,
        next_after: impl Fn(&P) -> String,
    ) -> Result<Vec<P>, ClientError> {
        let client = self.unbound();
        let mut pages = Vec::new();
        let mut after = String::new();
        loop {
            let call = |connection: Connection| call(connection, after.clone());
            let page = client.call_with_retries(call).await?;
            let next = next_after(&page);
            pages.push(page);
            if next <= after {
                return Ok(pages);
            }
            after = next;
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
        log.parse().ok_or_else(|| self.unexpected("a log has no valid name or id"))
    }
}

/// Whether a log is as a request with these settings creates it. Times are compared in milliseconds, as they are sent.
fn is_as_created(log: &LogSummary, settings: LogSettings) -> bool {
    log.append_offset == Offset(0)
        && SettingsChange::to(log.settings) == SettingsChange::to(settings)
}

/// Topics: creates, grows, configures, lists and deletes them, with all their logs.
impl Client {
    /// Creates a topic with all its partitions, or nothing. [`LogName::partition`] names the log of each. If a
    /// response is lost, and the retry finds an empty topic with these partitions and settings, that counts as success.
    ///
    /// # Errors
    /// [`ClientError::Refused`] with `bad_partitions`, `too_many_partitions`, `bad_log_settings`, `topic_has_hole`, or
    /// `topic_exists`; with `answer_lost` if such a retry finds any other topic.
    pub async fn create_topic(
        &self,
        name: &LogName,
        n_partitions: u32,
        settings: LogSettings,
    ) -> Result<TopicSummary, ClientError> {
        let call = |mut connection: Connection| async move {
            let request = v1::CreateTopicRequest {
                topic: name.to_string(),
                partitions: Some(n_partitions),
                settings: Some(settings.into()),
            };
            connection.logs.create_topic(request).await
        };
        let is_taken = |refusal: &Refusal| refusal.stable_code() == StableCode::TopicExists;
        if let Some(created) = self.unbound().change(call, is_taken).await? {
            return self.topic_summary(created);
        }
        let topic = self.describe_topic(name).await?;
        if topic.logs.len() == n_partitions as usize
            && topic.logs.iter().all(|log| is_as_created(log, settings))
        {
            return Ok(topic);
        }
        let found =
            format!("topic `{name}` exists, with records, other partitions or other settings");
        Err(ClientError::after_lost_response(&found))
    }

    /// Adds partitions to a topic until it has `n_partitions`. They get the settings of the first.
    ///
    /// # Errors
    /// [`ClientError::Refused`] with `no_such_topic`, `bad_partitions`, `too_many_partitions` or `topic_has_hole`.
    pub async fn grow_topic(
        &self,
        name: &LogName,
        n_partitions: u32,
    ) -> Result<TopicSummary, ClientError> {
        self.change_topic(name, Some(n_partitions), SettingsChange::default()).await
    }

    /// Replaces the settings of all logs of a topic.
    ///
    /// # Errors
    /// [`ClientError::Refused`] with `no_such_topic` or `bad_log_settings`.
    pub async fn configure_topic(
        &self,
        name: &LogName,
        settings: LogSettings,
    ) -> Result<TopicSummary, ClientError> {
        self.change_topic(name, None, SettingsChange::to(settings)).await
    }

    pub(crate) async fn change_topic(
        &self,
        name: &LogName,
        n_partitions: Option<u32>,
        change: SettingsChange,
    ) -> Result<TopicSummary, ClientError> {
        let call = |mut connection: Connection| async move {
            let request = v1::ConfigureTopicRequest {
                topic: name.to_string(),
                log_id: connection.log_and_id().1,
                settings: Some(v1::LogSettings::from_numbers(|key| change[key].flatten())),
                unset: change.unset_names(),
                partitions: n_partitions,
            };
            connection.logs.configure_topic(request).await
        };
        self.topic_summary(self.bound_to_topic(name).await?.call_with_retries(call).await?)
    }

    /// Deletes all logs of a topic with their records and cursors. A retry never reaches a topic that was created
    /// meanwhile.
    ///
    /// # Errors
    /// [`ClientError::Refused`] with `no_such_topic`. After a timeout or a lost connection it may be deleted.
    pub async fn delete_topic(&self, name: &LogName) -> Result<(), ClientError> {
        let call = |mut connection: Connection| async move {
            let (_, log_id) = connection.log_and_id();
            let request = v1::DeleteTopicRequest { topic: name.to_string(), log_id };
            connection.logs.delete_topic(request).await
        };
        let is_gone = |refusal: &Refusal| {
            matches!(refusal.stable_code(), StableCode::NoSuchTopic | StableCode::LogReplaced)
        };
        self.bound_to_topic(name).await?.change(call, is_gone).await.map(drop)
    }

    /// Describes a topic with its logs. Any permission on it will do.
    ///
    /// # Errors
    /// [`ClientError::Refused`] with `no_such_topic`; or no response in time.
    pub async fn describe_topic(&self, name: &LogName) -> Result<TopicSummary, ClientError> {
        let call = |mut connection: Connection| async move {
            let request = v1::GetTopicRequest { topic: name.to_string() };
            connection.logs.get_topic(request).await
        };
        self.topic_summary(self.unbound().call_with_retries(call).await?)
    }

    /// Lists the topics on which this client has any permission, sorted by name.
    ///
    /// # Errors
    /// [`ClientError::Refused`] with `catalog_damaged`; or no response in time.
    pub async fn list_topics(&self) -> Result<Vec<TopicSummary>, ClientError> {
        let call = |mut connection: Connection, after: String| async move {
            connection.logs.list_topics(v1::ListTopicsRequest { after, limit: 0 }).await
        };
        let pages = self.all_pages(call, |page| page.next_after.clone()).await?;
        pages.into_iter().flat_map(|page| page.topics).map(|it| self.topic_summary(it)).collect()
    }

    /// A client of the topic's first log, whose id stands for the topic.
    async fn bound_to_topic(&self, name: &LogName) -> Result<Client, ClientError> {
        let topic = match self.describe_topic(name).await {
            // Only the list has a topic that is being restored.
            Err(error) if error.stable_code() == StableCode::TopicRestoring => {
                let topics = self.list_topics().await?;
                topics.into_iter().find(|topic| topic.name == *name).ok_or(error)?
            }
            described => described?,
        };
        let first = &topic.logs[0];
        Ok(self.log_with_id(&first.name, first.id))
    }

    fn topic_summary(&self, topic: v1::Topic) -> Result<TopicSummary, ClientError> {
        topic.parse().ok_or_else(|| self.unexpected("a topic has no valid name or logs"))
    }
}

/// The cursors of a client's log.
impl Client {
    /// Lists the cursors of the log, sorted by name.
    ///
    /// # Errors
    /// [`ClientError::Refused`] with `no_such_log` or `catalog_damaged`; or no response in time.
    pub async fn cursors(&self) -> Result<Vec<CursorStatus>, ClientError> {
        self.list_cursors("").await
    }

    /// Reads a cursor; `None` if there is none of this name.
    ///
    /// # Errors
    /// The errors of [`Client::cursors`].
    pub async fn cursor(&self, name: &str) -> Result<Option<CursorStatus>, ClientError> {
        match self.list_cursors(name).await {
            Err(error) if error.stable_code() == StableCode::NoSuchCursor => Ok(None),
            listed => Ok(listed?.into_iter().find(|status| status.cursor.name == name)),
        }
    }

    async fn list_cursors(&self, only: &str) -> Result<Vec<CursorStatus>, ClientError> {
        let call = |mut connection: Connection| async move {
            let (log, log_id) = connection.log_and_id();
            let request = v1::ListCursorsRequest { log, log_id, only: only.to_owned() };
            connection.logs.list_cursors(request).await
        };
        Ok(self.call_with_retries(call).await?.cursors.into_iter().map(Into::into).collect())
    }

    /// Creates or moves a cursor, durably. If a response is lost, and the retry finds the cursor at the new offset,
    /// that counts as success. If it expects an offset and finds yet another one, the error is `answer_lost`.
    ///
    /// # Errors
    /// [`ClientError::Refused`] with `cursor_mismatch`, `offset_out_of_range` or `bad_cursor`. After a timeout or a
    /// lost connection it may be set.
    pub async fn set_cursor(&self, update: CursorUpdate) -> Result<CursorStatus, ClientError> {
        let call = |connection: Connection| {
            let (log, log_id) = connection.log_and_id();
            send_updates(connection, vec![message_of(log, log_id, &update)])
        };
        let cursor = match self.change(call, |refusal| is_there(refusal, &update)).await? {
            Some(mut response) => response.cursors.pop().map(Into::into),
            None => self.cursor(&update.name).await?,
        };
        cursor.ok_or_else(|| self.unexpected("it has no cursor"))
    }

    /// Sets cursors of any logs. Those that fit into one request are set all or none.
    pub(crate) async fn set_cursors(
        &self,
        updates: &[(&LogEntry, CursorUpdate)],
    ) -> Result<(), ClientError> {
        for part in updates.chunks(MAX_CURSORS) {
            let messages = part
                .iter()
                .map(|(log, update)| message_of(log.name.to_string(), log.id.to_string(), update));
            let call = |connection| send_updates(connection, messages.clone().collect());
            // A server names the first cursor that isn't where it is expected.
            let first = part.iter().find(|(_, update)| update.expected != Expected::Any);
            self.change(call, |refusal| first.is_some_and(|(_, update)| is_there(refusal, update)))
                .await?;
        }
        Ok(())
    }

    /// Deletes a cursor, durably. With `expected`, only if it is at that offset.
    ///
    /// # Errors
    /// [`ClientError::Refused`] with `no_such_cursor` or `cursor_mismatch`. After a timeout or a lost connection it may
    /// be deleted.
    pub async fn delete_cursor(
        &self,
        name: &str,
        expected: Option<Offset>,
    ) -> Result<(), ClientError> {
        let call = |mut connection: Connection| async move {
            let (log, log_id) = connection.log_and_id();
            let expected_offset = expected.map(|offset| offset.0);
            let request =
                v1::DeleteCursorRequest { log, log_id, cursor: name.to_owned(), expected_offset };
            connection.logs.delete_cursor(request).await
        };
        let is_gone = |refusal: &Refusal| refusal.stable_code() == StableCode::NoSuchCursor;
        self.change(call, is_gone).await.map(drop)
    }
}

fn message_of(log: String, log_id: String, update: &CursorUpdate) -> v1::CursorUpdate {
    let expected = match update.expected {
        Expected::Any => None,
        Expected::Absent => Some(cursor_update::Expected::ExpectNone(true)),
        Expected::At(offset) => Some(cursor_update::Expected::ExpectedOffset(offset.0)),
    };
    let CursorUpdate { name: cursor, offset: Offset(offset), note, hold, .. } = update.clone();
    v1::CursorUpdate { log, log_id, cursor, offset, expected, note, hold }
}

async fn send_updates(
    mut connection: Connection,
    cursors: Vec<v1::CursorUpdate>,
) -> Result<Response<v1::SetCursorsResponse>, Status> {
    connection.logs.set_cursors(v1::SetCursorsRequest { cursors }).await
}

/// Whether a rejection says that the cursor is already where the update would move it.
fn is_there(refusal: &Refusal, update: &CursorUpdate) -> bool {
    refusal.stable_code() == StableCode::CursorMismatch
        && refusal.number("actual") == Some(update.offset.0)
}

/// Consumer groups: lists, describes, resets and deletes them.
impl Client {
    /// Lists the consumer groups that this client may use, sorted by name.
    ///
    /// # Errors
    /// [`ClientError::Refused`] with `catalog_damaged`; or no response in time.
    pub(crate) async fn list_groups(&self) -> Result<Vec<GroupSummary>, ClientError> {
        let call = |mut connection: Connection, after: String| async move {
            connection.logs.list_groups(v1::ListGroupsRequest { after, limit: 0 }).await
        };
        let pages = self.all_pages(call, |page| page.next_after.clone()).await?;
        Ok(pages.into_iter().flat_map(|page| page.groups).map(GroupSummary::from).collect())
    }

    /// Describes a consumer group, with its members and its lag in each partition.
    ///
    /// # Errors
    /// [`ClientError::Refused`] with `no_such_group`; the errors of [`Client::list_groups`].
    pub(crate) async fn describe_group(&self, name: &str) -> Result<GroupStatus, ClientError> {
        let call = |mut connection: Connection| async move {
            let request = v1::GetGroupRequest { group: name.to_owned() };
            connection.logs.get_group(request).await
        };
        Ok(self.unbound().call_with_retries(call).await?.into())
    }

    /// Moves a group's offsets in one or all partitions of a topic, atomically. Creates the group if need be.
    ///
    /// # Errors
    /// [`ClientError::Refused`] with `group_active`, `bad_group`, `no_such_topic` or `no_such_partition`; with
    /// `no_such_offset` for a shift. After a timeout or a lost connection it may be reset, so a shift isn't retried.
    pub(crate) async fn reset_group(
        &self,
        name: &str,
        topic: &LogName,
        options: ResetOptions,
    ) -> Result<GroupReset, ClientError> {
        let ResetOptions { to, partition, dry_run, force } = options;
        let is_idempotent = dry_run || !matches!(to, ResetTo::Shift(_));
        let to = Some(match to {
            ResetTo::Start => To::Start(true),
            ResetTo::End => To::End(true),
            ResetTo::Time(timestamp_us) => To::TimestampUs(timestamp_us),
            ResetTo::Offset(offset) => To::Offset(offset.0),
            ResetTo::Shift(n_offsets) => To::Shift(n_offsets),
        });
        let call = |mut connection: Connection| async move {
            let group = name.to_owned();
            let topic = topic.to_string();
            let request =
                v1::ResetGroupOffsetsRequest { group, topic, to, dry_run, force, partition };
            connection.logs.reset_group_offsets(request).await
        };
        let client = self.unbound();
        let reset = match is_idempotent {
            true => client.call_with_retries(call).await?,
            false => client.change_once(call).await?,
        };
        Ok(reset.into())
    }

    /// Deletes a group's offsets, atomically. With `force`, its members are removed instead of being an error.
    ///
    /// # Errors
    /// [`ClientError::Refused`] with `no_such_group` or `group_active`. After a timeout or a lost connection it may be
    /// deleted.
    pub(crate) async fn delete_group(&self, name: &str, force: bool) -> Result<(), ClientError> {
        let call = |mut connection: Connection| async move {
            let request = v1::DeleteGroupRequest { group: name.to_owned(), force };
            connection.logs.delete_group(request).await
        };
        let is_gone = |refusal: &Refusal| refusal.stable_code() == StableCode::NoSuchGroup;
        self.unbound().change(call, is_gone).await.map(drop)
    }

    /// Deletes a group's offsets in one topic, atomically. Its members may go on consuming other topics. With `force`,
    /// all members are removed, whatever they consume.
    ///
    /// # Errors
    /// [`ClientError::Refused`] with `no_such_group`, `no_such_topic` or `no_such_offset`; with `group_active` if a
    /// member consumes the topic. After a timeout or a lost connection they may be deleted.
    pub(crate) async fn delete_group_offsets(
        &self,
        name: &str,
        topic: &LogName,
        force: bool,
    ) -> Result<(), ClientError> {
        let call = |mut connection: Connection| async move {
            let group = name.to_owned();
            let request = v1::DeleteGroupOffsetsRequest { group, topic: topic.to_string(), force };
            connection.logs.delete_group_offsets(request).await
        };
        let is_gone = |refusal: &Refusal| {
            matches!(refusal.stable_code(), StableCode::NoSuchGroup | StableCode::NoSuchOffset)
        };
        self.unbound().change(call, is_gone).await.map(drop)
    }
}

/// Transactions of Kafka's producers: lists and aborts them, for operators.
impl Client {
    /// Lists the open transactions that this client may see, sorted by id; with `all`, also the ids that have none.
    pub(crate) async fn list_transactions(
        &self,
        all: bool,
    ) -> Result<Vec<TransactionSummary>, ClientError> {
        let call = |mut connection: Connection, after: String| async move {
            let request = v1::ListTransactionsRequest { after, limit: 0, all };
            connection.logs.list_transactions(request).await
        };
        let pages = self.all_pages(call, |page| page.next_after.clone()).await?;
        let listed = pages.into_iter().flat_map(|page| page.transactions);
        let parsed: Option<Vec<_>> = listed.map(v1::TransactionSummary::parse).collect();
        parsed.ok_or_else(|| self.unexpected("a log has no valid name"))
    }

    /// Aborts the open transaction of an id, and fences its producer. After a lost response it isn't retried, since
    /// that could abort the transaction of the producer's successor.
    pub(crate) async fn abort_transaction(&self, id: &str) -> Result<(), ClientError> {
        let call = |mut connection: Connection| async move {
            let request = v1::AbortTransactionRequest { id: id.to_owned() };
            connection.logs.abort_transaction(request).await
        };
        self.unbound().change_once(call).await.map(drop)
    }
}

/// The check and the steps of restoring topics, which `log/copies/restore` explains. Each can safely be retried.
impl Client {
    /// Makes the checks of [`Client::begin_restore`] as if the topics' names were free, and changes nothing.
    pub(crate) async fn check_restore(
        &self,
        logs: &[RestoredLog],
        accept_loss: bool,
    ) -> Result<v1::CheckRestoreResponse, ClientError> {
        let request = &v1::RestoreRequest { accept_loss, ..v1::RestoreRequest::of(logs) };
        let call = |mut connection: Connection| async move {
            connection.logs.check_restore(request.clone()).await
        };
        self.unbound().call_with_retries(call).await
    }

    /// The names of the nodes of the server's cluster. A standalone server has none.
    pub(crate) async fn node_names(&self) -> Result<Vec<String>, ClientError> {
        let call = |mut connection: Connection| async move {
            connection.calls.get_servers(v1::GetServersRequest {}).await
        };
        let listed: v1::GetServersResponse = self.unbound().call_with_retries(call).await?;
        let nodes = if listed.cluster_id == 0 { Vec::new() } else { listed.servers };
        Ok(nodes.into_iter().map(|node| node.id).collect())
    }

    /// Stages the logs, and gives them their new ids. Returns the server's own size limit.
    pub(crate) async fn begin_restore(
        &self,
        logs: &mut [RestoredLog],
        accept_loss: bool,
    ) -> Result<Option<u64>, ClientError> {
        let run = LogId::random().0;
        logs.iter_mut().for_each(|log| log.entry.restore_run = run);
        let request = &v1::RestoreRequest { accept_loss, ..v1::RestoreRequest::of(logs) };
        let call = |mut connection: Connection| async move {
            connection.logs.begin_restore(request.clone()).await
        };
        let begun = self.unbound().call_with_retries(call).await?;
        let invalid = || self.unexpected("a log has no valid id");
        for (number, log) in logs.iter_mut().enumerate() {
            log.entry.id =
                begun.log_ids.get(number).and_then(|id| LogId::parse(id)).ok_or_else(invalid)?;
        }
        Ok(begun.retain_bytes)
    }

    /// Sends a chunk, and returns where its log ends. That is before the chunk's end if a standalone server has lost
    /// unsynced records.
    pub(crate) async fn append_to_restore(
        &self,
        chunk: &v1::RestoreChunk,
    ) -> Result<Offset, ClientError> {
        let call = |mut connection: Connection| async move {
            connection.logs.append_to_restore(chunk.clone()).await
        };
        match self.unbound().call_with_retries(call).await {
            Ok(_) => Ok(Offset(chunk.end_offset)),
            Err(ClientError::Refused(refusal))
                if refusal.stable_code() == StableCode::OffsetMismatch =>
            {
                refusal.number("next").map(Offset).ok_or(ClientError::Refused(refusal))
            }
            Err(error) => Err(error),
        }
    }

    pub(crate) async fn publish_restore(&self, logs: &[RestoredLog]) -> Result<(), ClientError> {
        let call = |mut connection: Connection| async move {
            connection.logs.publish_restore(v1::RestoreRequest::of(logs)).await
        };
        self.unbound().call_with_retries(call).await.map(drop)
    }

    pub(crate) async fn replace_topics(&self, swap: &Swap) -> Result<(), ClientError> {
        let request = &v1::ReplaceTopicsRequest::of(swap);
        let call = |mut connection: Connection| async move {
            connection.logs.replace_topics(request.clone()).await
        };
        self.unbound().call_with_retries(call).await.map(drop)
    }

    /// Drops the staged logs of topics. An id has to be that of the topic's first staged log.
    pub(crate) async fn cancel_restore(
        &self,
        topics: &[(LogName, Option<LogId>)],
    ) -> Result<(), ClientError> {
        let request = &v1::CancelRestoreRequest::of(topics);
        let call = |mut connection: Connection| async move {
            connection.logs.cancel_restore(request.clone()).await
        };
        self.unbound().call_with_retries(call).await.map(drop)
    }
}

/// A flush takes as long as its uploads. Keepalive pings notice a server that has gone.
const UPLOAD_TIMEOUT: Duration = Duration::from_secs(30 * 24 * 3600);

/// Asks a server about its bucket, for operators.
impl Client {
    /// Passes a request to the writer of the bucket, and returns the status after it. Each can safely be repeated.
    pub(crate) async fn ask_bucket(
        &self,
        action: BucketAction,
    ) -> Result<BucketStatus, ClientError> {
        let call = |mut connection: Connection| async move {
            let request = v1::BucketRequest {};
            match action {
                BucketAction::Status => connection.logs.get_bucket(request).await,
                BucketAction::Flush => connection.logs.flush_bucket(request).await,
                BucketAction::TakeOver => connection.logs.take_over_bucket(request).await,
                BucketAction::Confirm => connection.logs.confirm_bucket(request).await,
            }
        };
        let timeout =
            if action == BucketAction::Status { self.call_timeout() } else { UPLOAD_TIMEOUT };
        self.unbound().with_call_timeout(timeout).call_with_retries(call).await.map(Into::into)
    }

    /// What a takeover would drop, as sentences for an operator.
    pub(crate) async fn preview_takeover(&self) -> Result<Vec<String>, ClientError> {
        let call = |mut connection: Connection| async move {
            connection.logs.preview_take_over(v1::BucketRequest {}).await
        };
        Ok(self.unbound().call_with_retries(call).await?.effects)
    }
}

impl From<&v1::ServerHealth> for ScrubStatus {
    fn from(health: &v1::ServerHealth) -> ScrubStatus {
        ScrubStatus {
            interval_seconds: health.scrub_interval_seconds,
            completed_time: health.scrub_completed_us.map(display_time),
            damaged_files: health.n_damaged_files,
        }
    }
}

/// Cluster status and administration calls.
impl Client {
    /// Returns the cluster's members, as the responding node sees them.
    ///
    /// # Errors
    /// [`ClientError::Refused`] with the code `no_cluster` if the log isn't replicated; or a timeout.
    pub(crate) async fn cluster(&self) -> Result<ClusterInfo, ClientError> {
        let call = |mut connection: Connection| async move {
            connection.cluster_calls.get_cluster(v1::GetClusterRequest {}).await
        };
        self.call_with_retries(call).await.map(ClusterInfo::from)
    }

    /// Asks whether a rollback to the previous release is possible.
    pub(crate) async fn rollback_status(&self) -> Result<RollbackStatus, ClientError> {
        let call = |mut connection: Connection| async move {
            connection.logs.get_rollback(v1::GetRollbackRequest {}).await
        };
        let response = self.call_with_retries(call).await?;
        Ok(RollbackStatus {
            unconfirmed: false,
            version: response.version,
            possible: response.obstacles.is_empty(),
            obstacles: response.obstacles,
            new_formats: Some(response.new_formats),
        })
    }

    /// Asks for the scrub, the damage and the safeguards.
    pub(crate) async fn health_report(&self) -> Result<v1::GetHealthResponse, ClientError> {
        let call = |mut connection: Connection| async move {
            connection.logs.get_health(v1::GetHealthRequest {}).await
        };
        self.call_with_retries(call).await
    }

    /// Changes the cluster's membership, or transfers leadership.
    ///
    /// # Errors
    /// [`ClientError::Refused`] with the code `change_refused`, and the reason in its message; or a timeout.
    pub(crate) async fn change_cluster(&self, change: ClusterChange) -> Result<(), ClientError> {
        let request = &v1::ChangeClusterRequest { change: Some(change.into()) };
        let call = |mut connection: Connection| async move {
            connection.cluster_calls.change_cluster(request.clone()).await
        };
        // Changes aren't idempotent, so one that may have taken effect isn't retried.
        self.change_once(call).await.map(drop)
    }
}

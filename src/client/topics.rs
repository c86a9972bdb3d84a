//! Topics: creates, grows, configures, lists and deletes them, with all their logs.

use super::attempt::AttemptFailure;
use super::connection::Connection;
use super::logs::is_as_created;
use super::{Client, ClientError, Refusal};
use crate::error::StableCode;
use crate::log::{LogName, LogSettings, SettingsChange, TopicSummary};
use crate::wire::v1;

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
        if let Some(created) = self
            .unbound()
            .change(call, |refusal| refusal.stable_code() == StableCode::TopicExists)
            .await?
        {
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
        let client = self.unbound();
        let mut topics = Vec::new();
        let mut after = String::new();
        loop {
            let call = |mut connection: Connection| {
                let request = v1::ListTopicsRequest { after: after.clone(), limit: 0 };
                async move { connection.logs.list_topics(request).await }
            };
            let page = client.call_with_retries(call).await?;
            for topic in page.topics {
                topics.push(self.topic_summary(topic)?);
            }
            if page.next_after <= after {
                return Ok(topics);
            }
            after = page.next_after;
        }
    }

    /// A client of the topic's first log, whose id stands for the topic.
    async fn bound_to_topic(&self, name: &LogName) -> Result<Client, ClientError> {
        let topic = match self.describe_topic(name).await {
            // Only the list has a topic that is being restored.
            Err(error) if error.stable_code() == StableCode::TopicRestoring => self
                .list_topics()
                .await?
                .into_iter()
                .find(|topic| topic.name == *name)
                .ok_or(error)?,
            described => described?,
        };
        let first = &topic.logs[0];
        Ok(self.log_with_id(&first.name, first.id))
    }

    fn topic_summary(&self, topic: v1::Topic) -> Result<TopicSummary, ClientError> {
        topic.parse().ok_or_else(|| {
            self.error(AttemptFailure::Protocol("a topic has no valid name or logs".to_owned()))
        })
    }
}

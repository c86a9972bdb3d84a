//! Lists, creates, configures and deletes the topics of a target.

use super::Target;
use super::directory::Directory;
#[cfg(feature = "program")]
use super::logs::entry_of;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::topic_notes::several_partitions;
#[cfg(feature = "program")]
use crate::client::{Client, ClientError};
use crate::error::StableCode;
use crate::log::{
    LogEntry, LogError, LogName, LogSettings, SettingsChange, TopicAction, TopicChange,
    TopicSummary,
};

impl Target {
    /// The topics that the caller may see.
    pub(crate) fn topics(&self) -> Result<Vec<TopicSummary>, Failure> {
        match self {
            Target::Directory(dir) => {
                let mut logs = self.summaries()?;
                let catalog = dir.catalog()?.load()?;
                let hidden = catalog.staged_logs().filter(|log| catalog.is_restoring(&log.name));
                logs.extend(hidden.map(|log| dir.summary(&catalog, log).into_staged()));
                Ok(TopicSummary::group(logs))
            }
            #[cfg(feature = "program")]
            Target::Server(server) => server.call(server.client.list_topics()),
        }
    }

    /// A topic with the offsets that its logs have now. There is at least one log.
    pub(crate) fn topic(&self, name: &LogName) -> Result<TopicSummary, Failure> {
        match self {
            Target::Directory(dir) => Ok(dir.topic(name)?),
            #[cfg(feature = "program")]
            Target::Server(server) => server.call(server.client.describe_topic(name)),
        }
    }

    /// Like [`Target::topic`], with what a server's size limits see. Only the description of a single log has that.
    pub(crate) fn topic_with_size_limits(&self, name: &LogName) -> Result<TopicSummary, Failure> {
        match self {
            Target::Directory(_) => self.topic(name),
            #[cfg(feature = "program")]
            Target::Server(server) => {
                let mut topic = self.topic(name)?;
                for log in &mut topic.logs {
                    let described = server.call(server.client.describe_log(&log.name))?;
                    log.size_limit = described.size_limit;
                    // The partitions of a topic share their settings, so the others have no limit either.
                    if log.size_limit.is_none() && log.problem.is_none() {
                        break;
                    }
                }
                Ok(topic)
            }
        }
    }

    /// The logs that a name [covers](LogName::covers), by partition; or `no_such_log`.
    pub(crate) fn logs_covered_by(&self, name: &LogName) -> Result<Vec<LogEntry>, Failure> {
        if name.is_default() || name.partition_number() > 0 {
            return self.logs(Some(name));
        }
        let logs = match self {
            Target::Directory(dir) => dir.logs_of_topic(name).map_err(Failure::from),
            #[cfg(feature = "program")]
            Target::Server(_) => self.topic(name).map(|it| it.logs.iter().map(entry_of).collect()),
        };
        match logs {
            Err(failure) if failure.code == StableCode::NoSuchTopic => self.logs(Some(name)),
            logs => logs,
        }
    }

    /// Fails with [`several_partitions`] if a topic has them, or if its server doesn't respond. The command itself
    /// reports any other failure.
    pub(crate) fn check_one_partition(
        &self,
        topic: &LogName,
        use_of_topic: Option<&str>,
    ) -> Result<(), Failure> {
        let has_several = match self {
            Target::Directory(dir) => dir.logs_of_topic(topic).is_ok_and(|logs| logs.len() > 1),
            #[cfg(feature = "program")]
            Target::Server(server) => server.call(has_several_partitions(&server.client, topic))?,
        };
        if has_several { Err(several_partitions(topic, use_of_topic)) } else { Ok(()) }
    }

    /// Creates a topic. A server has its own `max_logs`.
    pub(crate) fn create_topic(
        &self,
        name: &LogName,
        n_partitions: u32,
        settings: LogSettings,
        max_logs: u64,
    ) -> Result<TopicSummary, Failure> {
        match self {
            Target::Directory(dir) => {
                dir.change_topic(name, TopicAction::Create { n_partitions, settings }, max_logs)?;
                Ok(dir.topic(name)?)
            }
            #[cfg(feature = "program")]
            Target::Server(server) => {
                server.call(server.client.create_topic(name, n_partitions, settings))
            }
        }
    }

    /// Changes the settings of all logs of a topic, and adds partitions.
    pub(crate) fn configure_topic(
        &self,
        name: &LogName,
        n_partitions: Option<u32>,
        settings: SettingsChange,
        max_logs: u64,
    ) -> Result<TopicSummary, Failure> {
        match self {
            Target::Directory(dir) => dir
                .change_topic(name, TopicAction::Configure { n_partitions, settings }, max_logs)
                .and_then(|()| Ok(dir.topic(name)?)),
            #[cfg(feature = "program")]
            Target::Server(server) => {
                server.call(server.client.change_topic(name, n_partitions, settings))
            }
        }
    }

    pub(crate) fn delete_topic(&self, name: &LogName) -> Result<(), Failure> {
        match self {
            Target::Directory(dir) => dir.change_topic(name, TopicAction::Delete, 0),
            #[cfg(feature = "program")]
            Target::Server(server) => server.call(server.client.delete_topic(name)),
        }
    }
}

#[cfg(feature = "program")]
async fn has_several_partitions(client: &Client, topic: &LogName) -> Result<bool, ClientError> {
    match client.describe_topic(topic).await {
        Err(ClientError::Refused(refusal)) if refusal.retry_after.is_none() => Ok(false),
        described => Ok(described?.logs.len() > 1),
    }
}

impl Directory {
    pub(crate) fn logs_of_topic(&self, name: &LogName) -> Result<Vec<LogEntry>, LogError> {
        Ok(self.catalog()?.load()?.topic(name)?.into_iter().cloned().collect())
    }

    fn topic(&self, name: &LogName) -> Result<TopicSummary, LogError> {
        let catalog = self.catalog()?.load()?;
        let logs =
            catalog.topic(name)?.into_iter().map(|log| self.summary(&catalog, log)).collect();
        Ok(TopicSummary { name: name.clone(), logs })
    }

    fn change_topic(
        &self,
        name: &LogName,
        action: TopicAction,
        max_logs: u64,
    ) -> Result<(), Failure> {
        if !matches!(action, TopicAction::Create { .. })
            && !self.catalog()?.load()?.is_restoring(name)
        {
            // Locking would create a directory that doesn't exist.
            self.logs_of_topic(name)?;
        }
        self.apply_to_topic(&TopicChange::new(name, action), max_logs)
    }

    pub(crate) fn apply_to_topic(
        &self,
        change: &TopicChange,
        max_logs: u64,
    ) -> Result<(), Failure> {
        self.change(None, |logs| logs.with_max_logs(max_logs).change_topic(change))
    }
}

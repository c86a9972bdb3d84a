//! The calls of `Logs` about topics. Each change is one change of the catalog, and one round in a cluster.

use std::sync::Arc;

use super::backend::LogTable;
use super::logs::{Logs, after_change, summary};
use super::retention::size_limit_status;
use crate::log::{
    Catalog, CatalogError, LogEntry, LogError, LogName, LogSettings, LogSummary, TopicAction,
    TopicChange, TopicSummary,
};
use crate::service::ServiceError;

/// The default and the largest number of topics in a page.
const MAX_PAGE_TOPICS: u64 = 1000;

/// A page ends with the topic that gives it this many logs.
const MAX_PAGE_LOGS: usize = 10_000;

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
            let verb = if matches!(change.action, TopicAction::Create { .. }) {
                "created"
            } else {
                "changed"
            };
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
        catalog.plan(change, self.backend.limits().max_logs).map_err(LogError::from)?;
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

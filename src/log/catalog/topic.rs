//! Topics: the logs `orders`, `orders~1`, ... up to the first missing one. A topic has no entry of its own in the
//! catalog, so a change of a topic is a list of changes of its logs, which are applied all or none.

use std::collections::BTreeSet;
use std::ops::Range;

use super::change::Change;
use super::definition::DefinitionChange;
use super::entry::LogEntry;
use super::settings::{LogSettings, SettingsChange};
use super::state::Catalog;
use crate::log::types::{CatalogError, LogId, LogName};

/// The most partitions that a topic is created with, or grows to.
pub(crate) const MAX_PARTITIONS: u32 = 10_000;

/// The topics in which Kafka keeps its own state.
const KAFKA_INTERNAL: [&str; 3] =
    ["__consumer_offsets", "__transaction_state", "__share_group_state"];

/// A request to change a topic.
#[derive(Clone, Debug)]
pub(crate) struct TopicChange {
    pub(crate) topic: LogName,
    /// An id that one of the topic's logs has to have, so that a retry never reaches a re-created topic.
    pub(crate) id: Option<LogId>,
    pub(crate) action: TopicAction,
    /// Only Kafka's clients change a topic's definition.
    pub(crate) definition: DefinitionChange,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum TopicAction {
    Create {
        n_partitions: u32,
        settings: LogSettings,
    },
    /// Changes the settings of all logs, and adds partitions with the settings of the first.
    Configure {
        n_partitions: Option<u32>,
        settings: SettingsChange,
    },
    /// Deletes all logs, also those behind a hole.
    Delete,
}

impl LogName {
    /// Rejects a name that no new topic may have.
    pub(in crate::log) fn check_new_topic(&self) -> Result<(), CatalogError> {
        if KAFKA_INTERNAL.contains(&self.as_str()) {
            let reason = "Kafka's tools take it for an internal topic, which proglog doesn't have";
            return Err(CatalogError::BadTopicName { name: self.to_string(), reason });
        }
        self.check_changeable_topic()
    }
}

impl TopicChange {
    pub(crate) fn new(topic: &LogName, action: TopicAction) -> TopicChange {
        TopicChange {
            topic: topic.clone(),
            id: None,
            action,
            definition: DefinitionChange::default(),
        }
    }

    /// The number of partitions that the request asks for.
    pub(crate) const fn n_partitions(&self) -> Option<u32> {
        match self.action {
            TopicAction::Create { n_partitions, .. } => Some(n_partitions),
            TopicAction::Configure { n_partitions, .. } => n_partitions,
            TopicAction::Delete => None,
        }
    }
}

/// The number of partitions of a topic whose logs have these names, in order. Further logs are behind a hole.
pub(crate) fn count_partitions<'a>(logs: impl IntoIterator<Item = &'a LogName>) -> u32 {
    (0..).zip(logs).take_while(|(number, log)| log.partition_number() == *number).count() as u32
}

/// The first log that is missing before others of a topic, and a clause that says what it hides. `logs` are in order.
pub(crate) fn describe_hole<'a>(
    logs: impl IntoIterator<Item = &'a LogName>,
) -> Option<(LogName, String)> {
    let logs = Vec::from_iter(logs);
    let missing = count_partitions(logs.iter().copied());
    let (first, others) = logs[missing as usize..].split_first()?;
    let hidden = first_and_more(first, others.len());
    let clause =
        format!("partition {missing} is missing, which hides {hidden} from Kafka's clients");
    Some((first.partition(missing.cast_signed())?, clause))
}

/// `orders~2`, or `orders~2 and 3 more`.
pub(super) fn first_and_more(first: &LogName, n_more: usize) -> String {
    if n_more == 0 { first.to_string() } else { format!("{first} and {n_more} more") }
}

impl Catalog {
    /// The logs of a topic by partition, also those behind a hole. There is at least one.
    pub(crate) fn topic(&self, topic: &LogName) -> Result<Vec<&LogEntry>, CatalogError> {
        topic.check_topic()?;
        let mut logs = Vec::from_iter(self.logs_of_topic(topic));
        // The catalog sorts by name, which puts `~10` before `~2`.
        logs.sort_by_cached_key(|log| log.name.partition_number());
        if logs.is_empty() {
            self.check_not_restoring(topic)?;
            return Err(CatalogError::NoSuchTopic { name: topic.to_string() });
        }
        Ok(logs)
    }

    /// The names of all topics, sorted. The default log isn't among them, since Kafka doesn't allow its name.
    pub(crate) fn topic_names(&self) -> BTreeSet<LogName> {
        let named = self.logs().filter(|log| !log.name.is_default());
        named.map(|log| log.name.topic_name()).collect()
    }

    /// The logs of each topic that has several, or a hole; by partition.
    pub(crate) fn partitioned_topics(&self) -> impl Iterator<Item = Vec<&LogEntry>> {
        let further = self.logs().filter(|log| log.name.partition_number() > 0);
        let names = BTreeSet::from_iter(further.map(|log| log.name.topic_name()));
        names.into_iter().filter_map(|name| self.topic(&name).ok())
    }

    /// The changes of logs that a change of a topic consists of. This catalog accepts all of them.
    ///
    /// A node shows each change at once. So the lowest new partition comes last, and a deletion begins with the lowest.
    pub(crate) fn plan(
        &self,
        change: &TopicChange,
        max_logs: u64,
    ) -> Result<Vec<Change>, CatalogError> {
        let topic = &change.topic;
        topic.check_changeable_topic()?;

        let mut plan = match change.action {
            TopicAction::Create { .. } if self.get(topic).is_ok() => {
                return Err(CatalogError::TopicExists { name: topic.to_string() });
            }
            TopicAction::Create { n_partitions, settings } => {
                topic.check_new_topic()?;
                self.plan_growth(topic, 0..n_partitions, settings, max_logs)?
            }
            TopicAction::Configure { n_partitions, settings } => {
                let logs = self.logs_to_change(change)?;
                let configure = |log: &&LogEntry| Change::Configure {
                    name: log.name.clone(),
                    id: log.id,
                    change: settings,
                };
                // A node closes each log that it configures.
                let changed = logs.iter().filter(|_| settings != SettingsChange::default());
                let mut plan = Vec::from_iter(changed.map(configure));

                let n_existing = count_partitions(logs.iter().map(|log| &log.name));
                if let Some(end) = n_partitions.filter(|end| *end != n_existing) {
                    let settings = logs[0].definition.settings_after(logs[0].settings, settings);
                    plan.extend(self.plan_growth(topic, n_existing..end, settings, max_logs)?);
                }
                plan
            }
            TopicAction::Delete => {
                let delete = |log: &LogEntry| Change::Delete { name: log.name.clone(), id: log.id };
                self.logs_to_change(change)?.into_iter().map(delete).collect()
            }
        };

        let mut planned = self.clone();
        for change in &plan {
            planned.apply(change)?;
        }

        // The plan defines the topic only if that changes its definition.
        let is_changed =
            |log: &&LogEntry| log.definition.changed(&change.definition) != log.definition;
        if let Some(LogEntry { id, .. }) = planned.get(topic).ok().filter(is_changed) {
            let change = change.definition.clone();
            let define = Change::Define { name: topic.clone(), id: *id, change };
            planned.apply(&define)?;
            plan.push(define);
        }
        Ok(plan)
    }

    /// The number of logs that a change would create; 0 if it would be rejected.
    pub(crate) fn n_new_logs(&self, change: &TopicChange, max_logs: u64) -> u64 {
        let plan = self.plan(change, max_logs).unwrap_or_default();
        plan.iter().filter(|change| matches!(change, Change::Create { .. })).count() as u64
    }

    fn logs_to_change(&self, change: &TopicChange) -> Result<Vec<&LogEntry>, CatalogError> {
        let logs = match change.action {
            TopicAction::Delete if self.is_restoring(&change.topic) => {
                self.staged_topic(&change.topic)
            }
            _ => self.topic(&change.topic)?,
        };
        if change.id.is_some_and(|id| logs.iter().all(|log| log.id != id)) {
            return Err(CatalogError::LogReplaced { name: change.topic.to_string() });
        }
        Ok(logs)
    }

    /// Plans the partitions with these numbers. All lower ones exist.
    fn plan_growth(
        &self,
        topic: &LogName,
        numbers: Range<u32>,
        settings: LogSettings,
        max_logs: u64,
    ) -> Result<Vec<Change>, CatalogError> {
        if numbers.is_empty() || numbers.end > MAX_PARTITIONS {
            return Err(CatalogError::BadPartitions {
                requested: numbers.end,
                min: numbers.start.max(1),
                max: MAX_PARTITIONS,
            });
        }
        // Growth would put the records behind the hole into a topic that nobody has asked for.
        if self.logs_of_topic(topic).count() > numbers.start as usize {
            let name = topic.to_string();
            return Err(CatalogError::TopicHasHole { name, partition: numbers.start });
        }
        let free = max_logs.saturating_sub(self.n_stored());
        if numbers.len() as u64 > free {
            return Err(CatalogError::TooManyPartitions { requested: numbers.len() as u32, free });
        }
        let names = numbers.rev().filter_map(|number| topic.partition(number.cast_signed()));
        let create =
            |name| Change::Create { id: LogId::for_new_log(&name), name, settings, max_logs };
        Ok(names.map(create).collect())
    }
}

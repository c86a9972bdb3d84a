//! A topic as it is listed, from a directory and from a server alike.

use std::collections::BTreeMap;

use super::definition::Definition;
use super::settings::LogSettings;
use super::status::LogSummary;
use super::topic::{TopicCompression, count_partitions, describe_hole, first_and_more};
use crate::log::types::LogName;

/// A topic: the logs `orders`, `orders~1`, ... Its partitions are those up to the first missing one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct TopicSummary {
    /// The topic's name, which is also the name of its first partition's log.
    pub name: LogName,
    /// All logs of the topic by partition, also the [hidden](TopicSummary::hidden) ones.
    pub logs: Vec<LogSummary>,
}

impl TopicSummary {
    /// The topics of these logs, sorted by name. The default log is left out.
    pub(crate) fn group(logs: Vec<LogSummary>) -> Vec<TopicSummary> {
        let mut topics = BTreeMap::<LogName, Vec<LogSummary>>::new();
        for log in logs.into_iter().filter(|log| !log.name.is_default()) {
            topics.entry(log.name.topic_name()).or_default().push(log);
        }
        let topic = |(name, mut logs): (LogName, Vec<LogSummary>)| {
            logs.sort_by_cached_key(|log| log.name.partition_number());
            TopicSummary { name, logs }
        };
        topics.into_iter().map(topic).collect()
    }

    /// Says which logs a missing partition hides.
    pub(crate) fn hole(&self) -> Option<String> {
        describe_hole(self.logs.iter().map(|log| &log.name)).map(|(_, clause)| clause)
    }

    /// The logs that Kafka's clients see. The index of each is its partition.
    #[must_use]
    pub fn partitions(&self) -> &[LogSummary] {
        &self.logs[..count_partitions(self.logs.iter().map(|log| &log.name)) as usize]
    }

    /// The logs behind a missing partition, which Kafka's clients don't see.
    #[must_use]
    pub fn hidden(&self) -> &[LogSummary] {
        &self.logs[self.partitions().len()..]
    }

    /// The number of offsets that all logs keep, without their gaps.
    #[must_use]
    pub fn n_records(&self) -> u64 {
        self.logs.iter().map(LogSummary::n_records).fold(0, u64::saturating_add)
    }

    /// Bytes of the frames and index entries of all logs.
    #[must_use]
    pub fn size_bytes(&self) -> u64 {
        self.logs.iter().map(|log| log.size_bytes).sum()
    }

    /// The settings of the first log, which new partitions get.
    #[must_use]
    pub fn settings(&self) -> LogSettings {
        self.logs.first().map(|log| log.settings).unwrap_or_default()
    }

    /// The retention limits that logs of the topic get once their compaction is turned off.
    pub(crate) fn waiting_retention(&self) -> Option<LogSettings> {
        self.logs.iter().find_map(|log| log.waiting_retention)
    }

    /// What Kafka's clients have said about the topic.
    pub(crate) fn definition(&self) -> Definition {
        self.logs.first().map(|log| log.definition.clone()).unwrap_or_default()
    }

    /// Whether the topic is compressed, and why.
    pub(crate) fn compression(&self) -> TopicCompression {
        self.logs.first().unwrap_or(&LogSummary::default()).compression()
    }

    /// Describes a hole, logs with other settings than the first, and logs that fail; for people.
    #[must_use]
    pub fn problem(&self) -> Option<String> {
        let mut differing = self.logs.iter().filter(|log| log.settings != self.settings());
        let differing = differing.next().map(|first| {
            let others = first_and_more(&first.name, differing.count());
            format!("the settings of {others} differ from those of {}", self.logs[0].name)
        });
        let mut failing = self.logs.iter().filter_map(|log| Some((log, log.problem.as_ref()?)));
        let failing = failing.next().map(|(first, problem)| {
            format!("{}: {problem}", first_and_more(&first.name, failing.count()))
        });
        let problems = Vec::from_iter([self.hole(), differing, failing].into_iter().flatten());
        (!problems.is_empty()).then(|| problems.join("; "))
    }
}

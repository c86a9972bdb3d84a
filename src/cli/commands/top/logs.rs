//! The logs that one sample covers, and how many records they have gained since `top` started.

use std::collections::BTreeMap;

use serde::Deserialize;

use crate::log::{LogName, LogSummary};

/// One of several logs at one moment. The names of the fields are those of `GET /v1/logs`.
#[derive(Clone, Debug, Deserialize)]
pub(super) struct LogState {
    pub(super) name: String,
    pub(super) append_offset: u64,
    /// 0 if the log can't be read, and its offset is unknown.
    pub(super) segments: u64,
    pub(super) bytes: u64,
    /// Why the log can't be read, or rejects appends.
    pub(super) problem: Option<String>,
}

impl LogState {
    pub(super) fn of(log: &LogSummary) -> LogState {
        LogState {
            name: log.name.to_string(),
            append_offset: log.append_offset.0,
            segments: log.n_segments,
            bytes: log.size_bytes,
            problem: log.problem.clone(),
        }
    }

    pub(super) fn is_of(&self, topic: &LogName) -> bool {
        topic_of(&self.name) == topic.as_str()
    }
}

pub(super) fn topic_of(log: &str) -> &str {
    log.split_once('~').map_or(log, |(topic, _)| topic)
}

/// Counts appended records by how far the ends of the logs move.
#[derive(Debug, Default)]
pub(super) struct AppendCounts {
    ends: BTreeMap<String, u64>,
    /// Has only the topics that have got records.
    pub(super) by_topic: BTreeMap<String, u64>,
}

impl AppendCounts {
    /// A log counts from the second sample that has it, since it may have come with old records, as from a restore.
    pub(super) fn add(&mut self, logs: &[LogState]) {
        let readable = logs.iter().filter(|log| log.segments > 0);
        let ends = BTreeMap::from_iter(readable.map(|log| (log.name.clone(), log.append_offset)));
        for (log, end) in &ends {
            let n_new = self.ends.get(log).map_or(0, |before| end.saturating_sub(*before));
            if n_new > 0 {
                *self.by_topic.entry(topic_of(log).to_owned()).or_default() += n_new;
            }
        }
        self.ends = ends;
    }

    /// The number of readable logs in the last sample.
    pub(super) fn n_logs(&self) -> usize {
        self.ends.len()
    }

    pub(super) fn total(&self) -> u64 {
        self.by_topic.values().sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn logs_that_come_and_go_change_no_count() {
        let mut counts = AppendCounts::default();
        for (ends, total) in [
            (&[("a", 5), ("a~1", 5)][..], 0),
            (&[("a", 6), ("a~1", 7), ("restored", 900)], 3),
            (&[("a", 0), ("restored", 901)], 4),
            (&[("a", 2)], 6),
        ] {
            let state = |&(name, append_offset): &(&str, u64)| LogState {
                name: name.to_owned(),
                append_offset,
                segments: 1,
                bytes: 0,
                problem: None,
            };
            counts.add(&Vec::from_iter(ends.iter().map(state)));
            assert_eq!(counts.total(), total, "{ends:?}");
        }
        assert_eq!(counts.by_topic["a"], 5);
    }
}

//! What the retention limits in a topic's definition mean for each of its logs.

use super::definition::RETENTION_LIMITS;
use super::settings::{LogSettings, SettingKey};
use super::state::Catalog;
use super::status::LogSummary;
use super::waiting::Waiting;
use crate::log::types::{LogId, LogName};

impl LogSettings {
    /// Only those retention settings that remove records. `None` if there are none.
    pub(crate) fn retention_limits(&self) -> Option<LogSettings> {
        let limits = LogSettings {
            retain_age: self.retain_age.filter(LogSettings::is_limited),
            retain_bytes: self.size_limit(None),
            ..LogSettings::default()
        };
        (limits != LogSettings::default()).then_some(limits)
    }
}

impl Catalog {
    /// The limit that Kafka's clients have given for the topic of a log.
    fn kafka_limit(&self, log: &LogName, key: SettingKey) -> Option<u64> {
        self.get(&log.topic_name()).ok()?.definition.retention_limit(key)
    }

    /// Whether a log's size limit is Kafka's `retention.bytes`. Our own commands remove that text when they set a
    /// topic's limit, so nothing else has to be stored to tell the two apart.
    pub(crate) fn has_kafka_size_limit(&self, log: &LogName, settings: &LogSettings) -> bool {
        settings.retain_bytes.is_some()
            && settings.retain_bytes == self.kafka_limit(log, SettingKey::RetainBytes)
    }

    /// What the leader has last stored about the records of a log that wait for the packer.
    pub(crate) fn waiting(&self, log: LogId) -> Waiting {
        self.baselines.as_ref().map(|baselines| baselines.waiting(log)).unwrap_or_default()
    }

    /// The limits that a compacted log doesn't have now, but gets once its compaction is turned off.
    fn waiting_retention(&self, log: &LogName, settings: &LogSettings) -> Option<LogSettings> {
        let waiting = LogSettings::from_numbers(|key| {
            let may_wait = settings.compact
                && RETENTION_LIMITS.contains(&key)
                && settings.number(key).is_none();
            if may_wait { self.kafka_limit(log, key) } else { None }
        });
        waiting.retention_limits()
    }
}

impl LogSummary {
    /// Adds the limits that wait, which only the entry of partition 0 has.
    pub(crate) fn with_waiting_retention(self, catalog: &Catalog) -> LogSummary {
        let waiting_retention = catalog.waiting_retention(&self.name, &self.settings);
        LogSummary { waiting_retention, ..self }
    }
}

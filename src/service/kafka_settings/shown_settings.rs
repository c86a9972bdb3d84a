//! The settings of a topic or a broker, as Kafka's clients are shown them.

use super::cleanup_policy::CleanupPolicy;
use super::settings_table::Kind::{self, Boolean, Int};
use super::settings_table::Rule::{
    self, Evicts, Harmless, Honoured, IfSynced, Only, TimestampAhead, TimestampType, UpToQuorum,
};
use super::settings_table::{CREATE_TIME, TABLE, UNLIMITED, text};
use super::topic_settings::{TopicDefaults, TopicSettings};
use crate::log::SettingKey::{
    self, Compact, CompactMaxLag, CompactMinLag, Compress, MaxRecordBytes, RetainAge, RetainBytes,
    RetainDeletes, SegmentBytes,
};
use crate::log::{Definition, LogConfig, LogEntry, LogSettings, TopicCompression};

/// Kafka's codes for where the value of a setting comes from.
const SET_FOR_TOPIC: i8 = 1;
const SET_FOR_BROKER: i8 = 4;
pub(crate) const DEFAULT: i8 = 5;

/// A setting as clients are shown it.
#[derive(Clone)]
pub(crate) struct Config {
    pub(crate) name: &'static str,
    pub(crate) kind: Kind,
    pub(crate) value: String,
    pub(crate) source: i8,
    pub(crate) is_read_only: bool,
    /// The broker's setting that applies unless the topic has its own.
    pub(crate) fallback: Option<Box<Config>>,
}

impl Config {
    fn fixed(name: &'static str, kind: Kind, value: impl ToString, is_default: bool) -> Config {
        let source = if is_default { DEFAULT } else { SET_FOR_BROKER };
        Config { name, kind, value: value.to_string(), source, is_read_only: true, fallback: None }
    }

    /// A topic's default that comes from no setting of the broker. Tools wouldn't let users set a read-only one.
    fn settable(name: &'static str, kind: Kind, value: impl ToString) -> Config {
        Config { is_read_only: false, ..Config::fixed(name, kind, value, true) }
    }

    /// The topic's setting `name`, which takes its value from this setting of the broker.
    fn inherited_as(self, name: &'static str) -> Config {
        Config { name, is_read_only: false, fallback: Some(Box::new(self.clone())), ..self }
    }
}

impl TopicSettings {
    /// The settings of the topic whose partition 0 this log is. An old topic that doesn't follow its producers mustn't
    /// show the default `producer`.
    pub(crate) fn of_log(&self, log: &LogEntry) -> Vec<Config> {
        let mut configs = self.of_topic(log.settings, &log.definition);
        let is_producer = |config: &&mut Config| {
            config.name == Compress.kafka_name() && config.value == TopicCompression::PRODUCER
        };
        if let Some(config) = configs.iter_mut().find(is_producer)
            && !log.compression().follows_producers
        {
            config.value = text(Compress, 0);
        }
        configs
    }

    /// The settings of a topic. Its own have the text that a client gave, or else one that describes the log's setting.
    pub(crate) fn of_topic(&self, settings: LogSettings, definition: &Definition) -> Vec<Config> {
        let config = |&(name, kind, rule): &(&'static str, Kind, Rule)| {
            let inherited = self.inherited((name, kind, rule), settings, definition.n_replicas);
            // A topic mustn't claim that the server evicts if it doesn't, or the reverse.
            let is_true = |given: &&str| {
                !matches!(rule, Evicts) || given.eq_ignore_ascii_case(&self.evicts.to_string())
            };
            let given = definition.text(name).filter(is_true);
            let given = given.map(|given| self.acceptable(rule, given, definition.n_replicas));
            let Some(value) = given.or_else(|| described(rule, settings, definition)) else {
                return inherited;
            };
            let is_own = definition.defaults().all(|default| default != name);
            let source = if is_own { SET_FOR_TOPIC } else { DEFAULT };
            let fallback = inherited.filter(|_| is_own).and_then(|config| config.fallback);
            Some(Config { name, kind, value, source, is_read_only: false, fallback })
        };
        TABLE.iter().filter_map(config).collect()
    }

    /// The text that a topic has stored, unless this server would reject it. A topic that was moved or restored may ask
    /// for more replicas or syncs than it gets here. It then shows what it gets, so that tools can write that back.
    fn acceptable(&self, rule: Rule, given: &str, n_replicas: Option<u16>) -> String {
        match rule {
            UpToQuorum if self.objection(rule, given).is_some() => {
                self.min_in_sync(n_replicas).to_string()
            }
            IfSynced if self.objection(rule, given).is_some() => UNLIMITED.to_owned(),
            _ => given.to_owned(),
        }
    }

    /// The `min.insync.replicas` that describes a topic with this replication factor. Tools raise an alarm if a
    /// partition has fewer replicas in sync than this.
    fn min_in_sync(&self, n_replicas: Option<u16>) -> usize {
        self.quorum.min(n_replicas.map_or(self.quorum, usize::from))
    }

    /// A setting of a topic that has no value of its own for it. `None` if the setting is ignored, because no value
    /// would describe what the server does.
    fn inherited(
        &self,
        (name, kind, rule): (&'static str, Kind, Rule),
        own: LogSettings,
        n_replicas: Option<u16>,
    ) -> Option<Config> {
        let of_broker = match rule {
            Honoured(key, of_broker) => self.default_of(key, of_broker, kind, own),
            TimestampType => Config::fixed("log.message.timestamp.type", kind, CREATE_TIME, true),
            TimestampAhead => {
                let is_default = self.defaults.max_timestamp_ahead.is_none();
                let name = "log.message.timestamp.after.max.ms";
                Config::fixed(name, kind, self.max_ahead_ms(), is_default)
            }
            Only(value, _) => return Some(Config::settable(name, kind, value)),
            Evicts => return Some(Config::fixed(name, kind, self.evicts, !self.evicts)),
            UpToQuorum => return Some(Config::settable(name, kind, self.min_in_sync(n_replicas))),
            Harmless | IfSynced => return None,
        };
        Some(of_broker.inherited_as(name))
    }

    /// The settings of a broker. They are flags of the server, so all are read-only.
    pub(crate) fn of_broker(&self) -> Vec<Config> {
        let of_logs = self.of_topic(LogSettings::default(), &Definition::default());
        let mut configs = Vec::from_iter(of_logs.into_iter().filter_map(|it| Some(*it.fallback?)));
        let TopicDefaults { n_partitions, auto_create, .. } = self.defaults;
        configs.extend([
            Config::fixed("num.partitions", Int, n_partitions, n_partitions == 1),
            Config::fixed("auto.create.topics.enable", Boolean, auto_create, auto_create),
            Config::fixed("delete.topic.enable", Boolean, true, true),
            Config::fixed("default.replication.factor", Int, self.n_voters, true),
            Config::fixed("min.insync.replicas", Int, self.quorum, true),
        ]);
        configs
    }

    /// The default for the setting `key`, which applies to a log with the settings `own` unless that log sets it.
    fn default_of(
        &self,
        key: SettingKey,
        name: &'static str,
        kind: Kind,
        own: LogSettings,
    ) -> Config {
        let LogConfig { segment_bytes, max_record_bytes, .. } = LogConfig::default();
        let flags = self.defaults.settings;
        let max_lag = flags.max_lag(own.retain_deletes.or(flags.retain_deletes));
        let max_lag_ms = LogSettings::age_to_ms(max_lag);
        let built_in = match key {
            RetainAge | RetainBytes | RetainDeletes => u64::MAX,
            SegmentBytes => segment_bytes,
            MaxRecordBytes => max_record_bytes,
            Compact | Compress | CompactMinLag => 0,
            CompactMaxLag => max_lag_ms,
        };
        let applies = !own.compact || !matches!(key, RetainAge | RetainBytes);
        let value = flags.number(key).filter(|_| applies).unwrap_or(built_in);
        match (key, value) {
            (Compress, 0) => Config::fixed(name, kind, TopicCompression::PRODUCER, true),
            _ => Config::fixed(name, kind, text(key, value), value == built_in),
        }
    }
}

/// The text for a setting that the log has, but for which no client gave one.
fn described(rule: Rule, settings: LogSettings, definition: &Definition) -> Option<String> {
    let Honoured(key, _) = rule else { return None };
    match (key, settings.number(key)?) {
        (Compact, _) => Some(CleanupPolicy::of(&settings).text().to_owned()),
        // This age only records the policy `compact,delete`. The client that gave the policy didn't give an age.
        (RetainAge, LogSettings::DELETE_WITHOUT_LIMIT_MS)
            if definition.text(Compact.kafka_name()).is_some() =>
        {
            None
        }
        (_, number) => Some(text(key, number)),
    }
}

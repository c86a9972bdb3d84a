//! The table of Kafka's topic settings. It says which are honoured, which are accepted and ignored, and which values
//! are rejected.

use std::time::Duration;

use super::cleanup_policy::CleanupPolicy;
use super::nodes::Nodes;
use crate::log::SettingKey::{
    Compact, CompactMaxLag, CompactMinLag, Compress, MaxRecordBytes, RetainAge, RetainBytes,
    RetainDeletes, SegmentBytes,
};
use crate::log::{LogConfig, LogSettings, SettingKey, SettingsChange};
use crate::server::config::DEFAULT_TIMESTAMP_AHEAD;
use crate::server::kafka::broker::TopicDefaults;
use crate::server::kafka::call::Call;
use crate::server::kafka::protocol::error_code::{self as code, Failure};
use crate::server::kafka::protocol::reader::repeated;
use crate::server::kafka::protocol::request::ConfigChange;

/// How the server treats a setting. Only honoured settings are stored.
#[derive(Clone, Copy)]
enum Rule {
    /// Stored as this setting of the log. The text is the name of the broker's default for it.
    Honoured(SettingKey, &'static str),
    /// Any value is accepted and ignored, since no value would change what clients can rely on.
    Harmless,
    /// Only the listed values are accepted, because they describe what the server does anyway. The first is shown to
    /// clients. Other values are rejected with the given reason.
    Only(&'static [&'static str], &'static str),
    /// For `min.insync.replicas`: any number up to the size of the quorum is accepted.
    UpToQuorum,
    /// For a limit on unsynced records: if the server syncs every append, any value is accepted. Otherwise only "no
    /// limit" is.
    IfSynced,
    /// For the limit on timestamps in the future: only the server's own `--max-timestamp-ahead` is accepted.
    TimestampAhead,
}

use Rule::{Harmless, Honoured, IfSynced, Only, TimestampAhead, UpToQuorum};

/// The type of a value, with its code in DescribeConfigs.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Boolean = 1,
    Text = 2,
    Int = 3,
    Long = 5,
    Double = 6,
    List = 7,
}

use Kind::{Boolean, Double, Int, List, Long, Text};

/// Kafka's value for "no limit".
const UNLIMITED: &str = "9223372036854775807";

const NO_TIMESTAMP_LIMIT: Rule = Only(&[UNLIMITED], "old timestamps are always accepted");

const TABLE: &[(&str, Kind, Rule)] = &[
    ("retention.ms", Long, Honoured(RetainAge, "log.retention.ms")),
    ("retention.bytes", Long, Honoured(RetainBytes, "log.retention.bytes")),
    ("segment.bytes", Long, Honoured(SegmentBytes, "log.segment.bytes")),
    ("max.message.bytes", Int, Honoured(MaxRecordBytes, "message.max.bytes")),
    ("cleanup.policy", List, Honoured(Compact, "log.cleanup.policy")),
    ("compression.type", Text, Honoured(Compress, "compression.type")),
    ("min.compaction.lag.ms", Long, Honoured(CompactMinLag, "log.cleaner.min.compaction.lag.ms")),
    ("max.compaction.lag.ms", Long, Honoured(CompactMaxLag, "log.cleaner.max.compaction.lag.ms")),
    ("delete.retention.ms", Long, Honoured(RetainDeletes, "log.cleaner.delete.retention.ms")),
    ("message.timestamp.type", Text, Only(&["CreateTime"], "clients see the producer's timestamp")),
    ("message.timestamp.before.max.ms", Long, NO_TIMESTAMP_LIMIT),
    ("message.timestamp.difference.max.ms", Long, NO_TIMESTAMP_LIMIT),
    ("message.timestamp.after.max.ms", Long, TimestampAhead),
    (
        "unclean.leader.election.enable",
        Boolean,
        Only(&["false"], "a leader has all committed records"),
    ),
    ("remote.storage.enable", Boolean, Only(&["false"], "proglog has no tiered storage")),
    ("min.insync.replicas", Int, UpToQuorum),
    ("flush.messages", Long, IfSynced),
    ("flush.ms", Long, IfSynced),
    ("segment.ms", Long, Harmless),
    ("segment.jitter.ms", Long, Harmless),
    ("segment.index.bytes", Int, Harmless),
    ("index.interval.bytes", Int, Harmless),
    ("preallocate", Boolean, Harmless),
    ("file.delete.delay.ms", Long, Harmless),
    ("min.cleanable.dirty.ratio", Double, Harmless),
    ("compression.gzip.level", Int, Harmless),
    ("compression.lz4.level", Int, Harmless),
    ("compression.zstd.level", Int, Harmless),
    ("local.retention.ms", Long, Harmless),
    ("local.retention.bytes", Long, Harmless),
    ("remote.log.copy.disable", Boolean, Harmless),
    ("remote.log.delete.on.disable", Boolean, Harmless),
    ("message.format.version", Text, Harmless),
    ("message.downconversion.enable", Boolean, Harmless),
    ("leader.replication.throttled.replicas", List, Harmless),
    ("follower.replication.throttled.replicas", List, Harmless),
];

/// The operations of IncrementalAlterConfigs. The last two are for lists.
const SET: i8 = 0;
const DELETE: i8 = 1;
const APPEND: i8 = 2;
const SUBTRACT: i8 = 3;

/// Kafka's codes for where the value of a setting comes from.
const SET_FOR_TOPIC: i8 = 1;
const SET_FOR_BROKER: i8 = 4;
pub(super) const DEFAULT: i8 = 5;

impl Kind {
    /// Describes what a value of this type looks like if `value` isn't one. Returns `None` if `value` is valid.
    fn expected_instead_of(self, value: &str) -> Option<&'static str> {
        match self {
            Boolean if value.to_ascii_lowercase().parse::<bool>().is_err() => Some("true or false"),
            Int | Long if value.parse::<i64>().is_err() => Some("a whole number"),
            Double if value.parse::<f64>().is_err() => Some("a number"),
            _ => None,
        }
    }
}

/// A setting as clients are shown it.
#[derive(Clone)]
pub(super) struct Config {
    pub(super) name: &'static str,
    pub(super) kind: Kind,
    pub(super) value: String,
    pub(super) source: i8,
    pub(super) is_read_only: bool,
    /// The broker's setting that applies unless the topic has its own.
    pub(super) fallback: Option<Box<Config>>,
}

impl Config {
    fn fixed(name: &'static str, kind: Kind, value: impl ToString, is_default: bool) -> Config {
        let source = if is_default { DEFAULT } else { SET_FOR_BROKER };
        Config { name, kind, value: value.to_string(), source, is_read_only: true, fallback: None }
    }
}

/// Applies the table. It holds the facts about this server on which the rules depend.
pub(super) struct TopicSettings {
    defaults: TopicDefaults,
    n_voters: usize,
    quorum: usize,
    max_timestamp_ahead: Duration,
}

impl TopicSettings {
    pub(super) fn of(call: &Call<'_>, nodes: &Nodes) -> TopicSettings {
        TopicSettings {
            defaults: call.broker.topics,
            n_voters: nodes.voters.len(),
            quorum: nodes.quorum(),
            max_timestamp_ahead: call.broker.config.max_timestamp_ahead,
        }
    }

    /// Converts the settings in a request to a change of a log's settings. For an incremental request, `own` has the
    /// topic's current settings. For any other request it is `None`, and every setting to which the request gives no
    /// value is reset.
    pub(super) fn change_for(
        &self,
        configs: &[ConfigChange],
        own: Option<LogSettings>,
    ) -> Result<SettingsChange, Failure> {
        let is_incremental = own.is_some();
        let own = own.unwrap_or_default();
        let mut policy = CleanupPolicy::of(&own);
        if let Some(name) = repeated(configs.iter().map(|config| &config.name)).first() {
            return Err(code::INVALID_REQUEST.because(format!("the request names {name} twice")));
        }
        let unset = SettingsChange::to(LogSettings::default());
        let mut change = if is_incremental { SettingsChange::default() } else { unset };
        for config in configs.iter().filter(|config| is_incremental || config.value.is_some()) {
            let added = match &*config.name {
                "cleanup.policy" => {
                    change[Compact] = Some(None);
                    changed_policy(policy, config).map(|new| policy = new).map_err(str::to_owned)
                }
                _ => self.add(config, &mut change),
            };
            added.map_err(|reason| {
                let value = config.value.as_deref().map(|value| format!("={value}"));
                let setting = format!("{}{}", config.name, value.unwrap_or_default());
                code::INVALID_CONFIG.because(format!("{setting} isn't supported: {reason}"))
            })?;
        }
        policy.apply(own, &mut change);
        Ok(change)
    }

    /// Checks one setting, and adds it to `change` if it is honoured. The error says why the setting is rejected.
    fn add(&self, config: &ConfigChange, change: &mut SettingsChange) -> Result<(), String> {
        let found = TABLE.iter().find(|(name, ..)| *name == config.name);
        let &(_, kind, rule) = found.ok_or("Kafka's topics have no such setting")?;
        let value = match (config.operation, config.value.as_deref().map(str::trim)) {
            (DELETE, _) => None,
            (SET, Some(value)) => Some(value),
            (APPEND, Some(value)) if kind == List => Some(value),
            (SUBTRACT, Some(_)) if kind == List => None,
            (SET, None) => return Err("it needs a value".to_owned()),
            _ => return Err("it can only be set or deleted".to_owned()),
        };
        if let Some(expected) = value.and_then(|value| kind.expected_instead_of(value)) {
            return Err(format!("use {expected}"));
        }
        if let Honoured(key, _) = rule {
            change[key] = Some(value.map(|value| number(key, value)).transpose()?.flatten());
            change.settings().validate().map_err(|error| error.to_string())?;
        }
        value.and_then(|value| self.objection(rule, value)).map_or(Ok(()), Err)
    }

    /// Returns the reason to reject a value, if the server wouldn't do what that value asks for.
    fn objection(&self, rule: Rule, value: &str) -> Option<String> {
        match rule {
            Only(values, reason) if !values.iter().any(|it| it.eq_ignore_ascii_case(value)) => {
                Some(format!("{reason}; use {}", values[0]))
            }
            UpToQuorum if !value.parse().is_ok_and(|count: usize| count <= self.quorum) => {
                Some(format!("an append always waits for a quorum, so use at most {}", self.quorum))
            }
            IfSynced if !self.defaults.syncs_appends && value != UNLIMITED => {
                Some("this needs a server with --fsync always".to_owned())
            }
            TimestampAhead if value != self.max_ahead_ms() => {
                Some(format!("--max-timestamp-ahead is {} ms for all topics", self.max_ahead_ms()))
            }
            _ => None,
        }
    }

    fn max_ahead_ms(&self) -> String {
        i64::try_from(self.max_timestamp_ahead.as_millis()).unwrap_or(i64::MAX).to_string()
    }

    /// The settings of a topic. Ignored settings are left out, because no value would describe what the server does.
    pub(super) fn of_topic(&self, own: LogSettings) -> Vec<Config> {
        let config = |&(name, kind, rule): &(&'static str, Kind, Rule)| match rule {
            Honoured(key, of_broker) => {
                let fallback = self.default_of(key, of_broker, kind, own);
                let own = match key {
                    Compact => own.compact.then(|| CleanupPolicy::of(&own).text().to_owned()),
                    _ => own.number(key).map(|number| text(key, number)),
                };
                Some(Config {
                    name,
                    kind,
                    source: if own.is_some() { SET_FOR_TOPIC } else { fallback.source },
                    value: own.unwrap_or_else(|| fallback.value.clone()),
                    is_read_only: false,
                    fallback: Some(Box::new(fallback)),
                })
            }
            Only(values, _) => Some(Config::fixed(name, kind, values[0], true)),
            UpToQuorum => Some(Config::fixed(name, kind, self.quorum, true)),
            TimestampAhead => {
                let is_default = self.max_timestamp_ahead == DEFAULT_TIMESTAMP_AHEAD;
                Some(Config::fixed(name, kind, self.max_ahead_ms(), is_default))
            }
            Harmless | IfSynced => None,
        };
        TABLE.iter().filter_map(config).collect()
    }

    /// The settings of a broker. They are flags of the server, so all are read-only.
    pub(super) fn of_broker(&self) -> Vec<Config> {
        let of_logs = self.of_topic(LogSettings::default());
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
        Config::fixed(name, kind, text(key, value), value == built_in)
    }
}

fn changed_policy(
    old: CleanupPolicy,
    config: &ConfigChange,
) -> Result<CleanupPolicy, &'static str> {
    let named = || CleanupPolicy::parse(config.value.as_deref().ok_or("it needs a value")?);
    match config.operation {
        SET => named(),
        DELETE => Ok(CleanupPolicy::of(&LogSettings::default())),
        APPEND => Ok(old.with(named()?)),
        SUBTRACT => old.without(named()?),
        _ => Err("the operation is unknown"),
    }
}

/// Converts a value of the setting `key` to the number that is stored. `None` means that the server's flag applies.
fn number(key: SettingKey, value: &str) -> Result<Option<u64>, &'static str> {
    match (key, value) {
        (Compress, "producer") => Ok(None),
        (Compress, "uncompressed") => Ok(Some(0)),
        (Compress, "gzip" | "snappy" | "lz4" | "zstd") => Ok(Some(1)),
        (Compress, _) => Err("use producer, uncompressed, gzip, snappy, lz4 or zstd"),
        (RetainAge | RetainBytes, "-1")
        | (CompactMinLag | CompactMaxLag | RetainDeletes, UNLIMITED) => Ok(Some(u64::MAX)),
        _ => value.parse().map(Some).map_err(|_| "use a positive number"),
    }
}

fn text(key: SettingKey, number: u64) -> String {
    match (key, number) {
        (Compact, _) => "delete".to_owned(),
        (Compress, 0) => "uncompressed".to_owned(),
        (Compress, _) => "zstd".to_owned(),
        (CompactMinLag | CompactMaxLag | RetainDeletes, _) => {
            i64::try_from(number).unwrap_or(i64::MAX).to_string()
        }
        (RetainAge | RetainBytes | SegmentBytes | MaxRecordBytes, _) => {
            i64::try_from(number).unwrap_or(-1).to_string()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_manual_has_each_setting_in_the_row_of_its_rule() {
        let manual = include_str!("../../../../docs/kafka.md");
        let section = manual.split("\n## ").find(|it| it.starts_with("Topic settings"));
        let rows = section.expect("the section").lines().filter(|line| line.starts_with("| `"));
        let mut listed = Vec::new();
        for row in rows {
            let (names, outcome) = row[2..].split_once(" | ").expect("two cells");
            listed.extend(names.split(", ").map(|name| (name.trim_matches('`'), outcome)));
        }
        assert_eq!(listed.len(), TABLE.len());
        for ((listed, outcome), (name, _, rule)) in listed.into_iter().zip(TABLE) {
            let wanted = match rule {
                Honoured(..) => "honoured".to_owned(),
                Harmless => "accepted and ignored".to_owned(),
                Only(values, reason) => format!("only `{}`: {reason}", values.join("` or `")),
                UpToQuorum | IfSynced | TimestampAhead => "only ".to_owned(),
            };
            assert_eq!(listed, *name);
            assert!(outcome.starts_with(&wanted), "{name}: {wanted}");
        }
    }
}

//! Checks the settings in a request, and turns them into a change of a topic's logs and of its definition.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::cleanup_policy::CleanupPolicy;
use super::settings_table::Kind::{self, Boolean, Int};
use super::settings_table::Rule::{
    self, Evicts, Harmless, Honoured, IfSynced, Only, TimestampAhead, TimestampType, UpToQuorum,
};
use super::settings_table::{CREATE_TIME, TABLE, UNLIMITED, number, text};
use crate::log::SettingKey::{
    self, Compact, CompactMaxLag, CompactMinLag, Compress, MaxRecordBytes, RetainAge, RetainBytes,
    RetainDeletes, SegmentBytes,
};
use crate::log::{
    Definition, DefinitionChange, LogConfig, LogEntry, LogName, LogSettings,
    MAX_RECORD_BYTES_LIMIT, SettingsChange, TimeRules, TopicCompression,
};
use crate::wire::kafka::error_code::{self as code, Failure};
use crate::wire::kafka::reader::repeated;
use crate::wire::kafka::request::ConfigChange;

/// The longest value that a topic keeps. Only the lists of throttled replicas come near it.
const MAX_TEXT_BYTES: usize = 4096;

/// The operations of IncrementalAlterConfigs. The last two are for lists.
pub(crate) const SET: i8 = 0;
const DELETE: i8 = 1;
const APPEND: i8 = 2;
const SUBTRACT: i8 = 3;

/// What the server's flags say about topics.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct TopicDefaults {
    pub(crate) n_partitions: i32,
    /// Whether a topic is created when a client that may produce asks for it.
    pub(crate) auto_create: bool,
    /// Whether consumers may get compressed batches.
    pub(crate) compresses_fetches: bool,
    /// The settings from the server's flags.
    pub(crate) settings: LogSettings,
    /// Whether each append is synced before it is acknowledged.
    pub(crate) syncs_appends: bool,
    /// Whether a topic may ask for more syncs and replicas than it gets, so that tests can use production's settings.
    pub(crate) ignores_durability: bool,
    /// The value of `--max-timestamp-ahead`, if the flag was given.
    pub(crate) max_timestamp_ahead: Option<Duration>,
}

/// Applies the table of settings. It holds the facts about this server on which the rules depend.
pub(crate) struct TopicSettings {
    pub(crate) defaults: TopicDefaults,
    pub(crate) n_voters: usize,
    pub(crate) quorum: usize,
    pub(crate) max_timestamp_ahead: Duration,
    pub(crate) max_record_bytes: u64,
    pub(crate) evicts: bool,
    pub(crate) is_standalone: bool,
}

/// What the settings in a request do to a topic.
#[derive(Clone, Default)]
pub(crate) struct Accepted {
    pub(crate) settings: SettingsChange,
    pub(crate) definition: DefinitionChange,
    /// The `max.message.bytes` that was asked for, if it is above the server's limit.
    excessive_bytes: Option<u64>,
}

impl Accepted {
    /// The change that unsets every setting.
    fn reset() -> Accepted {
        let settings = SettingsChange::to(LogSettings::default());
        let mut reset = Accepted { settings, ..Accepted::default() };
        reset.definition.texts.extend(TABLE.iter().map(|(name, ..)| ((*name).to_owned(), None)));
        reset
    }

    /// Logs that the topic has got a lower limit than its client is shown, if it has.
    pub(crate) fn warn_if_capped(&self, topic: &LogName) {
        if let Some((asked, limit)) =
            self.excessive_bytes.zip(self.settings[MaxRecordBytes].flatten())
        {
            tracing::warn!(
                topic = topic.as_str(),
                "max.message.bytes={asked} is capped at {limit}, the server's --max-record-bytes; \
                 for longer records, raise that flag and then give the setting again"
            );
        }
    }
}

impl TopicSettings {
    /// Checks the settings in a request. For an incremental request, `own` is the log of the topic's first partition.
    /// For any other request it is `None`, and every setting to which the request gives no value is reset.
    pub(crate) fn accept(
        &self,
        configs: &[ConfigChange],
        own: Option<&LogEntry>,
    ) -> Result<Accepted, Failure> {
        if let Some(name) = repeated(configs.iter().map(|config| &config.name)).first() {
            return Err(code::INVALID_REQUEST.because(format!("the request names {name} twice")));
        }
        let is_incremental = own.is_some();
        let unset = LogEntry::default();
        let own = own.unwrap_or(&unset);
        let mut policy = CleanupPolicy::of(&own.settings);
        let mut accepted = if is_incremental { Accepted::default() } else { Accepted::reset() };
        for config in configs.iter().filter(|config| is_incremental || config.value.is_some()) {
            self.add(config, own, &mut policy, &mut accepted).map_err(|reason| {
                let value = config.value.as_deref().map(|value| format!("={value}"));
                let setting = format!("{}{}", config.name, value.unwrap_or_default());
                code::INVALID_CONFIG.because(format!("{setting} isn't supported: {reason}"))
            })?;
        }
        let server = self.is_standalone.then_some(self.defaults.settings);
        policy.apply(own, server, &mut accepted.settings, &mut accepted.definition);
        Ok(accepted)
    }

    /// Checks one setting, and adds it to `accepted`. The error says why the setting is rejected.
    pub(crate) fn add(
        &self,
        config: &ConfigChange,
        own: &LogEntry,
        policy: &mut CleanupPolicy,
        accepted: &mut Accepted,
    ) -> Result<(), String> {
        let found = TABLE.iter().find(|(name, ..)| *name == config.name);
        let &(name, kind, rule) = found.ok_or("Kafka's topics have no such setting")?;
        let without_text = if matches!(rule, Honoured(Compact, _)) { policy.text() } else { "" };
        let value = new_value(config, kind, own.definition.text(name).unwrap_or(without_text))?;

        match rule {
            Honoured(Compact, _) => {
                *policy = CleanupPolicy::parse(value.as_deref().unwrap_or("delete"))?;
                accepted.settings[Compact] = Some(None);
            }
            Honoured(key, _) => self.set(key, value.as_deref(), accepted)?,
            _ => {}
        }

        if let Some(value) = &value {
            self.objection(rule, value).map_or(Ok(()), Err)?;
            accepted.definition.is_required |= self.needs_text(rule, value);
        }
        if value.as_ref().is_some_and(|value| value.len() > MAX_TEXT_BYTES) {
            return Err(format!("a value may have at most {MAX_TEXT_BYTES} bytes"));
        }

        accepted.definition.texts.insert(name.to_owned(), value);
        Ok(())
    }

    /// Changes a setting of the topic's logs. A limit on records is capped at the server's, so that a topic which is
    /// copied from Kafka isn't rejected for a size that it may never need.
    fn set(
        &self,
        key: SettingKey,
        value: Option<&str>,
        accepted: &mut Accepted,
    ) -> Result<(), String> {
        let mut number = value.map(|value| number(key, value)).transpose()?.flatten();
        if key == MaxRecordBytes && number > Some(self.max_record_bytes) {
            accepted.excessive_bytes = number.replace(self.max_record_bytes);
        }
        accepted.settings[key] = Some(number);
        accepted.settings.settings().validate().map_err(|error| error.to_string())
    }

    /// Returns the reason to reject a value, if the server wouldn't do what that value asks for.
    fn objection(&self, rule: Rule, value: &str) -> Option<String> {
        let is = |other: &str| value.eq_ignore_ascii_case(other);
        match rule {
            Only(only, reason) if !is(only) => Some(format!("{reason}; use {only}")),
            IfSynced if self.defaults.ignores_durability => None,
            UpToQuorum if self.defaults.ignores_durability && value.parse::<u32>().is_ok() => None,
            UpToQuorum if !value.parse().is_ok_and(|count: usize| count <= self.quorum) => {
                Some(format!("an append always waits for a quorum, so use at most {}", self.quorum))
            }
            IfSynced if !self.defaults.syncs_appends && value != UNLIMITED => {
                Some("this needs a server with --fsync always".to_owned())
            }
            TimestampType if !is(CREATE_TIME) && !is(TimeRules::APPEND_TIME) => {
                Some(format!("use {CREATE_TIME} or {}", TimeRules::APPEND_TIME))
            }
            TimestampAhead if value.parse::<u64>().is_err() => Some("use 0 or more".to_owned()),
            _ => None,
        }
    }

    /// Whether the server does what a value asks for only if the topic keeps its text.
    fn needs_text(&self, rule: Rule, value: &str) -> bool {
        match rule {
            TimestampType => !value.eq_ignore_ascii_case(CREATE_TIME),
            TimestampAhead => value != self.max_ahead_ms(),
            _ => false,
        }
    }

    pub(crate) fn max_ahead_ms(&self) -> String {
        i64::try_from(self.max_timestamp_ahead.as_millis()).unwrap_or(i64::MAX).to_string()
    }
}

/// The value of a setting after a change, or `None` if it is deleted. `old` is its value before.
fn new_value(config: &ConfigChange, kind: Kind, old: &str) -> Result<Option<String>, String> {
    let value = match (config.operation, config.value.as_deref().map(str::trim)) {
        (DELETE, _) => return Ok(None),
        (SET, Some(value)) => value.to_owned(),
        (APPEND, Some(value)) if kind == Kind::List => {
            Vec::from_iter(items(old).chain(items_without(value, old))).join(",")
        }
        (SUBTRACT, Some(value)) if kind == Kind::List => items_without(old, value).join(","),
        (SET, None) => return Err("it needs a value".to_owned()),
        _ => return Err("it can only be set or deleted".to_owned()),
    };
    match kind.expected_instead_of(&value) {
        Some(expected) => Err(format!("use {expected}")),
        None => Ok(Some(value)),
    }
}

fn items(list: &str) -> impl Iterator<Item = &str> {
    list.split(',').map(str::trim).filter(|item| !item.is_empty())
}

/// The items of `list` that aren't in `other`.
fn items_without<'a>(list: &'a str, other: &str) -> Vec<&'a str> {
    let other = BTreeSet::from_iter(items(other).map(str::to_ascii_lowercase));
    items(list).filter(|item| !other.contains(&item.to_ascii_lowercase())).collect()
}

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

/// The settings of a topic or a broker, as Kafka's clients are shown them.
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

/// What a topic's settings in Kafka become in its copy.
pub(crate) struct CopiedSettings {
    pub(crate) settings: LogSettings,
    pub(crate) definition: Definition,
    /// The settings that a server would reject, each with the reason. They are left out.
    pub(crate) rejected: Vec<(String, String)>,
}

impl CopiedSettings {
    /// Translates the values of settings. Those that `is_default` names are marked as the old broker's defaults.
    pub(crate) fn of(
        values: &BTreeMap<&str, String>,
        is_default: impl Fn(&str) -> bool,
    ) -> CopiedSettings {
        let table = TopicSettings::of_any_server();
        let unset = LogEntry::default();
        let mut policy = CleanupPolicy::of(&unset.settings);
        let mut accepted = Accepted::default();
        let mut rejected = Vec::new();
        for (name, value) in values {
            let mut next = accepted.clone();
            match table.add(&setting(name, value), &unset, &mut policy, &mut next) {
                Ok(()) => accepted = next,
                Err(reason) => rejected.push(((*name).to_owned(), reason)),
            }
        }
        policy.apply(&unset, None, &mut accepted.settings, &mut accepted.definition);
        list_defaults(&mut accepted.definition, is_default);
        let definition = Definition::default().changed(&accepted.definition);
        CopiedSettings { settings: accepted.settings.settings(), definition, rejected }
    }

    /// Whether a server accepts this setting without acting on it.
    pub(crate) fn is_ignored(name: &str) -> bool {
        TABLE.iter().any(|(known, _, rule)| *known == name && matches!(rule, Rule::Harmless))
    }
}

/// The settings of a topic that `backup` copies from Kafka. They pass through the same table as those of a request, and
/// include defaults of the old broker, which stay in force without being the topic's own.
impl TopicSettings {
    /// The table for a server whose flags and nodes aren't known yet. It rejects only what every server would.
    pub(crate) fn of_any_server() -> TopicSettings {
        let defaults = TopicDefaults { n_partitions: 1, syncs_appends: true, ..Default::default() };
        TopicSettings {
            defaults,
            n_voters: usize::MAX,
            quorum: usize::MAX,
            max_timestamp_ahead: Duration::MAX,
            max_record_bytes: MAX_RECORD_BYTES_LIMIT,
            evicts: false,
            is_standalone: false,
        }
    }

    /// Checks the settings of AlterConfigs, which replace all of a topic's own. The defaults that the topic has brought
    /// along stay unless the request names them, because a tool that sends back what it has read doesn't know of them.
    pub(crate) fn accept_over_defaults(
        &self,
        configs: &[ConfigChange],
        old: &Definition,
    ) -> Result<Accepted, Failure> {
        let is_named = |name: &str| configs.iter().any(|config| config.name == name);
        let kept = Vec::from_iter(old.defaults().filter(|name| !is_named(name)));
        let defaults = kept.iter().filter_map(|name| Some(setting(name, old.text(name)?)));
        let all = Vec::from_iter(configs.iter().cloned().chain(defaults));
        let mut accepted = self.accept(&all, None)?;
        list_defaults(&mut accepted.definition, |name| kept.contains(&name));
        Ok(accepted)
    }
}

fn setting(name: &str, value: &str) -> ConfigChange {
    ConfigChange { name: name.to_owned(), operation: SET, value: Some(value.to_owned()) }
}

/// Adds the list of the texts that are defaults, if there are any.
fn list_defaults(change: &mut DefinitionChange, is_default: impl Fn(&str) -> bool) {
    let names = change.texts.keys().map(String::as_str).filter(|name| is_default(name));
    let list = Vec::from_iter(names).join(",");
    if !list.is_empty() {
        change.texts.insert(Definition::DEFAULTS.to_owned(), Some(list));
    }
}

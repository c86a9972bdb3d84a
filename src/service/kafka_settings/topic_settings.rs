//! Checks the settings in a request, and turns them into a change of a topic's logs and of its definition.

use std::collections::BTreeSet;
use std::time::Duration;

use super::cleanup_policy::CleanupPolicy;
use super::settings_table::Rule::{
    self, Honoured, IfSynced, Only, TimestampAhead, TimestampType, UpToQuorum,
};
use super::settings_table::{CREATE_TIME, Kind, TABLE, UNLIMITED, number};
use crate::log::SettingKey::{self, Compact, MaxRecordBytes};
use crate::log::{DefinitionChange, LogEntry, LogName, LogSettings, SettingsChange, TimeRules};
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
#[derive(Clone, Copy, Debug)]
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
    pub(super) fn objection(&self, rule: Rule, value: &str) -> Option<String> {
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

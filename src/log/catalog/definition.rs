//! A topic's definition: its replication factor and the text of its settings, as Kafka's clients have given them, and
//! the codec with which they compress.
//!
//! The log of partition 0 holds the definition for the whole topic, so it takes the same space for any number of
//! partitions. Most texts are only read back, because [`LogSettings`] has what the server acts on. The exceptions are
//! the two settings of [`TimeRules`] and the codec in `compression.type`, which are stored nowhere else.
//!
//! A topic that was copied from Kafka also has texts for the defaults of its old broker, so that these stay in force.
//! One more text, [`Definition::DEFAULTS`], lists them, so that clients aren't shown them as the topic's own.
//!
//! Invariant: no text contradicts the log's settings. A change of the settings removes the texts that it outdates.

use std::collections::BTreeMap;
use std::time::Duration;

use rpds::RedBlackTreeMapSync;

use super::settings::{LogSettings, SettingKey, SettingsChange};
use crate::log::format::batch_codec::BatchCodec;

/// An upper bound on the encoding of a definition without its texts, and of each text without its name and value.
const OVERHEAD_BYTES: u64 = 12;

pub(super) const RETENTION_LIMITS: [SettingKey; 2] =
    [SettingKey::RetainAge, SettingKey::RetainBytes];

/// What Kafka's clients have said about a topic. Cheap to clone.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Definition {
    /// The number of replicas that Kafka's clients are shown, at least 1. Every node has all records anyway.
    pub(crate) n_replicas: Option<u16>,
    /// The value of each setting, by Kafka's name for it.
    texts: RedBlackTreeMapSync<String, String>,
    /// The codec that the topic's producers use. It is no setting, so it has no text.
    pub(crate) producer_codec: Option<BatchCodec>,
}

/// A change of a [`Definition`]. The default changes nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct DefinitionChange {
    /// `None` keeps the number.
    pub(crate) n_replicas: Option<u16>,
    /// The new value of each setting that changes. `None` removes the text.
    pub(crate) texts: BTreeMap<String, Option<String>>,
    /// `None` keeps the codec.
    pub(crate) producer_codec: Option<BatchCodec>,
    /// Whether the request wouldn't do what it says without its definition. A leader of version 0.1.9 then rejects it,
    /// and otherwise leaves the definition out, as long as it hasn't heard from every member.
    pub(crate) is_required: bool,
}

/// What a topic does with the timestamps of records that are appended. The default accepts them as they are.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct TimeRules {
    /// Whether every record gets the time of its append.
    pub(crate) is_append_time: bool,
    /// The topic's own limit on how far in the future a timestamp may be.
    pub(crate) max_ahead: Option<Duration>,
}

impl TimeRules {
    pub(crate) const TYPE_SETTING: &str = "message.timestamp.type";
    pub(crate) const APPEND_TIME: &str = "LogAppendTime";
    pub(crate) const AHEAD_SETTING: &str = "message.timestamp.after.max.ms";
}

impl DefinitionChange {
    /// Whether the change sets nothing but retention limits.
    pub(super) fn sets_only_retention(&self) -> bool {
        let is_limit = |name: &str| RETENTION_LIMITS.iter().any(|key| key.kafka_name() == name);
        self.n_replicas.is_none()
            && self.producer_codec.is_none()
            && self.texts.iter().all(|(name, value)| value.is_none() || is_limit(name))
    }
}

impl SettingKey {
    /// The name of the topic setting that Kafka has for this one.
    pub(crate) const fn kafka_name(self) -> &'static str {
        match self {
            SettingKey::RetainAge => "retention.ms",
            SettingKey::RetainBytes => "retention.bytes",
            SettingKey::SegmentBytes => "segment.bytes",
            SettingKey::MaxRecordBytes => "max.message.bytes",
            SettingKey::Compact => "cleanup.policy",
            SettingKey::Compress => "compression.type",
            SettingKey::CompactMinLag => "min.compaction.lag.ms",
            SettingKey::CompactMaxLag => "max.compaction.lag.ms",
            SettingKey::RetainDeletes => "delete.retention.ms",
        }
    }
}

impl LogSettings {
    /// Whether Kafka's `cleanup.policy` includes `delete`: the log isn't compacted, or has a retention limit.
    pub(crate) fn has_delete_policy(&self) -> bool {
        let is_limit = |key| self.number(key).is_some_and(|number| number != u64::MAX);
        !self.compact || is_limit(SettingKey::RetainAge) || is_limit(SettingKey::RetainBytes)
    }
}

impl Definition {
    pub(crate) fn new(
        n_replicas: Option<u16>,
        texts: impl IntoIterator<Item = (String, String)>,
    ) -> Definition {
        Definition { n_replicas, texts: texts.into_iter().collect(), producer_codec: None }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.n_replicas.is_none() && self.texts.is_empty() && self.producer_codec.is_none()
    }

    pub(crate) fn text(&self, name: &str) -> Option<&str> {
        self.texts.get(name).map(String::as_str)
    }

    /// The names and values of the settings, sorted by name.
    pub(crate) fn texts(&self) -> impl Iterator<Item = (&str, &str)> {
        self.texts.iter().map(|(name, value)| (&**name, &**value))
    }

    pub(crate) fn time_rules(&self) -> TimeRules {
        let max_ahead_ms = self.text(TimeRules::AHEAD_SETTING).and_then(|text| text.parse().ok());
        let kind = self.text(TimeRules::TYPE_SETTING).unwrap_or_default();
        TimeRules {
            is_append_time: kind.eq_ignore_ascii_case(TimeRules::APPEND_TIME),
            max_ahead: max_ahead_ms.map(Duration::from_millis),
        }
    }

    /// The codec that `compression.type` names, or else the one that the producers use. It doesn't apply if the log's
    /// settings turn compression off.
    pub(crate) fn codec(&self) -> Option<BatchCodec> {
        let named = self.text(SettingKey::Compress.kafka_name()).and_then(BatchCodec::with_name);
        named.or(self.producer_codec)
    }

    /// This definition after a change. A default that the change names stops being one, unless the change lists it.
    pub(crate) fn changed(&self, change: &DefinitionChange) -> Definition {
        let mut texts = self.without_defaults(|name| change.texts.contains_key(name)).texts;
        for (name, value) in &change.texts {
            match value {
                Some(value) => texts.insert_mut(name.clone(), value.clone()),
                None => drop(texts.remove_mut(name)),
            }
        }
        let producer_codec = change.producer_codec.or(self.producer_codec);
        Definition { n_replicas: change.n_replicas.or(self.n_replicas), texts, producer_codec }
    }

    /// The settings of one of the topic's logs after a change.
    ///
    /// Under the policy `compact`, a retention limit is only a text. It applies once compaction is turned off, unless
    /// the change names that limit. Otherwise the server's retention would remove records that the topic's limit keeps.
    pub(crate) fn settings_after(
        &self,
        old: LogSettings,
        mut change: SettingsChange,
    ) -> LogSettings {
        if old.compact && !old.changed(change).compact {
            for key in RETENTION_LIMITS.into_iter().filter(|key| old.number(*key).is_none()) {
                change[key] = change[key].or(self.retention_limit(key).map(Some));
            }
        }
        old.changed(change)
    }

    /// The number that the text of a retention limit stands for. -1 means no limit, and an age of 0 is stored as 1 ms.
    pub(super) fn retention_limit(&self, key: SettingKey) -> Option<u64> {
        let number: i64 = self.text(key.kafka_name())?.parse().ok()?;
        Some(u64::try_from(number).map_or(u64::MAX, |number| number.max(1)))
    }

    /// This definition without the texts that are outdated once `change` has turned the settings `old` into `new`.
    pub(super) fn without_outdated(
        &self,
        old: &LogSettings,
        change: &SettingsChange,
        new: &LogSettings,
    ) -> Definition {
        let has_new_policy = old.has_delete_policy() != new.has_delete_policy();
        let is_outdated = |key: &SettingKey| match key {
            // The text of a limit may differ from the setting, so it goes even if the change keeps the number. A limit
            // that is only a text goes with the policy `compact`, because under `delete` it would seem to apply.
            SettingKey::RetainAge | SettingKey::RetainBytes => {
                change[*key].is_some() || (has_new_policy && new.number(*key).is_none())
            }
            SettingKey::MaxRecordBytes => change[*key].is_some(),
            SettingKey::Compact => has_new_policy || old.compact != new.compact,
            _ => old.number(*key) != new.number(*key),
        };
        let mut definition = self.clone();
        for key in SettingKey::ALL.into_iter().filter(is_outdated) {
            definition.texts.remove_mut(key.kafka_name());
        }
        definition.without_defaults(|name| definition.text(name).is_none())
    }

    /// The name of the text that lists, with commas between them, the settings whose texts are a broker's defaults.
    pub(crate) const DEFAULTS: &str = "broker.defaults";

    /// The names of the settings whose texts are the defaults of the broker from which the topic was copied.
    pub(crate) fn defaults(&self) -> impl Iterator<Item = &str> {
        self.text(Definition::DEFAULTS).into_iter().flat_map(|list| list.split(','))
    }

    /// This definition, with some names taken off the list of defaults.
    fn without_defaults(&self, is_taken_off: impl Fn(&str) -> bool) -> Definition {
        let kept = Vec::from_iter(self.defaults().filter(|name| !is_taken_off(name)));
        let mut definition = self.clone();
        if kept.is_empty() {
            definition.texts.remove_mut(Definition::DEFAULTS);
        } else {
            definition.texts.insert_mut(Definition::DEFAULTS.to_owned(), kept.join(","));
        }
        definition
    }

    /// An upper bound on the size of the encoded definition.
    pub(super) fn n_bytes(&self) -> u64 {
        let of_text = |(name, value): (&str, &str)| (name.len() + value.len()) as u64;
        let texts: u64 = self.texts().map(|text| OVERHEAD_BYTES + of_text(text)).sum();
        if self.is_empty() { 0 } else { OVERHEAD_BYTES + texts }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::catalog::change::Change;
    use crate::log::catalog::state::Catalog;
    use crate::log::types::{CatalogError, LogId, LogName};

    #[test]
    fn only_a_retention_limit_may_use_the_reserve_of_the_catalog() {
        let name = LogName::new("orders").expect("a name");
        let mut catalog = Catalog::default();
        catalog.put_log(name.clone(), LogId(1), LogSettings::default());
        catalog.put_group("large", Some(vec![0; 30 << 20].into()));
        let mut define = |setting: &str| {
            let texts = [(setting.to_owned(), Some("5".to_owned()))].into();
            let change = DefinitionChange { texts, ..DefinitionChange::default() };
            catalog.apply(&Change::Define { name: name.clone(), id: LogId(1), change })
        };
        assert!(matches!(define("segment.ms"), Err(CatalogError::Full { .. })));
        define("retention.ms").expect("it fits");

        catalog.put_definition(&name, Definition::default());
        let producer_codec = Some(BatchCodec::Lz4);
        let change = DefinitionChange { producer_codec, ..DefinitionChange::default() };
        let defined = catalog.apply(&Change::Define { name, id: LogId(1), change });
        assert!(matches!(defined, Err(CatalogError::Full { .. })));
    }
}

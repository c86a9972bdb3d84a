//! Gives the copy of a topic settings that mean what the topic's settings mean in Kafka.
//!
//! Invariant: a server that starts on the copy removes no record that Kafka keeps within its retention, whatever that
//! server's flags are. So a copy always has both retention limits, even if they are only defaults or unlimited.

use std::collections::{BTreeMap, BTreeSet};

use super::notes::Notes;
use crate::client::kafka::{KafkaSetting, KafkaTopic, SettingSource};
use crate::log::{
    BatchCodec, DEFAULT_MAX_RECORD_BYTES, Definition, LogEntry, LogSettings, TimeRules,
};
use crate::service::kafka_settings::topic_settings::CopiedSettings;
use crate::text::words::exact_bytes;

const POLICY: &str = "cleanup.policy";
const COMPRESSION: &str = "compression.type";
const RETENTION_MS: &str = "retention.ms";
const RETENTION_BYTES: &str = "retention.bytes";
const MAX_MESSAGE_BYTES: &str = "max.message.bytes";
const MIN_IN_SYNC: &str = "min.insync.replicas";

/// Kafka's values for "no limit": that of retention, and that of other times.
const NO_RETENTION_LIMIT: &str = "-1";
const NO_TIME_LIMIT: &str = "9223372036854775807";

/// Kafka's default for `max.message.bytes`.
const KAFKAS_MAX_MESSAGE_BYTES: &str = "1048588";

/// The `compression.type` that leaves the choice of a codec to producers.
const PRODUCER: &str = "producer";

/// What only the copying of a topic's records can tell.
#[derive(Clone, Copy, Default)]
pub(super) struct CopyFacts {
    /// The codec of a batch that this pass has read.
    pub(super) codec: Option<BatchCodec>,
    /// The size of the segments that hold records which Kafka still has, in the partition where that is largest.
    pub(super) needed_bytes: u64,
}

/// The values that a topic's copy gets.
struct Values<'a> {
    topic: &'a str,
    values: BTreeMap<&'a str, String>,
    /// The names of the settings that the topic has set itself. All others are its broker's defaults.
    own: BTreeSet<&'a str>,
    notes: &'a mut Notes,
}

/// Returns the settings for all of a topic's logs, and the definition for its first. `old` is that log so far.
pub(super) fn translate(
    topic: &KafkaTopic,
    given: &[KafkaSetting],
    facts: CopyFacts,
    old: Option<&LogEntry>,
    notes: &mut Notes,
) -> (LogSettings, Definition) {
    let mut values = Values::of(&topic.name, given, notes);
    values.fit_retention(facts.needed_bytes);
    let mut copied = values.translate();
    copied.definition.n_replicas = u16::try_from(topic.replication_factor).ok().filter(|n| *n > 0);
    if values.get(COMPRESSION) == PRODUCER {
        let earlier = old.and_then(|old| old.definition.producer_codec);
        copied.definition.producer_codec = facts.codec.or(earlier);
    }
    values.fit_record_limit(&mut copied);
    (copied.settings, copied.definition)
}

/// Whether the copy needs a setting that the topic takes from its broker. It doesn't if a server does the same anyway.
fn is_needed_default(name: &str, value: &str, source: SettingSource, is_compacted: bool) -> bool {
    let is_configured = source == SettingSource::Broker;
    match name {
        RETENTION_MS | RETENTION_BYTES => true,
        POLICY => value != "delete",
        "delete.retention.ms" => is_compacted,
        "min.compaction.lag.ms" => is_compacted && value != "0",
        "max.compaction.lag.ms" => is_compacted && is_configured && value != NO_TIME_LIMIT,
        TimeRules::TYPE_SETTING => value == TimeRules::APPEND_TIME,
        TimeRules::AHEAD_SETTING => value != NO_TIME_LIMIT,
        // Redpanda reports the settings of its cluster as built-in defaults, so a high limit counts from any source.
        MAX_MESSAGE_BYTES => {
            (is_configured && value != KAFKAS_MAX_MESSAGE_BYTES)
                || value.parse().is_ok_and(|limit: u64| limit > DEFAULT_MAX_RECORD_BYTES)
        }
        "segment.bytes" | COMPRESSION => is_configured,
        _ => false,
    }
}

fn has_policy(list: &str, policy: &str) -> bool {
    list.split(',').any(|word| word.trim().eq_ignore_ascii_case(policy))
}

/// A size limit with room for a quarter more than `needed_bytes`. It grows in steps, so that it seldom changes while a
/// copy follows its source.
fn limit_for(needed_bytes: u64) -> u64 {
    let wanted = with_headroom(needed_bytes).max(1);
    let step = (1_u64 << wanted.ilog2().saturating_sub(3)).max(1 << 20);
    wanted.div_ceil(step).saturating_mul(step)
}

const fn with_headroom(n_bytes: u64) -> u64 {
    n_bytes.saturating_add(n_bytes / 4)
}

impl<'a> Values<'a> {
    fn of(topic: &'a str, given: &'a [KafkaSetting], notes: &'a mut Notes) -> Values<'a> {
        let given =
            given.iter().filter_map(|it| Some((&*it.name, it.value.as_deref()?, it.source)));
        let is_compacted =
            given.clone().any(|(name, value, _)| name == POLICY && has_policy(value, "compact"));
        let mut values = Values { topic, values: BTreeMap::new(), own: BTreeSet::new(), notes };
        for (name, value, source) in given {
            let is_own = source == SettingSource::Topic;
            values.own.extend(is_own.then_some(name));
            if is_own || is_needed_default(name, value, source, is_compacted) {
                values.values.insert(name, value.to_owned());
            } else {
                values.note_default_left_out(name, value, source);
            }
            if name == MIN_IN_SYNC && value.parse().is_ok_and(|count: u32| count > 1) {
                values.note(format!(
                    "{name}={value} isn't enforced: an append waits for a majority of the nodes, \
                     however many there are"
                ));
            }
        }
        values.values.entry(COMPRESSION).or_insert_with(|| PRODUCER.to_owned());
        values
    }

    fn get(&self, name: &str) -> &str {
        self.values.get(name).map_or("", String::as_str)
    }

    fn note(&mut self, text: impl Into<String>) {
        self.notes.of_topic(self.topic, text);
    }

    fn note_rejected(&mut self, rejected: &[(String, String)]) {
        for (name, reason) in rejected {
            // The reason may end with advice for a client that has sent the setting.
            let reason = reason.split("; ").next().unwrap_or(reason);
            self.note(format!("{name} isn't copied, because its value isn't supported: {reason}"));
        }
    }

    fn note_default_left_out(&mut self, name: &str, value: &str, source: SettingSource) {
        if (name, value) == (MAX_MESSAGE_BYTES, KAFKAS_MAX_MESSAGE_BYTES) {
            self.note(format!(
                "Kafka's default for {name} isn't copied, so the server's --max-record-bytes applies"
            ));
        } else if source == SettingSource::Broker {
            let copied = CopiedSettings::of(&[(name, value.to_owned())].into(), |_| true);
            self.note_rejected(&copied.rejected);
        }
    }

    /// Makes both retention limits explicit, and such that they keep what Kafka keeps.
    fn fit_retention(&mut self, needed_bytes: u64) {
        let policy = self.values.get(POLICY).map_or("delete", String::as_str);
        let deletes = has_policy(policy, "delete");
        // Newer versions of Kafka allow an empty policy, which keeps everything.
        let keeps_all = !deletes && !has_policy(policy, "compact");
        if keeps_all {
            self.values.remove(POLICY);
        }
        for name in [RETENTION_MS, RETENTION_BYTES] {
            let limit = if keeps_all { None } else { self.get(name).parse::<u64>().ok() };
            match limit {
                None => drop(self.values.insert(name, NO_RETENTION_LIMIT.to_owned())),
                Some(limit) if deletes => self.keep_limit(name, limit, needed_bytes),
                Some(limit) => {
                    self.note(format!("{name}={limit} applies once compaction is turned off"))
                }
            }
        }
        if !deletes {
            self.note(format!("no retention applies, because {POLICY} doesn't include delete"));
        }
    }

    fn keep_limit(&mut self, name: &'a str, limit: u64, needed_bytes: u64) {
        if name == RETENTION_BYTES && limit < with_headroom(needed_bytes).max(1) {
            let raised = limit_for(needed_bytes);
            self.values.insert(name, raised.to_string());
            self.notes.of_topic(
                &format!("{} (to {})", self.topic, exact_bytes(raised)),
                format!("{name} is raised, so that the server keeps all records that Kafka has"),
            );
        } else if self.own.contains(name) {
            self.note(format!("{name}={limit} applies as soon as a server runs on the copy"));
        } else {
            self.note(format!("the broker's default {name}={limit} stays in force"));
        }
    }

    fn translate(&mut self) -> CopiedSettings {
        let copied = CopiedSettings::of(&self.values, |name| !self.own.contains(name));
        self.note_rejected(&copied.rejected);
        for name in self.own.iter().filter(|name| CopiedSettings::is_ignored(name)) {
            self.notes.of_topic(self.topic, format!("{name} is copied, but has no effect"));
        }
        copied
    }

    /// Kafka limits the size of a compressed batch, and HTTP and gRPC that of a single record. So with the same limit,
    /// they would reject records of a compressed topic that Kafka accepts.
    fn fit_record_limit(&mut self, copied: &mut CopiedSettings) {
        let CopiedSettings { settings, definition, .. } = copied;
        let Some(limit) = settings.max_record_bytes else { return };
        if limit > DEFAULT_MAX_RECORD_BYTES {
            self.note(format!(
                "{MAX_MESSAGE_BYTES} is above the default of the server's --max-record-bytes; \
                 raise that flag if producers send records of more than {}",
                exact_bytes(DEFAULT_MAX_RECORD_BYTES)
            ));
        } else if definition.codec().is_some() {
            settings.max_record_bytes = None;
            self.note(format!(
                "{MAX_MESSAGE_BYTES} limits compressed batches in Kafka, so the server's \
                 --max-record-bytes applies instead"
            ));
        }
    }
}

#[cfg(test)]
mod tests;

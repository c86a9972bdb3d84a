//! Topics: the logs `orders`, `orders~1`, ... up to the first missing one. A topic has no entry of its own in the
//! catalog, so a change of a topic is a list of changes of its logs, which are applied all or none.

use std::collections::BTreeSet;
use std::ops::Range;

use super::change::Change;
use super::definition::{Definition, DefinitionChange, RETENTION_LIMITS};
use super::entry::LogEntry;
use super::feature::StoredFeature;
use super::settings::{LogSettings, SettingKey, SettingsChange};
use super::state::Catalog;
use super::status::LogSummary;
use super::waiting::Waiting;
use crate::log::format::batch_codec::BatchCodec;
use crate::log::format::checksum;
use crate::log::segment::pack::writer::PackLayout;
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
    /// Rejects a name that no new topic may have. Restores ask this, too, but the creation of a log doesn't.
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

/// The bits of a new log's id that are those of its name's checksum. A random id of an older version has them, too,
/// once in 16 million. Unlike a constant, a checksum leaves the ids of different logs as unlikely to collide as before.
const CHECKSUM_BITS: u64 = (1 << 24) - 1;

// Decides whether a log is compressed, and which codec its topic has.
//
// A topic without a setting *follows its producers*, as under Kafka's `compression.type=producer`: once the server has
// accepted a compressed batch, it stores that codec in the topic's definition, and compresses all partitions. A topic
// from before version 0.1.3 does so only if a client gives it that value.
//
// The id of a log shows that it isn't such an old one. That needs no field, and backups and snapshots keep the id.

impl LogId {
    /// Chooses the id of a new log.
    pub(crate) fn for_new_log(name: &LogName) -> LogId {
        LogId::random().with_checksum_of(name)
    }

    /// Makes this the id of a new log with that name.
    pub(crate) fn with_checksum_of(self, name: &LogName) -> LogId {
        let checksum = u64::from(checksum::of(name.as_str().as_bytes()));
        LogId((self.0 & !CHECKSUM_BITS) | (checksum & CHECKSUM_BITS))
    }
}

/// What applies to a topic, apart from the server's `--compress`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TopicCompression {
    /// The topic's own choice whether it is stored compressed.
    pub(crate) setting: Option<bool>,
    /// Whether the topic takes its codec from its producers.
    pub(crate) follows_producers: bool,
    /// The codec that `compression.type` names, or else the one that the producers are known to use.
    pub(crate) codec: Option<BatchCodec>,
}

impl TopicCompression {
    /// The default value of `compression.type`.
    pub(crate) const PRODUCER: &str = "producer";

    /// The arguments are those of partition 0.
    fn of(
        (name, id): (&LogName, LogId),
        settings: &LogSettings,
        definition: &Definition,
    ) -> TopicCompression {
        let setting = settings.compress;
        if setting == Some(false) {
            return TopicCompression { setting, follows_producers: false, codec: None };
        }
        let follows_producers = match definition.text(SettingKey::Compress.kafka_name()) {
            Some(text) => text == TopicCompression::PRODUCER,
            None => id == id.with_checksum_of(name),
        };
        TopicCompression { setting, follows_producers, codec: definition.codec() }
    }

    /// The value of `compression.type` that applies. `None` for an old topic without a setting.
    pub(crate) fn kafka_type(self) -> Option<&'static str> {
        let named = if self.follows_producers { None } else { self.codec };
        match self.setting {
            Some(true) => Some(named.unwrap_or(BatchCodec::Zstd).name()),
            Some(false) => Some("uncompressed"),
            None => self.follows_producers.then_some(TopicCompression::PRODUCER),
        }
    }
}

impl LogEntry {
    /// What applies to the topic whose partition 0 this log is.
    pub(crate) fn compression(&self) -> TopicCompression {
        TopicCompression::of((&self.name, self.id), &self.settings, &self.definition)
    }
}

impl LogSummary {
    /// What applies to the topic whose partition 0 this log is.
    pub(crate) fn compression(&self) -> TopicCompression {
        TopicCompression::of((&self.name, self.id), &self.settings, &self.definition)
    }
}

impl Catalog {
    /// The codec with which fetches of a log's topic are compressed. `None` if they aren't compressed.
    pub(crate) fn codec(&self, log: &LogName) -> Option<BatchCodec> {
        self.get(&log.topic_name()).ok()?.compression().codec
    }

    /// Whether a log is stored compressed. Its own setting decides. Without one, the log is compressed if its topic's
    /// producers compress, or `by_default`. Only partition 0 has to be in this catalog, unless it is `log` itself.
    pub(crate) fn is_compressed(&self, log: &LogEntry, by_default: bool) -> bool {
        log.settings.compress.unwrap_or_else(|| by_default || self.do_producers_compress(log))
    }

    /// Whether the packs and copies of a log keep batches of lz4 and snappy whole, so that no fetch has to compress
    /// them again. That takes more space. So they are rewritten if the log or the command has `--compress`, and
    /// wherever a size decides how many records stay: under a size limit, and under a hold.
    pub(crate) fn keeps_fast_codecs(
        &self,
        log: &LogEntry,
        has_compress_flag: bool,
        default_size_limit: Option<u64>,
    ) -> bool {
        // `compression.type=lz4` turns the same setting on as `--compress` does. Only its text tells them apart.
        let kafka_type = self.topic_entry(log).and_then(|first| first.compression().kafka_type());
        let names_fast_codec =
            kafka_type.and_then(BatchCodec::with_name).is_some_and(BatchCodec::is_fast);
        let has_compress_setting = log.settings.compress == Some(true) && !names_fast_codec;
        let is_limited =
            log.settings.size_limit(default_size_limit).is_some() || log.hold().is_some();
        !(has_compress_flag || has_compress_setting || is_limited)
    }

    /// How the new packs of a log are written.
    pub(crate) fn pack_layout(&self, log: &LogEntry) -> PackLayout {
        PackLayout {
            omits_count: false,
            has_columns: self.uses(StoredFeature::ColumnBlocks),
            n_halvings: PackLayout::halvings_for(|number| self.has_partition(log, number)),
            ..PackLayout::default()
        }
    }

    fn do_producers_compress(&self, log: &LogEntry) -> bool {
        self.topic_entry(log).is_some_and(|first| {
            first.definition.producer_codec.is_some() && first.compression().follows_producers
        })
    }

    /// Partition 0 of a log's topic, which has the definition.
    fn topic_entry<'a>(&'a self, log: &'a LogEntry) -> Option<&'a LogEntry> {
        let is_first = log.name.topic() == log.name.as_str();
        if is_first { Some(log) } else { self.first_partition_of(log) }
    }
}

/// What the retention limits in a topic's definition mean for each of its logs.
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

#[cfg(test)]
mod tests {
    use super::*;
    use BatchCodec::{Gzip, Lz4};

    fn name(name: &str) -> LogName {
        LogName::new(name).expect("a name")
    }

    fn topic(id: LogId, compress: Option<bool>, text: Option<&str>) -> LogEntry {
        let settings = LogSettings { compress, ..LogSettings::default() };
        let texts = text.map(|text| ("compression.type".to_owned(), text.to_owned()));
        LogEntry::new(name("orders"), id, settings).with_definition(Definition::new(None, texts))
    }

    #[test]
    fn an_id_that_ends_with_the_checksum_of_its_name_is_that_of_a_new_log() {
        // The CRC-32C of these digits is E3069283.
        let digits = name("123456789");
        let ids = [(); 2].map(|()| LogId::for_new_log(&digits));
        assert!(ids[0] != ids[1] && ids.iter().all(|id| id.to_string().ends_with("069283")));
        assert!(!LogEntry::default().compression().follows_producers);
    }

    #[test]
    fn an_old_topic_follows_its_producers_only_if_it_is_told_to() {
        let new = LogId::for_new_log(&name("orders"));
        let old = LogId(new.0 ^ 1);
        let kafka_type = |log: LogEntry| log.compression().kafka_type();
        assert_eq!(kafka_type(topic(new, None, None)), Some("producer"));
        assert_eq!(kafka_type(topic(old, None, None)), None);
        assert_eq!(kafka_type(topic(old, None, Some("producer"))), Some("producer"));
    }

    #[test]
    fn fast_codecs_stay_whole_unless_compression_is_asked_for_or_a_size_is_limited() {
        let id = LogId::for_new_log(&name("orders"));
        for (compress, text, retain_bytes, is_kept) in [
            (None, None, None, true),
            (None, None, Some(1000), false),
            (Some(true), Some("lz4"), None, true),
            (Some(true), Some("snappy"), None, true),
            (Some(true), Some("lz4"), Some(1000), false),
            (Some(true), Some("zstd"), None, false),
            (Some(true), None, None, false),
        ] {
            let mut first = topic(id, compress, text);
            first.definition.producer_codec = Some(Lz4);
            first.settings.retain_bytes = retain_bytes;
            let second = LogEntry::new(name("orders~1"), LogId(1), first.settings);
            let catalog = Catalog::of([LogEntry::default(), first.clone(), second.clone()], []);
            for log in [&first, &second] {
                assert_eq!(catalog.keeps_fast_codecs(log, false, None), is_kept, "{first:?}");
                assert!(!catalog.keeps_fast_codecs(log, true, None), "{first:?}");
                assert!(!catalog.keeps_fast_codecs(log, false, Some(1000)), "{first:?}");
            }
        }
    }

    #[test]
    fn a_setting_wins_over_the_codec_of_the_producers_in_all_partitions() {
        let id = LogId::for_new_log(&name("orders"));
        for (compress, text, seen, codec, is_compressed) in [
            (None, None, None, None, false),
            (None, None, Some(Lz4), Some(Lz4), true),
            (None, Some("producer"), Some(Lz4), Some(Lz4), true),
            (Some(true), None, None, None, true),
            (Some(true), None, Some(Lz4), Some(Lz4), true),
            (Some(true), Some("gzip"), Some(Lz4), Some(Gzip), true),
            (Some(false), None, Some(Lz4), None, false),
            (Some(false), Some("uncompressed"), Some(Lz4), None, false),
        ] {
            let mut first = topic(id, compress, text);
            first.definition.producer_codec = seen;
            let second = LogEntry::new(name("orders~1"), LogId(1), first.settings);
            let catalog = Catalog::of([LogEntry::default(), first.clone(), second.clone()], []);
            for log in [&first, &second] {
                assert_eq!(catalog.codec(&log.name), codec, "{first:?}");
                assert_eq!(catalog.is_compressed(log, false), is_compressed, "{first:?}");
                assert_eq!(catalog.is_compressed(log, true), compress != Some(false));
            }
        }
    }
}

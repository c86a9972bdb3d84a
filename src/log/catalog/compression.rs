//! Decides whether a log is compressed, and which codec its topic has.
//!
//! A topic without a setting *follows its producers*, as under Kafka's `compression.type=producer`: once the server has
//! accepted a compressed batch, it stores that codec in the topic's definition, and compresses all partitions. A topic
//! from before version 0.1.3 does so only if a client gives it that value.
//!
//! The id of a log shows that it isn't such an old one. That needs no field, and backups and snapshots keep the id.

use super::definition::Definition;
use super::entry::LogEntry;
use super::settings::{LogSettings, SettingKey};
use super::state::Catalog;
use super::status::LogSummary;
use crate::log::format::batch_codec::BatchCodec;
use crate::log::format::checksum;
use crate::log::types::{LogId, LogName};

/// The bits of a new log's id that are those of its name's checksum. A random id of an older version has them, too,
/// once in 16 million. Unlike a constant, a checksum leaves the ids of different logs as unlikely to collide as before.
const CHECKSUM_BITS: u64 = (1 << 24) - 1;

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

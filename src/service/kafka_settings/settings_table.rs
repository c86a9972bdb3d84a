//! The table of Kafka's topic settings. It says which are honoured, which are accepted and ignored, and which values
//! are rejected.

use crate::log::SettingKey::{
    self, Compact, CompactMaxLag, CompactMinLag, Compress, MaxRecordBytes, RetainAge, RetainBytes,
    RetainDeletes, SegmentBytes,
};
use crate::log::TimeRules;

/// How the server treats a setting. The topic keeps the text of each setting that is accepted.
#[derive(Clone, Copy)]
pub(super) enum Rule {
    /// Stored as this setting of the log. The text is the name of the broker's default for it.
    Honoured(SettingKey, &'static str),
    /// Any value is accepted and ignored, since no value would change what clients can rely on.
    Harmless,
    /// Only this value is accepted, because it describes what the server does anyway. Other values are rejected with
    /// the given reason.
    Only(&'static str, &'static str),
    /// For `remote.storage.enable`: any value is accepted, and clients are shown whether the server evicts.
    Evicts,
    /// For `min.insync.replicas`: any number up to the size of the quorum is accepted.
    UpToQuorum,
    /// For a limit on unsynced records: if the server syncs every append, any value is accepted. Otherwise only "no
    /// limit" is.
    IfSynced,
    /// For the choice between the producer's time and that of the append, which is one of the [`TimeRules`].
    TimestampType,
    /// For the limit on timestamps in the future, which is the other one.
    TimestampAhead,
}

use Rule::{Evicts, Harmless, Honoured, IfSynced, Only, TimestampAhead, TimestampType, UpToQuorum};

/// The type of a value, with its code in DescribeConfigs.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Boolean = 1,
    Text = 2,
    Int = 3,
    Long = 5,
    Double = 6,
    List = 7,
}

use Kind::{Boolean, Double, Int, List, Long, Text};

/// Kafka's value for "no limit".
pub(super) const UNLIMITED: &str = "9223372036854775807";

pub(super) const CREATE_TIME: &str = "CreateTime";

const NO_TIMESTAMP_LIMIT: Rule = Only(UNLIMITED, "old timestamps are always accepted");

const fn honoured(
    key: SettingKey,
    kind: Kind,
    of_broker: &'static str,
) -> (&'static str, Kind, Rule) {
    (key.kafka_name(), kind, Honoured(key, of_broker))
}

pub(super) const TABLE: &[(&str, Kind, Rule)] = &[
    honoured(RetainAge, Long, "log.retention.ms"),
    honoured(RetainBytes, Long, "log.retention.bytes"),
    honoured(SegmentBytes, Long, "log.segment.bytes"),
    honoured(MaxRecordBytes, Int, "message.max.bytes"),
    honoured(Compact, List, "log.cleanup.policy"),
    honoured(Compress, Text, "compression.type"),
    honoured(CompactMinLag, Long, "log.cleaner.min.compaction.lag.ms"),
    honoured(CompactMaxLag, Long, "log.cleaner.max.compaction.lag.ms"),
    honoured(RetainDeletes, Long, "log.cleaner.delete.retention.ms"),
    (TimeRules::TYPE_SETTING, Text, TimestampType),
    (TimeRules::AHEAD_SETTING, Long, TimestampAhead),
    ("message.timestamp.before.max.ms", Long, NO_TIMESTAMP_LIMIT),
    ("message.timestamp.difference.max.ms", Long, NO_TIMESTAMP_LIMIT),
    (
        "unclean.leader.election.enable",
        Boolean,
        Only("false", "a leader has all committed records"),
    ),
    ("remote.storage.enable", Boolean, Evicts),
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

impl Kind {
    /// Describes what a value of this type looks like if `value` isn't one. Returns `None` if `value` is valid.
    pub(super) fn expected_instead_of(self, value: &str) -> Option<&'static str> {
        match self {
            Boolean if value.to_ascii_lowercase().parse::<bool>().is_err() => Some("true or false"),
            Int | Long if value.parse::<i64>().is_err() => Some("a whole number"),
            Double if value.parse::<f64>().is_err() => Some("a number"),
            _ => None,
        }
    }
}

/// Converts a value of the setting `key` to the number that is stored. `None` means that the server's flag applies.
pub(super) fn number(key: SettingKey, value: &str) -> Result<Option<u64>, &'static str> {
    match (key, value) {
        (Compress, "producer") => Ok(None),
        (Compress, "uncompressed") => Ok(Some(0)),
        (Compress, "gzip" | "snappy" | "lz4" | "zstd") => Ok(Some(1)),
        (Compress, _) => Err("use producer, uncompressed, gzip, snappy, lz4 or zstd"),
        (RetainAge | RetainBytes, "-1")
        | (CompactMinLag | CompactMaxLag | RetainDeletes, UNLIMITED) => Ok(Some(u64::MAX)),
        // A log's age can't be 0, which some systems use to keep everything.
        (RetainAge, _) if value.parse() == Ok(0_u64) => Ok(Some(1)),
        _ => value.parse().map(Some).map_err(|_| "use a positive number"),
    }
}

pub(super) fn text(key: SettingKey, number: u64) -> String {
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
        let manual = include_str!("../../../docs/kafka.md");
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
                Honoured(..) | TimestampType | TimestampAhead => "honoured".to_owned(),
                Harmless => "accepted and ignored".to_owned(),
                Evicts => "accepted with any value".to_owned(),
                Only(value, reason) => format!("only `{value}`: {reason}"),
                UpToQuorum | IfSynced => "only ".to_owned(),
            };
            assert_eq!(listed, *name);
            assert!(outcome.starts_with(&wanted), "{name}: {wanted}");
        }
    }
}

//! What the settings of Kafka 3.9 become, also those that a server of this program never reports.

use std::time::Duration;

use super::*;
use crate::client::kafka::SettingSource::{Broker, Default as BuiltIn, Topic as Own};

const WEEK: Duration = Duration::from_secs(7 * 86_400);

const DEFAULTS: [(&str, &str); 12] = [
    (POLICY, "delete"),
    (COMPRESSION, PRODUCER),
    (RETENTION_MS, "604800000"),
    (RETENTION_BYTES, "-1"),
    (MAX_MESSAGE_BYTES, "1048588"),
    ("segment.bytes", "1073741824"),
    ("segment.ms", "604800000"),
    ("delete.retention.ms", "86400000"),
    ("min.compaction.lag.ms", "0"),
    ("max.compaction.lag.ms", NO_TIME_LIMIT),
    ("message.timestamp.type", "CreateTime"),
    ("message.timestamp.after.max.ms", NO_TIME_LIMIT),
];

/// The first log of the copy of a topic that differs from the defaults as given, and the notes about it.
fn copy_of(
    given: &[(&str, &str, SettingSource)],
    facts: CopyFacts,
    old: Option<&LogEntry>,
) -> (LogEntry, String) {
    let defaults = DEFAULTS.into_iter().filter(|(name, _)| given.iter().all(|it| it.0 != *name));
    let all = defaults.map(|(name, value)| (name, value, BuiltIn)).chain(given.iter().copied());
    let setting = |(name, value, source): (&str, &str, _)| KafkaSetting {
        name: name.to_owned(),
        value: Some(value.to_owned()),
        source,
    };
    let topic = KafkaTopic {
        name: "t".to_owned(),
        id: None,
        is_internal: false,
        replication_factor: 3,
        n_partitions: 1,
        error: None,
    };
    let mut notes = Notes::default();
    let given = Vec::from_iter(all.map(setting));
    let (settings, definition) = translate(&topic, &given, facts, old, &mut notes);
    let mut log = LogEntry::default().with_definition(definition);
    log.settings = settings;
    (log, notes.take().join("\n"))
}

fn plain(given: &[(&str, &str, SettingSource)]) -> (LogEntry, String) {
    copy_of(given, CopyFacts::default(), None)
}

#[test]
fn the_default_retention_stays_in_force_and_is_marked_as_a_default() {
    let (log, notes) = plain(&[]);
    let limits = LogSettings {
        retain_age: Some(WEEK),
        retain_bytes: Some(u64::MAX),
        ..LogSettings::default()
    };
    assert_eq!(log.settings, limits);
    assert_eq!(log.definition.n_replicas, Some(3));
    let defaults = Vec::from_iter(log.definition.defaults());
    assert_eq!(defaults, [COMPRESSION, RETENTION_BYTES, RETENTION_MS]);
    assert!(notes.contains("retention.ms=604800000 stays in force"), "{notes}");
    assert!(notes.contains("default for max.message.bytes isn't copied"), "{notes}");
}

#[test]
fn a_topic_without_delete_gets_no_retention() {
    for policy in ["compact", ""] {
        let (log, notes) = plain(&[(POLICY, policy, Own), (RETENTION_BYTES, "5", Own)]);
        let retention = crate::service::Retention { max_age: Some(WEEK), max_bytes: Some(1) };
        assert!(retention.with(&log.settings).keeps_all(), "{policy}");
        assert!(notes.contains("no retention applies"), "{notes}");
    }
    let (log, _) = plain(&[(POLICY, "compact,delete", Own)]);
    assert_eq!((log.settings.compact, log.settings.retain_age), (true, Some(WEEK)));
    assert_eq!(log.settings.retain_deletes, Some(WEEK / 7));
    assert_eq!(log.settings.compact_max_lag, None);
}

#[test]
fn the_defaults_that_a_broker_was_given_apply() {
    let (log, notes) = plain(&[
        (POLICY, "compact", Broker),
        ("min.compaction.lag.ms", "5000", Broker),
        ("message.timestamp.type", "LogAppendTime", Broker),
        (MAX_MESSAGE_BYTES, "10485760", Broker),
        ("unclean.leader.election.enable", "true", Broker),
    ]);
    assert!(log.settings.compact && log.definition.time_rules().is_append_time);
    assert_eq!(log.settings.compact_min_lag, Some(Duration::from_secs(5)));
    assert_eq!(log.settings.max_record_bytes, Some(10 << 20));
    assert_eq!(log.definition.defaults().count(), log.definition.texts().count() - 1);
    assert!(notes.contains("raise that flag"), "{notes}");
    assert!(notes.contains("unclean.leader.election.enable isn't copied"), "{notes}");
}

#[test]
fn a_high_limit_for_records_is_copied_although_it_is_reported_as_built_in() {
    let (log, notes) = plain(&[(MAX_MESSAGE_BYTES, "20971520", BuiltIn)]);
    assert_eq!(log.settings.max_record_bytes, Some(20 << 20));
    assert!(notes.contains("raise that flag"), "{notes}");
    assert_eq!(plain(&[(MAX_MESSAGE_BYTES, "1048576", BuiltIn)]).0.settings.max_record_bytes, None);
}

#[test]
fn a_size_limit_is_raised_only_if_the_copy_needs_more() {
    let limit = |given: &str, needed_bytes| {
        let facts = CopyFacts { codec: None, needed_bytes };
        let (log, notes) = copy_of(&[(RETENTION_BYTES, given, Own)], facts, None);
        (log.settings.retain_bytes, notes.contains("retention.bytes is raised"))
    };
    assert_eq!(limit("1000", 800), (Some(1000), false));
    assert_eq!(limit("1000", 1001), (Some(1 << 20), true));
    assert_eq!(limit("0", 0), (Some(1 << 20), true));
    assert_eq!(limit("1000", 100 << 20), (Some(128 << 20), true));
    assert_eq!(limit("-7", 1001), (Some(u64::MAX), false));
}

#[test]
fn a_compressed_topic_stays_so_and_accepts_the_records_that_kafka_would() {
    let given = [(MAX_MESSAGE_BYTES, "5000", Own)];
    assert_eq!(plain(&given).0.settings.max_record_bytes, Some(5000));
    let facts = CopyFacts { codec: Some(BatchCodec::Lz4), needed_bytes: 0 };
    let (first, notes) = copy_of(&given, facts, None);
    assert_eq!((first.definition.codec(), first.settings.max_record_bytes), (facts.codec, None));
    assert!(notes.contains("limits compressed batches"), "{notes}");
    assert_eq!(copy_of(&given, CopyFacts::default(), Some(&first)).0, first);
    let newer = CopyFacts { codec: Some(BatchCodec::Gzip), needed_bytes: 0 };
    assert_eq!(copy_of(&given, newer, Some(&first)).0.definition.codec(), newer.codec);
}

#[test]
fn a_setting_that_is_not_honoured_is_named_and_spoils_no_other() {
    let (log, notes) = plain(&[
        ("segment.bytes", "14", Own),
        ("segment.ms", "5", Own),
        ("unclean.leader.election.enable", "true", Own),
        (MIN_IN_SYNC, "2", Own),
        (RETENTION_MS, "1000", Own),
    ]);
    assert_eq!(log.settings.retain_age, Some(Duration::from_secs(1)));
    assert_eq!((log.settings.segment_bytes, log.definition.text("segment.bytes")), (None, None));
    for words in [
        "segment.bytes isn't copied",
        "segment.ms is copied, but has no effect",
        "a leader has all committed records",
        "min.insync.replicas=2 isn't enforced",
    ] {
        assert!(notes.contains(words), "{words}: {notes}");
    }
}

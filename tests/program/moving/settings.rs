//! The settings of a copied topic mean what they meant in the source, whatever flags the new server has.

use std::collections::BTreeMap;
use std::time::{SystemTime, UNIX_EPOCH};

use super::support::{Move, assert_says, bounds, produce, run};
use crate::broker::support::{block_on, until, until_tick};
use crate::kafka::{Connection, Fields, Record, Transactional, code};
use crate::servers::Servers;

const ALTER_CONFIGS: i16 = 33;

fn texts(settings: &[(&str, &str)]) -> BTreeMap<String, String> {
    settings.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
}

/// Replaces all of a topic's own settings with one.
fn alter(kafka: &mut Connection, topic: &str, name: &str, value: &str) {
    let body = Fields::default().i32(1).i8(2).string(topic).i32(1).string(name).string(value).i8(0);
    let mut response = kafka.call(ALTER_CONFIGS, 1, &body);
    assert_eq!(response.skip_throttle_time().skip(4).outcome(), Ok(()));
}

fn two_days_old() -> Record {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).expect("a time");
    let timestamp = now.as_millis() as i64 - 2 * 86_400_000;
    Record { timestamp, key: Some(b"k".to_vec()), ..Record::of(&[b'v'; 600]) }
}

#[test]
fn the_first_start_removes_only_what_is_beyond_the_retention_in_the_source() {
    let mut moving = Move::start(&[]);
    let small = ("segment.bytes", "1024");
    let topics: [(&str, &[_]); 3] = [
        ("a-unlimited", &[small]),
        ("b-week", &[small, ("retention.ms", "604800000")]),
        ("c-compacted", &[small, ("cleanup.policy", "compact"), ("retention.ms", "1000")]),
    ];
    for (topic, settings) in topics {
        let mut kafka = moving.create(topic, settings);
        for _ in 0..4 {
            produce(&mut kafka, topic, &[two_days_old()]);
        }
    }
    moving.backup("").success();
    let mut copy = moving.serve(&["--retain-age", "1d", "--retain-bytes", "1KiB"]);
    // Retention visits the logs in the order of their names, so it has passed the others once it has reached this one.
    copy.create_topic("z-new", 1, &[]).expect("created");
    produce(&mut copy, "z-new", &[two_days_old()]);
    until("retention", || (bounds(&mut copy, "z-new") == [1, 1]).then_some(()));
    for (topic, _) in topics {
        assert_eq!(bounds(&mut copy, topic), [0, 4], "{topic}");
    }
}

#[test]
fn a_topic_keeps_its_own_settings_and_the_defaults_of_its_broker_apart() {
    let mut moving = Move::start(&["--retain-age", "7d", "--retain-deletes", "1d"]);
    let own = [
        ("cleanup.policy", "compact,delete"),
        ("compression.type", "lz4"),
        ("message.timestamp.type", "LogAppendTime"),
        ("retention.ms", "5000000"),
        ("segment.ms", "60000"),
    ];
    moving.create("tuned", &own);
    moving.create("plain", &[]);
    moving.create("other", &[]);
    let notes = moving.backup("").stderr;
    let kept = "topics other and plain: the broker's default retention.ms=604800000 stays in force";
    assert_eq!(notes.matches(kept).count(), 1, "{notes}");
    assert_says(&notes, "topic tuned: segment.ms is copied, but has no effect");

    let mut copy = moving.serve(&[]);
    assert_eq!(copy.own_configs("tuned"), Ok(texts(&own)));
    assert_eq!(copy.own_configs("plain"), Ok(texts(&[])));
    let describe = |topic: &str| {
        block_on(moving.copy.run(0, &format!("topics describe {topic}"))).expect("described")
    };
    assert_says(&describe("tuned"), "delete.retention.ms=86400000");
    assert_says(&describe("plain"), "--retain-age 7d");

    alter(&mut copy, "plain", "segment.ms", "1");
    assert_eq!(copy.own_configs("plain"), Ok(texts(&[("segment.ms", "1")])));
    assert_says(&describe("plain"), "--retain-age 7d");
    alter(&mut copy, "plain", "retention.ms", "604800000");
    assert_eq!(copy.own_configs("plain"), Ok(texts(&[("retention.ms", "604800000")])));
    block_on(moving.copy.run(0, "topics set other --retain-age 1h --yes")).expect("set");
    assert_eq!(copy.own_configs("other"), Ok(texts(&[("retention.ms", "3600000")])));
}

#[test]
fn a_size_limit_is_raised_to_what_the_copy_needs_and_follows_the_source() {
    let mut moving = Move::start(&[]);
    // The source keeps more than the limit, because it never removes its active segment.
    let mut kafka = moving.create("sized", &[("retention.bytes", "1000")]);
    moving.fill("sized", 10);
    assert_says(&moving.backup("").stderr, "topic sized (to 1MiB): retention.bytes is raised");
    assert_says(&moving.in_copy("topics describe sized"), "--retain-bytes 1MiB");
    alter(&mut kafka, "sized", "retention.bytes", "500000");
    assert!(!moving.backup("").stderr.contains("raised"));
    let settings = moving.serve(&[]).own_configs("sized");
    assert_eq!(settings, Ok(texts(&[("retention.bytes", "500000")])));
}

#[test]
fn the_size_limit_of_a_topic_with_gaps_applies_but_keeps_what_the_source_has() {
    let mut moving = Move::start(&[]);
    moving.create("sized", &[("retention.bytes", "100000")]);
    let mut producer = Transactional::start(&moving.source.kafka[0], "app");
    for is_commit in [true, false, true] {
        producer.send("sized", 0, &[&"v".repeat(200_000)]).expect("stored");
        assert_eq!(producer.try_end(is_commit), Some(Ok(())));
    }
    moving.backup("--prune --final").success();
    let mut copy = moving.serve(&["--retain-age", "1d"]);
    // Retention visits the logs in the order of their names.
    copy.create_topic("z-new", 1, &[]).expect("created");
    produce(&mut copy, "z-new", &[two_days_old()]);
    // Retention may have seen the topic while it was empty. A new limit ends its pause of a minute.
    copy.set_config("z-new", "retention.ms", "3600000").expect("set");
    until("retention", || (bounds(&mut copy, "z-new") == [1, 1]).then_some(()));
    assert_eq!(bounds(&mut copy, "sized"), [0, 3]);

    // The limit was raised to 1 MiB, for which it takes two of these records.
    for _ in 0..4 {
        produce(&mut copy, "sized", &[Record::of(&vec![b'v'; 700_000])]);
    }
    until_tick("the limit applies", || (bounds(&mut copy, "sized") == [5, 7]).then_some(()));
}

#[test]
fn a_topic_that_asks_for_more_replicas_or_syncs_than_it_gets_shows_what_can_be_written_back() {
    let source = block_on(Servers::with_kafka(2, &["--election-timeout=4s"]));
    let leader = block_on(source.leader());
    let given = [("flush.messages", "1"), ("flush.ms", "5"), ("min.insync.replicas", "2")];
    let connect = || Connection::to(&source.kafka[leader]);
    until("a topic", || connect().create_topic("orders", 1, &[]).ok());
    // A leader stores these texts only once it knows the other node's version.
    until("the settings are stored", || {
        given
            .iter()
            .try_for_each(|(name, value)| connect().set_config("orders", name, value))
            .ok()?;
        (connect().own_configs("orders") == Ok(texts(&given))).then_some(())
    });
    let mut moving = Move::of(source);
    moving.backup("").success();

    let mut copy = moving.serve(&["--fsync", "never"]);
    let never = &*i64::MAX.to_string();
    let shown = [("flush.messages", never), ("flush.ms", never), ("min.insync.replicas", "1")];
    assert_eq!(copy.own_configs("orders"), Ok(texts(&shown)));
    for (name, value) in given {
        assert_eq!(copy.set_config("orders", name, value), Err(code::INVALID_CONFIG), "{name}");
    }
    for (name, value) in shown {
        assert_eq!(copy.set_config("orders", name, value), Ok(()), "{name}");
    }
}

#[test]
fn each_step_that_starts_a_copied_retention_names_it() {
    let moving = Move::start(&[]);
    moving.create("events", &[("retention.ms", "86400000")]);
    for table in ["prices", "users"] {
        moving.create(table, &[("cleanup.policy", "compact"), ("retention.ms", "604800000")]);
    }
    let notes = moving.backup("").stderr;
    assert_says(&notes, "events: retention.ms=86400000 applies as soon as a server runs");
    assert_says(&notes, "users: retention.ms=604800000 applies once compaction is turned off");
    for view in ["topics list", "logs list", "topics describe prices"] {
        assert_says(&moving.in_copy(view), "(without compaction: --retain-age 7d)");
    }

    let dir = tempfile::tempdir().expect("a directory");
    let notes_of = |words: &str| run(&format!("--dir {} {words}", dir.path().display())).stderr;
    let notes = notes_of(&format!("restore {}", moving.destination().display()));
    assert_says(
        &notes,
        "note: events: a server removes the records beyond --retain-age 1d as soon",
    );
    let hint = notes.split('`').find(|part| part.contains("topics set")).expect("a hint");
    assert_says(&run(hint.trim_start_matches("proglog")).success(), "--retain-age unlimited");
    for change in
        ["topics set prices --compact=false --yes", "logs set users --compact=false --yes"]
    {
        assert_says(&notes_of(change), " that are older than 7 days: at present");
        assert_eq!(notes_of(change), "");
    }
}

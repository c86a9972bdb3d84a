//! Changing the settings of topics: what takes effect, what is only accepted, and what is rejected.

use crate::broker::conformance::settings::Change::{self, Append, Delete, Null, Set, Subtract};
use crate::broker::conformance::settings::{
    BROKER_RESOURCE, TOPIC_RESOURCE, Verdict, assert_own, change, codes, describe, replace,
};
use crate::broker::support::{Broker, TOPIC, block_on};
use crate::broker::wire::Wire;
use crate::kafka::{Batch, Record, code};

const DAY: (&str, &str) = ("retention.ms", "86400000");

fn change_topic(broker: &Broker, changes: &[Change], validate_only: bool) -> Verdict {
    let resources = [(TOPIC_RESOURCE, TOPIC, changes)];
    change(&Wire::new(broker.connect(), 1), &resources, validate_only).remove(0)
}

fn replace_topic(broker: &Broker, settings: &[(&str, &str)], validate_only: bool) -> Verdict {
    let resources = [(TOPIC_RESOURCE, TOPIC, settings)];
    replace(&Wire::new(broker.connect(), 2), &resources, validate_only).remove(0)
}

#[test]
fn a_change_applies_to_every_partition_at_once_and_outlives_a_kill() {
    let mut broker = Broker::start();
    let batch = Batch::of(&[Record::of(&[7; 2000])]).encode();
    assert_eq!(broker.connect().produce(TOPIC, &batch), Ok(0));
    assert_eq!(change_topic(&broker, &[Set("max.message.bytes", "1000")], false).0, 0);
    assert_eq!(broker.connect().produce(TOPIC, &batch), Err(code::MESSAGE_TOO_LARGE));
    broker.kill_and_restart();
    let append = || block_on(broker.0.call(0, "POST /v1/logs/t~2/records", "", &"x".repeat(2000)));
    assert_eq!(append().expect("a response").0, 413);
    assert_eq!(change_topic(&broker, &[Delete("max.message.bytes")], false).0, 0);
    assert!(append().is_some_and(|(status, _)| status < 300));
}

#[test]
fn minus_one_overrides_the_retention_of_the_server_and_a_deletion_restores_it() {
    let broker = Broker::start_with(&["--retain-age", "1h"]);
    let retention = || describe(&Wire::new(broker.connect(), 4), TOPIC)["retention.ms"].clone();
    assert_eq!(change_topic(&broker, &[Set("retention.ms", "-1")], false).0, 0);
    assert_own(&mut broker.connect(), TOPIC, &[("retention.ms", "-1")]);
    assert_eq!(change_topic(&broker, &[Delete("retention.ms")], false).0, 0);
    assert_own(&mut broker.connect(), TOPIC, &[]);
    assert_eq!(retention(), "3600000");
}

#[test]
fn a_rejected_setting_is_named_and_nothing_changes() {
    let broker = Broker::start();
    for setting @ (name, value) in [
        ("retention.bytes", "many"),
        ("retention.bytes", ""),
        ("retention.bytes", "-2"),
        ("retention.bytes", "0"),
        ("retention.bytes", "99999999999999999999"),
        ("segment.bytes", "-1"),
        ("segment.bytes", "1"),
        ("max.message.bytes", "0"),
        ("cleanup.policy", "compact,shred"),
        ("compression.type", "brotli"),
        ("max.compaction.lag.ms", "0"),
        ("delete.retention.ms", "-1"),
        ("message.timestamp.type", "EventTime"),
        ("message.timestamp.after.max.ms", "-1"),
        ("min.insync.replicas", "2"),
        ("unclean.leader.election.enable", "true"),
        ("remote.storage.enable", "perhaps"),
        ("segment.ms", "soon"),
        ("no.such.setting", "1"),
    ] {
        for validate_only in [true, false] {
            for (error, message) in [
                change_topic(&broker, &[Set(DAY.0, DAY.1), Set(name, value)], validate_only),
                replace_topic(&broker, &[DAY, setting], validate_only),
            ] {
                assert_eq!(error, code::INVALID_CONFIG, "{setting:?}: {message}");
                assert!(message.contains(name), "{setting:?}: {message}");
            }
        }
        let created = broker.connect().create_topic("new", 1, &[(name, value.to_owned())]);
        assert_eq!(created, Err(code::INVALID_CONFIG), "{setting:?}");
    }
    assert_own(&mut broker.connect(), TOPIC, &[]);
}

#[test]
fn only_the_delete_policy_lets_retention_trim_a_compacted_topic() {
    let broker = Broker::start_with(&["--retain-age", "1h"]);
    let check = |changes: &[_], policy: &str, retention: &str| {
        assert_eq!(change_topic(&broker, changes, false), (0, String::new()));
        let shown = describe(&Wire::new(broker.connect(), 4), TOPIC);
        assert_eq!([&shown["cleanup.policy"], &shown["retention.ms"]], [policy, retention]);
    };
    check(&[Set("cleanup.policy", "compact")], "compact", "-1");
    check(&[Append("cleanup.policy", "delete")], "compact,delete", "-1");
    check(&[Set(DAY.0, DAY.1)], "compact,delete", DAY.1);
    check(&[Subtract("cleanup.policy", "delete")], "compact", DAY.1);
    check(&[Delete(DAY.0)], "compact", "-1");
    let keyless = Batch::of(&[Record::of(b"value")]).encode();
    assert_eq!(broker.connect().produce(TOPIC, &keyless), Err(code::INVALID_RECORD));
    check(&[Delete("cleanup.policy")], "delete", "-1");
    check(&[Delete("retention.ms")], "delete", "3600000");
    assert_eq!(broker.connect().produce(TOPIC, &keyless), Ok(0));
}

#[test]
fn a_topic_that_our_own_commands_have_compacted_shows_delete_only_with_a_limit() {
    let broker = Broker::start();
    let check = |flags: &str, policy: &str| {
        block_on(broker.0.run(0, &format!("topics set {TOPIC} {flags}"))).expect("a change");
        let shown = describe(&Wire::new(broker.connect(), 4), TOPIC);
        assert_eq!(shown["cleanup.policy"], policy, "{flags}");
    };
    check("--compact --retain-age unlimited --retain-bytes unlimited", "compact");
    check("--retain-bytes 1GiB", "compact,delete");
    check("--retain-bytes unlimited", "compact");
    assert_eq!(change_topic(&broker, &[Set("cleanup.policy", "compact,delete")], false).0, 0);
    check("--compress", "compact,delete");
    let listed = block_on(broker.0.run(0, "topics list")).expect("a list");
    assert!(listed.contains("--retain-age unlimited"), "{listed}");
    check("--compact=false", "delete");
    check("--compact", "compact");
}

#[test]
fn harmless_settings_are_accepted() {
    let broker = Broker::start();
    let harmless = [
        ("segment.ms", "600000"),
        ("flush.messages", "1"),
        ("preallocate", "true"),
        ("unclean.leader.election.enable", "False"),
        ("cleanup.policy", "delete"),
        ("min.insync.replicas", "1"),
    ];
    for setting @ (name, value) in harmless {
        assert_eq!(change_topic(&broker, &[Set(name, value)], false).0, 0, "{name}");
        assert_eq!(change_topic(&broker, &[Delete(name)], false).0, 0, "{name}");
        assert_eq!(replace_topic(&broker, &[setting, DAY], false).0, 0, "{name}");
        assert_eq!(broker.connect().create_topic(name, 1, &[(name, value.to_owned())]), Ok(()));
    }
    assert_own(&mut broker.connect(), TOPIC, &[DAY, ("min.insync.replicas", "1")]);
}

/// Tools that have only AlterConfigs read all settings, change one, and write all back.
#[test]
fn the_settings_that_are_shown_can_be_written_back() {
    let broker = Broker::start();
    let shown = describe(&Wire::new(broker.connect(), 4), TOPIC);
    let settings = Vec::from_iter(shown.iter().map(|(name, value)| (&**name, &**value)));
    assert_eq!(replace_topic(&broker, &settings, false), (0, String::new()));
    assert_eq!(describe(&Wire::new(broker.connect(), 4), TOPIC), shown);
}

#[test]
fn operations_that_make_no_sense_are_rejected() {
    let broker = Broker::start();
    for (second, error) in [
        (Append("cleanup.policy", "shred"), code::INVALID_CONFIG),
        (Subtract("cleanup.policy", "delete"), code::INVALID_CONFIG),
        (Append("retention.bytes", "5000"), code::INVALID_CONFIG),
        (Subtract("retention.bytes", "5000"), code::INVALID_CONFIG),
        (Null(0, "retention.bytes"), code::INVALID_CONFIG),
        (Null(4, "retention.bytes"), code::INVALID_CONFIG),
        (Delete(DAY.0), code::INVALID_REQUEST),
    ] {
        let verdict = change_topic(&broker, &[Set(DAY.0, DAY.1), second], false);
        assert_eq!(verdict.0, error, "{second:?}: {verdict:?}");
    }
    assert_eq!(replace_topic(&broker, &[DAY, (DAY.0, "5")], false).0, code::INVALID_REQUEST);
    let twice = [(TOPIC_RESOURCE, TOPIC, &[DAY][..]), (TOPIC_RESOURCE, TOPIC, &[])];
    let verdicts = replace(&Wire::new(broker.connect(), 2), &twice, false);
    assert_eq!(codes(verdicts), [code::INVALID_REQUEST; 2]);
    assert_own(&mut broker.connect(), TOPIC, &[]);
}

#[test]
fn only_topics_can_be_changed_and_each_has_its_own_result() {
    const BROKER_LOGGER: i8 = 8;
    let broker = Broker::start();
    let of_broker = &[Set("log.retention.ms", "5")][..];
    let day = &[Set(DAY.0, DAY.1)][..];
    let resources = [
        (BROKER_RESOURCE, "1", of_broker),
        (BROKER_RESOURCE, "", of_broker),
        (BROKER_LOGGER, TOPIC, day),
        (TOPIC_RESOURCE, "t~1", day),
        (TOPIC_RESOURCE, "absent", &[]),
    ];
    let wire = Wire::new(broker.connect(), 1);
    let verdicts = change(&wire, &resources, false);
    assert!(
        verdicts[..3].iter().all(|(error, why)| *error != 0 && !why.is_empty()),
        "{verdicts:?}"
    );
    assert_eq!(codes(verdicts)[3..], [code::UNKNOWN_TOPIC_OR_PARTITION; 2]);
    assert_own(&mut broker.connect(), TOPIC, &[]);

    let resources =
        [(BROKER_RESOURCE, "1", &[("log.retention.ms", "5")][..]), (TOPIC_RESOURCE, TOPIC, &[DAY])];
    let errors = codes(replace(&wire, &resources, false));
    assert!(errors[0] != 0 && errors[1] == 0, "{errors:?}");
    assert_own(&mut broker.connect(), TOPIC, &[DAY]);
    assert_eq!(broker.connect().topics(), [TOPIC]);
}

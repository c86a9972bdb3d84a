//! `append --topic` and `truncate --topic`, in a directory and on a server.

use std::collections::BTreeSet;
use std::process::Command;

use serde_json::{Value, json};

use crate::cli::logs::{assert_fails, in_both_modes};
use crate::cli::support::{Place, RunOutput};
use crate::topic_export::{contents, export};

/// Runs the commands of a test on the topic `t`.
struct Topic<'a> {
    place: &'a Place,
    to: &'a str,
}

impl Topic<'_> {
    fn run(&self, words: &str) -> RunOutput {
        self.place.run(&format!("{words}{}", self.to))
    }

    /// Each of the `flags` has a space before it.
    fn append(&self, flags: &str, input: &str) -> RunOutput {
        self.place.run_with(&format!("append --topic t{flags}{}", self.to), input.as_bytes())
    }

    fn read(&self, format: &str) -> String {
        self.run(&format!("read --topic t --format {format}")).success()
    }
}

fn with_topic(flags: &str, test: impl Fn(&Topic<'_>)) {
    in_both_modes(|place, to| {
        let topic = Topic { place, to };
        topic.run(&format!("topics create t {flags}")).success();
        test(&topic);
    });
}

#[test]
fn an_import_keeps_partitions_keys_headers_nulls_and_times() {
    with_topic("--partitions 3", |topic| {
        let lines = export(200);
        let said = topic.append(" --format json --batch-records 16", &lines).success();
        assert_eq!(said, "appended 200 records to 3 partitions (fsync)\n");
        assert_eq!(contents(&topic.read("json")), contents(&lines));
    });
}

/// Both of Kafka's partitioners put `item-6` into partition 4 of 6.
#[test]
fn a_delete_marker_from_a_line_goes_to_the_partition_of_its_key() {
    with_topic("--partitions 6 --compact", |topic| {
        let said = topic.append(" -K :", "item-6:0.80\n").success();
        assert_eq!(said, "appended 1 record to partition 4 at offset 0 (fsync)\n");
        assert_eq!(topic.append(" -K : -Z --print-offsets", "item-6:\n").success(), "4 1\n");
        assert_eq!(topic.run("read --topic t --latest").success(), "");
        assert_eq!(
            topic.append(" --key-hex 6974656d2d36 --print-offsets", "1\n").success(),
            "4 2\n"
        );
        topic.append(" -K : --partition 0", "item-6:2\n").success();
        let latest = topic.run("read --topic t --latest");
        assert!(
            latest.stderr.contains("for 1 key such as `item-6` in 0 and 4"),
            "{}",
            latest.stderr
        );
        assert_eq!(latest.success(), "2\n");
    });
}

#[test]
fn keys_of_the_other_partitioner_stop_an_append_until_one_is_named() {
    with_topic("--partitions 6", |topic| {
        let lines = String::from_iter((0..20).map(|number| format!("key-{number}:v\n")));
        let places = topic.append(" -K : --partitioner crc32 --print-offsets", &lines).success();
        assert_fails(topic.append(" -K :", &lines), 5, "add `--partitioner crc32`");
        topic.append("", "a record without a key needs no partitioner\n").success();
        assert_eq!(topic.read("%v").lines().count(), 21);
        let forced = topic.append(" -K : --partitioner murmur2 --print-offsets", &lines);
        assert!(forced.stderr.contains("but murmur2 is used"), "{}", forced.stderr);
        let partitions = |text: &str| Vec::from_iter(text.lines().map(|line| line[..1].to_owned()));
        assert_ne!(partitions(&forced.success()), partitions(&places));
    });
}

/// FNV-1a gives 0xe40c292c for `a` and 0xbf9cf968 for `foobar`. sarama takes both as negative numbers.
#[test]
#[ignore = "slow; .ci/run runs it"]
fn keys_that_sarama_has_placed_stop_an_append_and_most_such_keys_get_a_note() {
    with_topic("--partitions 7", |topic| {
        let places = topic.append(" -K : --partitioner fnv1a --print-offsets", "a:1\nfoobar:1\n");
        assert_eq!(places.success(), "6 0\n4 0\n");
        let lines = String::from_iter((0..30).map(|number| format!("key-{number}:v\n")));
        assert_eq!(topic.append(" -K : --partitioner fnv1a", &lines).stderr, "");
        assert_fails(topic.append(" -K : -Z", "a:\n"), 5, "add `--partitioner fnv1a`");
        topic.append(" -K : --partition 0", "a:2\n").success();
        let noted = topic.append(" -K : -Z", "a:\n");
        assert!(noted.stderr.contains("fit the partitioner fnv1a"), "{}", noted.stderr);
        noted.success();
    });
}

#[test]
fn a_bad_record_keeps_its_whole_batch_out_of_every_partition() {
    with_topic("--partitions 2 --compact", |topic| {
        let good = r#"{"partition":1,"key":"k","text":"a"}"#;
        let beyond = format!("{good}\n{}\n", good.replace('1', "2"));
        let said = "line 2: topic `t` has no partition 2: its last one is 1; nothing was appended";
        assert_fails(topic.append(" --format json", &beyond), 5, said);
        assert_fails(topic.append(" -k k --partition 2", "a\n"), 5, "no partition 2");
        let keyless = format!("{good}\n{{\"text\":\"b\"}}\n");
        assert_fails(topic.append(" --format json", &keyless), 1, "line 2: the record has no key");
        assert_eq!(topic.read("%v"), "");
        topic.append(" --format json --partition key", &beyond).success();
        assert_eq!(topic.read("%o"), "0\n1\n", "one key has one partition");
    });
}

#[test]
fn a_failure_in_one_partition_says_what_the_others_have_stored() {
    with_topic("--partitions 3", |topic| {
        topic.run("logs set t~1 --max-record-bytes 5").success();
        let line = |partition| format!("{}\n", json!({"partition": partition, "text": "too long"}));
        let lines = String::from_iter([0, 1, 2, 0].map(line));
        let failed = topic.append(" --format json --output json", &lines);
        let error = &serde_json::from_str::<Value>(&failed.stderr).expect("JSON")["error"];
        assert_eq!(
            json!([
                error["code"],
                error["partition"],
                error["stored_partitions"],
                error["appended"]
            ]),
            json!(["record_too_large", 1, [0, 2], 3])
        );
        assert_eq!(
            error["partitions"][0],
            json!({"partition": 0, "records": 2, "first_offset": 0, "last_offset": 1})
        );
        assert!(
            error["hint"]
                .as_str()
                .is_some_and(|it| it.contains("stored only in partitions 0 and 2"))
        );
    });
}

#[test]
fn records_without_a_key_are_spread_by_batch_and_keep_their_order() {
    with_topic("--partitions 40", |topic| {
        let lines = String::from_iter((0..160).map(|number| format!("{number}\n")));
        let places =
            topic.append(" --batch-records 2 --linger 1h --print-offsets", &lines).success();
        assert_eq!(BTreeSet::from_iter(places.lines()).len(), 160);
        assert!(places.lines().all(|place| place.ends_with([' ', '0', '1', '2', '3'])), "{places}");
        assert_eq!(topic.read("%v"), lines);
    });
}

#[test]
fn a_topic_may_have_more_partitions_than_the_limit_of_open_files_allows() {
    let place = Place::new();
    place.run("topics create t --partitions 40").success();
    let lines = String::from_iter((0..400).map(|number| format!("{number}:paid\n")));
    place.write("lines", &lines, 0o644);
    let script =
        r#"ulimit -n 64 && exec "$0" -d log append --topic t -K : --batch-records 8 lines"#;
    let mut shell = Command::new("sh");
    shell.args(["-c", script, env!("CARGO_BIN_EXE_proglog")]);
    let output = shell.current_dir(place.log().with_file_name("")).output().expect("sh runs");
    assert_eq!(RunOutput::of(output).success(), "appended 400 records to 40 partitions (fsync)\n");
    let read = place.run("read --topic t --format %k:%v").success();
    assert_eq!(BTreeSet::from_iter(read.lines()), BTreeSet::from_iter(lines.lines()));
}

#[test]
fn a_replay_warns_of_old_times_or_replaces_them() {
    with_topic("--retain-age 7d", |topic| {
        let old = r#"{"text":"a","timestamp":"2020-01-01T00:00:00Z","created_ms":5}"#;
        let warns = |output: RunOutput| output.stderr.contains("older than the retention");
        assert!(warns(topic.append(" --format json", old)));
        let to_log = format!("--log t append --format json{}", topic.to);
        assert!(warns(topic.place.run_with(&to_log, old.as_bytes())));
        assert!(!warns(topic.append(" --format json --timestamp now", old)));
        let newest = topic.run("read --topic t --offset @1h --format json").success();
        assert!(newest.lines().count() == 1 && !newest.contains("created_ms"), "{newest}");
        assert!(
            !warns(topic.append(" --format json", old)),
            "it gets the time of the record before"
        );
    });
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_topic_is_truncated_by_time_or_emptied_up_to_its_holds() {
    with_topic("--partitions 3", |topic| {
        let old = export(30);
        topic.append(" --format json", &old).success();
        topic.append(" --partition 1", "new\n").success();
        let n_records = || topic.read("%o").lines().count();
        assert_fails(topic.run("truncate --topic t --before 5"), 2, "its own offsets");
        topic.run("truncate --topic t --before end --dry-run").success();
        assert_eq!(n_records(), 31);
        topic.run("--log t~2 cursors set c start --hold").success();
        let by_time = topic.run("truncate --topic t --before @1h");
        assert!(by_time.stderr.contains("stay in partitions 1 and 2"), "{}", by_time.stderr);
        assert_eq!(BTreeSet::from_iter(topic.read("%p").lines()), ["1", "2"].into());
        topic.run("--log t~2 cursors delete c").success();
        let said = format!("removed {} records from the 3 partitions of topic t (", n_records());
        assert!(topic.run("truncate --topic t --before end").success().starts_with(&said));
        assert_eq!(n_records(), 0);
    });
}

//! Topics, and what the commands for logs do with their partitions; in a directory and on a server.

use std::fs;
use std::io::{BufRead, BufReader};
use std::process::Command;

use rustix::process::Signal;
use serde_json::{Value, json};

use crate::cli::logs::{assert_fails, in_both_modes};
use crate::cli::support::{Place, RunOutput, promote, wait};

fn append(place: &Place, to: &str, log: &str, lines: &str) {
    place.run_with(&format!("--log {log} append{to}"), lines.as_bytes()).success();
}

/// Creates the topic `t` with three partitions. The values are in the order of their times.
pub(crate) fn fill(place: &Place, to: &str) {
    place.run(&format!("topics create t --partitions 3 --retain-age 7d{to}")).success();
    for (log, lines) in [("t~2", "a\nb\n"), ("t~0", "c\n"), ("t~1", "d\n"), ("t~2", "e\n")] {
        append(place, to, log, lines);
    }
}

fn objects(output: RunOutput) -> Vec<Value> {
    output.success().lines().map(|line| serde_json::from_str(line).expect("JSON")).collect()
}

/// A field of each named log, by name.
fn of_logs(place: &Place, flags: &str, pointer: &str) -> Value {
    let logs = objects(place.run_bare(&format!("logs list --output json {flags}")));
    logs[1..].iter().map(|log| log.pointer(pointer).expect(pointer).clone()).collect()
}

fn target(to: &str) -> &str {
    if to.is_empty() { "--dir log" } else { to.trim() }
}

#[track_caller]
pub(crate) fn assert_notes(output: RunOutput, words: &str) -> String {
    assert!(output.stderr.contains(words), "{}", output.stderr);
    output.success()
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_topic_is_created_grown_and_deleted() {
    in_both_modes(|place, to| {
        let run = |words: &str| place.run(&format!("{words}{to}"));
        fill(place, to);
        assert_fails(run("topics create t"), 5, "exists already");
        assert_fails(run("topics create u~1"), 2, "names one partition");
        assert_fails(run("topics create u --partitions 10001"), 2, "1 to 10000 partitions");
        assert_fails(run("topics set t --partitions 2"), 2, "removes none");
        assert_fails(run("topics set u --partitions 2"), 5, "no topic `u`");
        assert_fails(run("topics delete t"), 2, "--yes");
        run("topics set t --partitions 4").success();
        let [topic] = &objects(run("topics list --output json"))[..] else { panic!("one topic") };
        assert_eq!(
            json!([topic["name"], topic["partitions"], topic["records"]]),
            json!(["t", 4, 5])
        );
        let described = &objects(run("topics describe t --output json"))[0];
        assert_eq!(described["logs"][2]["next_offset"], 3);
        assert_eq!(described["logs"][3]["settings"]["retain_age"], "7d");
        run("topics delete t --yes").success();
        assert_eq!(of_logs(place, target(to), "/name"), json!([]));
    });
}

/// The first word of each row of a table.
pub(crate) fn first_column(output: RunOutput) -> String {
    let table = output.success();
    Vec::from_iter(table.lines().skip(1).filter_map(|row| row.split(' ').next())).join(" ")
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_list_of_topics_is_filtered_and_sorted() {
    in_both_modes(|place, to| {
        let list = |words: &str| first_column(place.run(&format!("topics list {words}{to}")));
        fill(place, to);
        for name in ["a.t", "ast"] {
            place.run(&format!("topics create {name}{to}")).success();
        }
        append(place, to, "ast", &"long".repeat(1000));
        assert_eq!(list("t"), "a.t ast t");
        assert_eq!(list("a."), "a.t");
        assert_eq!(list("?"), "t");
        assert_eq!(list("*s"), "");
        assert_eq!(list("a* --sort records"), "ast a.t");
        assert_eq!(list("--sort records"), "t ast a.t");
        assert_eq!(list("--sort size"), "ast t a.t");
        assert_eq!(list("--sort partitions"), "t a.t ast");
    });
}

#[test]
fn the_offsets_of_a_topic_are_not_called_records() {
    let place = Place::new();
    fill(&place, "");
    place.run("topics create prices --compact").success();
    place.run_with("--log prices append -k tea", b"1\n2\n").success();
    for (words, said) in [
        ("describe prices", "1 partition, 2 offsets"),
        ("describe t", "3 partitions, 5 offsets"),
        ("list", " OFFSETS "),
        ("list t", " OFFSETS "),
    ] {
        let output = place.run(&format!("topics {words}")).success();
        assert!(output.contains(said), "{output}");
    }
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn settings_and_backups_cover_all_partitions_unless_one_is_named() {
    in_both_modes(|place, to| {
        let run = |words: &str| place.run(&format!("{words}{to}"));
        fill(place, to);
        run("logs create t2").success();
        assert_eq!(objects(run("logs set t --retain-age 8d --output json")).len(), 1);
        run("logs set t~1 --retain-age 9d").success();
        let ages = of_logs(place, target(to), "/settings/retain_age");
        assert_eq!(ages, json!(["8d", null, "9d", "8d"]));
        assert_notes(run("topics list"), "the settings of t~1 differ");
        run("logs set t~0 --retain-age 10d").success();
        let ages = of_logs(place, target(to), "/settings/retain_age");
        assert_eq!(ages, json!(["10d", null, "9d", "8d"]));
        for (copy, flags, names) in [
            ("all", "--log t", json!(["t", "t~1", "t~2"])),
            ("one", "--log t~2", json!(["t~2"])),
            ("first", "--log t~0", json!(["t"])),
            ("rest", "--log t --exclude t~0", json!(["t~1", "t~2"])),
            ("most", "--log t --exclude t~1", json!(["t", "t~2"])),
            ("others", "--exclude t", json!(["t2"])),
        ] {
            run(&format!("backup {copy} {flags}")).success();
            assert_eq!(of_logs(place, &format!("--dir {copy}"), "/name"), names, "{flags}");
        }
        assert_eq!(place.run_bare("--dir all read --topic t").success(), "a\nb\nc\nd\ne\n");
        run("topics delete t --yes").success();
        assert_notes(run("backup all"), "the source no longer has t~2; the backup keeps it");
    });
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_backup_sets_aside_all_partitions_of_a_recreated_topic() {
    in_both_modes(|place, to| {
        let run = |words: &str| place.run(&format!("{words}{to}"));
        let backups = [("kept", "backup kept"), ("pruned", "backup pruned --prune")];
        fill(place, to);
        run("logs create other").success();
        for (_, backup) in backups {
            run(backup).success();
        }
        let old_id = &of_logs(place, target(to), "/log_id")[3];
        run("topics delete t --yes").success();
        run("topics create t --partitions 2").success();
        append(place, to, "t~1", "new\n");
        for (copy, backup) in backups {
            assert!(run(backup).success().contains("t~2: set aside"));
            assert_eq!(place.run_bare(&format!("--dir {copy} read --topic t")).success(), "new\n");
            let old = format!("--dir {copy}/logs/t~2@{} read", old_id.as_str().expect("an id"));
            assert_eq!(place.run_bare(&old).success(), "a\nb\ne\n");
        }
    });
}

#[test]
fn a_restore_renews_the_offsets_of_groups_and_no_other_cursor() {
    let place = Place::new();
    fill(&place, "");
    place.run("groups reset group --topic t --to end --yes").success();
    place.run("--log t~0 cursors set plain end").success();
    place.run("backup copy").success();
    place.run_bare("--dir restored restore copy").success();
    let cursors =
        |dir| objects(place.run_bare(&format!("--dir {dir} --log t~0 cursors list --output json")));
    let original = cursors("log");
    assert_eq!(cursors("copy"), original);
    let [group, plain] = &cursors("restored")[..] else { panic!("two cursors") };
    assert_eq!(group["offset"], original[0]["offset"]);
    assert!(group["updated"].as_str() > original[0]["updated"].as_str(), "{group}");
    assert_eq!(*plain, original[1]);
}

#[test]
fn a_command_for_one_log_refuses_a_topic_with_several_partitions() {
    in_both_modes(|place, to| {
        let run = |words: &str| place.run(&format!("{words}{to}"));
        fill(place, to);
        let mut commands =
            vec!["read -q", "cursors list", "append", "truncate --before end", "info", "top -n 1"];
        if to.is_empty() {
            commands.extend(["verify", "repair", "dump-index"]);
        }
        for command in commands {
            assert_fails(run(&format!("--log t {command}")), 2, "`--log t~0` names its first");
        }
        assert_fails(run("cursors list --topic t"), 2, "`--log t~0` names its first");
        assert_fails(run("logs delete t --yes"), 2, "`proglog logs delete t~0 --yes");
        assert_eq!(run("--log t~0 read").success(), "c\n");
        assert_fails(run("--log t~0 cursors delete c"), 5, "cursors list --log t~0");

        // The partitions behind a hole count, too.
        run("logs delete t~1 --yes").success();
        assert_fails(run("--log t read"), 2, "several partitions");
        run("logs delete t~2 --yes").success();
        for log in ["t", "t~0"] {
            assert_eq!(run(&format!("--log {log} read")).success(), "c\n");
        }
    });
}

#[test]
fn a_pipe_keeps_the_first_partition_of_its_topic() {
    let place = Place::new();
    place.run("topics create t --partitions 2").success();
    place.run_with("append --log t --rotate", b"line\n").success();
    assert_eq!(place.run("read --topic t --format %p:%v").success(), "0:line\n");
}

#[test]
fn a_hint_names_the_first_partition_with_its_number() {
    let place = Place::new();
    fill(&place, "");
    let dir = column(&place.run("--log t~0 info --output json").success(), "dir");
    let store = format!("{dir}/0.store");
    let mut bytes = fs::read(&store).expect("a store");
    bytes[10] ^= 1;
    fs::write(store, bytes).expect("written");
    for words in ["read --topic t", "repair"] {
        assert_fails(place.run(words), 3, " --log t~0 ");
    }

    place.run("logs delete t~0 --yes").success();
    assert_notes(place.run("logs list"), "`proglog logs create t~0 ");
    place.run("logs create t~0").success();
    assert_eq!(place.run("topics list").stderr, "");
}

/// The value of a field in each line of JSON.
fn column(lines: &str, field: &str) -> String {
    let value =
        |line| serde_json::from_str::<serde_json::Value>(line).expect("JSON")[field].to_string();
    Vec::from_iter(lines.lines().map(value)).join(" ").replace('"', "")
}

#[test]
fn info_shows_each_partition_of_a_topic() {
    in_both_modes(|place, to| {
        let run = |words: &str| place.run(&format!("{words}{to}"));
        run("topics create t --partitions 2").success();
        run("topics create other").success();
        place.run_with(&format!("append --topic t --partition 1{to}"), b"a\nb\n").success();
        let lines = run("info --topic t --output json").success();
        assert_eq!(column(&lines, "log"), "t t~1");
        assert_eq!(column(&lines, "records"), "0 2");
        assert_eq!(run("info --topic t").success().split("\n\n").count(), 2);
        assert_fails(run("info --topic missing"), 5, "there is no topic");
        assert_fails(run("info --topic t --log t"), 2, "both say what to show");
    });
}

#[test]
fn verify_and_dump_index_find_damage_in_any_partition_of_a_topic() {
    let place = Place::new();
    place.run("topics create t --partitions 3").success();
    place.run("topics create other").success();
    for partition in 0..3 {
        place.run_with(&format!("append --topic t --partition {partition}"), b"a\nb\n").success();
    }
    assert_eq!(column(&place.run("verify --topic t --output json").success(), "log"), "t t~1 t~2");
    let entries = place.run("dump-index --topic t --offset 1 --output json").success();
    assert_eq!(column(&entries, "log"), "t t~1 t~2");
    assert!(place.run("dump-index --topic t").success().contains("\nlog t~1:\n"));

    let dir = column(&place.run("--log t~1 info --output json").success(), "dir");
    let store = format!("{dir}/0.store");
    let mut bytes = std::fs::read(&store).expect("a store");
    // The value follows the frame's length, and its own tag and length.
    bytes[10] ^= 1;
    std::fs::write(store, bytes).expect("written");
    assert_eq!(place.run("verify --topic t").exit, Some(3));
    assert_eq!(place.run("dump-index --topic t --check").exit, Some(3));
    place.run("verify --topic other").success();
    assert_fails(place.run("verify --topic missing"), 5, "there is no topic");
    assert_fails(place.run("dump-index --topic t --segment 0"), 2, "--segment is for one log");
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_hole_is_reported_and_can_be_filled() {
    in_both_modes(|place, to| {
        let run = |words: &str| place.run(&format!("{words}{to}"));
        fill(place, to);
        let hole = "partition 1 is missing, which hides t~2";
        for words in [
            "logs delete t~1 --yes",
            "logs list",
            "topics list",
            "topics describe t",
            "backup copy",
        ] {
            assert_notes(run(words), hole);
        }
        assert_eq!(assert_notes(run("read --topic t"), hole), "a\nb\nc\ne\n");
        assert_fails(run("topics set t --partitions 4"), 5, &format!("{to}` fills the hole"));
        assert_notes(run("logs set t --retain-age 8d"), hole);
        assert_eq!(run("logs create t~1").stderr, "");
        assert_eq!(of_logs(place, target(to), "/settings/retain_age"), json!(["8d", "8d", "8d"]));
    });
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn partitions_are_merged_by_time() {
    in_both_modes(|place, to| {
        let run = |words: &str| place.run(&format!("read --topic t {words}{to}"));
        fill(place, to);
        assert_eq!(run("--format %p:%o:%v").success(), "2:0:a\n2:1:b\n0:0:c\n1:0:d\n2:2:e\n");
        let records = objects(run("--format json"));
        assert_eq!(records[3]["partition"], 1);
        let time = |index: usize| records[index]["timestamp"].as_str().expect("a time");
        for (flags, values) in [
            ("--offset -3".to_owned(), "c\nd\ne\n"),
            ("--offset -9 -n 3".to_owned(), "a\nb\nc\n"),
            ("--offset end".to_owned(), ""),
            ("--grep [bd]".to_owned(), "b\nd\n"),
            (format!("--offset @{}", time(3)), "d\ne\n"),
            (format!("--offset @{}:@{}", time(2), time(4)), "c\nd\n"),
        ] {
            assert_eq!(run(&flags).success(), values, "{flags}");
        }
        assert_fails(run("--offset 1"), 2, "its own offsets");
        assert_fails(run("--cursor c"), 2, "belongs to one log");
        assert_fails(run("--log t"), 2, "leave one out");
    });
}

/// Each partition takes several buffers, and some records exceed one.
#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_long_merge_has_each_record_once_and_in_order() {
    in_both_modes(|place, to| {
        place.run(&format!("topics create t --partitions 2{to}")).success();
        let mut all = String::new();
        for (turn, log) in ["t~1", "t~0", "t~1", "t~0"].into_iter().enumerate() {
            let length = |number: usize| if number == 70 { 1_200_000 } else { number * 7 };
            let line = |number| format!("{turn} {number} {}\n", "x".repeat(length(number)));
            let lines = String::from_iter((0..500).map(line));
            append(place, to, log, &lines);
            all.push_str(&lines);
        }
        assert!(place.run(&format!("read --topic t{to}")).success() == all);
    });
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_tailing_reader_gets_new_partitions_and_ends_with_the_topic() {
    in_both_modes(|place, to| {
        fill(place, to);
        let mut reader = place.start(&format!("read --topic t --offset -1 --follow{to}"));
        let mut lines = BufReader::new(reader.stdout.take().expect("a pipe")).lines();
        let mut next = || lines.next().expect("a line").expect("text");
        assert_eq!(next(), "e");
        append(place, to, "t~1", "f\n");
        assert_eq!(next(), "f");
        place.run(&format!("topics set t --partitions 4{to}")).success();
        append(place, to, "t~3", "g\n");
        assert_eq!(next(), "g");
        place.run(&format!("topics delete t --yes{to}")).success();
        assert!(!wait(&mut reader).success());
    });
}

#[test]
fn a_tailing_reader_continues_after_a_restart() {
    let place = Place::new();
    fill(&place, "");
    let server = place.serve();
    let address = server.grpc;
    let mut reader =
        place.start(&format!("read --topic t --offset -1 -n 3 --follow --server {address}"));
    let mut lines = BufReader::new(reader.stdout.take().expect("a pipe")).lines();
    let mut next = || lines.next().expect("a line").expect("text");
    assert_eq!(next(), "e");
    server.stop(Signal::KILL);
    append(&place, "", "t~1", "f\n");
    let _server = place.serve_with(&format!("--grpc-addr {address}"));
    assert_eq!(next(), "f");
    append(&place, &format!(" --server {address}"), "t~2", "g\n");
    assert_eq!(next(), "g");
    assert!(wait(&mut reader).success());
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_tailing_reader_ends_if_a_restored_partition_is_shorter_or_has_regrown() {
    for regrown in ["", "x\ny\n"] {
        let place = Place::new();
        let restored = Place::new();
        fill(&place, "");
        restored.run(&format!("restore {}", place.log().display())).success();
        promote(restored.log());
        append(&restored, "", "t~1", regrown);
        append(&place, "", "t~1", "f\n");
        let server = place.serve();
        let address = server.grpc;
        let mut reader =
            place.start(&format!("read --topic t --offset -1 --follow --server {address}"));
        let mut lines = BufReader::new(reader.stdout.take().expect("a pipe")).lines();
        assert_eq!(lines.next().expect("a line").expect("text"), "f");
        server.stop(Signal::KILL);
        let _server = restored.serve_with(&format!("--grpc-addr {address}"));
        wait(&mut reader);
        let ended = RunOutput::of(reader.wait_with_output().expect("it has ended"));
        assert_fails(ended, 4, "t~1 has lost record 1");
        assert!(lines.next().is_none(), "it went on in the middle");
    }
}

#[test]
fn damage_names_its_partition_and_can_be_skipped() {
    let place = Place::new();
    fill(&place, "");
    append(&place, "", "t~1", "broken\nf\n");
    let logs = fs::read_dir(place.log().join("logs")).expect("a folder").flatten();
    let mut logs = logs.filter(|log| log.file_name().to_string_lossy().starts_with("t~1@"));
    let path = logs.next().expect("a log").path().join("0.store");
    let mut store = fs::read(&path).expect("a store");
    let at = store.windows(6).position(|bytes| bytes == b"broken").expect("the record");
    store[at] ^= 1;
    fs::write(&path, store).expect("written");
    let server = place.serve();
    for to in [String::new(), format!(" --server {}", server.grpc)] {
        assert_fails(place.run(&format!("read --topic t{to}")), 3, "t~1: ");
        let skipping = place.run(&format!("read --topic t --skip-corrupt{to}"));
        assert_eq!(skipping.stdout, "a\nb\nc\nd\ne\nf\n");
        assert_fails(skipping, 3, "t~1: offset 1 was skipped");
    }
}

#[test]
fn more_partitions_than_open_files_are_read() {
    let place = Place::new();
    let run = |words: &str| {
        let mut command = Command::new("sh");
        command.args(["-c", r#"ulimit -n 100 && exec "$@""#, "sh", env!("CARGO_BIN_EXE_proglog")]);
        let output = command.arg("--dir").arg(place.log()).args(words.split(' ')).output();
        RunOutput::of(output.expect("sh runs")).success()
    };
    run("topics create t --partitions 120");
    append(&place, "", "t~119", "a\n");
    assert_eq!(run("read --topic t"), "a\n");
}

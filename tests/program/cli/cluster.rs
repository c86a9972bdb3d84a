//! Commands for the directory of a stopped node.

use std::fs;
use std::path::Path;
use std::process::Command;

use rustix::process::Signal;

use crate::cli::support::{Place, RunOutput};
use crate::serving::Serving;

const RECOVER: &str = "cluster recover --accept-loss --yes";
const SERVE: &str = "serve --http-addr 127.0.0.1:0 --grpc-addr 127.0.0.1:0 --peer-addr 127.0.0.1:0";

#[track_caller]
fn assert_rejected(said: &RunOutput, exit: i32, words: &[&str]) {
    assert_eq!(said.exit, Some(exit), "{}{}", said.stdout, said.stderr);
    for word in words {
        assert!(said.stderr.contains(word), "no {word:?} in: {}", said.stderr);
    }
}

/// Appends a line through a server.
fn append(place: &Place, serving: &Serving, flags: &str, line: &str) {
    let words = format!("append --server {} {flags}", serving.grpc);
    let mut command = assert_cmd::Command::from_std(place.bare_command(words.split_whitespace()));
    RunOutput::of(command.write_stdin(line).output().expect("proglog runs")).success();
}

/// A cluster of one with a record.
fn member() -> Place {
    let place = Place::new();
    place.run("cluster init --node-name a").success();
    let serving = place.serve_with("--node-name a --peer-addr 127.0.0.1:0");
    append(&place, &serving, "--expect-offset 0", "one\n");
    assert_rejected(&place.run(RECOVER), 6, &["in use", "`proglog cluster status`"]);
    assert_rejected(&place.run("cluster recover"), 6, &["in use"]);
    assert_rejected(&place.run("cluster forget"), 6, &["in use"]);
    assert_eq!(serving.stop(Signal::TERM).0, Some(0));
    place
}

#[test]
fn a_cluster_of_one_continues_as_another_cluster_with_its_records() {
    let place = member();
    let cluster = || {
        let shown = place.run("cluster recover --output json").success();
        let shown: serde_json::Value = serde_json::from_str(&shown).expect("JSON");
        assert_eq!((&shown["next_offset"], &shown["server"]), (&1.into(), &"a".into()));
        shown["cluster"].to_string()
    };
    let before = cluster();
    assert_eq!(cluster(), before, "looking changes nothing");
    place.run(RECOVER).success();
    assert_ne!(cluster(), before);
    assert_eq!(place.run("read").success(), "one\n");
    // It is known by then whose directory it is.
    let serving = place.serve_with("--peer-addr 127.0.0.1:0");
    append(&place, &serving, "--expect-offset 1", "two\n");
    assert_eq!(serving.stop(Signal::TERM).0, Some(0));
    assert_eq!(place.run("read").success(), "one\ntwo\n");
    assert_rejected(&place.run("cluster forget"), 5, &["has begun", "2 records"]);
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_damaged_file_of_a_server_is_named_and_nothing_is_changed() {
    let place = member();
    for name in ["raft/id", "raft/checkpoint", "wal/raft/id", "wal/raft/vote", "wal/raft/control"] {
        let path = place.log().join(name);
        let intact = fs::read(&path).expect("a file");
        let mut damaged = intact.clone();
        damaged[9] ^= 1;
        fs::write(&path, &damaged).expect("written");
        for words in ["cluster recover", RECOVER, "cluster forget"] {
            assert_rejected(&place.run(words), 3, &[&format!("{name} can't be used")]);
        }
        assert_rejected(&place.run(RECOVER), 3, &["If another node's directory is intact"]);
        assert_rejected(&place.run(SERVE), 3, &[&format!("{name} can't be used")]);
        assert_eq!(fs::read(&path).expect("a file"), damaged);
        fs::write(&path, &intact).expect("written");
    }
    place.run(RECOVER).success();
}

/// A cluster of one with the records `10` to `39` at these offsets, ten in each segment, killed after a checkpoint.
fn killed_with_three_segments() -> Place {
    let place = Place::new();
    place.run("cluster init --node-name a --first-offset 10").success();
    let serving = place.serve_with("--peer-addr 127.0.0.1:0 --segment-bytes 4KiB");
    for first in [10, 20, 30] {
        append(&place, &serving, "", &lines(first..first + 10));
    }
    serving.stop(Signal::TERM);
    place.serve_with("--peer-addr 127.0.0.1:0").stop(Signal::KILL);
    place
}

fn lines(numbers: impl Iterator<Item = u64>) -> String {
    numbers.fold(String::new(), |text, number| text + format!("{number:0250}\n").as_str())
}

fn remove(place: &Place, names: &[&str]) {
    for path in names.iter().map(|name| place.log().join(name)) {
        fs::remove_file(&path).or_else(|_| fs::remove_dir_all(&path)).expect("a file or a folder");
    }
}

/// Runs the steps that `cluster recover` prints for a damaged directory, and returns the new cluster.
fn follow_advice(place: &Place) -> Place {
    let said = place.run(RECOVER);
    assert_rejected(&said, 3, &["nothing was changed", "keep it"]);
    let saved = Place::new();
    let new = Place::new();
    let program = Path::new(env!("CARGO_BIN_EXE_proglog")).parent().expect("a directory");
    let search = format!("{}:{}", program.display(), std::env::var("PATH").expect("a path"));
    for step in said.stderr.lines().filter_map(|line| line.strip_prefix("  ")) {
        let step = step.replace("SAVED", "\"$SAVED\"").replace("NEW", "\"$NEW\"");
        let mut shell = Command::new("sh");
        shell.args(["-ec", &step]).env("PATH", &search);
        shell.env("SAVED", saved.log()).env("NEW", new.log());
        RunOutput::of(shell.output().expect("a shell")).success();
    }
    let serving = new.serve_with("--peer-addr 127.0.0.1:0");
    new.run(&format!("info --server {}", serving.grpc)).success();
    assert_eq!(serving.stop(Signal::TERM).0, Some(0));
    new.run("verify --all").success();
    new
}

/// The offsets of a log's records. Each has to have its offset as its value.
fn offsets(place: &Place, log: &str) -> Vec<u64> {
    let read = |flags: &str| place.run(&format!("--log {log} read{flags}")).success();
    let offsets = read(" --format %o\\n");
    let offsets = Vec::from_iter(offsets.lines().map(|offset| offset.parse().expect("a number")));
    assert_eq!(read(""), lines(offsets.iter().copied()), "records were renumbered");
    offsets
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_node_that_has_lost_files_is_rejected_with_advice_that_saves_the_rest() {
    let cases: [(&[&str], &str, Vec<u64>); 7] = [
        (&["30.store", "30.index"], "records 30 to 39 in", (10..30).collect()),
        (&["20.store"], "20.store", (10..20).chain(30..40).collect()),
        (&["raft/id"], "raft/id", (10..40).collect()),
        (&["wal/raft/control", "wal/raft/committed"], "raft/control", (10..40).collect()),
        (&["raft/checkpoint"], "raft/checkpoint", (10..40).collect()),
        (&["wal"], "is missing", (10..40).collect()),
        (&["raft"], "raft/id is missing", (10..40).collect()),
    ];
    for (names, finding, left) in cases {
        let place = killed_with_three_segments();
        remove(&place, names);
        let advice = ["don't delete the directory", "cluster recover"];
        let verified = place.run("verify");
        assert_rejected(&verified, 3, &advice);
        assert!(verified.stdout.contains(finding), "{}", verified.stdout);
        let info = place.run("info");
        assert!(info.stdout.contains("state:         damaged"), "{names:?}: {}", info.stdout);
        if finding.starts_with("records") {
            assert_rejected(&info, 3, &["The result may lack records"]);
        }
        // Without flags, it must not become a standalone server.
        let started = place.run(SERVE.trim_end_matches(" --peer-addr 127.0.0.1:0"));
        assert_rejected(&started, 3, &[&[finding], &advice[..]].concat());
        assert!(!started.stderr.contains("proglog repair"), "{}", started.stderr);
        assert_rejected(&place.run("cluster forget"), 3, &[finding]);
        assert_eq!(offsets(&follow_advice(&place), "@default"), left, "{names:?}");
    }
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn recover_finds_a_damaged_record_that_a_start_does_not_read() {
    let place = killed_with_three_segments();
    let path = place.log().join("20.store");
    let mut store = fs::read(&path).expect("a store");
    store[400] ^= 1;
    fs::write(&path, &store).expect("written");
    let id = fs::read(place.log().join("raft/id")).expect("a file");
    assert_rejected(&place.run("cluster recover"), 3, &["offset 21", "20.store"]);
    assert_eq!(offsets(&follow_advice(&place), "@default"), Vec::from_iter((10..21).chain(22..40)));
    assert_eq!(fs::read(place.log().join("raft/id")).expect("a file"), id);
    assert_eq!(fs::read(&path).expect("a store"), store);
}

/// A stopped cluster of one with the logs `hurt` and `intact`. Each has a setting, the records 10 to 39, and a cursor.
fn with_named_logs() -> Place {
    let place = Place::new();
    place.run("cluster init --node-name a").success();
    let serving = place.serve_with("--peer-addr 127.0.0.1:0");
    let run = |words: String| place.run(&format!("{words} --server {}", serving.grpc)).success();
    for log in ["hurt", "intact"] {
        run(format!("logs create {log} --segment-bytes 4KiB --retain-age 7d"));
        for first in [0, 10, 20, 30] {
            append(&place, &serving, &format!("--log {log}"), &lines(first..first + 10));
        }
        run(format!("--log {log} truncate --before 10"));
        run(format!("--log {log} cursors set mailer 35"));
    }
    assert_eq!(serving.stop(Signal::TERM).0, Some(0));
    place
}

/// The directory of the log `hurt`, relative to that of its node.
fn hurt_dir(place: &Place) -> String {
    let entries = place.log().join("logs").read_dir().expect("a folder").flatten();
    let mut names = entries.map(|entry| entry.file_name().into_string().expect("text"));
    format!("logs/{}", names.find(|name| name.starts_with("hurt@")).expect("a directory"))
}

#[track_caller]
fn assert_advises_as_for_a_node(place: &Place, commands: &[&str]) {
    let recover = format!("`proglog -d {} cluster recover`", place.log().display());
    for words in commands {
        let said = place.run(words);
        assert_rejected(&said, 3, &["don't delete the directory", &recover]);
        for advice in ["logs delete", "logs create", "repair"] {
            assert!(!said.stderr.contains(advice), "{words}: {}", said.stderr);
        }
    }
}

#[track_caller]
fn assert_has_setting_and_cursor(place: &Place, log: &str) {
    let logs = place.run("logs list").success();
    assert!(logs.lines().any(|line| line.starts_with(log) && line.contains("7d")), "{logs}");
    let serving = place.serve_with("--peer-addr 127.0.0.1:0");
    let list = format!("--log {log} cursors list --output json --server {}", serving.grpc);
    let cursors = place.run(&list).success();
    assert_eq!(serving.stop(Signal::TERM).0, Some(0));
    assert!(cursors.contains(r#""offset":35"#), "{cursors}");
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_damaged_named_log_is_salvaged_with_its_offsets_settings_and_cursors() {
    let place = with_named_logs();
    let path = place.log().join(hurt_dir(&place)).join("20.store");
    let mut store = fs::read(&path).expect("a store");
    store[400] ^= 1;
    fs::write(&path, &store).expect("written");
    assert_advises_as_for_a_node(&place, &["verify --all", "--log hurt verify"]);
    for lost in [&[][..], &["raft/id"]] {
        remove(&place, lost);
        let new = follow_advice(&place);
        assert_eq!(offsets(&new, "hurt"), Vec::from_iter((10..21).chain(22..40)));
        assert_eq!(offsets(&new, "intact"), Vec::from_iter(10..40));
        assert_has_setting_and_cursor(&new, "hurt");
        assert_has_setting_and_cursor(&new, "intact");
    }
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_lost_log_is_damage_of_its_node_and_the_others_are_salvaged() {
    let place = with_named_logs();
    remove(&place, &[&hurt_dir(&place)]);
    let commands =
        ["verify --all", "--log hurt verify", "--log hurt read", "--log hurt info", SERVE];
    assert_advises_as_for_a_node(&place, &commands);
    remove(&place, &["0.store", "0.index"]);
    assert_rejected(&place.run(RECOVER), 3, &["has lost all records"]);
    let new = follow_advice(&place);
    assert!(offsets(&new, "hurt").is_empty());
    assert_eq!(offsets(&new, "intact"), Vec::from_iter(10..40));
    assert_has_setting_and_cursor(&new, "intact");
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn named_logs_are_salvaged_without_a_checkpoint() {
    let place = with_named_logs();
    for lost in ["raft/checkpoint", "raft"] {
        remove(&place, &[lost]);
        assert_advises_as_for_a_node(&place, &["verify", "verify --all", "logs list", SERVE]);
        assert_rejected(&place.run(RECOVER), 3, &["Settings and cursors are lost"]);
        let new = follow_advice(&place);
        for log in ["hurt", "intact"] {
            assert_eq!(offsets(&new, log), Vec::from_iter(10..40), "{lost}");
        }
    }
}

#[test]
fn a_node_without_any_segment_is_damaged_and_not_empty() {
    let place = member();
    remove(&place, &["0.store", "0.index"]);
    for words in ["verify", "info", "read", SERVE] {
        assert_rejected(&place.run(words), 3, &["don't delete the directory"]);
    }
}

#[test]
fn recover_prints_offsets_that_can_be_pasted() {
    let place = Place::new();
    place.run("cluster init --node-name a --first-offset 1234567").success();
    let shown = place.run("cluster recover").success();
    assert!(shown.ends_with("lowest offset: 1234567\nnext offset:   1234567\n"), "{shown}");
}

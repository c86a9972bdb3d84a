//! Commands take a topic and one of its partitions as people type them, and report what a partition lacks.

use std::fs;
use std::path::PathBuf;

use rustix::process::Signal;
use serde_json::Value;

use crate::cli::logs::{assert_fails, in_both_modes};
use crate::cli::support::{Place, alone};
use crate::cli::topics::fill;

fn json(text: &str) -> Value {
    serde_json::from_str(text).expect(text)
}

fn folder(place: &Place, log: &str) -> PathBuf {
    let info = json(&place.run(&format!("info --log {} --output json", alone(log))).success());
    info["dir"].as_str().expect("a path").into()
}

#[test]
fn a_partition_is_read_as_its_log_is() {
    in_both_modes(|place, to| {
        let run = |words: &str| place.run(&format!("{words}{to}"));
        fill(place, to);
        for (words, printed) in [
            ("read -t t -p 2 --offset 1", "b\ne\n"),
            ("read --topic t --partition 0", "c\n"),
            ("read -t t -p 1 --format %p:%o:%v", "1:0:d\n"),
            ("read -t t -p 2 --latest --format %p:%v", "2:e\n"),
            ("read -t t -p 1 --cursor c --format %p:%v", "1:d\n"),
            ("read -t t -p 1 --cursor c", ""),
        ] {
            let read = run(words);
            assert_eq!((&*read.stdout, &*read.stderr), (printed, ""), "{words}");
        }
        assert_eq!(json(&run("read -t t -p 1 --format json").success())["partition"], 1);
        assert_eq!(run("info -t t -p 1").success(), run("info --log t~1").success());

        run("truncate -t t -p 2 --before end").success();
        assert_eq!(run("read -t t").success(), "c\nd\n");
    });
}

#[test]
fn a_partition_that_cannot_be_meant_is_rejected() {
    in_both_modes(|place, to| {
        fill(place, to);
        for (words, exit, said) in [
            ("read -t t -p 3", 5, "topic `t` has no partition 3: its last one is 2"),
            ("info -t x -p 1", 5, "`proglog topics create x "),
            ("read -t x -p 0", 5, "there is no topic `x`"),
            ("read -p 1", 2, "--partition needs a topic"),
            ("truncate --log t -p 1 --before end", 2, "use `--topic t` in place of --log"),
            ("read -t t -p 4000000000", 2, "can't have a partition"),
            ("read -t t -p 1 --group g", 2, "--group reads all partitions"),
            ("read -t t --offset 1", 2, "--partition 0"),
        ] {
            assert_fails(place.run(&format!("{words}{to}")), exit, said);
        }
    });
}

#[test]
fn the_commands_for_files_take_a_partition() {
    let place = Place::new();
    fill(&place, "");
    for command in ["verify", "dump-index --segment 0", "repair"] {
        let of_log = place.run(&format!("{command} --log t~2")).success();
        assert_eq!(place.run(&format!("{command} -t t -p 2")).success(), of_log);
        assert_fails(place.run(&format!("{command} -t t -p 3")), 5, "has no partition 3");
    }
    assert_fails(place.run("verify --all -p 1"), 2, "--partition needs a topic");
}

#[test]
fn a_configured_partition_narrows_only_the_configured_topic() {
    let place = Place::new();
    fill(&place, "");
    place.write("config", "[read]\ntopic = 't'\npartition = 1\n", 0o600);
    for (flags, printed) in [("", "d\n"), (" -t t", "a\nb\nc\nd\ne\n"), (" --log t~2", "a\nb\ne\n")]
    {
        assert_eq!(place.run(&format!("read --config config{flags}")).success(), printed);
    }
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn each_confirmation_and_each_topic_has_its_short_flag() {
    let mut commands = vec![proglog_help(&[])];
    let mut n_flags = 0;
    while let Some((words, help)) = commands.pop() {
        for (long, short) in [("--yes", "-y"), ("--topic <", "-t"), ("--partition <", "-p")] {
            assert!(!help.contains(&format!("\n      {long}")), "{words:?} lacks {short}");
            n_flags += help.matches(&format!("\n  {short}, {long}")).count();
        }
        let lists = help.split("\n\n").filter(|part| part.lines().next().is_some_and(is_list));
        let rows = lists.flat_map(|list| list.lines().skip(1));
        let names = rows.filter_map(|row| row.strip_prefix("  ")?.split(' ').next());
        for name in names.filter(|name| !name.is_empty() && *name != "help") {
            commands.push(proglog_help(&[&words[..], &[name.to_owned()]].concat()));
        }
    }
    assert!(n_flags > 20, "only {n_flags} flags were seen");
}

fn is_list(heading: &str) -> bool {
    heading.to_lowercase().ends_with("commands:")
}

fn proglog_help(words: &[String]) -> (Vec<String>, String) {
    let line = [words, &["--help".to_owned()]].concat().join(" ");
    (words.to_vec(), Place::new().run_bare(&line).success())
}

#[test]
fn a_hint_has_the_name_that_the_command_knows() {
    in_both_modes(|place, to| {
        fill(place, to);
        for (words, command) in [
            ("read -t new", "topics create new "),
            ("topics delete new -y", "topics create new "),
            ("read --log new", "logs create new "),
            ("topics create t", "topics set t "),
            ("logs create t", "logs set t "),
            ("groups reset g -t t -p 1 --to +1 -y", "groups describe g "),
            ("read --log t~1 --group g", "--topic t`"),
        ] {
            let said = place.run(&format!("{words}{to}")).stderr;
            assert!(said.contains(command) && !said.contains("NAME"), "{words}: {said}");
        }
    });

    let place = Place::new();
    place.run("topics create t --max-record-bytes 100").success();
    assert_fails(place.run_with("append -t t", &[b'x'; 200]), 1, "topics set t --max-record-bytes");
    assert_fails(place.run_with("append --log t", &[b'x'; 200]), 1, "logs set t --max-record");
    assert_fails(place.run("pack --log t"), 2, "logs set t --compact");
    assert_fails(place.run("read --topic=-x"), 5, " -- -x`");
}

#[test]
fn dump_index_reports_each_missing_segment() {
    for (base, intact) in [(0, "1:"), (1, "2:"), (2, ":2")] {
        let place = Place::new();
        place.run("topics create t --partitions 2 --segment-bytes 1KiB").success();
        let lines = format!("{}\n", "x".repeat(900)).repeat(3);
        let server = place.serve();
        let append = format!("append -t t -p 1 --batch-records 1 --server {}", server.grpc);
        place.run_with(&append, lines.as_bytes()).success();
        server.stop(Signal::TERM);
        place.run("dump-index -t t --check").success();

        let dir = folder(&place, "t~1");
        for extension in ["store", "index"] {
            fs::remove_file(dir.join(format!("{base}.{extension}"))).expect("a segment");
        }
        let said = format!("records up to, not including, {} are missing", base + 1);
        for flags in ["-t t", "-t t -p 1", &format!("-t t -p 1 --offset {base}")] {
            assert_fails(place.run(&format!("dump-index --check {flags}")), 3, &said);
        }
        place.run(&format!("dump-index --check -t t -p 1 --offset {intact}")).success();
        place.run("dump-index -t t -p 1").success();
    }
}

#[test]
fn verify_has_a_verdict_and_a_finding_for_a_missing_partition() {
    let place = Place::new();
    fill(&place, "");
    fs::remove_dir_all(folder(&place, "t~1")).expect("a folder");

    for flags in ["", " --log t~1", " -t t", " -t t -p 1", " --all"] {
        let text = place.run(&format!("verify{flags}"));
        assert!(text.stdout.contains("missing_records: all segments"), "{}", text.stdout);
        assert!(text.stdout.lines().last().is_some_and(|verdict| verdict.contains("damaged")));
        assert_fails(text, 3, "logs delete t~1");

        let printed = place.run(&format!("verify --output json{flags}"));
        let mut documents = printed.stdout.lines().map(json);
        let damaged = documents.find(|document| document["verdict"] == "damaged").expect(flags);
        assert_eq!(damaged["findings"][0]["kind"], "missing_records", "{damaged}");
        assert_eq!((printed.exit, &damaged["findings"][0]["damage"]), (Some(3), &true.into()));
    }
    place.run("verify -t t -p 2").success();
}

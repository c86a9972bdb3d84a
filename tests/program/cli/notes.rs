//! Notes that say why a command shows nothing, or why a flag has no effect.

use std::io::{BufRead, BufReader};
use std::sync::mpsc::channel;
use std::thread;

use crate::cli::logs::in_both_modes;
use crate::cli::support::Place;
use crate::waiting::PATIENCE;

/// Runs a command that has to succeed, and returns its standard error.
#[track_caller]
fn notes(place: &Place, words: &str) -> String {
    let output = place.run(words);
    assert_eq!(output.exit, Some(0), "{words}: {}", output.stderr);
    output.stderr
}

/// The first line on standard error that has this text, of a command that doesn't end by itself.
fn awaited_note(place: &Place, words: &str, text: &'static str) -> String {
    let mut child = place.start(words);
    let lines = BufReader::new(child.stderr.take().expect("a pipe")).lines();
    let (sender, receiver) = channel();
    thread::spawn(move || sender.send(lines.map_while(Result::ok).find(|it| it.contains(text))));
    let note = receiver.recv_timeout(PATIENCE);
    child.kill().expect("killed");
    child.wait().expect("ended");
    note.ok().flatten().expect(text)
}

#[test]
fn an_empty_default_log_leads_to_the_topics_with_records() {
    in_both_modes(|place, to| {
        for topic in ["_schemas", "empty", "orders --partitions 2"] {
            place.run(&format!("topics create {topic}{to}")).success();
        }
        assert_eq!(notes(place, &format!("read{to}")), "");
        for log in ["_schemas", "orders~1"] {
            place.run_with(&format!("append --log {log}{to}"), b"a\n").success();
        }
        let note = "the topics orders, _schemas have records: try `proglog read --topic orders --";
        for flags in ["", " --latest", " --cursor c"] {
            let said = notes(place, &format!("read{flags}{to}"));
            assert!(said.contains(note), "{flags}: {said}");
        }
        assert_eq!(notes(place, &format!("read --topic empty{to}")), "");
        if to.is_empty() {
            assert!(notes(place, "dump-index").contains("`proglog dump-index --topic orders"));
            assert!(awaited_note(place, "read --follow", "default log is empty").contains(note));
        }
        place.run_with(&format!("append{to}"), b"a\n").success();
        assert_eq!(notes(place, &format!("read --offset end{to}")), "");
    });
}

#[test]
fn a_typed_flag_without_effect_gets_a_note() {
    let place = Place::new();
    place.run("topics create t --segment-bytes 1MiB").success();
    for (words, note) in [
        ("read --user a --retry-for 1s", "--user and --retry-for have no effect without --server"),
        ("topics list --tls-ca ca.pem", "--tls-ca has no effect without --server"),
        ("verify --all --log t", "--all checks every log"),
        ("append --partitioner murmur2", "--partitioner has no effect without --topic"),
        ("append --topic t --partition 0 --partitioner murmur2", "--partitioner has no effect"),
        ("append --timestamp input", "--timestamp has no effect"),
        ("append --topic t --segment-bytes 2MiB", "--segment-bytes has no effect"),
        ("append --log t --segment-bytes 2MiB", "own settings make it 1MiB"),
        ("read --decode --format hex", "--decode has no effect"),
        (r"read --format %v\n --delimiter ,", "--delimiter has no effect"),
        ("read -v --grep a", "-v means --verbose"),
        ("-v read --grep a", "--invert-match"),
        (r"read --format %k:%s\n", "%s prints the size of the value, unlike in kcat; %v prints"),
        ("serve --check-config --bucket-keep 1d", "--bucket-keep has no effect without --bucket"),
        ("serve --check-config --wal-bytes 1GiB", "--wal-bytes has no effect"),
        ("serve --check-config --kafka-partitions 2", "no effect without --kafka-addr"),
        ("serve --check-config --transaction-max-timeout 1m", "no effect without --kafka-addr"),
        ("serve --check-config --tls-handshake-timeout 1s", "no effect without --tls-cert"),
    ] {
        let said = notes(&place, words);
        assert!(said.contains(note), "{words}: {said}");
    }
    for words in [
        "append --retry-for 1s --segment-bytes 2MiB",
        "append --topic t --partitioner murmur2",
        "read -v --grep a --invert-match",
        "read --decode --format hex --grep a",
        "serve --check-config --kafka-addr 127.0.0.1:0 --kafka-partitions 2",
    ] {
        let said = notes(&place, words);
        assert!(!said.contains("no effect") && !said.contains("-v means"), "{words}: {said}");
    }
    for template in ["%s:%v", "%s:%b", "%k:%%s"] {
        assert_eq!(notes(&place, &format!("read --format {template}")), "");
    }
    let by_default = place.command(["read"]).env("PROGLOG_RETRY_FOR", "1s").output();
    assert_eq!(by_default.expect("proglog runs").stderr, b"");
}

#[test]
fn an_offset_that_a_cursor_or_a_group_overrides_gets_a_note() {
    let place = Place::new();
    place.run("topics create t").success();
    place.run_with("append --topic t", b"a\n").success();
    for (reader, command) in
        [("--log t --cursor c", "cursors set c"), ("--topic t --group g", "groups reset g")]
    {
        assert_eq!(notes(&place, &format!("read {reader} --offset start")), "");
        assert_eq!(notes(&place, &format!("read {reader}")), "");
        let again = place.run(&format!("read {reader} --offset start"));
        let said = again.stderr.clone();
        assert!(said.contains("--offset has no effect") && said.contains(command), "{said}");
        assert_eq!(again.success(), "");
    }
    assert_eq!(notes(&place, "read --log t --cursor c --offset :1"), "");
}

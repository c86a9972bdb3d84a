//! `read -A`, `-B` and `-C` print what grep would, and `--log` can be repeated.

use std::io::{BufRead, BufReader, Read};

use fastrand::Rng;
use serde_json::{Value, json};

use crate::cli::decoding;
use crate::cli::logs::{assert_fails, in_both_modes};
use crate::cli::support::{Place, wait};

/// Appends records with these times, in seconds after a fixed moment.
fn append(place: &Place, flags: &str, records: &[(&str, u64)]) {
    let line = |(text, time): &(&str, u64)| {
        format!("{}\n", json!({"text": text, "timestamp": 1_700_000_000 + time}))
    };
    let lines = String::from_iter(records.iter().map(line));
    place.run_with(&format!("append --format json {flags}"), lines.as_bytes()).success();
}

fn words(place: &Place, command: &str) -> String {
    Vec::from_iter(place.run(command).success().lines()).join(" ")
}

/// The offsets of these matches with their context, among `n_records`.
fn expected(matches: &[usize], n_before: usize, n_after: usize, n_records: usize) -> String {
    let is_shown = |offset: &usize| {
        matches.iter().any(|at| (at.saturating_sub(n_before)..=at + n_after).contains(offset))
    };
    let mut lines = Vec::new();
    let mut last = None;
    for offset in (0..n_records).filter(is_shown) {
        if last.replace(offset).is_some_and(|last| last + 1 < offset) {
            lines.push("--".to_owned());
        }
        lines.push(offset.to_string());
    }
    lines.join(" ")
}

#[test]
fn context_is_that_of_the_matches_that_are_counted() {
    // The long stretches without a match are passed by a search.
    let n_records = 40_000;
    let matches = [0, 2, 3, 9, 63, 64, 20_000, 20_004, 39_998];
    let line = |offset| if matches.contains(&offset) { "ERROR\n" } else { "-\n" };
    let lines = String::from_iter((0..n_records).map(line));
    in_both_modes(|place, to| {
        place.run_with(&format!("append{to}"), lines.as_bytes()).success();
        let mut random = Rng::with_seed(to.len().min(1) as u64);
        for (flags, counted) in [
            ("", &matches[..]),
            (" -n 2", &matches[..2]),
            (" -n 7", &matches[..7]),
            (" --tail 2", &matches[7..]),
            (" --tail 7 -n 2", &matches[2..4]),
        ] {
            let n_before = random.usize(..6);
            let n_after = random.usize(..6);
            let command =
                format!("read -g ERROR --format %o -B {n_before} -A {n_after}{flags}{to}");
            let expected = expected(counted, n_before, n_after, n_records);
            assert_eq!(words(place, &command), expected, "{command}");
        }
        let command = format!("read -g ERROR --format %o -C 9 -A 0 --offset 5:63{to}");
        assert_eq!(words(place, &command), "5 6 7 8 9");
    });
}

#[test]
fn a_match_stays_together_with_the_context_of_its_own_partition() {
    in_both_modes(|place, to| {
        place.run(&format!("topics create t --partitions 2{to}")).success();
        append(place, &format!("-t t -p 0{to}"), &[("a", 1), ("ERROR0", 3), ("b", 6), ("c", 8)]);
        append(place, &format!("-t t -p 1{to}"), &[("x", 2), ("ERROR1", 4), ("y", 5), ("z", 7)]);
        let read = |flags: &str| words(place, &format!("read -t t -g ERROR {flags}{to}"));
        assert_eq!(read("-C 1"), "a ERROR0 b -- x ERROR1 y");
        assert_eq!(read("-C 1 -n 1"), "a ERROR0 b");
        assert_eq!(read("-C 1 --tail 1"), "x ERROR1 y");
        assert_eq!(read("-C 2 --since 1700000002 --until 1700000006"), "ERROR0 -- x ERROR1 y");
        assert_eq!(read("-A 1 --format hex"), "4552524f5230 62 4552524f5231 79");
        assert_eq!(read("-A 1 --format json").matches("--").count(), 0);
    });
}

#[test]
fn the_context_of_a_match_is_waited_for() {
    in_both_modes(|place, to| {
        let append = |lines: &str| place.run_with(&format!("append{to}"), lines.as_bytes());
        append("ERROR 1\ntrace\nquiet\nbefore\n").success();
        let mut reader = place.start(&format!("read -g ERROR -C 1 -n 2 --follow{to}"));
        let mut lines = BufReader::new(reader.stdout.take().expect("a pipe")).lines();
        let mut next = || lines.next().expect("a line").expect("text");
        assert_eq!([next(), next()], ["ERROR 1", "trace"]);
        append("ERROR 2\n").success();
        assert_eq!([next(), next(), next()], ["--", "before", "ERROR 2"]);
        append("ERROR 3\nlater\n").success();
        assert_eq!(next(), "ERROR 3");
        assert!(wait(&mut reader).success());
        assert!(lines.next().is_none());
    });
}

#[test]
fn context_is_decoded_too() {
    let place = Place::new();
    decoding::fill(&place, "");
    let found = words(&place, "read -t orders --decode -g 4711 -C 1 -n 1");
    assert_eq!(found, r#"{"id":1} {"id":4711} plain"#);
}

#[test]
fn a_cursor_a_group_and_latest_refuse_context() {
    let place = Place::new();
    place.run("topics create t").success();
    for flags in ["--log t --cursor c", "--topic t --group g", "--topic t --latest"] {
        assert_fails(place.run(&format!("read {flags} -A 1")), 2, "print no context");
    }
}

#[test]
fn several_logs_are_merged_by_time() {
    in_both_modes(|place, to| {
        for log in ["web", "db", "copy"] {
            place.run(&format!("logs create {log}{to}")).success();
        }
        append(place, &format!("--log web{to}"), &[("a", 1), ("c", 3), ("d", 4)]);
        append(place, &format!("--log db{to}"), &[("b", 2), ("e", 4)]);
        let read = |flags: &str| words(place, &format!("read --log web --log db {flags}{to}"));
        assert_eq!(read("--format %n:%v"), "web:a db:b web:c web:d db:e");
        assert_eq!(read("--offset -3"), "c d e");
        assert_eq!(read("--log web --grep [abe] --tail 2"), "b e");
        assert_eq!(words(place, &format!("--log web read --log db{to}")), "b e");

        let export = place.run(&format!("read --log web --log db --format json{to}")).success();
        let log = |line| serde_json::from_str::<Value>(line).expect("JSON")["log"].clone();
        assert_eq!(Vec::from_iter(export.lines().map(log)), ["web", "db", "web", "web", "db"]);
        place
            .run_with(&format!("append --log copy --format json{to}"), export.as_bytes())
            .success();
        assert_eq!(words(place, &format!("read --log copy{to}")), "a b c d e");
    });
}

#[test]
fn a_key_of_one_log_does_not_hide_that_of_another() {
    let place = Place::new();
    for log in ["web", "db"] {
        place.run(&format!("logs create {log}")).success();
        place.run_with(&format!("append --log {log} --key k"), b"old\nnew\n").success();
    }
    assert_eq!(words(&place, "read --log web --log db --latest --format %n:%v"), "web:new db:new");
}

#[test]
fn several_logs_are_followed() {
    in_both_modes(|place, to| {
        place.run(&format!("logs create db{to}")).success();
        append(place, &format!("--log db{to}"), &[("a", 1)]);
        let mut reader = place.start(&format!("read --log @default --log db -f -n 2{to}"));
        let mut output = reader.stdout.take().expect("a pipe");
        let mut line = [0; 2];
        output.read_exact(&mut line).expect("a record");
        place.run_with(&format!("append{to}"), b"b\n").success();
        output.read_exact(&mut line).expect("a record");
        assert_eq!(&line, b"b\n");
        assert!(wait(&mut reader).success());
    });
}

#[test]
fn several_logs_refuse_what_belongs_to_one() {
    let place = Place::new();
    place.run("topics create t --partitions 2").success();
    for flags in ["--cursor c", "--offset 0", "--offset :1", "--tail +1"] {
        let refused = place.run(&format!("read --log t~0 --log t~1 {flags}"));
        assert_fails(refused, 2, "each log has its own offsets and cursors");
    }
    assert_fails(place.run("read --log t~1 --log t"), 2, "several partitions");
}

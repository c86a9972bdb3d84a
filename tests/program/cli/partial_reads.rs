//! A read never passes a part for the whole: it waits for its end, or says what it has missed.

use std::io::{BufRead, BufReader, Read};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde_json::json;

use crate::cli::decoding::{append, fill, framed, order_line, schema_line};
use crate::cli::logs::{assert_fails, in_both_modes};
use crate::cli::support::{Place, RunOutput, wait};

/// Checks that a search has printed `matches`, and has then failed for this cause.
#[track_caller]
pub(crate) fn assert_incomplete(run: RunOutput, matches: &str, cause: &str) {
    assert_eq!(run.stdout, matches, "{}", run.stderr);
    assert!(run.stderr.contains("error: the search may have missed matches"), "{}", run.stderr);
    assert_fails(run, 1, cause);
}

#[test]
fn a_search_fails_for_the_undecoded_records_that_it_was_asked_for() {
    in_both_modes(|place, to| {
        // The offsets 4 to 6 can't be decoded, and have the keys c, d and e.
        fill(place, to);
        for source in ["--log orders~0", "--topic orders"] {
            let read =
                |flags: &str| place.run(&format!("read {source} --decode --format %o {flags}{to}"));
            assert_incomplete(read("--grep id"), "0\n1\n7\n", "3 records couldn't be decoded");
            assert_incomplete(read("--grep id --key d"), "", "1 record couldn't be decoded");
            assert_incomplete(read("--grep id --tail 2"), "1\n7\n", "3 records");
            assert_incomplete(read("--grep id --latest"), "1\n7\n", "3 records");
            assert_eq!(read("--grep id -n 2").success(), "0\n1\n");
            assert_eq!(read("--grep id --tail 1").success(), "7\n");
            assert_eq!(read("--grep id --key a").success(), "0\n7\n");
        }

        for worker in ["--log orders~0 --cursor c", "--topic orders --group g"] {
            let work = || place.run(&format!("read {worker} --decode --grep 4711 --format %o{to}"));
            assert_incomplete(work(), "1\n", "3 records");
            assert_eq!(work().success(), "");
        }
    });
}

#[test]
fn a_search_of_bytes_fails_for_each_record_whose_schema_is_known() {
    in_both_modes(|place, to| {
        for topic in ["t", "_schemas"] {
            place.run(&format!("topics create {topic}{to}")).success();
        }
        let text = "{\"text\":\"PAID\"}\n".repeat(100);
        append(place, "t", &[&*text, &order_line(b'a', 1, &[2]), &text].concat(), to);
        let read = |flags: &str| place.run(&format!("read -t t --format %o {flags}{to}"));
        assert_eq!(read("--grep none").success(), "");

        let schemas = [schema_line("a-value", 1, "\"int\""), schema_line("a-key", 2, "\"string\"")];
        append(place, "_schemas", &schemas.concat(), to);
        for flags in ["--grep none", "--key a", "--grep . --invert-match"] {
            assert_incomplete(read(flags), "", "such as offset 100 of t");
            assert_eq!(read(&format!("{flags} --no-decode")).success(), "");
        }
        for (flags, n_matches) in [
            ("--grep PAID -n 100", 100),
            ("--grep PAID --tail 100", 100),
            ("--grep PAID --header a=b", 0),
            ("--key-hex 00000000020261", 1),
        ] {
            assert_eq!(read(flags).success().lines().count(), n_matches, "{flags}");
        }
        for flags in ["--grep PAID -n 101", "--grep PAID --tail 101"] {
            assert_fails(read(flags), 1, "--decode searches them");
        }
    });
}

#[test]
fn an_id_in_a_header_counts_and_one_of_a_json_schema_does_not() {
    in_both_modes(|place, to| {
        for topic in ["t", "_schemas"] {
            place.run(&format!("topics create {topic}{to}")).success();
        }
        let of_json = schema_line("j-value", 2, "{}").replace("AVRO", "JSON");
        append(place, "_schemas", &[schema_line("a-value", 1, "\"int\""), of_json].concat(), to);
        let search = || place.run(&format!("read -t t --grep PAID --format %o{to}"));
        append(place, "t", &format!("{}\n", json!({"value": framed(2, b"\"PAID\"")})), to);
        assert_eq!(search().success(), "0\n");

        let headers = json!([{"name": "__value_schema_id", "value": framed(1, b"")}]);
        append(place, "t", &format!("{}\n", json!({"text": "x", "headers": headers})), to);
        assert_incomplete(search(), "0\n", "offset 1 of t");
    });
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn follow_ends_once_the_time_of_until_has_passed() {
    in_both_modes(|place, to| {
        place.run(&format!("topics create t{to}")).success();
        let append = |line: &str| place.run_with(&format!("append -t t{to}"), line.as_bytes());
        append("first\n").success();

        let now = SystemTime::now().duration_since(UNIX_EPOCH).expect("a time");
        let end = now.as_secs() + 6;
        let of_day = format!("{}:{:02}:{:02}", end / 3600 % 24, end / 60 % 60, end % 60);
        let sources = ["--log t", "--topic t", "--log t --cursor c", "--topic t --group g"];
        let mut readers = sources.map(|source| {
            let words = format!("read {source} --follow --until {of_day}{to}");
            let mut reader =
                place.command(words.split(' ')).env("TZ", "UTC").spawn().expect("it starts");
            let mut output = BufReader::new(reader.stdout.take().expect("a pipe"));
            let mut text = String::new();
            output.read_line(&mut text).expect("text");
            (reader, output, text)
        });
        append("in time\n").success();

        for (reader, output, text) in &mut readers {
            assert!(wait(reader).success());
            assert!(SystemTime::now() >= UNIX_EPOCH + Duration::from_secs(end));
            output.read_to_string(text).expect("text");
            assert_eq!(text, "first\nin time\n");
        }
    });
}

#[test]
fn a_search_fails_if_it_would_have_looked_at_a_lost_first_segment() {
    let place = Place::new();
    for value in ["lost", "kept", "kept"] {
        let line = format!("{value:1000}\n");
        place.run_with("append --segment-bytes 1KiB", line.as_bytes()).success();
    }
    for file in ["0.store", "0.index"] {
        std::fs::remove_file(place.log().join(file)).expect("removed");
    }
    let search = |place: &Place, to: &str| {
        let read = |flags: &str| place.run(&format!("read --format %o --grep kept {flags}{to}"));
        for flags in ["--offset start", "--tail 3", "--offset -3", "--since 1h"] {
            assert_incomplete(read(flags), "1\n2\n", "@default has lost offset 0");
        }
        for flags in ["--offset 1", "--tail 2", "--offset -2"] {
            assert_eq!(read(flags).success(), "1\n2\n");
        }
    };
    search(&place, "");
    let server = place.serve();
    search(&Place::new(), &format!(" --server {}", server.grpc));
    drop(server);

    place.run("truncate --before 1").success();
    assert_eq!(place.run("read --grep lost").success(), "");
}

#[test]
fn matches_in_another_partition_do_not_hide_a_lost_first_segment() {
    let place = Place::new();
    place.run("topics create t --partitions 2 --segment-bytes 1KiB").success();
    let append = |partition: u32, value: &str| {
        let words = format!("append --topic t --partition {partition}");
        place.run_with(&words, format!("{value:1000}\n").as_bytes()).success();
    };
    append(0, "old match");
    append(1, "lost match");
    append(1, "other");
    let mut folders = place.log().join("logs").read_dir().expect("a folder").flatten();
    let second = folders.find(|it| it.file_name().to_string_lossy().starts_with("t~1@"));
    for file in ["0.store", "0.index"] {
        std::fs::remove_file(second.as_ref().expect("its folder").path().join(file)).expect("gone");
    }
    let search = || place.run("read --topic t --format %o --grep match --tail 1");
    assert_incomplete(search(), "0\n", "t~1 has lost offset 0");

    append(0, "new match");
    assert_eq!(search().success(), "1\n");
}

#[test]
fn a_gap_does_not_hide_a_lost_first_segment_from_a_search() {
    let place = Place::new();
    place.run_with("append", b"lost\n").success();
    place.run("promote --yes").success();
    place.run_with("append", b"kept\n").success();
    for file in ["0.store", "0.index"] {
        std::fs::remove_file(place.log().join(file)).expect("removed");
    }
    for flags in ["--offset -2", "--since 1h"] {
        let search = place.run(&format!("read --grep kept {flags}"));
        assert_incomplete(search, "kept\n", "has lost offset 0");
    }
}

#[test]
fn a_read_that_retention_overtakes_says_that_records_were_removed() {
    let place = Place::new();
    let lines = format!("{}\n", "x".repeat(999)).repeat(1000);
    let append = || place.run_with("append --segment-bytes 400KiB", lines.as_bytes()).success();
    append();
    // The pipe is full long before the end of the first segment.
    let mut reader = place.start("read");
    let mut output = BufReader::new(reader.stdout.take().expect("a pipe"));
    output.read_line(&mut String::new()).expect("text");
    append();
    place.run("truncate --before 1900").success();

    output.read_to_end(&mut Vec::new()).expect("the rest");
    let ended = RunOutput::of(reader.wait_with_output().expect("it ends"));
    assert!(ended.stderr.contains("up to, not including, 2000"), "{}", ended.stderr);
    assert_fails(ended, 4, "has removed that record");
}

//! Searches by time, local times in the output, and the pipe that replaces grep's count.

use std::process::Command;
use std::time::{SystemTime, UNIX_EPOCH};

use serde_json::json;

use crate::cli::logs::assert_fails;
use crate::cli::support::{Place, RunOutput};

const HOUR: i64 = 3600;

fn import(place: &Place, flags: &str, records: impl IntoIterator<Item = (String, i64)>) {
    let line = |(text, time)| format!("{}\n", json!({"text": text, "timestamp": time}));
    let lines = String::from_iter(records.into_iter().map(line));
    place.run_with(&format!("append --format json{flags}"), lines.as_bytes()).success();
}

/// Runs a command whose words are separated by commas.
fn run_in_zone(place: &Place, zone: &str, words: &str) -> RunOutput {
    RunOutput::of(place.command(words.split(',')).env("TZ", zone).output().expect("proglog runs"))
}

#[test]
fn since_and_until_take_times_of_day() {
    // In this zone it is now between 9 and 10 o'clock.
    let now = SystemTime::now().duration_since(UNIX_EPOCH).expect("a time").as_secs().cast_signed();
    let zone = format!("ZON{:+}", now / HOUR % 24 - 9);
    let midnight = (now / HOUR - 9) * HOUR;
    let place = Place::new();
    let half_hours = [("a", -5), ("b", -3), ("c", -1), ("d", 3), ("e", 5), ("f", 17)];
    import(&place, "", half_hours.map(|(text, n)| (text.to_owned(), midnight + n * HOUR / 2)));

    for (flags, expected) in [
        ("--since,22:00", "bcdef"),
        ("--since,yesterday 22:00", "bcdef"),
        ("--since,02:00:30", "ef"),
        ("--until,today 2:00", "abcd"),
        ("--since,22:00,--until,02:00", "bcd"),
        ("--until,02:00,--since,22:00,--tail,2", "cd"),
        ("--since,08:00,--until,12:00", "f"),
        ("--since,22:00,--limit,1", "b"),
        ("--offset,@today,--until,02:00", "d"),
        ("--since,3h", "f"),
        ("--since,-3h", "f"),
        ("--since,-03:00:00", "f"),
        ("--since,3h,--to,now", "f"),
        ("--from,3h,--until,now", "f"),
        ("--since,today:3h", "de"),
    ] {
        let found = run_in_zone(&place, &zone, &format!("read,{flags}")).success();
        assert_eq!(found.replace('\n', ""), expected, "{flags}");
    }
    assert_eq!(place.run("tail --since 3d").success().lines().count(), 6);
    let overridden = place.command(["read", "--since", "3h"]).env("PROGLOG_OFFSET", "end").output();
    assert_eq!(overridden.expect("proglog runs").stdout, b"f\n");
}

#[test]
fn a_time_that_is_refused_gets_an_example() {
    let place = Place::new();
    place.run_with("append", b"kept").success();
    for (words, said) in [
        ("read,--offset,@22:00", "'@2026-12-19 22:00'"),
        ("read,--offset,@yesterday 22:00", "'@2026-12-19 22:00'"),
        ("read,--offset,22:00", "'@2026-12-19 22:00'"),
        ("read,--offset,22:00:30", "'@2026-12-19 22:00'"),
        ("cursors,set,c,@22:00", "'@2026-12-19 22:00'"),
        ("truncate,--before,@22:00", "2026-12-19T10:00:00Z"),
        ("read,--since,25:00", "is not a time: use 22:00, 'yesterday 22:00', 2026-12-19"),
        ("read,--since,today 9:00,--until,today 8:00", "before it starts"),
        ("read,--since,1h,--offset,-5", "--since doesn't fit"),
    ] {
        assert_fails(run_in_zone(&place, "UTC0", words), 2, said);
    }
    assert_fails(run_in_zone(&place, "No/Where", "read,--since,22:00"), 2, "TZ=No/Where");
    assert_fails(run_in_zone(&place, "No/Where", "read,--format,%l"), 2, "TZ=No/Where");
}

#[test]
fn local_time_has_the_offset_of_its_own_day() {
    let place = Place::new();
    import(
        &place,
        "",
        [("winter".to_owned(), 1_768_510_800_250), ("summer".to_owned(), 1_784_145_600)],
    );
    assert_eq!(
        run_in_zone(&place, "CET-1CEST,M3.5.0,M10.5.0/3", "read,--format,%l %t").success(),
        "2026-01-15T22:00:00.250000+01:00 2026-01-15T21:00:00.250000Z\n\
         2026-07-15T22:00:00.000000+02:00 2026-07-15T20:00:00.000000Z\n"
    );
}

#[test]
fn the_count_of_grep_gets_a_pipe_that_works() {
    let place = Place::new();
    place.run_with("append", b"one\ntwo\nERROR a.c\nfour\nfive\nerror abc\n").success();
    for (flags, expected) in [
        ("-c", "6"),
        ("-c 2", "one two"),
        ("-ic -g error --format json", "2"),
        ("-g ERROR --invert-match --tail -c", "5"),
    ] {
        let refused = place.run(&format!("read {flags}"));
        assert_eq!(refused.exit, Some(2), "{flags}");
        let pipe = refused.stderr.split('`').nth(1).expect(&refused.stderr);
        let script = pipe.replacen("proglog", "\"$0\"", 1);
        let output =
            Command::new("sh").args(["-c", &script, env!("CARGO_BIN_EXE_proglog")]).output();
        let printed = RunOutput::of(output.expect("sh runs")).success();
        assert_eq!(printed.replace('\n', " ").trim(), expected, "{flags}: {pipe}");
    }
}

//! The settings that apply to a log, and what a change of them is going to remove.

use serde_json::{Value, json};

use crate::cli::http::call;
use crate::cli::logs::{assert_fails, in_both_modes};
use crate::cli::support::Place;

#[track_caller]
fn assert_says(text: &str, words: &str) {
    assert!(text.contains(words), "`{words}` is missing in: {text}");
}

fn document(place: &Place, words: &str) -> Value {
    serde_json::from_str(&place.run(&format!("{words} --output json")).success()).expect("JSON")
}

/// Creates the topic `t`, whose two partitions each have an old record and a new one.
fn fill(place: &Place, to: &str) {
    place.run(&format!("topics create t --partitions 2{to}")).success();
    let lines = br#"{"text":"old","key":"a","timestamp":"2020-01-01T00:00:00Z"}
{"text":"new","key":"a"}
"#;
    for log in ["t~0", "t~1"] {
        place.run_with(&format!("append --log {log} --format json{to}"), lines).success();
    }
}

#[test]
fn a_dry_run_says_what_a_limit_would_remove_and_changes_nothing() {
    in_both_modes(|place, to| {
        fill(place, to);
        let described = || document(place, &format!("topics describe t{to}"));
        let before = described();
        for (change, said) in [
            (
                "topics set t --retain-age 6m",
                "of topic t that are older than 6 minutes: at present 2 of 4 offsets",
            ),
            (
                "logs set t~1 --retain-age 36h",
                "log t~1 that are older than 36 hours: at present 1 of",
            ),
            ("logs set t --retain-bytes 1GiB", "beyond 1GiB in each partition: at present nothing"),
            ("topics set t --retain-bytes 1B", " B are beyond that"),
            ("topics set t --retain-bytes 1000B", "beyond 1000 bytes in each partition"),
            ("topics set t --compact", "compaction would remove each record of topic t whose key"),
            (
                "topics set t --compact --retain-deletes 1d",
                "each delete marker of topic t 1 day after",
            ),
            ("topics set t --retain-age unlimited --partitions 3", "would remove no records"),
        ] {
            assert_says(&place.run(&format!("{change} --dry-run{to}")).success(), said);
        }
        let forecast = document(place, &format!("topics set t --retain-age 6m --dry-run{to}"));
        assert_eq!(forecast["removals"][0]["offsets"], 2);
        assert_eq!(described(), before);

        assert_fails(
            place.run(&format!("logs set t~2 --compact --dry-run{to}")),
            5,
            "no log `t~2`",
        );
        assert_fails(place.run(&format!("logs set u --compact --dry-run{to}")), 5, "no log `u`");
        let of_default = place.run(&format!("logs set @default --compact --dry-run{to}"));
        assert_fails(of_default, 2, "the default log has the settings of its writer's flags");
        let shrunk = place.run(&format!("topics set t --partitions 1 --dry-run{to}"));
        assert_eq!(
            shrunk.stderr.lines().next(),
            place.run(&format!("topics set t --partitions 1{to}")).stderr.lines().next()
        );
        assert_ne!(shrunk.exit, Some(0));
    });
}

#[test]
fn a_change_that_may_remove_records_needs_a_confirmation() {
    in_both_modes(|place, to| {
        fill(place, to);
        let run = |change: &str| place.run(&format!("{change}{to}"));
        let described = || document(place, &format!("topics describe t{to}"));
        let before = described();
        for (change, said) in [
            ("topics set t --retain-age 6m --partitions 3", "6 minutes: at present 2 of 4 offsets"),
            ("logs set t~0 --retain-age 6m", "of log t~0 that are older"),
            ("logs set t --retain-bytes 1B", "about 4 of 4 offsets"),
            ("topics set t --compact", "at present up to 4 offsets"),
        ] {
            assert_fails(run(change), 2, said);
        }
        assert_eq!(described(), before);

        // These limits remove nothing now, stay, or rise.
        for change in ["--retain-age 36500d", "--retain-bytes 1MiB", "--retain-age unlimited"] {
            run(&format!("topics set t {change}")).success();
        }
        assert_eq!(run("topics set t --segment-bytes 1MiB").stderr, "");
        run("topics set t --compact --compact-min-lag 36500d --retain-deletes 2d --yes").success();
        for change in ["--compact", "--compact-min-lag 36501d", "--retain-deletes 2d"] {
            run(&format!("topics set t {change}")).success();
        }
        for change in ["--compact-min-lag 1h", "--retain-deletes 1d"] {
            assert_fails(run(&format!("topics set t {change}")), 2, "add --yes");
        }
        run("topics set t --compact=false").success();

        let said = "retention will remove the records of topic t that are older than 6 minutes: at present 2 of 4";
        assert_says(&run("topics set t --retain-age 6m --yes").stderr, said);
        for command in ["topics", "logs"] {
            let changed = document(place, &format!("{command} set t --retain-age 7m{to}"));
            assert_eq!(changed["removals"][0]["setting"], "retain_age");
        }

        run("topics create empty").success();
        run("topics set empty --compact --retain-age 1s").success();
    });
}

#[test]
fn http_gives_the_same_forecast() {
    let place = Place::new();
    fill(&place, "");
    let server = place.serve();
    for (flags, body, needs_confirmation) in [
        ("--retain-age 6m", r#"{"retain_age":"6m"}"#, true),
        ("--retain-age 36500d", r#"{"retain_age":"36500d"}"#, false),
        ("--compact", r#"{"compact":true}"#, true),
    ] {
        let of_http = call(server.http, "POST /v1/topics/t/forecast", &[], body, 200);
        let words = format!("topics set t {flags} --dry-run --server {}", server.grpc);
        assert_eq!(of_http["removals"], document(&place, &words)["removals"]);
        assert_eq!(of_http["needs_confirmation"], needs_confirmation);
    }
}

#[test]
fn a_forecast_mentions_a_hold() {
    in_both_modes(|place, to| {
        fill(place, to);
        let forecast =
            || place.run(&format!("topics set t --retain-age 6m --dry-run{to}")).success();
        place.run(&format!("cursors set c start --log t~1{to}")).success();
        assert!(!forecast().contains("hold"));
        place.run(&format!("cursors set c --hold --log t~1{to}")).success();
        assert_says(&forecast(), "2 of 4 offsets; a hold keeps unread ones");
    });
}

#[test]
fn a_forecast_gives_no_figures_for_a_log_that_cannot_be_read() {
    let place = Place::new();
    fill(&place, "");
    let folders = place.log().join("logs").read_dir().expect("a folder").flatten();
    let mut paths = folders.map(|entry| entry.path());
    let second = paths.find(|path| path.to_string_lossy().contains("t~1@")).expect("a partition");
    std::fs::remove_dir_all(second).expect("it is removed");
    for limit in ["--retain-age 6m", "--retain-bytes 1MiB"] {
        let said = place.run(&format!("topics set t {limit} --dry-run")).success();
        assert!(said.contains("retention would remove") && !said.contains("at present"), "{said}");
        assert_fails(place.run(&format!("topics set t {limit}")), 2, "add --yes");
    }
}

#[test]
fn a_change_that_lets_the_servers_limit_apply_names_it() {
    let place = Place::new();
    place.run("topics create kept --retain-age unlimited").success();
    place.run("topics create table --compact").success();
    for topic in ["kept", "table"] {
        let old = br#"{"text":"old","key":"a","timestamp":"2020-01-01T00:00:00Z"}"#;
        place.run_with(&format!("append --topic {topic} --format json"), old).success();
    }
    let changes = ["topics set kept --retain-age default", "logs set table --compact=false"];
    for change in changes {
        assert_fails(place.run(change), 2, "beyond any --retain-age of the server");
    }
    let server = place.serve_with("--retain-age 36h");
    for change in changes {
        let refused = place.run(&format!("{change} --server {}", server.grpc));
        assert_fails(refused, 2, "older than 36 hours (the server's limit): at present 1 of 1");
    }
}

#[test]
fn describe_and_info_show_each_setting_with_its_source() {
    let place = Place::new();
    place.run("topics create plain --retain-bytes 32MiB").success();
    place.run("topics create table --compact").success();
    let unknown = place.run("info --log plain").success();
    assert_says(&unknown, "own settings:  --retain-bytes 32MiB\n");
    assert_says(&unknown, "from server:   all other settings");

    let server = place.serve_with("--retain-age 36h --retain-deletes 2d --compress");
    let to = format!("--server {}", server.grpc);
    assert_says(&place.run(&format!("info {to}")).success(), "from server:   --retain-age 36h");
    for command in ["topics describe", "info --log"] {
        let text = place.run(&format!("{command} plain {to}")).success();
        let of_server = text.lines().find(|line| line.starts_with("from server:"));
        assert_says(of_server.expect("a line"), "--retain-age 36h");
        for (topic, setting, value, source) in [
            ("plain", "retain_age", json!("36h"), "server"),
            ("plain", "retain_bytes", json!(32 << 20), "own"),
            ("plain", "segment_bytes", json!(2 << 20), "size_limit"),
            ("plain", "compress", json!(true), "server"),
            ("table", "retain_age", json!("unlimited"), "default"),
            ("table", "retain_deletes", json!("2d"), "server"),
            ("table", "compact_max_lag", json!("1d"), "default"),
        ] {
            let applied = &document(&place, &format!("{command} {topic} {to}"))["applied_settings"];
            assert_eq!(applied[setting], json!({"value": value, "source": source}), "{applied}");
        }
    }
}

//! Compacted and compressed logs, and `read --latest`; in a directory and on a server.

use serde_json::{Value, json};

use crate::cli::logs::{assert_fails, in_both_modes};
use crate::cli::support::Place;

const PRICES: &str = r#"{"key":"fig","text":"1"}
{"key":"pear","text":"2"}
{"key":"plum","text":"3"}
{"key":"fig","text":"4"}
{"key":"pear","value":null}
{"key":"lime","text":""}
"#;

fn append_prices(place: &Place, to: &str) {
    place
        .run_with(&format!("--log prices~0 append --format json{to}"), PRICES.as_bytes())
        .success();
}

#[test]
fn the_settings_are_stored_changed_and_unset() {
    in_both_modes(|place, to| {
        let settings = |words: &str| {
            let log = place.run(&format!("logs {words} --output json{to}")).success();
            let mut log: Value = serde_json::from_str(&log).expect("JSON");
            let settings = log["settings"].as_object_mut().expect("settings");
            settings.retain(|_, value| !value.is_null());
            Value::from(settings.clone())
        };
        let created = settings("create prices --compact --compress --retain-deletes 2d");
        assert_eq!(created, json!({"compact": true, "compress": true, "retain_deletes": "2d"}));
        place.run(&format!("--log prices cursors set reader 0{to}")).success();
        let lags = "--compact-min-lag 0s --compact-max-lag 1h --retain-deletes default";
        assert_eq!(
            settings(&format!("set prices --compact=false --compress=false {lags}")),
            json!({"compress": false, "compact_min_lag": "0s", "compact_max_lag": "1h"})
        );
        let listed = place.run(&format!("logs list{to}")).success();
        assert!(listed.contains("--compress=false --compact-min-lag 0s"), "{listed}");
        assert_fails(place.run(&format!("logs set prices --compact-max-lag 0s{to}")), 2, "zero");
        assert_fails(place.run(&format!("logs set @default --compact{to}")), 2, "default log");
    });
}

#[test]
fn growing_a_compacted_topic_with_records_warns_of_keys_that_move() {
    in_both_modes(|place, to| {
        let notes = |flags: &str| place.run(&format!("topics set prices {flags}{to}")).stderr;
        place.run(&format!("topics create prices --compact{to}")).success();
        assert_eq!(notes("--partitions 2"), "");
        append_prices(place, to);
        assert_eq!(notes("--partitions 2"), "");
        assert!(notes("--partitions 3").contains("keeps its old value"));
    });
}

#[test]
fn a_batch_with_a_record_without_a_key_is_rejected_whole() {
    in_both_modes(|place, to| {
        place.run(&format!("logs create prices --compact{to}")).success();
        place.write("in", "{\"key\":\"a\",\"text\":\"1\"}\n{\"text\":\"2\"}\n", 0o600);
        let append = || place.run(&format!("--log prices append --format json in{to}"));
        assert_fails(append(), 1, "line 2: the record has no key");
        assert_eq!(place.run(&format!("--log prices read{to}")).success(), "");
        place.run(&format!("logs set prices --compact=false{to}")).success();
        append().success();
    });
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn latest_prints_the_newest_record_of_each_live_key() {
    in_both_modes(|place, to| {
        place.run(&format!("topics create prices --partitions 2{to}")).success();
        append_prices(place, to);
        let read =
            |flags: &str| place.run(&format!("read --format %o:%k=%v {flags}{to}")).success();
        assert_eq!(read("--log prices~0 --latest"), "2:plum=3\n3:fig=4\n5:lime=\n");
        assert_eq!(read("--log prices~0 --latest --key fig"), "3:fig=4\n");
        assert_eq!(read("--log prices~0 --latest --key pear"), "");
        assert_eq!(read("--log prices~0 --latest --grep [13]"), "2:plum=3\n");
        place.run_with(&format!("--log prices~1 append --key plum{to}"), b"7\n").success();
        assert_eq!(read("--topic prices --latest"), "3:fig=4\n5:lime=\n0:plum=7\n");
        place.run(&format!("topics set prices --compact --yes{to}")).success();
        assert_eq!(read("--topic prices --latest"), "3:fig=4\n5:lime=\n0:plum=7\n");

        place.run_with(&format!("append{to}"), b"a\nb\nc\n").success();
        assert_eq!(read("--latest"), "2:=c\n");
        assert_eq!(read("--latest 2"), "1:=b\n2:=c\n");
    });
}

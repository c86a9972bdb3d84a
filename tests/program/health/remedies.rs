//! What `verify` and `repair` say about a backup of a damaged log, and about segments that were copied back from one.

use std::fs;

use super::scrub::{flip, position_of};
use super::support::dir_of;
use crate::cli::support::Place;

#[test]
fn the_second_advice_brings_every_record_of_every_log_back() {
    let place = Place::new();
    place.run("logs create orders").success();
    place.run_with("append --log orders", b"one\ntwo\nthree\n").success();
    place.run("backup nightly").success();
    for log in ["orders", "@default"] {
        place.run_with(&format!("append --log {log}"), b"four\n").success();
    }
    let store = dir_of(&place.log(), "orders").join("0.store");
    flip(&store, position_of(&store, b"two").expect("a record"));
    let [advice, of_repair] = ["verify", "repair"].map(|command| {
        let said = place.run(&format!("{command} --log orders")).stderr;
        said.lines().nth(1).expect("a second note").to_owned()
    });
    assert_eq!(advice, of_repair);
    let backup =
        advice.split('`').nth(1).and_then(|it| it.strip_prefix("proglog ")).expect("a command");
    place.run_bare(&backup.replace("DEST", "nightly")).success();
    place.run_bare("-d restored restore nightly").success();
    assert_eq!(
        place.run_bare("-d restored read --log orders").success(),
        "one\ntwo\nthree\nfour\n"
    );
    assert_eq!(place.run_bare("-d restored read").success(), "four\n");
}

#[test]
fn verify_reports_an_older_segment_that_brings_a_deleted_key_back() {
    let place = Place::new();
    let append = |key: &str, rest: &str| {
        let line = format!(r#"{{"key":"{key}",{rest}}}"#);
        place.run_with("append --log users --format json", line.as_bytes()).success();
    };
    let filler = format!(r#""text":"{:900}""#, "x");
    let value_of_ann = || place.run("read --log users --latest --key ann").stdout;
    place.run("logs create users --compact --retain-deletes 1ms --segment-bytes 1KiB").success();
    append("ann", r#""text":"her address""#);
    append("bob", &filler);
    place.run("backup weekly").success();
    append("cy", &filler);
    append("ann", r#""value":null"#);
    append("dan", &filler);
    let has_marker = || place.run("read --log users --format %k").success().contains("ann");
    for _ in (0..20).take_while(|_| has_marker()) {
        place.run("pack").success();
        place.run("verify").success();
    }
    assert_eq!(value_of_ann(), "");

    for name in ["0.store", "0.index"] {
        let old = dir_of(&place.log().with_file_name("weekly"), "users").join(name);
        fs::copy(old, dir_of(&place.log(), "users").join(name)).expect("copied");
    }
    assert_eq!(value_of_ann(), "her address\n");
    let said = place.run("verify");
    assert_eq!(said.exit, Some(3), "{}", said.stdout);
    assert!(said.stdout.contains("offset 0: revived_keys"), "{}", said.stdout);

    for (command, verdict) in [
        ("repair", "; damaged: log users\n"),
        ("repair --log users --yes --accept-loss", "; the log is damaged\n"),
    ] {
        let said = place.run(command);
        assert_eq!(said.exit, Some(3), "{command}: {}", said.stdout);
        assert!(said.stdout.contains("can't be repaired: revived_keys"), "{}", said.stdout);
        assert!(said.stdout.ends_with(verdict), "{}", said.stdout);
    }
}

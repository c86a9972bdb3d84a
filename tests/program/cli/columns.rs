//! Blocks in columns: they read like plain segments, and only those get them who needn't stay readable by 0.1.9.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use serde_json::Value;

use crate::cli::backup_losses::copy_tree;
use crate::cli::support::Place;
use crate::waiting::wait_until;

/// Lines that fill four blocks. Some have a rare word, and ten adjacent ones have another.
fn lines() -> String {
    let line = |number: u32| {
        let word = match number {
            4_000..4_010 => "burst",
            _ if number % 1_700 == 3 => "rare",
            _ => "usual",
        };
        format!("{number} {word} {}\n", "of the order ".repeat(40))
    };
    (0..6_000).map(line).collect()
}

fn json(place: &Place, words: &str) -> Value {
    serde_json::from_str(&place.run_bare(&format!("{words} --output json")).success())
        .expect("JSON")
}

/// The kinds of the compressed blocks in the default log of a directory.
fn kinds(place: &Place, dir: &str) -> BTreeSet<&'static str> {
    let dump = place.run_bare(&format!("--dir {dir} dump-index")).stdout;
    ["zstd-columns", "zstd"]
        .into_iter()
        .filter(|kind| dump.split_whitespace().any(|word| word == *kind))
        .collect()
}

#[track_caller]
fn assert_format(place: &Place, dir: &str, kind: &'static str) {
    assert_eq!(kinds(place, dir), BTreeSet::from([kind]), "{dir}");
    let rollback = &json(place, &format!("--dir {dir} info"))["rollback"];
    assert_eq!(rollback["possible"], kind != "zstd-columns", "{dir}: {rollback}");
}

#[test]
fn reads_and_searches_print_the_same_before_and_after_compression() {
    let place = Place::new();
    place.run_with("append", lines().as_bytes()).success();
    place.run_with("append --key order-7", b"keyed").success();
    let reads = [
        "read",
        "read --count 4500",
        "read --offset 10:5000",
        "read --grep rare",
        "read --grep rare --format json",
        "read --grep rare --count 3",
        "read --grep burst --count 9",
        "read --grep ^5\\d*.rare",
        "read --grep absent",
        "read --key absent",
        "read --key order-7",
        "read --grep usual --invert-match",
    ];
    let print = || reads.map(|words| place.run(words)).map(|run| (run.exit, run.stdout));
    let plain = print();
    assert_eq!(plain[3].1.lines().count(), 4);

    place.run("pack --compress").success();
    assert_format(&place, "log", "zstd-columns");
    for ((words, plain), packed) in reads.iter().zip(&plain).zip(&print()) {
        assert!(plain == packed, "{words}");
    }
    let server = place.serve();
    let found = place.run_bare(&format!("read --grep rare --server {}", server.grpc)).success();
    assert_eq!(found, plain[3].1);
}

#[test]
fn a_search_reports_a_damaged_block_that_has_no_match() {
    let place = Place::new();
    place.run_with("append", lines().as_bytes()).success();
    place.run("pack --compress").success();
    let path = place.log().join("0.store");
    let mut store = fs::read(&path).expect("a store");
    let middle = store.len() / 2;
    store[middle] ^= 1;
    fs::write(&path, store).expect("written");
    for words in ["read", "read --grep absent", "verify"] {
        assert_eq!(place.run(words).exit, Some(3), "{words}");
    }
}

#[test]
fn a_copy_of_a_directory_has_the_blocks_of_its_source() {
    let place = Place::new();
    place.run_with("append", lines().as_bytes()).success();
    place.run("pack --compress").success();
    place.run("backup copy").success();
    place.run_bare("--dir restored restore copy").success();
    let size = |dir: &str| {
        let store = place.log().with_file_name(dir).join("0.store");
        fs::metadata(store).expect("a store").len()
    };
    for dir in ["copy", "restored"] {
        assert_format(&place, dir, "zstd-columns");
        assert_eq!(size(dir), size("log"));
        assert!(place.run_bare(&format!("--dir {dir} read")).success() == lines());
    }
}

#[test]
fn a_server_and_its_backups_have_columns_only_without_the_flag() {
    for (flag, kind) in [("--compatible-with 0.1.9", "zstd"), ("", "zstd-columns")] {
        let place = Place::new();
        let server = place.serve_with(&format!("--compress --segment-bytes 1MiB {flag}"));
        let on_server = format!("--server {}", server.grpc);
        for half in lines().as_bytes().chunks(2 << 20) {
            place.run_with(&format!("append {on_server}"), half).success();
        }
        wait_until("a segment is compressed", || !kinds(&place, "log").is_empty());
        place.run_bare(&format!("backup by-server --compress {on_server}")).success();
        drop(server);
        place.run("backup by-directory --compress").success();
        for dir in ["log", "by-server", "by-directory"] {
            assert_format(&place, dir, kind);
        }
    }
}

/// `pack --compress` has written this log. It has a key, a header, a value with a line feed, and an empty one.
#[test]
fn the_golden_pack_is_read() {
    let place = Place::new();
    let golden = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/packs-columns");
    copy_tree(&golden, &place.log());
    assert_format(&place, "log", "zstd-columns");
    place.run("verify").success();
    let expected = fs::read_to_string(golden.with_extension("json")).expect("the records");
    assert_eq!(place.run("read --format json").success(), expected);
}

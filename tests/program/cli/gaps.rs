//! A log with a gap is counted, limited, compacted and repaired like one without.

use std::fs;
use std::path::{Path, PathBuf};

use proglog::log::{LogError, LogReader, Offset};
use rustix::process::Signal;
use serde_json::Value;

use crate::cli::support::Place;
use crate::waiting::wait_until;

const GAP: u64 = 10_000_000;

/// The topic `orders` with these settings, which has 100 records, a gap and 21 more. A cursor and a group are at 90.
fn promoted(settings: &str) -> Place {
    let place = Place::new();
    place.run(format!("topics create orders {settings}").trim_end()).success();
    append(&place, 0..100);
    place.run("--log orders cursors set behind 90").success();
    place.run("read --topic orders --group job --count 90").success();
    place.run("promote --yes --gap-in orders").success();
    append(&place, 100..121);
    place
}

fn append(place: &Place, numbers: std::ops::Range<u64>) {
    let line = |number| format!("{{\"key\":\"{}\",\"text\":\"{number}\"}}\n", number % 50);
    let lines = String::from_iter(numbers.map(line));
    place.run_with("append --topic orders --format json", lines.as_bytes()).success();
}

fn json(place: &Place, words: &str) -> Value {
    let printed = place.run(&format!("{words} --output json")).success();
    serde_json::from_str(printed.lines().next().expect("a line")).expect("JSON")
}

fn folder(place: &Place) -> PathBuf {
    let entries = place.log().join("logs").read_dir().expect("a folder").flatten();
    let is_log = |path: &PathBuf| path.join("0.store").exists();
    entries.map(|entry| entry.path()).find(is_log).expect("the folder of the log")
}

fn n_bytes(folder: &Path) -> u64 {
    let files = folder.read_dir().expect("a folder").flatten();
    files.map(|file| file.metadata().expect("a file").len()).sum()
}

fn assert_counts(place: &Place, flags: &str) {
    let run = |words: &str| json(place, &format!("{words}{flags}"));
    let info = run("--log orders info");
    assert!(info["records"] == 121 && info["removed"].is_null(), "{info}");
    assert_eq!(run("topics describe orders")["records"], 121);
    assert_eq!(run("--log orders cursors list")["lag"], 31);
    assert_eq!(run("--log orders cursors set behind 80")["lag"], 41);
    assert_eq!(run("topics describe orders")["logs"][0]["gap_offsets"], GAP);
    assert_eq!(run("groups list")["lag"], 31);
    assert_eq!(run("groups describe job")["partitions"][0]["lag"], 31);
    assert_eq!(run("--log orders truncate --before end")["records"], 121);
}

#[test]
fn no_count_of_records_includes_a_gap() {
    assert_counts(&promoted(""), "");

    let place = promoted("");
    let server = place.serve();
    assert_counts(&place, &format!(" --server {}", server.grpc));
}

#[test]
fn the_newest_records_reach_back_past_a_gap() {
    let place = promoted("");
    let newest = String::from_iter((98..121).map(|number| format!("{number}\n")));
    let assert_newest = |flags: &str| {
        for words in ["--log orders read", "read --topic orders"] {
            assert_eq!(place.run(&format!("{words} --offset -23{flags}")).success(), newest);
        }
    };
    assert_newest("");
    assert_eq!(place.run("--log orders read --cursor new --tail 23").success(), newest);

    let server = place.serve();
    assert_newest(&format!(" --server {}", server.grpc));
}

#[test]
fn compaction_and_compression_work_across_a_gap_and_leave_it_as_it_is() {
    let place = promoted("--compact --compress");
    let gap = folder(&place).join("100.store");
    let before = fs::read(&gap).expect("the gap");
    place.run("pack").success();

    let kept = String::from_iter((71..121).map(|number| format!("{number}\n")));
    assert_eq!(place.run("--log orders read").success(), kept);
    assert!(fs::read(&gap).expect("the gap") == before, "the gap was rewritten");
    let info = json(&place, "--log orders info");
    assert!(info["records"] == 121 && info["removed"] == 71, "{info}");

    place.run("backup copy").success();
    place.run_bare("-d copy verify --all").success();
    assert_eq!(place.run_bare("-d copy --log orders read").success(), kept);
}

#[test]
fn neither_a_gap_nor_the_packs_of_this_version_make_a_size_limit_old() {
    let place = promoted("--retain-bytes 2MiB --compress");
    place.run("pack").success();
    let catalog = || fs::read(place.log().join("logs/catalog")).expect("a catalog");
    let before = catalog();

    let server = place.serve();
    wait_until("the server has stored its baselines", || catalog() != before);
    let info = json(&place, &format!("--log orders info --server {}", server.grpc));
    assert_eq!(info["size_limit"]["old"], false, "{info}");
    server.stop(Signal::TERM);
}

#[test]
fn a_repair_stores_a_lost_gap_in_constant_space_and_it_reads_as_lost() {
    for lost in [&["100.store", "100.index"][..], &["100.store"]] {
        let place = promoted("");
        let folder = folder(&place);
        let before = n_bytes(&folder);
        lost.iter().for_each(|name| fs::remove_file(folder.join(name)).expect("removed"));

        place.run("--log orders repair --yes --accept-loss").success();
        assert!(n_bytes(&folder) < before + 100, "{lost:?}: {} bytes", n_bytes(&folder));
        let read = LogReader::open(&folder).expect("a log").read(Offset(5000));
        assert!(matches!(read, Err(LogError::Lost { .. })), "{read:?}");
        let info = json(&place, "--log orders info");
        assert!(info["records"] == 121 && info["next_offset"] == 121 + GAP, "{info}");
        place.run("verify --all").success();
    }
}

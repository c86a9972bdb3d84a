//! Compaction, truncation and repairs of a log with aborted and open transactions.

use std::fs;
use std::path::PathBuf;

use rustix::process::Signal;

use crate::cli::logs::assert_fails;
use crate::cli::support::Place;
use crate::cli::transactions::Scene;
use crate::kafka::{Transactional, code};

/// Stops the server of a scene, which saves the log's outcomes. The transaction stays open.
fn stopped(scene: Scene) -> (Place, Transactional) {
    let Scene { place, server, producer } = scene;
    server.stop(Signal::TERM);
    (place, producer)
}

/// The path of a file in the directory of the log `t`.
fn file_of_log(place: &Place, name: &str) -> PathBuf {
    let mut dirs = fs::read_dir(place.log().join("logs")).expect("a folder").flatten();
    let dir = dirs.find(|dir| dir.file_name().to_string_lossy().starts_with("t@"));
    dir.expect("the log's directory").path().join(name)
}

/// Flips a bit in the record with this value.
fn damage(place: &Place, value: &str) {
    let path = file_of_log(place, "0.store");
    let mut bytes = fs::read(&path).expect("a store");
    let position =
        bytes.windows(value.len()).position(|it| it == value.as_bytes()).expect("the value");
    bytes[position] ^= 1;
    fs::write(path, bytes).expect("written");
}

fn read(place: &Place) -> String {
    place.run("--log t read").success()
}

#[test]
fn neither_an_aborted_nor_an_open_record_supersedes_a_committed_one() {
    let (place, _) = stopped(Scene::new());
    place.run("logs set t --compact --yes").success();
    assert!(place.run("pack").success().contains("2 records removed"));
    assert_eq!(read(&place), "committed\n");

    place.run("transactions abort shop").success();
    assert_eq!(read(&place), "committed\nbehind\n");
    assert!(place.run("pack").success().contains("3 records removed"));
    assert_eq!(read(&place), "behind\n");
    place.run("verify --all").success();
}

#[test]
fn a_truncation_stops_at_an_open_transaction_and_says_so() {
    let (place, _) = stopped(Scene::new());
    for flags in ["end --dry-run", "6", "end"] {
        let output = place.run(&format!("--log t truncate --before {flags}"));
        assert!(output.stderr.contains("holds the records from offset 4 on"), "{}", output.stderr);
        assert!(output.success().starts_with("nothing to remove"));
    }
    place.run("transactions abort shop").success();
    assert!(place.run("--log t truncate --before end").success().contains("at offset 6 ("));
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_repair_aborts_an_open_transaction_only_if_that_may_lose_records() {
    for (damaged, outcome, expected) in [
        ("plain", Ok(()), "committed\nopen\nbehind\n"),
        ("open", Err(code::PRODUCER_FENCED), "plain\ncommitted\nbehind\n"),
    ] {
        let (place, producer) = stopped(Scene::new());
        damage(&place, damaged);
        let report = place.run("--log t repair --yes --accept-loss").success();
        assert_eq!(report.contains("abort the transactions"), outcome.is_err(), "{report}");
        let server = place.serve_with("--kafka-addr 127.0.0.1:0");
        let address = server.kafka.expect("an address").to_string();
        assert_eq!(producer.reconnected(&address).commit(), outcome);
        assert_eq!(place.run("--log t read").stdout, expected);
    }
}

#[test]
fn lost_outcomes_are_taken_for_commits_only_with_consent() {
    let (place, _) = stopped(Scene::new());
    fs::write(file_of_log(&place, "outcomes"), "damaged").unwrap();
    assert_fails(place.run("--log t read"), 3, "outcomes");
    assert!(place.run("--log t repair --yes").stdout.contains("left: take the transactions"));
    assert_fails(place.run("--log t read"), 3, "outcomes");

    place.run("--log t repair --yes --accept-loss").success();
    place.run("verify --all").success();
    // The catalog is intact, so the open transaction is still known.
    assert_eq!(read(&place), "plain\naborted\ncommitted\naborted\n");
}

#[test]
fn a_new_catalog_continues_above_the_numbers_of_a_log_that_is_moved_into_it() {
    let (old, _) = stopped(Scene::new());
    old.run("transactions abort shop").success();
    let place = Place::new();
    place.run("logs create t").success();
    for name in ["0.store", "0.index", "outcomes"] {
        fs::copy(file_of_log(&old, name), file_of_log(&place, name)).unwrap();
    }
    assert_fails(place.run("--log t read"), 3, "catalog");
    assert_fails(place.run("backup copy"), 3, "catalog");
    assert_fails(place.run_bare("-d restored restore copy"), 3, "finished");
    place.run("--log t repair --yes --accept-loss").success();

    let server = place.serve_with("--kafka-addr 127.0.0.1:0");
    let mut producer = Transactional::start(&server.kafka.expect("an address").to_string(), "new");
    for _ in 0..4 {
        producer.send("t", 0, &["never"]).expect("appended");
        producer.abort().expect("aborted");
    }
    // Only the old catalog knew of the last abort.
    assert_eq!(read(&place), "plain\ncommitted\nopen\nbehind\n");
}

#[test]
fn a_backup_rejects_a_destination_whose_producers_could_still_end_transactions() {
    let (place, _) = stopped(Scene::new());
    let other = Place::new();
    other.run("logs create u").success();
    let backup = format!("backup {}", place.log().display());
    assert_fails(other.run(&backup), 5, "has transactional ids");
}

//! `dump-index` and `verify` on a directory with committed, aborted and open records.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};

use crate::cli::logs::assert_fails;
use crate::cli::support::Place;

const ORDERS: &str = "logs/orders@00000000000000a1";

/// A copy of `tests/data/transactions`.
fn golden() -> Place {
    let place = Place::new();
    let golden = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/transactions");
    fs::create_dir_all(place.log().join(ORDERS)).expect("a directory");
    let of_orders = ["0.store", "0.index", "outcomes"].map(|name| format!("{ORDERS}/{name}"));
    for file in of_orders.iter().map(String::as_str).chain(["0.store", "0.index", "logs/catalog"]) {
        fs::copy(golden.join(file), place.log().join(file)).expect("a copy");
    }
    place
}

fn dumped(place: &Place, field: &str) -> Value {
    let lines = place.run("--log orders dump-index --output json").success();
    let entries = lines.lines().map(|line| serde_json::from_str::<Value>(line).expect("JSON"));
    entries.map(|entry| entry[field].clone()).collect()
}

#[test]
fn a_dump_shows_the_number_and_the_outcome_of_each_record() {
    let place = golden();
    assert_eq!(dumped(&place, "transaction"), json!([null, 1, 2, 1, 3, 4, null]));
    let outcomes = json!([null, "committed", "aborted", "committed", "aborted", "open", null]);
    assert_eq!(dumped(&place, "outcome"), outcomes);

    let table = place.run("--log orders dump-index --offset 5:7 --check").success();
    let columns =
        Vec::from_iter(table.lines().map(|line| Vec::from_iter(line.split_whitespace().skip(6))));
    assert_eq!(
        columns,
        [["transaction", "outcome", "state"], ["4", "open", "ok"], ["-", "-", "ok"]]
    );
}

#[test]
fn without_its_file_of_outcomes_a_log_is_damaged_and_shows_only_plain_records() {
    let place = golden();
    place.run("verify --all").success();
    fs::remove_file(place.log().join(ORDERS).join("outcomes")).expect("removed");

    let verified = place.run("verify --all");
    assert!(verified.stdout.contains("unknown_outcomes"), "{}", verified.stdout);
    assert_fails(verified, 3, "log` shows what else can be done");
    assert_fails(
        place.run_with("--log orders append", b"more"),
        3,
        "`proglog repair --log orders --dir ",
    );
    let read = place.run("--log orders read --skip-corrupt");
    assert_eq!((read.exit, &*read.stdout), (Some(3), "plain\n"));
    assert_eq!(dumped(&place, "outcome")[2], "unknown");
}

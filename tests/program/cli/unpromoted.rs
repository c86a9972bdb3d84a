//! A backup or a restored copy gets no writer until it is promoted. `moving` has the same for a copy of Kafka.

use std::fs;
use std::path::PathBuf;

use proglog::log::{Log, LogError, Offset};
use rustix::process::Signal;

use crate::cli::logs::assert_fails;
use crate::cli::support::Place;

const WRITERS: [&str; 6] = [
    "serve --http-addr 127.0.0.1:0 --grpc-addr 127.0.0.1:0",
    "dev --free-ports --topic new",
    "append",
    "append --log orders",
    "append --topic orders",
    "cluster init --node-name a",
];

/// A source with one record in `orders` and in the default log, its backup `copy`, and the restored copy `new`.
fn copied() -> Place {
    let place = Place::new();
    place.run("topics create orders").success();
    place.run_with("append", b"old\n").success();
    place.run_with("append --topic orders", b"old\n").success();
    place.run("backup copy").success();
    place.run_bare("-d new restore copy").success();
    place
}

fn mark(place: &Place, dir: &str) -> PathBuf {
    place.log().with_file_name(dir).join("logs/as-of")
}

/// Puts a directory in the place of the source.
fn put_in_service(place: &Place, dir: &str) {
    fs::rename(place.log(), place.log().with_file_name("lost")).expect("moved");
    fs::rename(place.log().with_file_name(dir), place.log()).expect("moved");
}

#[test]
fn every_writer_is_rejected_and_changes_nothing() {
    let place = copied();
    let hints = [
        (
            "copy",
            "`proglog -d NEW_DIR restore copy`. Only for a takeover, `proglog -d copy promote --yes`",
        ),
        ("new", "`proglog -d new promote --yes --skip-offsets 0`"),
    ];
    for (dir, hint) in hints {
        let logs = || place.run_bare(&format!("-d {dir} logs list --output json")).success();
        let before = logs();
        for words in WRITERS {
            assert_fails(place.run_bare(&format!("-d {dir} {words}")), 5, hint);
        }
        assert_eq!(logs(), before);
        assert!(mark(&place, dir).exists());
    }

    let folders = fs::read_dir(place.log().with_file_name("copy/logs")).expect("a folder");
    let orders = folders.flatten().map(|it| it.path()).find(|it| it.is_dir()).expect("a log");
    assert_fails(place.run_bare(&format!("-d {} append", orders.display())), 5, "is a backup");
    place.run("backup copy").success();
}

#[test]
fn a_promoted_copy_loses_its_mark_to_its_first_writer() {
    for (flags, offset) in [("", "10000001\n"), (" --skip-offsets 0", "1\n")] {
        let place = copied();
        put_in_service(&place, "new");
        place.run(&format!("promote --yes{flags}")).success();
        assert!(mark(&place, "log").exists());
        for log in ["@default", "orders"] {
            let words = format!("append --log {log} --print-offsets");
            assert_eq!(place.run_with(&words, b"new\n").success(), offset);
            assert_eq!(place.run(&format!("read --log {log} --offset 1:")).success(), "new\n");
        }
        assert!(!mark(&place, "log").exists());
    }
}

#[test]
fn a_copy_is_marked_even_if_no_run_has_stored_its_time() {
    let place = copied();
    fs::write(place.log().join("logs/catalog"), "damaged").expect("written");
    assert_eq!(place.run("backup rescued").exit, Some(3));
    place.run_bare("-d rescued repair --yes --accept-loss").success();
    assert_fails(place.run_bare("-d rescued append"), 5, "hasn't been promoted");
}

/// Version 0.1.9 removes the mark when it serves a backup, and leaves `backup-id`.
#[test]
fn a_backup_that_was_served_stays_in_service_even_if_its_old_job_runs() {
    let place = copied();
    fs::remove_file(mark(&place, "copy")).expect("removed");
    put_in_service(&place, "copy");
    assert!(place.log().join("backup-id").exists());
    place.run_with("append --topic orders", b"new\n").success();

    assert_fails(place.run_bare("-d lost backup log"), 5, "orders");
    assert_eq!(place.serve().stop(Signal::TERM).0, Some(0));
}

#[test]
fn a_backup_that_was_served_stays_in_service_if_its_old_job_finds_a_gap() {
    let place = copied();
    place.run_with("append --topic orders", b"missed\nmissed\n").success();
    place.run("truncate --topic orders --before end").success();
    fs::remove_file(mark(&place, "copy")).expect("removed");
    put_in_service(&place, "copy");
    place.run_with("append --topic orders", b"new\n").success();

    assert_fails(place.run_bare("-d lost backup log"), 4, "orders");
    assert_eq!(place.serve().stop(Signal::TERM).0, Some(0));
}

/// Version 0.1.8 makes a node of a copy without removing the mark, which it doesn't know.
#[test]
fn a_node_with_the_mark_starts_and_loses_it() {
    let place = copied();
    place.run("cluster init --node-name a").success();
    fs::copy(mark(&place, "copy"), mark(&place, "log")).expect("copied");
    let server = place.serve_with("--node-name a --peer-addr 127.0.0.1:0");
    assert!(!mark(&place, "log").exists());
    assert_eq!(server.stop(Signal::TERM).0, Some(0));
}

#[test]
fn the_library_appends_to_a_restored_copy_and_to_a_backup_only_once_that_is_promoted() {
    let place = copied();
    let open = |dir: &str| Log::open_default(place.log().with_file_name(dir)).expect("opened");
    assert_eq!(open("new").append_value("new").expect("appended"), Offset(1));
    assert!(!mark(&place, "new").exists());

    let backup = open("copy");
    for _ in 0..2 {
        let appended = backup.append_value("new");
        assert!(matches!(appended, Err(LogError::UnpromotedCopy { .. })), "{appended:?}");
    }
    assert_eq!(backup.next_offset(), Offset(1));
    drop(backup);

    place.run_bare("-d copy promote --yes").success();
    assert_eq!(open("copy").append_value("new").expect("appended"), Offset(10_000_001));
    assert!(!mark(&place, "copy").exists());
}

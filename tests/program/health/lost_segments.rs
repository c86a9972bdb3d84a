//! A standalone log that has lost its first or last segment says so, and one that has lost nothing doesn't.

use std::fs;
use std::path::Path;
use std::time::SystemTime;

use proglog::log::{CatalogReader, LogName};
use rustix::process::Signal;

use super::support::dir_of;
use crate::cli::support::{Place, RunOutput};
use crate::serving::Serving;

const BOUNDS_FILE: &str = "18446744073709551615.index.new";
const LOGS: [&str; 2] = ["@default", "orders"];

/// Appends records of which two fill a segment.
fn append(place: &Place, flags: &str, n_records: usize) -> RunOutput {
    let lines = format!("{:400}\n", "x").repeat(n_records);
    place.run_with(&format!("append --batch-records 1 --print-offsets {flags}"), lines.as_bytes())
}

fn stop(server: Serving) -> String {
    let (exit, said) = server.stop(Signal::TERM);
    assert_eq!(exit, Some(0), "{said}");
    said
}

/// A directory in which a server has given each of the logs the segments 0, 2 and 4.
fn served() -> Place {
    let place = Place::new();
    let server = place.serve_with("--segment-bytes 1KiB");
    place.run(&format!("logs create orders --server {}", server.grpc)).success();
    for log in LOGS {
        append(&place, &format!("--log {log} --server {}", server.grpc), 6).success();
    }
    stop(server);
    place
}

fn lose(place: &Place, log: &str, base: u64) {
    for kind in ["store", "index"] {
        fs::remove_file(dir_of(&place.log(), log).join(format!("{base}.{kind}"))).expect("removed");
    }
}

fn assert_missing(place: &Place, log: &str, offset: u64) -> RunOutput {
    let said = place.run(&format!("verify --log {log}"));
    assert_eq!(said.exit, Some(3), "UNNOTICED: {log}: {}", said.stdout);
    assert!(said.stdout.contains(&format!("offset {offset}: missing_records")), "{}", said.stdout);
    said
}

#[test]
fn the_offsets_of_a_lost_last_segment_are_not_used_again() {
    let place = served();
    for log in LOGS {
        lose(&place, log, 4);
    }
    let server = place.serve();
    for log in LOGS {
        let flags = format!("--log {log} --server {}", server.grpc);
        assert_eq!(append(&place, &flags, 1).exit, Some(3));
        assert_eq!(place.run(&format!("read {flags}")).exit, Some(3));
        let info = place.run(&format!("info {flags}")).stdout;
        assert!(info.contains(&format!("log {log} is damaged at offsets 4 to 5")), "{info}");
    }
    stop(server);
    for log in LOGS {
        assert_eq!(place.run(&format!("read --log {log}")).exit, Some(3));
        assert_eq!(place.run(&format!("repair --yes --log {log}")).exit, Some(3));
        assert_missing(&place, log, 4);
        place.run(&format!("repair --yes --accept-loss --log {log}")).success();
        assert_eq!(append(&place, &format!("--log {log}"), 1).success(), "6\n");
    }
    place.run("verify").success();
}

#[test]
fn a_log_that_has_lost_all_segments_continues_at_its_end_after_a_repair() {
    let place = served();
    // The only segment of this log is empty.
    place.run("truncate --log orders --before end").success();
    lose(&place, "orders", 6);
    for base in [0, 2, 4] {
        lose(&place, "@default", base);
    }
    let server = place.serve();
    place.run(&format!("logs create other --server {}", server.grpc)).success();
    stop(server);
    for log in LOGS {
        assert_eq!(place.run(&format!("verify --log {log}")).exit, Some(3), "{log}");
        place.run(&format!("repair --yes --accept-loss --log {log}")).success();
        assert_eq!(append(&place, &format!("--log {log}"), 1).success(), "6\n");
    }
}

#[test]
fn a_lost_first_segment_stops_no_append_and_is_reported_until_it_is_accepted() {
    let place = served();
    for log in LOGS {
        lose(&place, log, 0);
        assert_eq!(append(&place, &format!("--log {log}"), 1).success(), "6\n");
        assert!(assert_missing(&place, log, 0).stderr.contains("truncate --before 2"));
    }
    let server = place.serve();
    for log in LOGS {
        let flags = format!("--log {log} --server {}", server.grpc);
        assert_eq!(append(&place, &flags, 1).success(), "7\n");
        let info = place.run(&format!("info {flags}")).stdout;
        assert!(info.contains(&format!("log {log} is damaged at offsets 0 to 1")), "{info}");
    }
    place.run(&format!("truncate --before 2 --server {}", server.grpc)).success();
    server.stop(Signal::KILL);
    place.run("repair --yes --log @default").success();
    place.run("verify --log @default").success();
    assert_missing(&place, "orders", 0);
    place.run("repair --yes --accept-loss --log orders").success();
    place.run("verify").success();
}

#[test]
fn the_commands_that_verify_suggests_work_as_they_are_printed() {
    let place = served();
    lose(&place, "orders", 0);
    let said = assert_missing(&place, "orders", 0).stderr;
    let suggested = |word: &str| {
        let mut commands = said.split('`').filter_map(|text| text.strip_prefix("proglog "));
        place.run_bare(commands.find(|command| command.contains(word)).expect(&said))
    };
    assert_eq!(suggested("repair").exit, Some(3));
    suggested("truncate ").success();
    place.run("verify").success();
}

#[test]
fn commands_and_kills_leave_no_outdated_bounds() {
    let place = served();
    for log in LOGS {
        place.run(&format!("truncate --log {log} --before 2")).success();
        append(&place, &format!("--log {log}"), 1).success();
        let golden = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/bounds-from-2-to-7");
        let saved = fs::read(dir_of(&place.log(), log).join(BOUNDS_FILE)).expect("the bounds");
        assert_eq!(saved, fs::read(golden).expect("the golden file"));
    }
    place.run("pack --compress").success();
    place.run("verify").success();
    let server = place.serve();
    for log in LOGS {
        place.run(&format!("truncate --log {log} --before end --server {}", server.grpc)).success();
    }
    server.stop(Signal::KILL);
    let said = place.run("verify");
    assert_ne!(said.exit, Some(3), "{}", said.stdout);
}

#[test]
fn a_clean_stop_covers_a_log_that_the_server_has_not_opened() {
    let place = served();
    let server = place.serve_with("--segment-bytes 1KiB");
    append(&place, &format!("--log orders --server {}", server.grpc), 1).success();
    server.stop(Signal::KILL);
    place.run("logs create idle --segment-bytes 1KiB").success();
    append(&place, "--log idle", 7).success();
    stop(place.serve());
    for log in ["orders", "idle"] {
        lose(&place, log, 6);
        assert_missing(&place, log, 6);
    }
}

#[test]
fn a_clean_up_of_old_files_leaves_the_saved_start() {
    let place = served();
    let server = place.serve_with("--segment-bytes 1KiB");
    let flags = format!("--log orders --server {}", server.grpc);
    append(&place, &flags, 1).success();
    let paths = || {
        let entries = dir_of(&place.log(), "orders").read_dir().expect("a directory");
        entries.map(|entry| entry.expect("an entry").path())
    };
    for path in paths() {
        fs::File::open(path).and_then(|it| it.set_modified(SystemTime::UNIX_EPOCH)).expect("aged");
    }

    append(&place, &flags, 4).success();
    for path in paths() {
        if path.metadata().and_then(|it| it.modified()).expect("a time") == SystemTime::UNIX_EPOCH {
            fs::remove_file(path).expect("removed");
        }
    }
    assert_missing(&place, "orders", 0);
}

/// A directory whose logs have lost the offsets 6 and 7 after a crash, and their bounds, too. The cursor `ahead` had
/// read them.
fn with_cursors_beyond_the_end() -> Place {
    let place = served();
    let server = place.serve_with("--segment-bytes 1KiB");
    for log in LOGS {
        let flags = format!("--log {log} --server {}", server.grpc);
        append(&place, &flags, 2).success();
        place.run(&format!("cursors set ahead 8 --note kept {flags}")).success();
        place.run(&format!("cursors set behind 3 {flags}")).success();
    }
    server.stop(Signal::KILL);
    for log in LOGS {
        lose(&place, log, 6);
        fs::remove_file(dir_of(&place.log(), log).join(BOUNDS_FILE)).expect("removed");
    }
    place
}

fn cursor_offsets(place: &Place, log: &str) -> Vec<u64> {
    let catalog = CatalogReader::open(&place.log()).and_then(|it| it.load()).expect("a catalog");
    let entry = catalog.get(&LogName::new(log).expect("a name")).expect("a log");
    assert_eq!(entry.cursor("ahead").expect("a cursor").note, "kept");
    entry.cursors().map(|cursor| cursor.offset.0).collect()
}

#[test]
fn a_server_sets_a_cursor_beyond_a_lost_end_back_before_it_appends() {
    let place = with_cursors_beyond_the_end();
    let server = place.serve();
    for log in LOGS {
        append(&place, &format!("--log {log} --server {}", server.grpc), 3).success();
        assert_eq!(cursor_offsets(&place, log), [6, 3], "SKIPPED in {log}");
    }
    assert_eq!(stop(server).matches("\"ahead\" was at offset 8").count(), LOGS.len());
}

#[test]
fn append_sets_a_cursor_beyond_a_lost_end_back() {
    for named in ["--log orders", "--topic orders"] {
        let place = with_cursors_beyond_the_end();
        for (log, flag) in LOGS.into_iter().zip(["--log @default", named]) {
            let run = append(&place, flag, 3);
            assert!(run.stderr.contains("\"ahead\" was at offset 8"), "{}", run.stderr);
            run.success();
            assert_eq!(cursor_offsets(&place, log), [6, 3], "SKIPPED with {flag}");
        }
    }
}

#[test]
fn a_damaged_log_keeps_its_cursors() {
    let place = with_cursors_beyond_the_end();
    lose(&place, "orders", 2);
    assert_eq!(append(&place, "--log orders", 1).exit, Some(3));
    let server = place.serve();
    assert_eq!(append(&place, &format!("--log orders --server {}", server.grpc), 1).exit, Some(3));
    assert_eq!(cursor_offsets(&place, "orders"), [8, 3]);
}

#[test]
fn a_restore_brings_a_lost_first_and_last_segment_back() {
    let place = served();
    place.run("backup nightly").success();
    lose(&place, "@default", 0);
    lose(&place, "orders", 4);
    assert_eq!(place.run("backup nightly").exit, Some(3));
    place.run_bare("-d restored restore nightly").success();
    for log in LOGS {
        let records = place.run_bare(&format!("-d restored read --log {log}")).success();
        assert_eq!(records.lines().count(), 6);
    }
}

#[test]
fn pruning_keeps_a_lost_first_segment_until_the_loss_is_accepted() {
    let place = served();
    place.run("backup nightly").success();
    let n_copied =
        |log| place.run_bare(&format!("-d nightly read --log {log}")).success().lines().count();
    for log in LOGS {
        lose(&place, log, 0);
        append(&place, &format!("--log {log}"), 1).success();
    }
    let of_directory = place.run("backup nightly --prune");
    let server = place.serve();
    let prune = format!("backup nightly --prune --server {}", server.grpc);
    for said in [of_directory, place.run(&prune)] {
        assert!(
            said.stderr.contains("orders: the source has lost offsets 0 to 1"),
            "{}",
            said.stderr
        );
        said.success();
    }
    assert_eq!(LOGS.map(n_copied), [7, 7], "PRUNED");

    place.run(&format!("truncate --log orders --before 2 --server {}", server.grpc)).success();
    place.run(&prune).success();
    assert_eq!(LOGS.map(n_copied), [7, 5]);
}

#[test]
fn a_backup_that_ends_inside_a_lost_segment_keeps_its_part_of_it() {
    let place = Place::new();
    place.run("logs create orders --segment-bytes 1KiB").success();
    append(&place, "--log orders", 1).success();
    place.run("backup nightly").success();
    append(&place, "--log orders", 3).success();
    stop(place.serve());
    lose(&place, "orders", 0);
    let said = place.run("backup nightly --prune");
    assert_eq!(said.exit, Some(4), "{}", said.stderr);
    assert!(said.stderr.contains("the source has lost offsets 0 to 1"), "{}", said.stderr);
    place.run("backup nightly --prune --accept-loss").success();
    place.run_bare("-d nightly read --log orders --offset 0:1").success();
}

#[test]
fn a_single_segment_that_only_commands_write_has_only_a_store_and_an_index() {
    let place = Place::new();
    append(&place, "--log @default", 1).success();
    append(&place, "--log @default", 1).success();
    assert_eq!(place.log().read_dir().expect("a directory").count(), 2);
}

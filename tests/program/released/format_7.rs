//! What version 0.1.5 has stored, in `tests/data/0.1.5`. The JSON files have what that version responded to each path.
//!
//! Each server got four topics. `pods` got its size limit and its packs under `--compatible-with 0.1.4`, so it has a
//! baseline. The packs of `clicks` and of the compacted `prices` have counts. `orders` was deleted and restored, and the
//! group `mailer` has a member of the consumer protocol that reads it.
//!
//! - `backup` is that of `standalone`.
//! - `evicted` is the same server after it has left its records to `bucket`, which holds the objects of its prefix.
//! - `damaged` is the same server after its scrub has found a flipped bit in `orders`.
//! - `cluster` has two more records in `orders`. Node c was killed, so it has to replay its WAL.
//!
//! The ballast files, which are only zeros, are left out.

use std::path::Path;
use std::process::Command;

use rustix::process::Signal;

use super::directories::{assert_responds_as_released, copy_of, proglog, serve, until, verify};
use super::format_5::{assert_cluster_opens, assert_evicted_records_are_kept, run};
use super::server::call;
use crate::broker::support::uses_feature;
use crate::cli::support::promote;
use crate::serving::Serving;

const RESPONSES: &str = "0.1.5/standalone.json";

/// Waits until a command on the server prints all of these words.
pub(super) fn assert_shows(server: &Serving, command: &str, words: &[&str]) {
    until(command, || {
        let mut program = Command::new(env!("CARGO_BIN_EXE_proglog"));
        program.args(command.split(' ')).args(["--server", &server.grpc.to_string()]);
        let output = program.output().expect("proglog runs");
        let found = String::from_utf8_lossy(&output.stdout).into_owned();
        if words.iter().all(|word| found.contains(word)) { Ok(()) } else { Err(found) }
    });
}

/// Checks the responses, appends to `orders`, and stops the server.
pub(super) fn assert_continues(server: Serving, dir: &Path, responses: &str) {
    assert_responds_as_released(&server, responses);
    let appended = call(server.http, "POST /v1/logs/orders/records", "", "new");
    assert!(appended.contains(r#""first_offset":6"#), "{appended}");
    assert_eq!(server.stop(Signal::TERM).0, Some(0));
    assert_eq!(verify(dir), Some(0));
}

#[test]
fn counts_baselines_a_restored_topic_and_a_group_open_whole_and_continue() {
    let dir = copy_of("0.1.5/standalone");
    assert_eq!(verify(dir.path()), Some(0));
    let server = serve(dir.path(), "");
    assert!(uses_feature(dir.path(), "StagedLogs"));
    assert_shows(&server, "groups describe mailer", &["released", "orders", "consumer"]);
    assert_shows(&server, "topics describe pods", &["the limit is old"]);
    assert_continues(server, dir.path(), RESPONSES);

    let backup = copy_of("0.1.5/backup");
    run(proglog(dir.path(), "backup").arg(backup.path()));
    assert_eq!(run(&mut proglog(backup.path(), "read --log orders --offset 6")), "new\n");
}

#[test]
fn a_backup_is_restored_whole() {
    let backup = copy_of("0.1.5/backup");
    assert_eq!(verify(backup.path()), Some(0));
    let dir = tempfile::tempdir().expect("a directory");
    run(proglog(dir.path(), "restore").arg(backup.path()));
    promote(dir.path());
    assert_continues(serve(dir.path(), ""), dir.path(), RESPONSES);
}

#[test]
fn the_finding_of_a_scrub_is_still_reported() {
    let dir = copy_of("0.1.5/damaged");
    assert_shows(&serve(dir.path(), "--scrub-interval off"), "info", &["damage", "orders"]);
}

#[test]
fn a_wal_with_a_restore_and_a_group_is_replayed() {
    assert_cluster_opens("0.1.5");
}

#[test]
fn evicted_records_are_restored_and_served_from_their_bucket() {
    assert_evicted_records_are_kept("0.1.5", RESPONSES);
}

//! What version 0.1.4 has stored, in `tests/data/0.1.4`. The JSON files have what that version responded to each path.
//!
//! Each server got three topics of stored batches. `clicks` has one batch of each codec. `orders` has two committed
//! transactions around an aborted one, and DeleteRecords has moved its start into the first batch. `pods` has a size
//! limit, and on the standalone server its batch is in a pack.
//!
//! - `backup` is that of `standalone`.
//! - `evicted` is the same server after it has left all records to `bucket`, which holds the objects of its prefix.
//! - `cluster` has one more batch and an exact start in `clicks`. Node c was killed, so it has to replay its WAL.
//!
//! The ballast files, which are only zeros, are left out.

use std::path::Path;

use rustix::process::Signal;

use super::directories::{assert_responds_as_released, copy_of, proglog, serve, verify};
use super::format_5::{assert_cluster_opens, assert_evicted_records_are_kept, run};
use crate::cli::support::promote;
use crate::kafka::Transactional;

const RESPONSES: &str = "0.1.4/standalone.json";

/// Serves a directory, and commits one more transaction in `orders`.
fn assert_continues(dir: &Path) {
    assert_eq!(verify(dir), Some(0));
    let server = serve(dir, "");
    assert_responds_as_released(&server, RESPONSES);
    let mut producer = Transactional::start(&server.kafka.expect("a listener").to_string(), "shop");
    producer.send("orders", 0, &["new"]).expect("sent");
    assert_eq!(producer.commit(), Ok(()));
    assert_eq!(server.stop(Signal::TERM).0, Some(0));
    assert_has_new_order(dir);
}

fn assert_has_new_order(dir: &Path) {
    let offsets = run(&mut proglog(dir, "read --topic orders --format %o"));
    assert_eq!(
        offsets,
        String::from_iter((3..7).chain(14..22).map(|offset| format!("{offset}\n")))
    );
    assert_eq!(verify(dir), Some(0));
}

#[test]
fn stored_batches_and_exact_starts_open_whole_and_continue() {
    let dir = copy_of("0.1.4/standalone");
    assert_continues(dir.path());

    let backup = copy_of("0.1.4/backup");
    run(proglog(dir.path(), "backup").arg(backup.path()));
    assert_has_new_order(backup.path());
}

#[test]
fn stored_batches_are_packed() {
    let dir = copy_of("0.1.4/standalone");
    run(&mut proglog(dir.path(), "pack"));
    assert_continues(dir.path());
}

#[test]
fn a_backup_is_restored_whole() {
    let backup = copy_of("0.1.4/backup");
    assert_eq!(verify(backup.path()), Some(0));
    let dir = tempfile::tempdir().expect("a directory");
    run(proglog(dir.path(), "restore").arg(backup.path()));
    promote(dir.path());
    assert_continues(dir.path());
}

#[test]
fn a_wal_with_stored_batches_and_deletions_is_replayed() {
    assert_cluster_opens("0.1.4");
}

#[test]
fn evicted_records_are_restored_and_served_from_their_bucket() {
    assert_evicted_records_are_kept("0.1.4", RESPONSES);
}

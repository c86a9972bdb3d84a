//! What version 0.1.6 has stored, in `tests/data/0.1.6`. The JSON files have what that version responded to each path.
//!
//! Each server got three topics. `large` has a plain stored batch, and `orders` has three segments and a cursor.
//! `prices` has a size limit, and its compaction was turned off while its first nine records waited for it.
//!
//! - `standalone` was stopped, so its logs have their bounds. `backup` is its backup.
//! - `evicted` is the same server after it has left its records to `bucket`, which holds the objects of its prefix.
//! - `cluster` has one more uncompressed batch. Node b has repaired the first segment of `orders` from a peer, so that
//!   is a pack. Node c was killed, so it has to replay its WAL.
//!
//! The ballast files, which are only zeros, are left out.

use std::fs;

use super::directories::{copy_of, proglog, serve, verify};
use super::format_5::{assert_cluster_opens, assert_evicted_records_are_kept, run};
use super::format_7::{assert_continues, assert_shows};
use crate::broker::support::uses_feature;
use crate::cli::support::promote;

const RESPONSES: &str = "0.1.6/standalone.json";

#[test]
fn uncompressed_batches_and_waiting_records_open_whole_and_continue() {
    let dir = copy_of("0.1.6/standalone");
    assert_eq!(verify(dir.path()), Some(0));
    let server = serve(dir.path(), "");
    assert!(uses_feature(dir.path(), "UncompressedBatches"));
    assert_shows(&server, "info --log prices", &["491 B waiting"]);
    assert_continues(server, dir.path(), RESPONSES);

    let backup = copy_of("0.1.6/backup");
    run(proglog(dir.path(), "backup").arg(backup.path()));
    assert_eq!(run(&mut proglog(backup.path(), "read --log orders --offset 6")), "new\n");
}

#[test]
fn the_bounds_of_a_log_still_show_that_its_last_segment_is_lost() {
    let dir = copy_of("0.1.6/standalone");
    for file in ["4.store", "4.index"] {
        fs::remove_file(dir.path().join("logs/orders@37d9d13110a7c08a").join(file))
            .expect("removed");
    }
    assert_eq!(verify(dir.path()), Some(3));
}

#[test]
fn a_backup_is_restored_whole() {
    let backup = copy_of("0.1.6/backup");
    assert_eq!(verify(backup.path()), Some(0));
    let dir = tempfile::tempdir().expect("a directory");
    run(proglog(dir.path(), "restore").arg(backup.path()));
    promote(dir.path());
    assert_continues(serve(dir.path(), ""), dir.path(), RESPONSES);
}

#[test]
fn a_repaired_node_and_a_wal_with_uncompressed_batches_open_whole() {
    assert_cluster_opens("0.1.6");
}

#[test]
fn evicted_records_are_restored_and_served_from_their_bucket() {
    assert_evicted_records_are_kept("0.1.6", RESPONSES);
}

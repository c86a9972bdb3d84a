//! What version 0.1.7 stores, in `tests/data/0.1.7`. The JSON files have what that version responded to each path.
//!
//! Each server got two topics. `small` has plain stored batches of 15 and 20 KiB, whose frames begin differently, with
//! a single record between them. `orders` has six single records.
//!
//! - `standalone` was stopped, and `backup` is its backup.
//! - In `cluster`, node c was killed before a checkpoint had the last batch, so it has to replay its WAL.
//!
//! The ballast files, which are only zeros, are left out.

use super::directories::{copy_of, proglog, serve, verify};
use super::format_5::{assert_cluster_opens, run};
use super::format_7::{assert_continues, assert_shows};

const RESPONSES: &str = "0.1.7/standalone.json";

#[test]
fn small_batches_open_whole_and_continue() {
    let dir = copy_of("0.1.7/standalone");
    assert_eq!(verify(dir.path()), Some(0));
    let server = serve(dir.path(), "--compatible-with 0.1.6");
    assert_shows(&server, "info", &["to 0.1.6 isn't possible", "less than 64 KiB"]);
    assert_continues(server, dir.path(), RESPONSES);
}

#[test]
fn a_backup_is_restored_whole() {
    let backup = copy_of("0.1.7/backup");
    assert_eq!(verify(backup.path()), Some(0));
    let dir = tempfile::tempdir().expect("a directory");
    run(proglog(dir.path(), "restore").arg(backup.path()));
    assert_continues(serve(dir.path(), ""), dir.path(), RESPONSES);
}

#[test]
fn a_wal_with_small_batches_is_replayed() {
    assert_cluster_opens("0.1.7");
}

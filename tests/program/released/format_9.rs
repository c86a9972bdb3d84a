//! What version 0.1.7 stores, in `tests/data/0.1.7`. The JSON files have what that version responded to each path.
//!
//! Each server got two topics. `small` has plain stored batches of 15 and 20 KiB, whose frames begin differently, with
//! a single record between them. `orders` has six single records.
//!
//! - `standalone` was stopped, and `backup` is its backup.
//! - In `cluster`, node c was killed before a checkpoint had the last batch, so it has to replay its WAL.
//!
//! `replaced` has the same three, from the released program. Its servers also got a schema of each type, which
//! `schemas.json` lists with their ids, and `orders` was emptied and replaced. Only the WAL of node c has that swap.
//!
//! The ballast files, which are only zeros, are left out.

use serde_json::Value;

use super::directories::{copy_of, data, proglog, serve, verify};
use super::format_5::{assert_cluster_opens, run};
use super::format_7::assert_continues;
use super::server::call;
use crate::broker::support::uses_feature;
use crate::cli::support::promote;

const RESPONSES: &str = "0.1.7/standalone.json";

#[test]
fn small_batches_open_whole_and_continue() {
    let dir = copy_of("0.1.7/standalone");
    assert_eq!(verify(dir.path()), Some(0));
    let server = serve(dir.path(), "");
    assert!(uses_feature(dir.path(), "SmallBatches"));
    assert_continues(server, dir.path(), RESPONSES);
}

#[test]
fn a_replaced_topic_opens_whole_and_continues() {
    let dir = copy_of("0.1.7/replaced/standalone");
    assert_eq!(verify(dir.path()), Some(0));
    let server = serve(dir.path(), "");
    assert!(uses_feature(dir.path(), "SmallBatches"));
    assert!(uses_feature(dir.path(), "Replacements"));
    assert_continues(server, dir.path(), "0.1.7/replaced/standalone.json");
}

#[test]
fn a_backup_is_restored_whole() {
    for folder in ["0.1.7", "0.1.7/replaced"] {
        let backup = copy_of(&format!("{folder}/backup"));
        assert_eq!(verify(backup.path()), Some(0), "{folder}");
        let dir = tempfile::tempdir().expect("a directory");
        run(proglog(dir.path(), "restore").arg(backup.path()));
        promote(dir.path());
        assert_continues(serve(dir.path(), ""), dir.path(), &format!("{folder}/standalone.json"));
    }
}

#[test]
fn schemas_are_found_under_their_ids_and_get_them_again_in_a_new_registry() {
    let schemas = std::fs::read(data("0.1.7/replaced/schemas.json")).expect("a file");
    let schemas: Vec<Value> = serde_json::from_slice(&schemas).expect("JSON");
    let stored = copy_of("0.1.7/replaced/standalone");
    let empty = tempfile::tempdir().expect("a directory");

    for (dir, route) in [(&stored, ""), (&empty, "/versions")] {
        let server = serve(dir.path(), "--registry");
        for schema in &schemas {
            let line =
                format!("POST /subjects/{}{route}", schema["subject"].as_str().expect("a name"));
            let json = "Content-Type: application/json\r\n";
            let found = call(server.http, &line, json, &schema["request"].to_string());
            let document: Value = serde_json::from_str(&found).expect(&found);
            assert_eq!(document["id"], schema["id"], "{line}: {found}");
        }
    }
}

#[test]
fn a_wal_with_a_swap_is_replayed() {
    assert_cluster_opens("0.1.7/replaced");
}

#[test]
fn a_wal_with_small_batches_is_replayed() {
    assert_cluster_opens("0.1.7");
}

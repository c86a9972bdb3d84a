//! What version 0.1.8 has stored, in `tests/data/0.1.8`. The JSON files have what that version responded to each path.
//!
//! Each server got the stored user alice, a rule that lets her read `orders`, and these topics:
//!
//! - `whole` has batches of lz4, which its pack keeps whole.
//! - `orders` has six records. It was emptied and replaced, so the catalog has its end at that swap.
//!
//! `standalone` was killed, so the last commit of the group `mailer` is only appended to its catalog. `backup` is its
//! backup. In `cluster`, node c was killed, so it has to replay its WAL.
//!
//! The ballast files, which are only zeros, are left out.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;

use super::directories::{copy_of, proglog, serve, until, verify};
use super::format_5::{assert_cluster_opens, run};
use super::format_7::{assert_continues, assert_shows};
use super::server::call;
use crate::broker::support::uses_feature;
use crate::cli::support::promote;

const RESPONSES: &str = "0.1.8/standalone.json";

#[test]
fn stored_access_a_swaps_end_whole_lz4_and_an_appended_commit_open_whole_and_continue() {
    let dir = copy_of("0.1.8/standalone");
    let server = serve(dir.path(), "");
    assert!(uses_feature(dir.path(), "SwapEnds"));
    assert!(uses_feature(dir.path(), "Access"));
    assert_shows(&server, "groups describe mailer --output json", &[r#""offset":5"#]);
    assert_continues(server, dir.path(), RESPONSES);
}

#[test]
fn the_stored_user_logs_in_and_may_read_only_what_her_rule_allows() {
    let dir = copy_of("0.1.8/standalone");
    let files = tempfile::tempdir().expect("a directory");
    let path = |name: &str| files.path().join(name).display().to_string();
    fs::write(path("policy"), "p, root, *, admin\n").expect("written");
    fs::write(path("password"), "a password for root").expect("written");
    fs::set_permissions(path("password"), Permissions::from_mode(0o600)).expect("private");
    let users = format!("--users-file {}", path("users"));
    let add = format!("users add root {users} --password-file {}", path("password"));
    run(&mut proglog(dir.path(), &add));

    let flags = format!("--stored-access {users} --acl-policy-file {}", path("policy"));
    let server = serve(dir.path(), &flags);
    // This is `alice:released` in Base64.
    let login = "Authorization: Basic YWxpY2U6cmVsZWFzZWQ=\r\n";
    let read = |log: &str| call(server.http, &format!("GET /v1/logs/{log}/records/5"), login, "");
    until("alice reads", || {
        let found = read("orders");
        if found.contains(r#""text":"f""#) { Ok(()) } else { Err(found) }
    });
    assert!(read("whole").contains("permission_denied"));
}

#[test]
fn a_backup_is_restored_whole() {
    let backup = copy_of("0.1.8/backup");
    assert_eq!(verify(backup.path()), Some(0));
    let dir = tempfile::tempdir().expect("a directory");
    run(proglog(dir.path(), "restore").arg(backup.path()));
    promote(dir.path());
    assert_continues(serve(dir.path(), ""), dir.path(), RESPONSES);
}

#[test]
fn a_wal_with_stored_access_and_a_swaps_end_is_replayed() {
    assert_cluster_opens("0.1.8");
}

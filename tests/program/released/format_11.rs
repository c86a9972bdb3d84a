//! What version 0.1.9 has stored, in `tests/data/0.1.9`. The JSON files have what that version responded to each path.
//!
//! Each server got a record in its default log, the group `mailer`, and these topics:
//!
//! - `orders` has six records.
//! - `events` has four segments, and was truncated.
//! - `gone` was deleted, which `logs/deleted-logs` notes.
//!
//! `backup` is that of `standalone`, from before the deletion. `standby` has followed it until a kill, and `promoted` is
//! that standby after `promote` and one more record in `orders`. In `cluster`, node c was killed, so it has to replay
//! its WAL. `pipe` is the compressed log of `append --rotate`, whose size limit has removed the oldest lines.
//!
//! The ballast files, which are only zeros, are left out.

use rustix::process::Signal;

use super::directories::{assert_responds_as_released, copy_of, proglog, serve, verify};
use super::format_5::{assert_cluster_opens, run};
use super::format_7::{assert_continues, assert_shows};
use super::server::call;
use crate::cli::support::promote;
use crate::waiting::wait_until;

const RESPONSES: &str = "0.1.9/standalone.json";

#[test]
fn a_directory_opens_whole_and_its_deletion_prunes_the_backup() {
    let dir = copy_of("0.1.9/standalone");
    assert_eq!(verify(dir.path()), Some(0));
    let server = serve(dir.path(), "");
    assert_shows(&server, "groups describe mailer --output json", &[r#""offset":5"#]);
    assert_continues(server, dir.path(), RESPONSES);

    let backup = copy_of("0.1.9/backup");
    assert!(run(&mut proglog(backup.path(), "topics list")).contains("gone"));
    run(proglog(dir.path(), "backup --prune").arg(backup.path()));
    assert!(!run(&mut proglog(backup.path(), "topics list")).contains("gone"));
    assert_eq!(run(&mut proglog(backup.path(), "read --log orders --offset 6")), "new\n");
}

#[test]
fn a_backup_and_a_standby_keep_their_time_and_are_restored_whole() {
    for name in ["0.1.9/backup", "0.1.9/standby"] {
        let copy = copy_of(name);
        let info = run(&mut proglog(copy.path(), "info"));
        assert!(info.contains("as of 2027-01-05T21:36:3"), "{name}: {info}");
        let dir = tempfile::tempdir().expect("a directory");
        run(proglog(dir.path(), "restore").arg(copy.path()));
        promote(dir.path());
        assert_continues(serve(dir.path(), ""), dir.path(), RESPONSES);
    }
}

#[test]
fn a_killed_standby_is_promoted() {
    let dir = copy_of("0.1.9/standby");
    run(&mut proglog(dir.path(), "promote --yes"));
    run(&mut proglog(dir.path(), "repair --yes"));
    assert_eq!(verify(dir.path()), Some(0));
    let read = run(&mut proglog(dir.path(), "read --log orders --format %o:%v"));
    assert_eq!(read, "0:a\n1:b\n2:c\n3:d\n4:e\n5:f\n");
}

#[test]
fn a_promoted_copy_keeps_its_gaps_and_continues() {
    let dir = copy_of("0.1.9/promoted");
    assert_eq!(verify(dir.path()), Some(0));
    let server = serve(dir.path(), "");
    assert_responds_as_released(&server, "0.1.9/promoted.json");
    let appended = call(server.http, "POST /v1/logs/events/records", "", "new");
    assert!(appended.contains(r#""first_offset":10000012"#), "{appended}");
    assert_eq!(server.stop(Signal::TERM).0, Some(0));
    assert_eq!(verify(dir.path()), Some(0));
}

#[test]
fn the_compressed_log_of_a_pipe_opens_whole_and_goes_on_rotating() {
    let lines = |numbers: std::ops::RangeInclusive<u32>| {
        String::from_iter(numbers.map(|number| format!("request {number} took 12 ms\n")))
    };
    let dir = copy_of("0.1.9/pipe");
    assert_eq!(verify(dir.path()), Some(0));
    assert_eq!(run(&mut proglog(dir.path(), "read")), lines(1187..=3000));

    let mut append =
        assert_cmd::Command::from_std(proglog(dir.path(), "append --retain-bytes 24KiB"));
    append.write_stdin(lines(3001..=9000)).assert().success();
    let kept = run(&mut proglog(dir.path(), "read"));
    assert!(lines(1188..=9000).ends_with(&kept) && !kept.is_empty(), "{kept}");
    assert_eq!(verify(dir.path()), Some(0));
}

#[test]
fn packs_without_a_count_make_a_limit_old_and_the_pipe_says_so_until_it_is_lowered() {
    let dir = copy_of("0.1.9/pipe");
    let server = serve(dir.path(), "--retain-bytes 24KiB");
    wait_until("the server has stored its baselines", || dir.path().join("logs/catalog").exists());
    assert_eq!(server.stop(Signal::TERM).0, Some(0));

    for (limit, is_old) in [("24KiB", true), ("23KiB", false)] {
        let pipe = proglog(dir.path(), &format!("append --retain-bytes {limit}"));
        let ended = assert_cmd::Command::from_std(pipe).write_stdin("line\n").assert().success();
        let said = String::from_utf8_lossy(&ended.get_output().stderr);
        assert_eq!(said.matches("size limit is old").count(), usize::from(is_old), "{said}");
    }
}

#[test]
fn a_wal_with_a_truncation_and_a_deletion_is_replayed() {
    assert_cluster_opens("0.1.9");
}

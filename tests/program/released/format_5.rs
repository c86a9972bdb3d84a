//! What version 0.1.3 has stored, in `tests/data/0.1.3`. The JSON files have what that version responded to each path.
//!
//! Each server got the topic `orders` with a definition, and in it two committed transactions around an aborted one.
//! These have also committed a group's offsets in `clicks`, whose producer compresses.
//!
//! - `standalone`, its `backup` and `cluster` also have an open transaction in the topic `pending`.
//! - Node c was killed with a compressed round that only its WAL has.
//! - `kafka-copy` is what `backup --kafka` has made of the standalone server.
//! - `evicted` has all records but one only in `bucket`, which holds the objects of its prefix.
//! - `users` has the user alice.
//!
//! The ballast files, which are only zeros, are left out.

use std::fs;
use std::path::Path;
use std::process::Command;

use rustix::process::Signal;

use super::directories::{
    NAMES, assert_responds_as_released, copy_of, data, proglog, serve, verify,
};
use crate::broker::support::write_private;
use crate::cli::support::promote;
use crate::kafka::Transactional;
use crate::s3::{S3, set_aws_variables};
use crate::servers::own_address;
use crate::serving::Serving;

#[track_caller]
pub(super) fn run(command: &mut Command) -> String {
    let output = command.output().expect("proglog runs");
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).expect("text")
}

/// Restarts the producer of the open transaction, which aborts it, and commits a new one.
fn assert_transactions_continue(server: Serving, dir: &Path) {
    let address = server.kafka.expect("a listener").to_string();
    let mut producer = Transactional::start(&address, "unfinished");
    producer.send("pending", 0, &["new"]).expect("sent");
    assert_eq!(producer.commit(), Ok(()));
    assert_eq!(server.stop(Signal::TERM).0, Some(0));
    assert_eq!(run(&mut proglog(dir, "read --topic pending")), "new\n");
    assert_eq!(verify(dir), Some(0));
}

#[test]
fn transactions_and_definitions_open_whole_and_continue() {
    let dir = copy_of("0.1.3/standalone");
    assert_eq!(verify(dir.path()), Some(0));
    let server = serve(dir.path(), "");
    assert_responds_as_released(&server, "0.1.3/standalone.json");
    assert_transactions_continue(server, dir.path());

    let backup = copy_of("0.1.3/backup");
    run(proglog(dir.path(), "backup").arg(backup.path()));
    assert_eq!(run(&mut proglog(backup.path(), "read --topic pending")), "new\n");
}

#[test]
fn a_backup_and_a_copy_of_kafka_are_restored_whole() {
    for (name, responses) in [("backup", "standalone"), ("kafka-copy", "kafka-copy")] {
        let backup = copy_of(&format!("0.1.3/{name}"));
        assert_eq!(verify(backup.path()), Some(0), "{name}");
        let dir = tempfile::tempdir().expect("a directory");
        run(proglog(dir.path(), "restore").arg(backup.path()));
        promote(dir.path());
        let server = serve(dir.path(), "");
        assert_responds_as_released(&server, &format!("0.1.3/{responses}.json"));
        assert_transactions_continue(server, dir.path());
    }
}

#[test]
fn a_compressed_wal_is_replayed() {
    assert_cluster_opens("0.1.3");
}

pub(super) fn assert_cluster_opens(version: &str) {
    let cluster = copy_of(&format!("{version}/cluster"));
    let peers = NAMES.map(|name| format!("{name}={}", own_address())).join(",");
    let servers = NAMES.map(|name| {
        serve(&cluster.path().join(name), &format!("--node-name {name} --initial-nodes {peers}"))
    });
    for server in &servers {
        assert_responds_as_released(server, &format!("{version}/cluster.json"));
    }
    for server in servers {
        assert_eq!(server.stop(Signal::TERM).0, Some(0));
    }
    assert_eq!(NAMES.map(|name| verify(&cluster.path().join(name))), [Some(0); 3]);
}

fn upload(s3: &S3, path: &Path, name: &str) {
    if path.is_file() {
        return s3.insert(name, fs::read(path).expect("a file"));
    }
    for entry in fs::read_dir(path).expect("a directory") {
        let entry = entry.expect("an entry");
        upload(s3, &entry.path(), &format!("{name}/{}", entry.file_name().display()));
    }
}

#[test]
fn evicted_records_are_restored_and_served_from_their_bucket() {
    assert_evicted_records_are_kept("0.1.3", "0.1.3/evicted.json");
}

pub(super) fn assert_evicted_records_are_kept(version: &str, responses: &str) {
    let s3 = S3::start();
    upload(&s3, &data(&format!("{version}/bucket")), "released");
    let url = s3.url("released");
    let command = |dir: &Path, words: &str| {
        let mut command = proglog(dir, words);
        set_aws_variables(&mut command, &s3.env());
        command
    };
    let assert_restores = || {
        let restored = tempfile::tempdir().expect("a directory");
        run(&mut command(restored.path(), &format!("restore {url}")));
        promote(restored.path());
        assert_responds_as_released(&serve(restored.path(), ""), responses);
    };
    assert_restores();

    let dir = copy_of(&format!("{version}/evicted"));
    let words = format!("serve --http-addr 127.0.0.1:0 --grpc-addr 127.0.0.1:0 --bucket {url}");
    let server = Serving::start(&mut command(dir.path(), &words));
    assert_responds_as_released(&server, responses);
    if version >= "0.1.4" {
        // That directory was written with a bucket of another name.
        let mut confirm = Command::new(env!("CARGO_BIN_EXE_proglog"));
        run(confirm.args(["bucket", "confirm", "--server", &server.grpc.to_string()]));
    }
    let mut flush = Command::new(env!("CARGO_BIN_EXE_proglog"));
    run(flush.args(["bucket", "flush", "--server", &server.grpc.to_string()]));
    assert_restores();
}

#[test]
fn a_user_logs_in_with_the_released_users_file() {
    let dir = tempfile::tempdir().expect("a directory");
    let users = fs::read_to_string(data("0.1.3/users")).expect("a file");
    let users = write_private(&dir, "users", &users);
    let server = serve(&dir.path().join("data"), &format!("--users-file {users}"));
    let is_accepted = |password| {
        let mut info = Command::new(env!("CARGO_BIN_EXE_proglog"));
        info.args(["info", "--user", "alice", "--server", &server.grpc.to_string()]);
        info.env("PROGLOG_PASSWORD", password).output().expect("proglog runs").status.success()
    };
    assert_eq!(["released-password", "another-password"].map(is_accepted), [true, false]);
}

//! Directories that released versions have written, in `tests/data/VERSION`. Every later version opens them whole. The
//! JSON files beside them have what that version responded to each path.
//!
//! A standalone server and a cluster got named logs with settings, a truncation, cursors, an idempotency key, a Kafka
//! topic with two partitions, and a consumer group with one member. The backup is of the standalone server. Node c was
//! killed with entries that only its WAL has, and lacks the newest log.
//!
//! From 0.1.2 on, the group's cursors are marked, and the logs have saved tables of producers. There are three packed
//! logs: `events` is compressed, `stock` is compacted and has a delete marker, and `prices` is both, with its marker
//! purged. The directory `killed` is of a standalone server that was killed with changes appended to its catalog. The
//! nodes' ballast, which is 16 MiB of zeros, is left out.

use std::fs;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use proglog::log::{LogReader, Offset};
use rustix::process::Signal;
use serde_json::Value;
use tempfile::TempDir;

use super::server::call;
use crate::servers::own_address;
use crate::serving::Serving;
use crate::waiting::{PATIENCE, retry};

pub(super) const NAMES: [&str; 3] = ["a", "b", "c"];

const VERSIONS: [&str; 2] = ["0.1.1", "0.1.2"];

pub(super) fn data(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data").join(name)
}

pub(super) fn copy_of(name: &str) -> TempDir {
    let copy = tempfile::tempdir().expect("a directory");
    let status = Command::new("cp").arg("-R").arg(data(name).join(".")).arg(copy.path()).status();
    assert!(status.expect("cp runs").success());
    copy
}

pub(super) fn proglog(dir: &Path, words: &str) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_proglog"));
    command.arg("--dir").arg(dir).args(words.split_whitespace());
    command
}

pub(super) fn serve(dir: &Path, flags: &str) -> Serving {
    let addresses = "--http-addr 127.0.0.1:0 --grpc-addr 127.0.0.1:0 --kafka-addr 127.0.0.1:0";
    Serving::start(&mut proglog(dir, &format!("serve {addresses} {flags}")))
}

pub(super) fn verify(dir: &Path) -> Option<i32> {
    proglog(dir, "verify --all").output().expect("proglog runs").status.code()
}

pub(super) fn until(what: &str, check: impl FnMut() -> Result<(), String>) {
    retry(what, Duration::from_millis(20), PATIENCE, check);
}

/// Whether a document has all that the released version showed. Objects may have gained fields.
fn covers(found: &Value, released: &Value) -> bool {
    match (found, released) {
        (Value::Object(found), Value::Object(released)) => released
            .iter()
            .all(|(name, value)| found.get(name).is_some_and(|found| covers(found, value))),
        (Value::Array(found), Value::Array(released)) => {
            found.len() == released.len()
                && found.iter().zip(released).all(|(found, released)| covers(found, released))
        }
        _ => found == released,
    }
}

pub(super) fn assert_responds_as_released(server: &Serving, name: &str) {
    let responses = fs::read(data(name)).expect("a file");
    let responses: Value = serde_json::from_slice(&responses).expect("JSON");
    for (path, released) in responses.as_object().expect("paths") {
        until(&format!("{path} of {name}"), || {
            let found =
                call(server.http, &format!("GET {path}"), "Accept: application/json\r\n", "");
            let document = serde_json::from_str(&found).unwrap_or_default();
            if covers(&document, released) { Ok(()) } else { Err(found) }
        });
    }
}

/// Appends the record `once` to the log `audit`, and checks which offset it has.
fn assert_appended_at(server: &Serving, headers: &str, offset: u64) {
    until(headers, || {
        let found = call(server.http, "POST /v1/logs/audit/records", headers, "once");
        let document: Value = serde_json::from_str(&found).unwrap_or_default();
        if document["first_offset"] == offset { Ok(()) } else { Err(found) }
    });
}

/// Retries the last append of the released version, and appends a new record.
fn assert_continues(server: &Serving) {
    assert_appended_at(server, "Idempotency-Key: released\r\n", 20);
    assert_appended_at(server, "Idempotency-Key: new\r\n", 21);
}

/// Retries appends whose records were truncated, so that only the saved table knows them.
fn assert_has_saved_producers(server: &Serving) {
    assert_appended_at(server, "Idempotency-Key: removed\r\n", 0);
    assert_appended_at(server, "X-Proglog-Producer: till\r\nX-Proglog-Sequence: 0\r\n", 1);
}

/// The response to Kafka's DescribeGroups about the group `mailer`.
fn describe_group(server: SocketAddr) -> std::io::Result<String> {
    let mut stream = TcpStream::connect(server)?;
    stream.write_all(b"\0\0\0\x16\0\x0F\0\0\0\0\0\x07\xFF\xFF\0\0\0\x01\0\x06mailer")?;
    let mut length = [0; 4];
    stream.read_exact(&mut length)?;
    let mut response = vec![0; u32::from_be_bytes(length) as usize];
    stream.read_exact(&mut response)?;
    Ok(String::from_utf8_lossy(&response).into_owned())
}

/// Checks that the coordinator, which is one of `servers`, knows the group's member and its assignment.
fn assert_has_group(servers: &[Serving]) {
    until("the group", || {
        let described = servers.iter().flat_map(|server| describe_group(server.kafka?).ok());
        let found = String::from_iter(described);
        let is_whole = ["Stable", "released", "orders"].iter().all(|word| found.contains(word));
        if is_whole { Ok(()) } else { Err(found) }
    });
}

#[test]
fn a_standalone_directory_opens_whole_and_continues() {
    for version in VERSIONS {
        let dir = copy_of(&format!("{version}/standalone"));
        assert_eq!(verify(dir.path()), Some(0), "{version}");
        let server = serve(dir.path(), "");
        assert_responds_as_released(&server, &format!("{version}/standalone.json"));
        assert_has_group(std::slice::from_ref(&server));
        if version != "0.1.1" {
            assert_has_saved_producers(&server);
        }
        assert_continues(&server);
        assert_eq!(server.stop(Signal::TERM).0, Some(0), "{version}");
        assert_eq!(verify(dir.path()), Some(0), "{version}");
    }
}

#[test]
fn changes_that_were_appended_to_a_catalog_are_kept() {
    let dir = copy_of("0.1.2/killed");
    // The first start folds the changes into a new catalog, and the second reads that.
    for _ in 0..2 {
        let server = serve(dir.path(), "");
        assert_responds_as_released(&server, "0.1.2/killed.json");
        assert_has_group(std::slice::from_ref(&server));
        assert_eq!(server.stop(Signal::TERM).0, Some(0));
    }
    assert_eq!(verify(dir.path()), Some(0));
}

/// Backups and `read --latest` rely on that to notice that they have missed a delete.
#[test]
fn a_released_pack_says_up_to_where_markers_were_purged() {
    let dir = copy_of("0.1.2/standalone/logs/prices@55bb893904c610d4");
    let status = LogReader::open(dir.path()).expect("a log").pack_status();
    assert_eq!((status.purged_to, status.compacted_to), (Offset(10), Offset(11)));
}

#[test]
fn released_packs_are_compacted_again() {
    let dir = copy_of("0.1.2/standalone");
    let run = |words: &str| {
        let output = proglog(dir.path(), words).output().expect("proglog runs");
        assert!(output.status.success(), "{words}: {output:?}");
        String::from_utf8(output.stdout).expect("text")
    };
    let update = tempfile::NamedTempFile::new().expect("a file");
    fs::write(&update, "{\"key\":\"plum\",\"text\":\"new\"}\n").expect("written");
    for (log, kept) in
        [("stock", "9:pear 10:fig 11:quince 12:plum"), ("prices", "10:fig 11:quince 12:plum")]
    {
        let mut append = proglog(dir.path(), &format!("--log {log} append --format json"));
        let appended = append.stdin(fs::File::open(&update).expect("a file")).output();
        assert!(appended.expect("proglog runs").status.success());
        run(&format!("logs set {log} --compact-min-lag 1ms --yes"));
        until(log, || {
            run(&format!("--log {log} pack"));
            let found = run(&format!("--log {log} read --format %o:%k"));
            if found.lines().eq(kept.split(' ')) { Ok(()) } else { Err(found) }
        });
    }
    assert_eq!(verify(dir.path()), Some(0));
}

#[test]
fn a_backup_opens_whole_and_continues() {
    for version in VERSIONS {
        let source = copy_of(&format!("{version}/standalone"));
        let backup = copy_of(&format!("{version}/backup"));
        assert_eq!(verify(backup.path()), Some(0), "{version}");
        let next_pass = proglog(source.path(), "backup").arg(backup.path()).output();
        assert!(next_pass.as_ref().is_ok_and(|output| output.status.success()), "{next_pass:?}");

        let backup = copy_of(&format!("{version}/backup"));
        let server = serve(backup.path(), "");
        assert_responds_as_released(&server, &format!("{version}/standalone.json"));
        assert_continues(&server);
    }
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_cluster_opens_whole_and_continues() {
    for version in VERSIONS {
        assert_cluster_continues(version);
    }
}

fn assert_cluster_continues(version: &str) {
    let cluster = copy_of(&format!("{version}/cluster"));
    let dirs = NAMES.map(|name| cluster.path().join(name));
    assert_eq!(dirs.each_ref().map(|dir| verify(dir)), [Some(0), Some(0), Some(7)]);
    let peers = NAMES.map(|name| format!("{name}={}", own_address())).join(",");
    let servers = [0, 1, 2].map(|number| {
        serve(&dirs[number], &format!("--node-name {} --initial-nodes {peers}", NAMES[number]))
    });
    for server in &servers {
        assert_responds_as_released(server, &format!("{version}/cluster.json"));
    }
    assert_has_group(&servers);
    if version != "0.1.1" {
        assert_has_saved_producers(&servers[2]);
    }
    assert_continues(&servers[2]);
    for server in servers {
        assert_eq!(server.stop(Signal::TERM).0, Some(0));
    }
    assert_eq!(dirs.each_ref().map(|dir| verify(dir)), [Some(0); 3]);
}

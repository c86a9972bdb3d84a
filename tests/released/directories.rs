//! Directories that the program of version 0.1.1 has written, in `tests/data/0.1.1`. Every later version opens them
//! whole. The JSON files beside them have what that version responded to each path.
//!
//! A standalone server and a cluster got named logs with settings, a truncation, cursors, an idempotency key, a Kafka
//! topic with two partitions, and a consumer group with one member. The backup is of the standalone server. Node c was
//! killed with entries that only its WAL has, and lacks the newest log.

use std::fs;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use rustix::process::Signal;
use serde_json::Value;
use tempfile::TempDir;

use super::server::call;
use super::serving::Serving;

const NAMES: [&str; 3] = ["a", "b", "c"];

fn data(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/0.1.1").join(name)
}

fn copy_of(name: &str) -> TempDir {
    let copy = tempfile::tempdir().expect("a directory");
    let status = Command::new("cp").arg("-R").arg(data(name).join(".")).arg(copy.path()).status();
    assert!(status.expect("cp runs").success());
    copy
}

fn proglog(dir: &Path, words: &str) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_proglog"));
    command.arg("--dir").arg(dir).args(words.split_whitespace());
    command
}

fn serve(dir: &Path, flags: &str) -> Serving {
    let addresses = "--http-addr 127.0.0.1:0 --grpc-addr 127.0.0.1:0 --kafka-addr 127.0.0.1:0";
    Serving::start(&mut proglog(dir, &format!("serve {addresses} {flags}")))
}

fn verify(dir: &Path) -> Option<i32> {
    proglog(dir, "verify --all").output().expect("proglog runs").status.code()
}

fn until(what: &str, mut check: impl FnMut() -> Result<(), String>) {
    let begun = Instant::now();
    while let Err(found) = check() {
        assert!(begun.elapsed() < Duration::from_secs(60), "{what}: {found}");
        thread::sleep(Duration::from_millis(20));
    }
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

fn assert_responds_as_released(server: &Serving, responses: &str) {
    let responses = fs::read(data(responses)).expect("a file");
    let responses: Value = serde_json::from_slice(&responses).expect("JSON");
    for (path, released) in responses.as_object().expect("paths") {
        until(path, || {
            let found =
                call(server.http, &format!("GET {path}"), "Accept: application/json\r\n", "");
            let document = serde_json::from_str(&found).unwrap_or_default();
            if covers(&document, released) { Ok(()) } else { Err(found) }
        });
    }
}

/// Retries the last append of the released version, and appends a new record.
fn assert_continues(server: &Serving) {
    for (key, offset) in [("released", 20), ("new", 21)] {
        let header = format!("Idempotency-Key: {key}\r\n");
        until(key, || {
            let found = call(server.http, "POST /v1/logs/audit/records", &header, "once");
            let document: Value = serde_json::from_str(&found).unwrap_or_default();
            if document["first_offset"] == offset { Ok(()) } else { Err(found) }
        });
    }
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
    let dir = copy_of("standalone");
    assert_eq!(verify(dir.path()), Some(0));
    let server = serve(dir.path(), "");
    assert_responds_as_released(&server, "standalone.json");
    assert_has_group(std::slice::from_ref(&server));
    assert_continues(&server);
    assert_eq!(server.stop(Signal::TERM).0, Some(0));
    assert_eq!(verify(dir.path()), Some(0));
}

#[test]
fn a_backup_opens_whole_and_continues() {
    let source = copy_of("standalone");
    let backup = copy_of("backup");
    assert_eq!(verify(backup.path()), Some(0));
    let next_pass = proglog(source.path(), "backup").arg(backup.path()).output();
    assert!(next_pass.as_ref().is_ok_and(|output| output.status.success()), "{next_pass:?}");

    let backup = copy_of("backup");
    let server = serve(backup.path(), "");
    assert_responds_as_released(&server, "standalone.json");
    assert_continues(&server);
}

#[test]
fn a_cluster_opens_whole_and_continues() {
    let cluster = copy_of("cluster");
    let dirs = NAMES.map(|name| cluster.path().join(name));
    assert_eq!(dirs.each_ref().map(|dir| verify(dir)), [Some(0), Some(0), Some(7)]);
    // An address of this process alone, so that fixed ports are free.
    let [_, high, middle, low] = std::process::id().to_be_bytes();
    let peer = |number: usize| format!("127.{}.{middle}.{low}:{}", 100 + high, 20_000 + number);
    let peers = [0, 1, 2].map(|number| format!("{}={}", NAMES[number], peer(number))).join(",");
    let servers = [0, 1, 2].map(|number| {
        serve(&dirs[number], &format!("--node-name {} --initial-nodes {peers}", NAMES[number]))
    });
    for server in &servers {
        assert_responds_as_released(server, "cluster.json");
    }
    assert_has_group(&servers);
    assert_continues(&servers[2]);
    for server in servers {
        assert_eq!(server.stop(Signal::TERM).0, Some(0));
    }
    assert_eq!(dirs.each_ref().map(|dir| verify(dir)), [Some(0); 3]);
}

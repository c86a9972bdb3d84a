//! Whatever is done in one directory leaves a copy with hard links to its files as it was.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use proglog::log::{CommitPolicy, Log, LogConfig, Offset};
use proglog::testing::private_methods::*;
use rustix::process::Signal;

use super::support::{single_node, start};
use crate::servers::{Servers, proglog};

/// Runs `cp -al`, and returns the copy.
fn link(dir: &Path) -> PathBuf {
    let copy = dir.with_extension("linked");
    assert!(Command::new("cp").arg("-al").args([dir, &copy]).status().expect("cp").success());
    copy
}

/// The checksums of all files.
fn content(dir: &Path) -> BTreeMap<PathBuf, u32> {
    let mut files = BTreeMap::new();
    for path in dir.read_dir().expect("a directory").map(|entry| entry.expect("a name").path()) {
        if path.is_dir() {
            files.extend(content(&path));
        } else {
            files.insert(path.clone(), crc32c::crc32c(&fs::read(path).expect("a file")));
        }
    }
    files
}

async fn append(servers: &Servers, log: &str, value: &str) {
    let response = servers.call(0, &format!("POST /v1/logs/{log}/records"), "", value).await;
    assert_eq!(response.expect("a response").0, 201);
}

async fn continue_beside_a_copy(mut servers: Servers, signal: Signal) {
    servers.run(0, "logs create empty").await.expect("a log");
    append(&servers, "@default", "old").await;
    servers.end(0, signal);
    let copy = link(&servers.log_dir(0));
    let before = content(&copy);

    start(&mut servers, 0).await;
    append(&servers, "@default", "new").await;
    append(&servers, "empty", "first").await;
    assert_eq!(servers.values(0).await, [b"old", b"new"]);
    assert!(servers.end(0, Signal::TERM));
    assert_eq!(content(&copy), before, "CHANGED after {signal:?}");
    proglog(&["verify", "--all", "-d", &servers.log_dir(0).to_string_lossy()])
        .await
        .expect("sound");
    if signal == Signal::TERM {
        let n_names = copy.join("0.store").metadata().expect("a store").nlink();
        assert_eq!(n_names, 2, "the records of a stopped server were copied");
    }
}

#[tokio::test]
#[ignore = "slow; .ci/run runs it"]
async fn a_standalone_server_changes_no_linked_file() {
    for signal in [Signal::TERM, Signal::KILL] {
        continue_beside_a_copy(Servers::standalone(&[]).await, signal).await;
    }
}

#[tokio::test]
#[ignore = "slow; .ci/run runs it"]
async fn a_node_changes_no_linked_file() {
    for signal in [Signal::TERM, Signal::KILL] {
        continue_beside_a_copy(single_node(&[]).await.start_first(1).await, signal).await;
    }
}

#[tokio::test]
async fn truncating_the_copy_of_a_running_server_takes_none_of_its_records() {
    for is_written in [false, true] {
        let mut servers = Servers::standalone(&[]).await;
        append(&servers, "@default", "a").await;
        append(&servers, "@default", "b").await;
        if !is_written {
            servers.end(0, Signal::TERM);
            start(&mut servers, 0).await;
        }
        let config = LogConfig { commit: CommitPolicy::Explicit, ..LogConfig::default() };
        let copy = Log::open(&link(&servers.log_dir(0)), config).expect("a log");
        append(&servers, "@default", "c").await;
        copy.truncate_after(Offset(1)).expect("truncated");
        copy.close().expect("closed");
        assert_eq!(servers.values(0).await, [b"a", b"b", b"c"]);
    }
}

//! Directories that the program of version 0.1.0 has written, in `tests/data/0.1.0`. Every later version opens them
//! whole.
//!
//! Each got twelve batches of five records, a segment each, of which the oldest were removed. The cluster began as a, b
//! and x; then c was added and x removed. c was killed before the last batch, and the others were stopped after it.

use std::fs;
use std::ops::Range;
use std::path::{Path, PathBuf};

use futures_util::future::join_all;
use proglog::log::{Append, Log, LogConfig, LogReader, NewRecord, Offset, Verdict, verify};
use proglog::testing::cluster::{Node, Peer, Seeds, StoppedServer};
use tempfile::TempDir;

use crate::nodes::{batch, config, listen};
use crate::waiting::until;

const NAMES: [&str; 3] = ["a", "b", "c"];

fn copy_of(name: &str) -> (TempDir, PathBuf) {
    fn copy(from: &Path, to: &Path) {
        fs::create_dir(to).expect("a new directory");
        for entry in from.read_dir().expect("a directory") {
            let entry = entry.expect("a name");
            match entry.path().is_dir() {
                true => copy(&entry.path(), &to.join(entry.file_name())),
                false => drop(fs::copy(entry.path(), to.join(entry.file_name())).expect("a copy")),
            }
        }
    }
    let temporary = tempfile::tempdir().expect("a directory");
    let dir = temporary.path().join(name);
    copy(&Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/0.1.0").join(name), &dir);
    (temporary, dir)
}

/// Checks that the log begins with these records as they were appended: every other batch with a key and headers.
fn assert_holds(dir: &Path, offsets: Range<u64>) {
    let log = LogReader::open(dir).expect("a reader");
    assert_eq!(log.lowest_offset(), Offset(offsets.start), "{}", dir.display());
    for offset in offsets {
        let record = log.read(Offset(offset)).expect("a record");
        let batch = offset / 5;
        assert_eq!(record.value, format!("record {offset:060}").as_bytes());
        assert!(record.timestamp_us.is_some());
        let text = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).expect("text");
        let headers =
            record.headers.iter().map(|header| format!("{}:{}", header.name, text(&header.value)));
        let found: Vec<String> =
            record.key.as_deref().map(text).into_iter().chain(headers).collect();
        let all = [format!("key-{batch}"), format!("batch:{batch}"), "source:released".to_owned()];
        assert_eq!(found, if batch % 2 == 1 { &all[..] } else { &[] }, "offset {offset}");
    }
}

fn verdict(dir: &Path) -> Verdict {
    verify(dir, &|_| {}).expect("a report").verdict()
}

#[test]
fn a_standalone_log_opens_whole_and_continues() {
    let (_temporary, dir) = copy_of("standalone");
    assert_eq!(verdict(&dir), Verdict::Sound);
    let log = Log::open(&dir, LogConfig::default()).expect("a log");
    let appended = log.append(&Append::new(&[NewRecord::new(b"new")])).expect("an append");
    assert_eq!(appended.first_offset, Offset(60));
    drop(log);
    assert_holds(&dir, 20..60);
    assert_eq!(verdict(&dir), Verdict::Sound);
}

#[test]
fn each_node_opens_whole() {
    let (_temporary, cluster) = copy_of("cluster");
    let stopped = (25..60, Verdict::Sound);
    let killed = (20..55, Verdict::NeedsRecovery);
    for (name, (offsets, expected)) in NAMES.into_iter().zip([stopped.clone(), stopped, killed]) {
        let dir = cluster.join(name);
        assert_eq!(verdict(&dir), expected, "{name}");
        assert_holds(&dir, offsets.clone());
        let node = StoppedServer::inspect(&dir).expect("a node");
        assert_eq!(node.offsets, Offset(offsets.start)..Offset(offsets.end));
        let members: Vec<_> = node.membership.members.iter().map(|peer| &peer.name).collect();
        assert_eq!(members, NAMES);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_cluster_starts_and_continues() {
    let (_temporary, cluster) = copy_of("cluster");
    let (listeners, addresses): (Vec<_>, Vec<_>) =
        join_all(NAMES.map(|_| listen())).await.into_iter().unzip();
    let peer = |(name, address): (&str, String)| Peer { name: name.to_owned(), address };
    let peers: Vec<Peer> = NAMES.into_iter().zip(addresses).map(peer).collect();
    let start = |(listener, Peer { name, address }): (_, &Peer)| {
        let config = config(name, cluster.join(name), address, Seeds::Found(peers.clone()));
        Node::start(listener, config, None)
    };
    let nodes = join_all(listeners.into_iter().zip(&peers).map(start)).await;
    let nodes: Vec<Node> =
        nodes.into_iter().map(|node| node.expect("a node that starts")).collect();

    let append = async || {
        let mut batch = batch(&["new"]);
        batch.expected_offset = Some(Offset(60));
        // An attempt without a response may have succeeded.
        let _ = nodes[2].log().append(batch).await;
        nodes[2].log().read(Offset(60)).await.ok()
    };
    until("an append", append).await;
    for node in &nodes {
        let record = until("the new record", async || node.log().read(Offset(60)).await.ok()).await;
        assert_eq!(record.value, "new");
    }
    let is_purged = async || (!cluster.join("c/20.store").exists()).then_some(());
    until("c has removed what the others had", is_purged).await;
    for node in &nodes {
        node.close().await.expect("a clean end");
    }
    for dir in NAMES.map(|name| cluster.join(name)) {
        assert_holds(&dir, 25..60);
        assert_eq!(verdict(&dir), Verdict::Sound);
    }
}

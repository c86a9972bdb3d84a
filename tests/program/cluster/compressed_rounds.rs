//! Large rounds of records that compress well.

use std::fs;
use std::path::Path;

use proglog::log::{Offset, Verdict, verify};
use proglog::testing::cluster::StoppedServer;

use crate::nodes::Nodes;
use crate::waiting::until;

const N_RECORDS: usize = 1000;

/// Records of about 100 KB in all.
fn events() -> Vec<String> {
    let event = |number| format!(r#"{{"number":{number},"page":"/{}"}}"#, "products/".repeat(9));
    (0..N_RECORDS).map(event).collect()
}

/// Whether the WAL in a node's directory has one of the events as plain bytes.
fn has_plain_events(dir: &Path) -> bool {
    let store = fs::read(dir.join("wal/0.store")).expect("a WAL");
    let last = events().pop().expect("an event");
    store.windows(last.len()).any(|bytes| bytes == last.as_bytes())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_nodes_store_a_round_compressed_and_replay_it_after_a_crash() {
    let mut nodes = Nodes::bootstrap(&["a", "b", "c"]).await;
    let leader = nodes.leader().await;
    let events = events();
    let has_all = async |nodes: &Nodes, number| {
        until("all records", async || (nodes.values(number).await == events).then_some(())).await;
    };
    let has_reports = async || {
        let servers = nodes.log(leader).cluster()?.servers;
        servers.iter().all(|server| !server.version.is_empty()).then_some(())
    };
    until("the leader knows all versions", has_reports).await;
    nodes.append(leader, &Vec::from_iter(events.iter().map(String::as_str))).await;
    for number in 0..3 {
        has_all(&nodes, number).await;
    }
    (0..3).for_each(|number| nodes.kill(number));
    for dir in [0, 1, 2].map(|number| nodes.dir(number)) {
        let stopped = until("it has ended", async || StoppedServer::inspect(&dir).ok()).await;
        assert_eq!(stopped.offsets.end, Offset(N_RECORDS as u64));
        assert!(!has_plain_events(&dir));
        assert_ne!(verify(&dir, &|_| {}).expect("a report").verdict(), Verdict::Damaged);
    }
    for number in 0..3 {
        nodes.start(number).await;
    }
    nodes.leader().await;
    for number in 0..3 {
        has_all(&nodes, number).await;
    }
}

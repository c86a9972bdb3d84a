//! Batches that reach a node at the same time.

use std::collections::BTreeMap;

use proglog::log::Offset;
use proglog::service::Batch;
use proglog::testing::cluster::StoppedServer;

use crate::nodes::{Nodes, batch};
use crate::waiting::until;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn batches_that_come_together_get_responses_of_their_own() {
    let mut nodes = Nodes::bootstrap(&["a", "b", "c"]).await;
    let leader = nodes.leader().await;
    nodes.append(leader, &["first"]).await;
    let log = nodes.log(leader);
    let too_long = "x".repeat(10 << 20);
    let mut pending = Vec::new();
    for number in 0..300 {
        let names: Vec<String> = (0..=number % 3).map(|part| format!("{number}.{part}")).collect();
        let batch = match number % 50 {
            7 => batch(&[&too_long]),
            13 => Batch { expected_offset: Some(Offset(0)), ..batch(&["nowhere"]) },
            _ => batch(&names.iter().map(String::as_str).collect::<Vec<_>>()),
        };
        pending.push((number, names, log.submit(batch).await.expect("space")));
    }
    let mut expected = BTreeMap::from([(0, "first".to_owned())]);
    for (number, names, response) in pending {
        match (number % 50, response.await) {
            (7, rejected) => {
                assert_eq!(rejected.expect_err("a long record").code(), "record_too_large");
            }
            (13, rejected) => {
                assert_eq!(rejected.expect_err("another offset").code(), "offset_mismatch");
            }
            (_, appended) => {
                let appended = appended.expect("it is appended");
                assert_eq!(
                    appended.last_offset.0 - appended.first_offset.0 + 1,
                    names.len() as u64
                );
                expected.extend((appended.first_offset.0..).zip(names));
            }
        }
    }
    let n_batches = 1 + 300 * 48 / 50;
    assert_eq!(nodes.values(leader).await, expected.into_values().collect::<Vec<_>>());
    drop(log);
    nodes.stop(leader).await;
    let dir = nodes.dir(leader);
    let stopped = until("the directory is free", async || StoppedServer::inspect(&dir).ok()).await;
    let n_entries = stopped.last.expect("entries").index;
    assert!(n_entries < n_batches, "{n_entries} entries for {n_batches} batches");
}

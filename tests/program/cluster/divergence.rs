//! A node with an old WAL helps to elect a leader that lacks acknowledged records. The node that has them stops.

use std::fs;
use std::process::Command;

use rustix::process::Signal;

use crate::servers::{Servers, proglog};
use crate::waiting::until;

/// The three nodes by their roles in the accident.
struct Accident {
    servers: Servers,
    /// The stopped node, which alone has the record `acknowledged` at offset 1.
    witness: usize,
    others: [usize; 2],
}

async fn accident(flags: &[&str]) -> Accident {
    let mut servers = Servers::start_with(flags).await;
    servers.append(&["early"]).await;
    let witness = servers.leader().await;
    let [restored, behind] = [1, 2].map(|step| (witness + step) % 3);
    servers.wait_for_status(behind, "/v1/records/0", 200).await;
    servers.wait_for_status(restored, "/v1/records/0", 200).await;
    servers.end(behind, Signal::TERM);
    // The checkpoint comes along, since a node doesn't start with a WAL that is older than that.
    let dir = servers.log_dir(restored);
    let old = dir.with_extension("old");
    servers.signal(restored, Signal::STOP);
    assert!(Command::new("cp").arg("-a").args([&dir, &old]).status().expect("cp").success());
    servers.signal(restored, Signal::CONT);
    servers.append(&["acknowledged"]).await;
    servers.wait_for_status(witness, "/v1/records/1", 200).await;
    servers.end(restored, Signal::KILL);
    servers.end(witness, Signal::TERM);
    fs::remove_dir_all(&dir).expect("a directory");
    fs::rename(&old, &dir).expect("a copy");
    for number in [restored, behind] {
        servers.start_one(number);
    }
    for number in [restored, behind] {
        servers.wait_for_status(number, "/readyz", 200).await;
    }
    servers.append(&["other"]).await;
    Accident { servers, witness, others: [restored, behind] }
}

/// Starts the witness, and checks that it stops serving, that all say why, and that the advice saves its record.
async fn assert_witness_stops(Accident { mut servers, witness, others }: Accident) {
    servers.start_one(witness);
    until("it says that it has diverged", async || {
        let (status, body) = servers.get(witness, "/readyz").await?;
        assert_ne!(status, 200, "SILENT: it is ready");
        body.contains("diverged from the quorum").then_some(())
    })
    .await;
    assert_eq!(servers.get(witness, "/v1/records/1").await.expect("a response").0, 503);
    for number in [witness, others[0], others[1]] {
        servers.wait_for_problem(number, "`proglog -d DIR backup DEST`").await;
        let metrics = servers.wait_for_status(number, "/metrics", 200).await;
        assert!(!metrics.contains("proglog_raft_diverged_nodes 0"), "{metrics}");
        assert!(metrics.contains("proglog_raft_diverged_nodes "), "{metrics}");
    }
    let append = async || servers.call(others[0], "POST /v1/records", "", "more").await;
    until("the others continue", async || append().await.filter(|(status, _)| *status == 201))
        .await;

    servers.end(witness, Signal::TERM);
    let dir = servers.log_dir(witness);
    let saved = dir.with_extension("saved");
    let [dir, saved] = [&dir, &saved].map(|path| path.to_str().expect("text"));
    proglog(&["-d", dir, "backup", saved]).await.expect("a backup");
    assert_eq!(proglog(&["-d", saved, "read"]).await.as_deref(), Ok("early\nacknowledged\n"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn a_node_with_records_that_the_quorum_lacks_stops() {
    assert_witness_stops(accident(&[]).await).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn a_snapshot_is_not_appended_to_records_that_the_quorum_lacks() {
    let mut accident = accident(&["--wal-bytes=32KiB"]).await;
    let value = "x".repeat(10_000);
    for _ in 0..20 {
        accident.servers.append(&[&value]).await;
    }
    // Without their WALs and their memory, the others can't compare the witness's last entry.
    for number in accident.others {
        let first = accident.servers.log_dir(number).join("wal/0.store");
        until("the WAL is purged", async || (!first.exists()).then_some(())).await;
    }
    for number in accident.others {
        accident.servers.end(number, Signal::TERM);
        accident.servers.start_one(number);
    }
    for number in accident.others {
        accident.servers.wait_for_status(number, "/readyz", 200).await;
    }
    assert_witness_stops(accident).await;
}

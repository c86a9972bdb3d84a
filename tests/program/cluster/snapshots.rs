//! A snapshot is finished although logs come and go, and leaves no copy behind.

use std::fs;

use rustix::process::Signal;

use crate::servers::Servers;
use crate::waiting::until;

const N_LOGS: usize = 30;

/// Creates a log with records, deletes an older one, and trims one in between.
async fn churn(servers: &Servers, through: usize, number: usize) {
    let call = async |line: String, headers: &str, body: &str| {
        // During the leader change a call may fail.
        let _ = servers.call(through, &line, headers, body).await;
    };
    call(format!("PUT /v1/logs/job{number}"), "", "").await;
    call(format!("POST /v1/logs/job{number}/records?split=lines"), "", &"record\n".repeat(200))
        .await;
    if let Some(old) = number.checked_sub(N_LOGS) {
        call(format!("DELETE /v1/logs/job{old}"), "", "").await;
        let json = "Content-Type: application/json\r\n";
        call(format!("POST /v1/logs/job{}/truncate", old + 5), json, r#"{"before":200}"#).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn a_node_catches_up_under_creates_deletes_trims_and_a_leader_change() {
    let mut servers = Servers::start_with(&["--wal-bytes=32KiB"]).await;
    let leader = servers.leader().await;
    let [late, other] = [1, 2].map(|step| (leader + step) % 3);
    servers.end(late, Signal::TERM);
    let mut numbers = 0..;
    let first = servers.log_dir(leader).join("wal/0.store");
    until("the WAL is purged", async || {
        let number = numbers.next()?;
        churn(&servers, other, number).await;
        (number > N_LOGS && !first.exists()).then_some(())
    })
    .await;

    servers.start_one(late);
    let incoming = servers.log_dir(late).join("raft/incoming");
    let mut has_changed_leader = false;
    until("it has caught up", async || {
        churn(&servers, other, numbers.next()?).await;
        if incoming.exists() && !std::mem::replace(&mut has_changed_leader, true) {
            let lead = format!("cluster lead {}", crate::servers::NAMES[other]);
            servers.run(leader, &lead).await.expect("another leader");
        }
        servers.get(late, "/readyz").await.filter(|(status, _)| *status == 200)
    })
    .await;
    assert!(servers.said(late).contains("a snapshot was installed"));
    for gone in ["no such log", "out of range"] {
        assert!(!servers.said(late).contains(gone), "a removed record has failed the copy");
    }

    let offsets = async |number| {
        let listed = servers.run(number, "logs list --output json").await.expect("a list");
        let parts = listed.split([',', '{', '}']).filter(|part| part.contains("_offset"));
        Vec::from_iter(parts.map(str::to_owned))
    };
    let expected = offsets(other).await;
    assert!(expected.len() > N_LOGS, "{expected:?}");
    assert_eq!(offsets(late).await, expected);
    until("no copy is left", async || fs::read_dir(&incoming).is_err().then_some(())).await;
}

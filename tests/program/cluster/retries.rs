//! An idempotent append is stored once, whichever node gets it and whoever leads.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::process::Stdio;

use rustix::process::Signal;
use tokio::io::AsyncWriteExt;
use tokio::process::Command;

use crate::servers::{NAMES, Servers, program};
use crate::waiting::until;

async fn append_with_key(servers: &Servers, number: usize) -> (u16, String) {
    let response = servers.call(number, "POST /v1/records", "Idempotency-Key: order-7\r\n", "paid");
    response.await.expect("a response")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn a_new_leader_knows_the_keys_of_the_old_one() {
    let mut servers = Servers::start().await;
    let leader = servers.leader().await;
    assert_eq!(append_with_key(&servers, leader).await.0, 201);
    servers.end(leader, Signal::KILL);
    for number in [(leader + 1) % 3, (leader + 2) % 3] {
        let retry = async || Some(append_with_key(&servers, number).await).filter(|it| it.0 == 201);
        let (_, body) = until("a retry succeeds", retry).await;
        assert!(body.contains(r#""duplicate":true"#), "TWICE: {body}");
        assert_eq!(servers.values(number).await, [b"paid"]);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn a_pipe_stores_each_line_once_through_killed_leaders() {
    let mut servers = Servers::start().await;
    let mut command = Command::new(program());
    command.args(["append", "--server", &servers.grpc.join(",")]).kill_on_drop(true);
    let mut pipe = command.stdin(Stdio::piped()).stdout(Stdio::null()).spawn().expect("a process");
    let mut input = pipe.stdin.take().expect("its input");
    let mut lines = 0..;
    let (stop, mut stopped) = tokio::sync::oneshot::channel::<()>();
    let feeding = tokio::spawn(async move {
        while stopped.try_recv().is_err() {
            let text = String::from_iter(lines.by_ref().take(5).map(|line| format!("{line}\n")));
            input.write_all(text.as_bytes()).await.expect("a pipe");
            tokio::time::sleep(std::time::Duration::from_millis(1)).await;
        }
        lines.start
    });
    for _ in 0..3 {
        let leader = servers.leader().await;
        let n_records = async || Some(servers.values(leader).await.len());
        let before = n_records().await;
        until("progress", async || (n_records().await > before).then_some(())).await;
        servers.end(leader, Signal::KILL);
        servers.leader().await;
        servers.start_one(leader);
        servers.wait_for_status(leader, "/readyz", 200).await;
    }
    stop.send(()).expect("a task");
    let expected =
        (0..feeding.await.expect("an end")).map(|line: u64| line.to_string().into_bytes());
    assert!(pipe.wait().await.expect("an end").success());
    assert!(servers.values(0).await.into_iter().eq(expected), "lines are lost or stored TWICE");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn a_new_leader_knows_a_key_whose_record_it_cannot_read() {
    let servers = Servers::start_with(&["--no-repair"]).await;
    let leader = servers.leader().await;
    let hurt = (leader + 1) % 3;
    assert_eq!(append_with_key(&servers, leader).await.0, 201);
    servers.append(&["later"]).await;
    assert_eq!(servers.values(hurt).await.len(), 2);
    let path = servers.log_dir(hurt).join("0.store");
    let store = File::options().write(true).open(&path).expect("a store");
    let at = fs::read(&path).expect("a store").windows(4).position(|bytes| bytes == b"paid");
    store.write_all_at(b"#", at.expect("the record") as u64).expect("damaged");
    let lead = format!("cluster lead {}", NAMES[hurt]);
    until("the damaged node leads", async || servers.run(leader, &lead).await.ok()).await;
    let retry = async || Some(append_with_key(&servers, leader).await).filter(|it| it.0 == 201);
    let (_, body) = until("a retry succeeds", retry).await;
    assert!(body.contains(r#""duplicate":true"#), "TWICE: {body}");
}

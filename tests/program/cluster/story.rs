//! What servers log without `-v` about starts, stops and changes of the leader.

use proglog::testing::private_methods::*;
use rustix::process::Signal;

use crate::servers::{NAMES, Servers};
use crate::waiting::until;

#[tokio::test]
async fn a_server_logs_its_version_and_the_signal_that_stops_it() {
    for (signal, name) in [(Signal::TERM, "SIGTERM"), (Signal::INT, "SIGINT")] {
        let mut servers = Servers::standalone(&[]).await;
        assert!(servers.end(0, signal));
        let said = servers.said(0);
        for words in [concat!("proglog ", env!("CARGO_PKG_VERSION")), name, "stopped"] {
            assert!(said.contains(words), "{words}");
        }
        assert!(!said.contains("WARN"));
    }
}

#[tokio::test]
#[ignore = "slow; .ci/run runs it"]
async fn all_nodes_log_why_the_leader_has_changed_and_warn_only_of_a_crash() {
    let mut servers = Servers::start_with(&["--election-timeout=3s"]).await;
    let first = servers.leader().await;
    let [second, third] = [1, 2].map(|step| (first + step) % 3);
    let starts = [0, 1, 2].map(|number| servers.said(number).len());
    let said = |servers: &Servers, number: usize| servers.said(number).split_off(starts[number]);
    let all_say = async |servers: &Servers, numbers: &[usize], words: &str| {
        let says = |number: &usize| said(servers, *number).contains(words);
        until(words, async || numbers.iter().all(says).then_some(())).await;
    };
    let name = NAMES[second];
    servers.run(first, &format!("cluster lead {name}")).await.expect("a transfer");
    all_say(&servers, &[0, 1, 2], &format!("{name} leads the cluster, because an operator")).await;

    assert!(servers.end(second, Signal::TERM));
    all_say(&servers, &[first, third], "because the previous leader was told to stop").await;
    // The absence of a crashed node would have been logged by then.
    until("a long silence", async || {
        let cluster = servers.client(std::time::Duration::ZERO).cluster().await.ok()?;
        (cluster.servers[second].silence?.as_secs() >= 9).then_some(())
    })
    .await;
    servers.start_one(second);
    servers.wait_for_status(second, "/readyz", 200).await;
    all_say(&servers, &[first, third], &format!("{name} runs again")).await;
    for number in 0..3 {
        let said = said(&servers, number);
        assert!(!said.contains("WARN") && !said.contains("ERROR"), "{said}");
    }

    let crashed = servers.leader().await;
    servers.end(crashed, Signal::KILL);
    let others = [1, 2].map(|step| (crashed + step) % 3);
    all_say(&servers, &others, "because it won an election").await;
    all_say(&servers, &others, &format!("WARN {}: no response", NAMES[crashed])).await;
}

//! A cluster with a node that is down, and was last seen with this version or an older one. `tests/faults/upgrade/run`
//! runs the previous release itself.

use std::fs;

use rustix::process::Signal;
use serde_json::Value;

use crate::broker::restarts::{find_coordinator, start_cluster};
use crate::broker::support::{block_on, until};
use crate::servers::Servers;

const DOWN: usize = 2;

/// Kills all nodes once the others have saved the release of [`DOWN`], changes that, and starts the others again.
fn restart_without_one(servers: &mut Servers, change: impl Fn(&mut Value)) {
    let status = block_on(servers.run(0, "cluster status --output json")).expect("a status");
    let status: Value = serde_json::from_str(&status).expect("JSON");
    let id = status["servers"][DOWN]["id"].as_str().expect("an id");
    let id = u64::from_str_radix(id, 16).expect("a number").to_string();
    let files = [0, 1].map(|number| servers.log_dir(number).join("raft/neighbours.json"));
    let saved = files.clone().map(|file| {
        until("the release is saved", || {
            let peers: Value = serde_json::from_slice(&fs::read(&file).ok()?).ok()?;
            (peers[&id]["release"]["version"] == env!("CARGO_PKG_VERSION")).then_some(peers)
        })
    });
    for number in [DOWN, 0, 1] {
        servers.end(number, Signal::KILL);
    }
    for (number, mut peers) in saved.into_iter().enumerate() {
        change(&mut peers[&id]["release"]);
        fs::write(&files[number], peers.to_string()).expect("a file");
        servers.start_one(number);
    }
    for number in 0..DOWN {
        block_on(servers.wait_for_status(number, "/readyz", 200));
    }
    find_coordinator(servers, Some(DOWN));
}

fn status(servers: &Servers) -> String {
    block_on(servers.run(0, "cluster status")).expect("a status")
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_node_that_is_down_counts_with_the_version_that_it_had() {
    let (mut servers, _) = start_cluster(&[]);
    restart_without_one(&mut servers, |_| {});
    until("newer features are on", || {
        status(&servers).contains("until a newer feature").then_some(())
    });
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn newer_features_are_on_once_the_last_node_is_upgraded() {
    let (mut servers, _) = start_cluster(&[]);
    restart_without_one(&mut servers, |release| {
        release["version"] = "0.1.9".into();
        release["protocol"] = 13.into();
    });
    let before = status(&servers);
    assert!(before.contains(concat!("upgrade c to ", env!("CARGO_PKG_VERSION"))), "{before}");
    assert!(before.contains("newer features are off"), "{before}");

    servers.start_one(DOWN);
    until("newer features are on", || {
        status(&servers).contains("until a newer feature").then_some(())
    });
    assert!(!status(&servers).contains("different versions"));
}

//! What these tests ask a server.

use std::path::{Path, PathBuf};

use serde_json::Value;

use crate::servers::{Servers, proglog};

/// The value of a series; `None` if the server lacks it, or doesn't respond.
pub(super) async fn metric(servers: &Servers, number: usize, series: &str) -> Option<f64> {
    let (_, text) = servers.get(number, "/metrics").await?;
    text.lines().find_map(|line| line.strip_prefix(series)?.strip_prefix(' ')?.parse().ok())
}

pub(super) async fn json(servers: &Servers, number: usize, command: &str) -> Value {
    let printed = servers.run(number, &format!("{command} --output json")).await;
    serde_json::from_str(&printed.expect("a success")).expect("JSON")
}

/// Starts a stopped server, and waits until it is ready.
pub(super) async fn start(servers: &mut Servers, number: usize) {
    servers.start_one(number);
    servers.wait_for_status(number, "/readyz", 200).await;
}

/// A cluster of one node, which isn't started yet.
pub(super) async fn single_node(flags: &[&str]) -> Servers {
    let mut servers = Servers::stopped_standalone(flags);
    let dir = servers.log_dir(0).display().to_string();
    proglog(&["-d", &dir, "cluster", "init", "--node-name=a"]).await.expect("a cluster");
    servers.flags[0]
        .extend(["--node-name=a".to_owned(), format!("--peer-addr={}", servers.peers[0])]);
    servers
}

/// The directory of a log, which may be the default one.
pub(super) fn dir_of(root: &Path, log: &str) -> PathBuf {
    let mut named = root.join("logs").read_dir().into_iter().flatten().flatten();
    let found = named.find(|dir| dir.file_name().to_string_lossy().starts_with(&format!("{log}@")));
    found.map_or_else(|| root.to_owned(), |dir| dir.path())
}

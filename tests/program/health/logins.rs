//! What the status says about the files and the settings that protect a server.

use std::fs;

use tempfile::TempDir;

use super::support::single_node;
use crate::callers::write;
use crate::servers::{Servers, proglog};
use crate::waiting::until;

/// A node whose files are in `dir`, with the user `ann`. In all words, `@` stands for that directory.
struct Node {
    servers: Servers,
    dir: TempDir,
}

impl Node {
    /// The node isn't started yet.
    async fn new() -> Node {
        let dir = tempfile::tempdir().expect("a directory");
        let node = Node { servers: single_node(&[]).await, dir };
        write(&node.dir.path().join("password"), "made-up");
        let add = "users add ann --users-file @/users --password-file @/password";
        node.run(add).await.expect("a user");
        node
    }

    fn expand(&self, words: &str) -> String {
        words.replace('@', &self.dir.path().to_string_lossy())
    }

    async fn run(&self, words: &str) -> Result<String, String> {
        proglog(&Vec::from_iter(self.expand(words).split_whitespace())).await
    }

    fn start(&mut self, flags: &str) {
        let flags = self.expand(&format!("--users-file @/users {flags}"));
        self.servers.flags[0].extend(flags.split_whitespace().map(str::to_owned));
        self.servers.start_one(0);
    }

    async fn check(&self, flags: &str) -> Result<String, String> {
        let login = "--user ann --password-file @/password";
        let server = &self.servers.grpc[0];
        self.run(&format!("cluster status --check --server {server} {login} {flags}")).await
    }

    async fn wait_until_well(&self, flags: &str) -> String {
        until("the status passes", async || self.check(flags).await.ok()).await
    }

    /// Spoils a file, and waits until the status names it. Returns what the file had.
    async fn spoil(&self, name: &str, flags: &str) -> String {
        let path = self.dir.path().join(name);
        let good = fs::read_to_string(&path).expect("read");
        write(&path, "p carol\n");
        let said = until(name, async || self.check(flags).await.err()).await;
        assert!(said.contains("it has rejected a changed file"), "{said}");
        assert!(said.contains(&*path.to_string_lossy()), "{said}");
        good
    }
}

#[tokio::test]
#[ignore = "slow; .ci/run runs it"]
async fn each_rejected_file_is_a_problem_until_it_is_mended() {
    let mut node = Node::new().await;
    let host = node.servers.grpc[0].split(':').next().expect("a host").to_owned();
    node.run("certs init --out @").await.expect("a CA");
    node.run(&format!("certs server --name {host} --out @")).await.expect("a certificate");
    write(&node.dir.path().join("key"), &"made up for a test ".repeat(4));
    write(&node.dir.path().join("policy.csv"), "p, ann, *, admin\np, ann, *, consume\n");
    let tls = "--tls-cert @/server.pem --tls-key @/server-key.pem";
    node.start(&format!("{tls} --token-key @/key --acl-policy-file @/policy.csv"));

    let trust = "--tls-ca @/ca.pem";
    node.wait_until_well(trust).await;
    for name in ["policy.csv", "users", "key", "server.pem"] {
        let good = node.spoil(name, trust).await;
        write(&node.dir.path().join(name), &good);
        node.wait_until_well(trust).await;
    }
}

#[tokio::test]
async fn a_node_with_a_rejected_file_stays_ready_and_has_a_metric() {
    let mut node = Node::new().await;
    node.start("");
    node.servers.wait_for_status(0, "/readyz", 200).await;
    node.wait_until_well("").await;
    let has_metric = async |line: &str| {
        // The login is `ann:made-up`.
        let login = "Authorization: Basic YW5uOm1hZGUtdXA=\r\n";
        let (_, text) = node.servers.call(0, "GET /metrics", login, "").await.expect("metrics");
        text.lines().any(|it| it == line || it.strip_suffix(".0") == Some(line))
    };
    assert!(has_metric("proglog_reload_failed 0").await);

    node.spoil("users", "").await;
    assert!(has_metric("proglog_reload_failed 1").await);
    assert_eq!(node.servers.get(0, "/readyz").await.map(|(status, _)| status), Some(200));
}

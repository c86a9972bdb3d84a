//! What the status says about nodes that are ready and take part in Raft, but aren't well.

use std::fs;
use std::time::Duration;

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use rustix::process::Signal;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;

use super::support::{json, metric, single_node, start};
use crate::callers::{now_s, write};
use crate::servers::{Servers, proglog};
use crate::waiting::until;

async fn wait_until_well(servers: &Servers) -> String {
    until("the status passes", async || servers.run(0, "cluster status --check").await.ok()).await
}

#[tokio::test]
#[ignore = "slow; .ci/run runs it"]
async fn clients_that_wait_for_30_seconds_are_a_problem() {
    let servers = single_node(&["--max-connections=4", "--max-connections-per-address=4"]).await;
    let servers = servers.start_first(1).await;
    let address = &servers.http[0];
    let request =
        format!("GET /v1/records HTTP/1.1\r\nAccept: text/event-stream\r\nHost: {address}\r\n\r\n");
    let mut readers = Vec::new();
    for _ in 0..8 {
        let mut reader = TcpStream::connect(address).await.expect("a connection");
        reader.write_all(request.as_bytes()).await.expect("sent");
        readers.push(reader);
    }
    wait_until_well(&servers).await;
    // Asking all the time would take a core for half a minute.
    tokio::time::sleep(Duration::from_secs(29)).await;
    let said = servers.wait_for_problem(0, "it has kept clients waiting").await;
    assert!(said.contains("--max-connections"), "{said}");
    drop(readers);
    wait_until_well(&servers).await;
}

#[tokio::test]
#[ignore = "slow; .ci/run runs it"]
async fn a_peer_certificate_that_peers_would_reject_is_a_problem_until_it_is_replaced() {
    let dir = tempfile::tempdir().expect("a directory");
    let path = |name: &str| dir.path().join(name).display().to_string();
    let mut servers = single_node(&[]).await;
    let node_flags = servers.flags[0].clone();
    let host = servers.peers[0].split(':').next().expect("a host").to_owned();
    for (ca, name) in [("own", "elsewhere"), ("other", &host)] {
        proglog(&["certs", "init", "--out", &path(ca)]).await.expect("a CA");
        proglog(&["certs", "server", "--peer", "--name", name, "--out", &path(ca)])
            .await
            .expect("a certificate");
    }
    for (stem, reason) in [
        ("own/elsewhere", "not valid for name"),
        (&format!("other/{host}"), "invalid peer certificate"),
    ] {
        if servers.flags[0] != node_flags {
            servers.end(0, Signal::TERM);
        }
        servers.flags[0] = vec![
            format!("--peer-tls-ca={}", path("own/ca.pem")),
            format!("--peer-tls-cert={}.pem", path(stem)),
            format!("--peer-tls-key={}-key.pem", path(stem)),
        ];
        servers.flags[0].extend(node_flags.clone());
        start(&mut servers, 0).await;
        assert!(servers.wait_for_problem(0, "rejects its peer certificate").await.contains(reason));
    }
    assert_eq!(servers.said(0).matches("rejects its peer certificate").count(), 2);
    fs::rename(path("other/ca.pem"), path("own/ca.pem")).expect("replaced");
    until("it is reloaded", async || servers.said(0).contains("is valid again").then_some(()))
        .await;
    wait_until_well(&servers).await;
}

#[tokio::test]
async fn an_intermediate_certificate_that_expires_first_is_announced_and_is_no_problem() {
    let mut servers = single_node(&[]).await;
    let host = servers.peers[0].split(':').next().expect("a host").to_owned();
    let key = || KeyPair::generate().expect("a key");
    let ca = |name: &str| {
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, name);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params
    };
    let root = CertifiedIssuer::self_signed(ca("root"), key()).expect("a CA");
    let expiry = now_s() + 20 * 86_400;
    let mut params = ca("intermediate");
    params.not_after = rcgen::date_time_ymd(1970, 1, 1) + Duration::from_secs(expiry);
    let intermediate = CertifiedIssuer::signed_by(params, key(), &root).expect("a CA");
    let leaf_key = key();
    let leaf = CertificateParams::new([host]).expect("a name").signed_by(&leaf_key, &intermediate);
    let chain = [leaf.expect("a certificate").pem(), intermediate.pem()].concat();

    let dir = tempfile::tempdir().expect("a directory");
    for (name, text) in [("ca", root.pem()), ("cert", chain), ("key", leaf_key.serialize_pem())] {
        let path = write(&dir.path().join(name), &text);
        servers.flags[0].push(format!("--peer-tls-{name}={}", path.display()));
    }
    start(&mut servers, 0).await;
    let said = wait_until_well(&servers).await;
    assert!(
        said.contains("note: a certificate in the --peer-tls-cert of a expires at 2"),
        "{said}"
    );
    let shown = metric(&servers, 0, "proglog_peer_tls_cert_expiry_seconds").await;
    assert_eq!(shown, Some(expiry as f64));
}

#[tokio::test]
async fn a_node_without_the_logins_and_the_acl_of_another_gets_a_note() {
    let place = crate::cli::support::Place::new();
    place.write("key", &"made up for a test ".repeat(4), 0o600);
    place.write("policy.csv", "p, alice, *, consume\n", 0o600);
    let flag = |flag, name| format!("{flag}={}", place.log().with_file_name(name).display());
    let mut servers = Servers::stopped_with_kafka(2, &[]);
    servers.flags[1] = vec![flag("--token-key", "key"), flag("--acl-policy-file", "policy.csv")];
    let servers = servers.start_first(2).await;
    let note = "note: a serves clients without logins and without an ACL";
    until(note, async || wait_until_well(&servers).await.contains(note).then_some(())).await;
    assert_eq!(
        json(&servers, 0, "cluster status").await["notes"].as_array().map(Vec::len),
        Some(1)
    );
}

#[tokio::test]
async fn a_learner_that_nothing_will_promote_gets_a_note() {
    let mut servers = single_node(&[]).await;
    let [seed, own] = [0, 1].map(|number| &servers.peers[number]);
    servers.flags[1] =
        vec!["--node-name=b".to_owned(), format!("--peer-addr={own}"), format!("--join={seed}")];
    let servers = servers.start_first(2).await;
    let note = "note: b is a learner, and nothing will promote it";
    until(note, async || wait_until_well(&servers).await.contains(note).then_some(())).await;
    let said = servers.run(1, "cluster status").await.expect("a status");
    assert!(said.contains("`proglog cluster add b "), "{said}");

    until("b votes", async || servers.run(0, "cluster add b").await.ok()).await;
    assert!(!wait_until_well(&servers).await.contains("learner"));
}

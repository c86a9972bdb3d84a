//! Resumed sessions: they must not keep an identity that wouldn't be verified any more.

use std::sync::Arc;

use rustls::HandshakeKind;

use super::ca::{TestCa, TestDir};
use super::pair::connect;
use crate::security::reload::Reload;
use crate::security::tls::{ClientTls, ServerTls, peer_subject};

/// Connects twice, and returns the kind of the second handshake.
async fn second_handshake(server: &Arc<ServerTls>, client: &ClientTls) -> HandshakeKind {
    let mut first = connect(server, client).await.expect("a connection");
    // The client receives the tickets for later sessions together with the first bytes.
    first.talk().await;
    let mut second = connect(server, client).await.expect("another connection");
    second.talk().await;
    second.kind()
}

#[tokio::test]
async fn a_client_without_a_certificate_may_resume() {
    let dir = TestDir::new();
    let ca = TestCa::new("ca");
    let server = dir.server(&ca.server(), None);
    let client = dir.client(&ca, None);
    assert_eq!(second_handshake(&server, &client).await, HandshakeKind::Resumed);
}

#[tokio::test]
async fn a_client_with_a_certificate_shows_it_each_time() {
    let dir = TestDir::new();
    let ca = TestCa::new("ca");
    let server = dir.server(&ca.server(), Some(&ca));
    let client = dir.client(&ca, Some(&ca.client("root")));
    let kind = second_handshake(&server, &client).await;
    assert!(!matches!(kind, HandshakeKind::Resumed), "{kind:?}");
}

#[tokio::test]
async fn no_session_outlives_a_certificate_of_the_server() {
    let dir = TestDir::new();
    let ca = TestCa::new("ca");
    let server = dir.server(&ca.server(), None);
    let client = dir.client(&ca, None);
    assert_eq!(second_handshake(&server, &client).await, HandshakeKind::Resumed);
    dir.identity("server", &ca.server());
    assert_eq!(server.reload_if_changed(), Reload::Reloaded);
    let pair = connect(&server, &client).await.expect("a connection");
    assert!(!matches!(pair.kind(), HandshakeKind::Resumed), "{:?}", pair.kind());
}

#[tokio::test]
async fn a_client_is_out_once_its_ca_is() {
    let dir = TestDir::new();
    let ca = TestCa::new("ca");
    let next = TestCa::new("next");
    let server = dir.server(&ca.server(), Some(&ca));
    let client = dir.client(&ca, Some(&ca.client("root")));
    let mut open = connect(&server, &client).await.expect("a connection");
    open.talk().await;
    dir.write("client-ca.pem", &next.pem());
    assert_eq!(server.reload_if_changed(), Reload::Reloaded);
    let rejected = connect(&server, &client).await.expect_err("its CA is gone");
    assert!(rejected.server.expect("an error").to_string().contains("UnknownIssuer"));
    let client = dir.client(&ca, Some(&next.client("root")));
    let pair = connect(&server, &client).await.expect("the new CA is trusted");
    assert_eq!(&*peer_subject(&pair.server).expect("a name").expect("one").name, "root");
    open.talk().await;
}

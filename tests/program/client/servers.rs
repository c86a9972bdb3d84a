//! A client of a cluster learns where the servers are, and uses any of them that can be reached.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use proglog::client::{Client, ClientConfig, RecordsOptions, RetryConfig, Token};
use proglog::service::Offset;
use proglog::testing::private_methods::*;
use proglog::testing::security::tls::{ClientTls, ClientTlsOptions, ServerTls, TlsFiles};
use proglog::testing::server::Protection;
use proglog::testing::wire::v1;
use tokio::net::{TcpSocket, TcpStream};
use tokio::time::timeout;
use tonic::Code;

use crate::callers::Callers;
use crate::client::fake_service::{Fake, Fate, rejection};
use crate::client::server::{Server, batch, patient};
use crate::client::test_cluster::bootstrap;
use crate::waiting::until;

/// Makes one attempt at each call.
fn hasty() -> ClientConfig {
    let retry = RetryConfig { total: Duration::ZERO, ..RetryConfig::default() };
    let connect_timeout = Duration::from_secs(2);
    ClientConfig { retry, connect_timeout, ..ClientConfig::default() }
}

#[tokio::test]
async fn one_address_leads_to_all_servers_and_back() {
    let (_dir, [mut listed, mut other]) =
        bootstrap(&Protection::default(), |address| address.to_string()).await;
    let client = Client::connect(&listed.address.to_string(), patient()).await.expect("a server");
    client.append(batch(&["a"], None)).await.expect("appended");
    listed.hide().await;
    client.append(batch(&["b"], None)).await.expect("appended by the server that it has learned");
    listed.show();
    other.hide().await;
    client.append(batch(&["c"], None)).await.expect("appended by the listed server");
    assert_eq!(client.read(Offset(2)).await.expect("a record").value, "c");
}

#[tokio::test]
async fn a_client_learns_while_it_works() {
    let (_dir, [mut listed, _other]) =
        bootstrap(&Protection::default(), |address| address.to_string()).await;
    let client = Client::lazy(&listed.address.to_string(), hasty()).expect("an address");
    until("the other server is known", async || {
        client.info(&[]).await.ok()?;
        listed.hide().await;
        let response = client.info(&[]).await;
        listed.show();
        response.ok()
    })
    .await;
}

#[tokio::test]
async fn an_address_that_leads_to_another_log_is_not_used() {
    let stranger = Server::start();
    let (_dir, [mut test_node]) =
        bootstrap(&Protection::default(), |_| stranger.address.to_string()).await;
    let client = Client::connect(&test_node.address.to_string(), hasty()).await.expect("a server");
    test_node.hide().await;
    let error = client.append(batch(&["a"], None)).await.expect_err("no server of the cluster");
    assert_eq!(error.code(), "unavailable", "{error}");
    assert_eq!(stranger.client().await.info(&[]).await.expect("a server").next, Offset(0));
    test_node.show();
    client.append(batch(&["a"], None)).await.expect("appended by the listed server");
}

#[tokio::test]
#[ignore = "slow; .ci/run runs it"]
async fn without_tls_only_listed_servers_get_the_token() {
    let token = Token::fixed("a.b.c").expect("a token");
    for (token, is_reached) in [(None, true), (Some(token), false)] {
        let learned = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
        learned.set_nonblocking(true).expect("an option");
        let address = learned.local_addr().expect("an address");
        let (_dir, [mut test_node]) =
            bootstrap(&Protection::default(), |_| address.to_string()).await;
        let config = ClientConfig { token, ..hasty() };
        let client =
            Client::connect(&test_node.address.to_string(), config).await.expect("a server");
        test_node.hide().await;
        client.info(&[]).await.expect_err("no server responds");
        assert_eq!(learned.accept().is_ok(), is_reached);
    }
}

#[tokio::test]
async fn a_learned_server_has_to_show_its_certificate() {
    let callers = Callers::new();
    let files = TlsFiles { identity: callers.server("server"), client_ca: None };
    let tls = Some(Arc::new(ServerTls::load(files).expect("TLS")));
    let protection = Protection { tls, guard: None };
    // The certificate is for the first of these names.
    for (host, is_used) in [("localhost", true), ("127.0.0.1", false)] {
        let (_dir, [mut listed, _other]) =
            bootstrap(&protection, |address| format!("{host}:{}", address.port())).await;
        let options = ClientTlsOptions { ca: callers.ca(), identity: None, server_name: None };
        let config = ClientConfig {
            tls: Some(Arc::new(ClientTls::load(options).expect("TLS"))),
            token: Some(Token::fixed("a.b.c").expect("a token")),
            ..hasty()
        };
        let address = format!("localhost:{}", listed.address.port());
        let client = Client::connect(&address, config).await.expect("a server");
        listed.hide().await;
        let response = client.info(&[]).await;
        assert_eq!(response.is_ok(), is_used, "{host}: {response:?}");
    }
}

#[tokio::test]
async fn a_machine_that_is_switched_off_holds_nobody_up() {
    let silent = TcpSocket::new_v4().expect("a socket");
    silent.bind(([127, 0, 0, 1], 0).into()).expect("a port");
    let address = silent.local_addr().expect("an address");
    let _silent = silent.listen(1).expect("a listener");
    // Once its queue is full, it responds to nobody.
    let mut queue = Vec::new();
    while let Ok(connected) = timeout(Duration::from_millis(200), TcpStream::connect(address)).await
    {
        queue.push(connected.expect("a place in the queue"));
    }
    let server = Server::start();
    let config = ClientConfig { connect_timeout: Duration::from_secs(60), ..hasty() };
    let addresses = format!("{address}, {}", server.address);
    let connected = timeout(Duration::from_secs(20), Client::connect(&addresses, config)).await;
    connected.expect("it doesn't wait for the first server").expect("the second server");
}

#[tokio::test]
async fn a_server_that_rejects_is_left_without_aborting_its_calls() {
    for reason in ["CLOSED", "NO_LEADER", "TAKES_NO_PART"] {
        let rejected = Fate::Rejected(Box::new(rejection(Code::Unavailable, reason, &[])));
        let rejecting = Fake::with([Fate::DoneLate, rejected]);
        let other = Fake::default();
        let addresses = format!("{},{}", rejecting.serve().await, other.serve().await);
        let client = Client::connect(&addresses, patient()).await.expect("a server");
        let first = tokio::spawn({
            let client = client.clone();
            async move { client.append(batch(&["first"], None)).await }
        });
        rejecting.unheard.notified().await;
        client.append(batch(&["second"], None)).await.expect("appended by the other server");
        assert_eq!(
            (rejecting.values(), other.values()),
            (vec!["first".into()], vec!["second".into()])
        );
        rejecting.late.notify_one();
        first.await.expect("no panic").expect("its response");
    }
}

#[tokio::test]
async fn a_stream_fails_over_when_its_server_has_failed() {
    let failing = Fake::default();
    let other = Fake::default();
    let record = |(value, offset): (&str, u64)| v1::Record {
        offset,
        value: value.to_owned().into(),
        ..v1::Record::default()
    };
    *failing.records.lock().expect("no panic") = vec![record(("a", 0))];
    *other.records.lock().expect("no panic") = [("a", 0), ("b", 1)].map(record).to_vec();
    let addresses = format!("{},{}", failing.serve().await, other.serve().await);
    let client = Client::connect(&addresses, patient()).await.expect("a server");
    let options = RecordsOptions { follow: true, ..RecordsOptions::default() };
    let mut records = client.records(Offset(0), options);
    let first = records.next_chunk().await.expect("a server").expect("a chunk");
    assert_eq!(first.records.len(), 1);
    failing.has_failed.store(true, Ordering::Relaxed);
    failing.cut.notify_one();
    let next = records.next_chunk().await.expect("another server").expect("a chunk");
    assert_eq!(next.records[0].value, "b");
}

#[tokio::test]
async fn a_listed_server_of_another_cluster_is_not_used() {
    let (_dir, [mut test_node]) =
        bootstrap(&Protection::default(), |address| address.to_string()).await;
    let (_other_dir, [stranger]) =
        bootstrap(&Protection::default(), |address| address.to_string()).await;
    let addresses = format!("{},{}", test_node.address, stranger.address);
    let client = Client::connect(&addresses, hasty()).await.expect("a server");
    client.append(batch(&["a"], None)).await.expect("appended");
    test_node.hide().await;
    client.append(batch(&["b"], None)).await.expect_err("no server of the cluster");
    let stranger = Client::connect(&stranger.address.to_string(), hasty()).await;
    assert_eq!(stranger.expect("a server").info(&[]).await.expect("its log").next, Offset(0));
    test_node.show();
    client.append(batch(&["b"], None)).await.expect("appended by the server that is back");
}

/// A node reports its own end if it becomes unavailable while it handles the call.
#[tokio::test]
async fn the_end_of_an_unavailable_node_is_not_used() {
    for code in ["no_leader", "takes_no_part"] {
        let stale = Fake { refusal: Some(code), ..Fake::default() }.serve().await;
        let current = Fake::default();
        current.records.lock().expect("no panic").push(v1::Record::default());
        let both = format!("{stale},{}", current.serve().await);
        let client = Client::lazy(&both, patient()).expect("addresses");
        assert_eq!(client.info(&[]).await.expect("the other node").next, Offset(1), "{code}");

        let alone = Client::lazy(&stale.to_string(), hasty()).expect("an address");
        assert_eq!(alone.info(&[]).await.expect_err("no end").code(), code);
        assert_eq!(alone.unconfirmed_info().await.expect("its own end").next, Offset(0));
    }
}

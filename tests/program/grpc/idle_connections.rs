//! Connections without a call are closed to free their slots for others. Those with an open call stay.

use std::time::Duration;

use futures_util::StreamExt;
use proglog::testing::log::DEFAULT_MAX_RECORD_BYTES;
use proglog::testing::server::ServerConfig;
use proglog::testing::wire::v1;

use crate::grpc::support::{Client, Server, produce, within_patience};

/// Starts a server that takes `max_connections`, and closes idle ones soon.
fn server_with(max_connections: usize) -> Server {
    let idle_timeout = Duration::from_millis(100);
    let limits = ServerConfig::for_records_of(DEFAULT_MAX_RECORD_BYTES);
    Server::with_limits(ServerConfig { max_connections, idle_timeout, ..limits })
}

async fn append(client: &mut Client) -> u64 {
    let appended = within_patience(client.produce(produce("x"))).await.expect("appended");
    appended.into_inner().offset
}

#[tokio::test]
async fn an_idle_connection_yields_its_slot_and_its_client_reconnects() {
    let server = server_with(1);
    let mut clients = [server.client().await, server.client().await];
    for round in 0..3 {
        for (number, client) in clients.iter_mut().enumerate() {
            assert_eq!(append(client).await, 2 * round + number as u64);
        }
    }
    server.stop().await;
}

#[tokio::test]
async fn an_open_call_keeps_its_connection() {
    let server = server_with(2);
    let mut reader = server.client().await;
    let followed = reader.consume_stream(v1::ConsumeRequest { offset: 0 }).await;
    let mut followed = followed.expect("a stream").into_inner();
    // Each new connection waits until the one before it has been idle for too long.
    for offset in 0..3 {
        assert_eq!(append(&mut server.client().await).await, offset);
        let record = within_patience(followed.next()).await.expect("it continues");
        assert_eq!(record.expect("a record").record.expect("one").offset, offset);
    }
    server.stop().await;
}

//! Recognizes an address that was meant for Kafka's clients, for HTTP, or for clients with TLS. Such a port just closes
//! the connection.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::timeout;
use tonic::codegen::http::uri::Authority;

use crate::net;
use crate::security::tls::{self, Alpn, ClientTls};

/// How long the report of an error may wait for this diagnosis.
const TIMEOUT: Duration = Duration::from_secs(1);

/// What is wrong with an address for which [`expects_tls`] holds, as the rest of a sentence about that address.
pub(crate) const EXPECTS_TLS: &str = "expects TLS, but this client speaks plain text";

const CORRELATION_ID: [u8; 4] = *b"plog";

/// The length, the key and the version of ApiVersions 0, which every broker serves without a login.
const REQUEST_START: [u8; 8] = [0, 0, 0, 10, 0, 18, 0, 0];

const EMPTY_CLIENT_ID: [u8; 2] = [0, 0];

/// The start of a response. It is long enough for Kafka's correlation id, and for the first digit of HTTP's status.
type ResponseStart = [u8; 10];

/// An address at which another protocol than gRPC is served.
#[derive(Debug)]
pub(crate) struct WrongPort {
    pub(crate) address: Authority,
    /// Whom or what the port is for, as the end of a sentence.
    pub(crate) purpose: &'static str,
}

/// Whether the server responds to plain text with an alert of TLS.
pub(crate) async fn expects_tls(address: &Authority) -> bool {
    /// The type of the record, and the major version of the protocol.
    const ALERT_START: [u8; 2] = [0x15, 3];

    let response = timeout(TIMEOUT, exchange::<2>(address, None, &api_versions())).await;
    response == Ok(Some(ALERT_START))
}

/// The first of these comma-separated addresses that responds to Kafka's protocol or to HTTP/1.
pub(super) async fn find(addresses: &str, tls: Option<&Arc<ClientTls>>) -> Option<WrongPort> {
    let probes = addresses.split(',').map(|address| async move {
        let address: Authority = address.trim().parse().ok()?;
        let purpose = timeout(TIMEOUT, probe(&address, tls)).await.ok()??;
        Some(WrongPort { address, purpose })
    });
    join_all(probes).await.into_iter().flatten().next()
}

async fn probe(address: &Authority, tls: Option<&Arc<ClientTls>>) -> Option<&'static str> {
    let response: Option<ResponseStart> = exchange(address, tls, &api_versions()).await;
    if response.is_some_and(|response| response[4..8] == CORRELATION_ID) {
        return Some("Kafka's clients");
    }
    let request = format!("GET /livez HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\r\n");
    let response: ResponseStart = exchange(address, tls, request.as_bytes()).await?;
    // A proxy for gRPC may speak HTTP/1, too. While its server is down, it responds with a status of 5xx.
    (response.starts_with(b"HTTP/1.") && !response.ends_with(b" 5")).then_some("HTTP")
}

fn api_versions() -> Vec<u8> {
    [&REQUEST_START[..], &CORRELATION_ID, &EMPTY_CLIENT_ID].concat()
}

/// Sends a request on a connection of its own, and returns the first bytes of the response.
async fn exchange<const N: usize>(
    address: &Authority,
    tls: Option<&Arc<ClientTls>>,
    request: &[u8],
) -> Option<[u8; N]> {
    // With TLS, proglog's listeners for Kafka and HTTP reject a client that offers only HTTP/2.
    let tls = tls.map(|tls| tls.connector(TIMEOUT).speaking(Alpn::Http1));
    let open = |socket| tls::open(socket, address.host(), tls.as_ref());
    let mut stream = net::connect(address.host(), address.port_u16()?, open).await.ok()?;
    stream.write_all(request).await.ok()?;
    stream.flush().await.ok()?;
    let mut response = [0; N];
    stream.read_exact(&mut response).await.ok()?;
    Some(response)
}

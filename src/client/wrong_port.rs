//! Recognizes an address that was meant for Kafka's clients. Such a port just closes a gRPC connection.

use std::time::Duration;

use futures_util::future::join_all;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::timeout;
use tonic::codegen::http::uri::Authority;

use super::Client;
use crate::net;
use crate::security::tls::{self, Alpn};

/// How long the report of an error may wait for this diagnosis.
const TIMEOUT: Duration = Duration::from_secs(1);

const CORRELATION_ID: [u8; 4] = *b"plog";

/// The length, the key and the version of ApiVersions 0, which every broker serves without a login.
const REQUEST_START: [u8; 8] = [0, 0, 0, 10, 0, 18, 0, 0];

const EMPTY_CLIENT_ID: [u8; 2] = [0, 0];

impl Client {
    /// The first of the listed addresses that responds to Kafka's protocol.
    pub(crate) async fn find_kafka_port(&self) -> Option<Authority> {
        let probes = self.address().split(',').map(|address| async move {
            let address: Authority = address.trim().parse().ok()?;
            timeout(TIMEOUT, self.ask_for_api_versions(&address)).await.ok()??;
            Some(address)
        });
        join_all(probes).await.into_iter().flatten().next()
    }

    /// `None` unless the response has the request's correlation id.
    async fn ask_for_api_versions(&self, address: &Authority) -> Option<()> {
        // With TLS, proglog's listener for Kafka rejects a client that offers only HTTP/2.
        let tls = self.shared.config.tls.as_ref();
        let tls = tls.map(|tls| tls.connector(TIMEOUT).speaking(Alpn::Http1));
        let open = |socket| tls::open(socket, address.host(), tls.as_ref());
        let mut stream = net::connect(address.host(), address.port_u16()?, open).await.ok()?;
        let request = [&REQUEST_START[..], &CORRELATION_ID, &EMPTY_CLIENT_ID].concat();
        stream.write_all(&request).await.ok()?;
        stream.flush().await.ok()?;
        let mut length_and_id = [0; 8];
        stream.read_exact(&mut length_and_id).await.ok()?;
        length_and_id.ends_with(&CORRELATION_ID).then_some(())
    }
}

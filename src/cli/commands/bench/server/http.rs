//! A small client of HTTP/1.1: one connection, and one request after the other.

use std::net::SocketAddr;

use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper::header::{CONTENT_TYPE, HOST};
use hyper::{Method, Request, StatusCode};
use hyper_util::rt::TokioIo;

use crate::cli::reporting::client_failure::for_lack_of_tls;
use crate::cli::reporting::failure::Failure;
use crate::client::{ClientConfig, authority, expects_tls};
use crate::error::StableCode;
use crate::net;

/// A client that posts the same record again and again.
pub(super) struct Poster {
    requests: SendRequest<Full<Bytes>>,
    address: String,
    value: Bytes,
}

impl Poster {
    pub(super) async fn connect(address: &str, value: Bytes) -> Result<Poster, Failure> {
        let config = ClientConfig::default();
        let server = authority(address, &config)
            .map_err(|error| Failure::from(&error).hint("such as localhost:8080"))?;
        let host = server.host();
        let port = server.port_u16().unwrap_or_default();
        let attempt = |at| net::within(config.connect_timeout, open(at, address));
        let message = match net::connect(host, port, attempt).await {
            Ok(requests) => return Ok(Poster { requests, address: address.to_owned(), value }),
            Err(failed) => format!("can't reach {}", failed.describe(host, port)),
        };
        let failure = Failure::new(StableCode::Unavailable, message);
        if expects_tls(&server).await {
            return Err(for_lack_of_tls(failure, &server));
        }
        Err(failure.hint("check that the server runs and listens there for HTTP"))
    }

    /// Appends the record, and reads the whole response.
    pub(super) async fn post(&mut self) -> anyhow::Result<usize> {
        let broken = |error: hyper::Error| {
            Failure::new(StableCode::Unavailable, format!("the connection broke: {error}"))
        };
        let request = Request::builder()
            .method(Method::POST)
            .uri("/v1/records")
            .header(HOST, &self.address)
            .header(CONTENT_TYPE, "application/octet-stream")
            .body(Full::new(self.value.clone()))
            .map_err(|error| Failure::usage(format!("`{}`: {error}", self.address)))?;
        self.requests.ready().await.map_err(broken)?;
        let response = self.requests.send_request(request).await.map_err(broken)?;
        let status = response.status();
        let body = response.into_body().collect().await.map_err(broken)?.to_bytes();
        if status == StatusCode::CREATED || status == StatusCode::OK {
            return Ok(self.value.len());
        }
        let text = String::from_utf8_lossy(&body);
        let message = format!("the server responded with {status}: {}", text.trim_end());
        Err(Failure::new(StableCode::Refused, message).into())
    }
}

/// Connects, and waits for any response: a process that hangs still accepts connections.
async fn open(address: SocketAddr, host: &str) -> anyhow::Result<SendRequest<Full<Bytes>>> {
    let (mut requests, connection) = handshake(TokioIo::new(net::tcp(address).await?)).await?;
    // The requests report errors of the connection, too.
    tokio::spawn(async move { drop(connection.await) });
    let probe = Request::get("/livez").header(HOST, host).body(Full::default())?;
    requests.send_request(probe).await?.into_body().collect().await?;
    Ok(requests)
}

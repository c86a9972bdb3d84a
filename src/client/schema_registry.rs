//! A client of a schema registry with Confluent's HTTP API, which only fetches schemas.
//!
//! Each request has a connection of its own, since a reader needs few schemas, at long intervals.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, Empty, Limited};
use hyper::client::conn::http1::handshake;
use hyper::header::{ACCEPT, AUTHORIZATION, HOST};
use hyper::{Request, StatusCode, Uri};
use hyper_util::rt::TokioIo;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;

use super::address::is_loopback;
use super::error::innermost;
use super::token::Token;
use crate::decoding::{Definition, MAX_SCHEMA_BYTES};
use crate::net;
use crate::security::tls::{self, Alpn, ClientTls, ClientTlsOptions, TlsConnector};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);

/// A schema is a string in its response, so its quotes are escaped.
const MAX_RESPONSE_BYTES: usize = 2 * MAX_SCHEMA_BYTES;

/// Why a registry hasn't said whether it has a schema.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RegistryError {
    #[error("can't be reached: {0}")]
    Unreachable(String),
    #[error("has denied access ({0})")]
    Denied(StatusCode),
    #[error("has responded to GET {path} with {status}, and without a schema")]
    Unexpected { path: String, status: StatusCode },
}

pub(crate) struct SchemaRegistry {
    /// As in the header `Host`.
    authority: String,
    host: String,
    port: u16,
    /// The path of the URL, without a slash at its end.
    prefix: String,
    tls: Option<TlsConnector>,
    login: Option<Token>,
}

/// The body of a registry's error. A 404 without one comes from another program, or from a wrong path.
#[derive(Deserialize)]
struct ErrorBody {
    error_code: u32,
}

impl SchemaRegistry {
    /// Without `ca`, a URL with `https` uses the system's CAs. No error quotes the URL, which may have a password.
    pub(crate) fn new(
        url: &str,
        ca: Option<PathBuf>,
        login: Option<Token>,
    ) -> Result<SchemaRegistry, String> {
        const FORM: &str = "use a URL such as https://registry:8081";
        let url: Uri = url.parse().map_err(|_| FORM)?;
        let authority = url.authority().ok_or(FORM)?;
        if authority.as_str().contains('@') {
            return Err("a URL can't have a login: use --schema-registry-user".to_owned());
        }
        let tls = match url.scheme_str() {
            Some("https") => Some(connector(ca)?),
            Some("http") if ca.is_some() => return Err("a CA needs a URL with https".to_owned()),
            Some("http") if login.is_some() && !is_loopback(authority.host()) => {
                return Err("a password is sent only with https, or to this machine".to_owned());
            }
            Some("http") => None,
            _ => return Err(FORM.to_owned()),
        };
        Ok(SchemaRegistry {
            authority: authority.to_string(),
            host: authority.host().to_owned(),
            port: authority.port_u16().unwrap_or(if tls.is_some() { 443 } else { 80 }),
            prefix: url.path().trim_end_matches('/').to_owned(),
            tls,
            login,
        })
    }

    pub(crate) fn authority(&self) -> &str {
        &self.authority
    }

    /// `None` if the registry has no such schema.
    pub(crate) async fn by_id(&self, id: u32) -> Result<Option<Definition>, RegistryError> {
        // A registry rejects larger ids with other errors.
        if i32::try_from(id).is_err() {
            return Ok(None);
        }
        self.definition(format!("{}/schemas/ids/{id}", self.prefix)).await
    }

    /// Also finds a version that was soft-deleted.
    pub(crate) async fn by_version(
        &self,
        subject: &str,
        version: i32,
    ) -> Result<Option<Definition>, RegistryError> {
        let subject = utf8_percent_encode(subject, NON_ALPHANUMERIC);
        let path = format!("{}/subjects/{subject}/versions/{version}?deleted=true", self.prefix);
        self.definition(path).await
    }

    async fn definition(&self, path: String) -> Result<Option<Definition>, RegistryError> {
        let response = net::within(RESPONSE_TIMEOUT, self.get(&path)).await;
        let (status, body) = response.map_err(RegistryError::Unreachable)?;
        let is_absent = |error: ErrorBody| error.error_code / 100 == 404;
        match status {
            StatusCode::OK if let Ok(found) = serde_json::from_slice(&body) => Ok(Some(found)),
            StatusCode::NOT_FOUND if serde_json::from_slice(&body).is_ok_and(is_absent) => Ok(None),
            StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => Err(RegistryError::Denied(status)),
            _ => Err(RegistryError::Unexpected { path, status }),
        }
    }

    async fn get(&self, path: &str) -> Result<(StatusCode, Bytes), String> {
        let attempt = |address| {
            net::within(CONNECT_TIMEOUT, tls::open(address, &self.host, self.tls.as_ref()))
        };
        let stream = net::connect(&self.host, self.port, attempt).await;
        let stream = stream.map_err(|error| error.describe(&self.host, self.port))?;
        let (mut requests, connection) =
            handshake(TokioIo::new(stream)).await.map_err(|error| innermost(&error))?;
        // The task ends when `requests` is dropped, and its errors are those of the request.
        tokio::spawn(connection);
        let mut request = Request::get(path)
            .header(HOST, &self.authority)
            .header(ACCEPT, "application/vnd.schemaregistry.v1+json, application/json");
        if let Some(login) = &self.login {
            request = request.header(AUTHORIZATION, login.current().as_bytes());
        }
        let request = request.body(Empty::<Bytes>::new()).map_err(|error| error.to_string())?;
        let response = requests.send_request(request).await.map_err(|error| innermost(&error))?;
        let status = response.status();
        let body = Limited::new(response.into_body(), MAX_RESPONSE_BYTES).collect().await;
        Ok((status, body.map_err(|error| innermost(&*error))?.to_bytes()))
    }
}

fn connector(ca: Option<PathBuf>) -> Result<TlsConnector, String> {
    let ca = ca.or_else(tls::system_ca_bundle);
    let ca = ca.ok_or("the system has no CA bundle: name one with --schema-registry-ca")?;
    let loaded = ClientTls::load(ClientTlsOptions { ca, identity: None, server_name: None });
    let loaded = Arc::new(loaded.map_err(|error| error.to_string())?);
    Ok(loaded.connector(CONNECT_TIMEOUT).speaking(Alpn::Http1))
}

//! A client of a schema registry with Confluent's HTTP API, which only fetches schemas.
//!
//! Each request has a connection of its own, since a reader needs few schemas, at long intervals. As in
//! Confluent's clients, a request is repeated after a network error, a timeout, a rate limit or a server's error.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, Empty, LengthLimitError, Limited};
use hyper::client::conn::http1::handshake;
use hyper::header::{ACCEPT, AUTHORIZATION, HOST, RETRY_AFTER};
use hyper::{Request, StatusCode, Uri};
use hyper_util::rt::TokioIo;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;
use tokio::time::{Instant, sleep_until, timeout};

use super::RetryConfig;
use super::address::is_loopback;
use super::backoff::Backoff;
use super::error::innermost;
use super::token::Token;
use crate::decoding::{Definition, MAX_SCHEMA_BYTES, SchemaId, split_context};
use crate::net::{self, DialError, Transport};
use crate::security::tls::{self, Alpn, ClientTls, ClientTlsOptions, ConnectError, TlsConnector};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);

/// How long after its first failure a request is repeated by default, and the pauses between its attempts.
const RETRY_FOR: Duration = Duration::from_secs(20);
const PAUSES: RetryConfig = RetryConfig {
    total: Duration::MAX,
    first_pause: Duration::from_millis(250),
    max_pause: Duration::from_secs(2),
};

/// A schema is a string in its response, so its quotes are escaped.
const MAX_RESPONSE_BYTES: usize = 2 * MAX_SCHEMA_BYTES;

const ESCAPED_IN_QUERY: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_');

/// Why a registry hasn't said whether it has a schema.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RegistryError {
    #[error("can't be reached: {cause}")]
    Unreachable { cause: String, is_transient: bool },
    #[error("is unavailable ({status})")]
    Unavailable { status: StatusCode, retry_after: Duration },
    #[error("has denied access ({0})")]
    Denied(StatusCode),
    #[error("has several contexts, and doesn't say which has the references of schema {0}")]
    UnknownContext(SchemaId),
    #[error("has responded to GET {path} with {status}, and without a schema")]
    Unexpected { path: String, status: StatusCode },
}

impl RegistryError {
    /// The least time until the next attempt; `None` if another attempt wouldn't help.
    const fn retry_after(&self) -> Option<Duration> {
        match self {
            RegistryError::Unreachable { is_transient: true, .. } => Some(Duration::ZERO),
            RegistryError::Unavailable { retry_after, .. } => Some(*retry_after),
            _ => None,
        }
    }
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
    retry_for: Duration,
}

/// The body of a registry's error. A 404 without one comes from another program, or from a wrong path.
#[derive(Deserialize)]
struct ErrorBody {
    error_code: u32,
}

/// One place where a schema is registered. The list for a number has subjects, and that for a GUID has contexts.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Registration {
    subject: String,
    context: String,
}

impl SchemaRegistry {
    /// Without `ca`, a URL with `https` uses the system's CAs. No error quotes the URL, which may have a password.
    pub(crate) fn new(
        url: &str,
        ca: Option<PathBuf>,
        login: Option<Token>,
        retry_for: Option<Duration>,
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
            retry_for: retry_for.unwrap_or(RETRY_FOR),
        })
    }

    pub(crate) fn authority(&self) -> &str {
        &self.authority
    }

    /// `None` if the registry has no such schema. It looks for a number in the context that has `subject`.
    pub(crate) async fn by_id(
        &self,
        id: SchemaId,
        subject: &str,
    ) -> Result<Option<Definition>, RegistryError> {
        let Some(path) = self.path_of(id) else { return Ok(None) };
        let subject = utf8_percent_encode(subject, ESCAPED_IN_QUERY);
        if matches!(id, SchemaId::Number(_))
            && let Some(found) = self.definition(format!("{path}?subject={subject}")).await?
        {
            return Ok(Some(found));
        }
        // A registry may take the subject as a filter, and a dead-letter topic has the schemas of other subjects.
        match (self.definition(path).await, id) {
            // Only newer registries have the route for GUIDs.
            (
                Err(RegistryError::Unexpected { status: StatusCode::NOT_FOUND, .. }),
                SchemaId::Guid(_),
            ) => Ok(None),
            (found, _) => found,
        }
    }

    /// The subjects of the schema that [`SchemaRegistry::by_id`] finds for a number.
    pub(crate) async fn subjects_of(
        &self,
        id: SchemaId,
        subject: &str,
    ) -> Result<Vec<String>, RegistryError> {
        Ok(self.registrations(id, subject).await?.into_iter().map(|it| it.subject).collect())
    }

    /// The prefix of subjects in the context where [`SchemaRegistry::by_id`] finds a schema.
    pub(crate) async fn context_of(
        &self,
        id: SchemaId,
        subject: &str,
    ) -> Result<String, RegistryError> {
        let Some(first) = self.registrations(id, subject).await?.into_iter().next() else {
            let (_, body) = self.request(&format!("{}/contexts", self.prefix)).await?;
            let contexts: Vec<String> = serde_json::from_slice(&body).unwrap_or_default();
            if contexts.len() > 1 {
                return Err(RegistryError::UnknownContext(id));
            }
            return Ok(String::new());
        };
        Ok(match &*first.context {
            "" | "." => split_context(&first.subject).0.to_owned(),
            context => format!(":{context}:"),
        })
    }

    /// The list is empty if the registry doesn't offer it, or not to this user.
    async fn registrations(
        &self,
        id: SchemaId,
        subject: &str,
    ) -> Result<Vec<Registration>, RegistryError> {
        let Some(path) = self.path_of(id) else { return Ok(Vec::new()) };
        let subject = utf8_percent_encode(subject, ESCAPED_IN_QUERY);
        let path = match id {
            SchemaId::Number(_) => format!("{path}/versions?subject={subject}&deleted=true"),
            SchemaId::Guid(_) => format!("{path}/ids"),
        };
        match self.request(&path).await? {
            (status @ StatusCode::UNAUTHORIZED, _) => Err(RegistryError::Denied(status)),
            (status, _) if status.is_server_error() => {
                Err(RegistryError::Unexpected { path, status })
            }
            (_, body) => Ok(serde_json::from_slice(&body).unwrap_or_default()),
        }
    }

    /// `None` for a number that is too large, which a registry would reject with other errors.
    fn path_of(&self, id: SchemaId) -> Option<String> {
        match id {
            SchemaId::Number(number) if i32::try_from(number).is_err() => None,
            SchemaId::Number(_) => Some(format!("{}/schemas/ids/{id}", self.prefix)),
            SchemaId::Guid(_) => Some(format!("{}/schemas/guids/{id}", self.prefix)),
        }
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
        let (status, body) = self.request(&path).await?;
        let is_absent = |error: ErrorBody| error.error_code / 100 == 404;
        match status {
            StatusCode::OK if let Ok(found) = serde_json::from_slice(&body) => Ok(Some(found)),
            StatusCode::NOT_FOUND if serde_json::from_slice(&body).is_ok_and(is_absent) => Ok(None),
            StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => Err(RegistryError::Denied(status)),
            _ => Err(RegistryError::Unexpected { path, status }),
        }
    }

    /// Repeats a request as long as its failure may pass, and the next attempt would begin in time.
    async fn request(&self, path: &str) -> Result<(StatusCode, Bytes), RegistryError> {
        let mut first_failure = None;
        let mut backoff = Backoff::new(&PAUSES);
        let mut has_warned = false;
        loop {
            let error = match timeout(RESPONSE_TIMEOUT, self.get(path)).await {
                Ok(Ok(response)) => return Ok(response),
                Ok(Err(error)) => error,
                Err(_) => not_reached(net::no_response(RESPONSE_TIMEOUT), true),
            };
            let started = *first_failure.get_or_insert_with(Instant::now);
            let earliest = error.retry_after().and_then(|pause| Instant::now().checked_add(pause));
            let time = earliest.zip(backoff.next_attempt(None)).map(|(one, other)| one.max(other));
            let Some(time) = time.filter(|time| *time - started <= self.retry_for) else {
                return Err(error);
            };
            if !has_warned {
                let SchemaRegistry { authority, retry_for, .. } = self;
                tracing::warn!(
                    "the schema registry at {authority} {error}; retrying for up to {retry_for:?}"
                );
                has_warned = true;
            }
            sleep_until(time).await;
        }
    }

    async fn get(&self, path: &str) -> Result<(StatusCode, Bytes), RegistryError> {
        let broken = |error: hyper::Error| not_reached(innermost(&error), !error.is_parse());
        let stream = TokioIo::new(self.connect().await?);
        let (mut requests, connection) = handshake(stream).await.map_err(broken)?;
        // The task ends when `requests` is dropped, and its errors are those of the request.
        tokio::spawn(connection);
        let mut request = Request::get(path)
            .header(HOST, &self.authority)
            .header(ACCEPT, "application/vnd.schemaregistry.v1+json, application/json");
        if let Some(login) = &self.login {
            request = request.header(AUTHORIZATION, login.current().as_bytes());
        }
        let request = request.body(Empty::<Bytes>::new());
        let request = request.map_err(|error| not_reached(error.to_string(), false))?;
        let response = requests.send_request(request).await.map_err(broken)?;
        let status = response.status();
        if matches!(status.as_u16(), 408 | 429 | 500 | 502..=504) {
            let header = response.headers().get(RETRY_AFTER);
            let seconds = header.and_then(|it| it.to_str().ok()?.parse().ok());
            let retry_after = Duration::from_secs(seconds.unwrap_or(0));
            return Err(RegistryError::Unavailable { status, retry_after });
        }
        match Limited::new(response.into_body(), MAX_RESPONSE_BYTES).collect().await {
            Ok(body) => Ok((status, body.to_bytes())),
            Err(error) => Err(not_reached(innermost(&*error), !error.is::<LengthLimitError>())),
        }
    }

    async fn connect(&self) -> Result<Box<dyn Transport>, RegistryError> {
        let attempt = |address| async move {
            let late =
                |_| ConnectError::Unreached(io::Error::other(net::no_response(CONNECT_TIMEOUT)));
            let opening = tls::open(address, &self.host, self.tls.as_ref());
            timeout(CONNECT_TIMEOUT, opening).await.map_err(late)?
        };
        net::connect(&self.host, self.port, attempt).await.map_err(|error| {
            let is_rejected =
                matches!(&error, DialError::Addresses(all) if all.iter().any(|(_, it)| is_rejection(it)));
            not_reached(error.describe(&self.host, self.port), !is_rejected)
        })
    }
}

const fn not_reached(cause: String, is_transient: bool) -> RegistryError {
    RegistryError::Unreachable { cause, is_transient }
}

/// Whether TLS has failed because of a certificate or the protocol, and not because the connection has broken.
fn is_rejection(error: &ConnectError) -> bool {
    match error {
        ConnectError::Failed(error) => error.kind() == io::ErrorKind::InvalidData,
        ConnectError::NoAddress(_) | ConnectError::BadServerName(_) => true,
        ConnectError::TimedOut(_) | ConnectError::Unreached(_) => false,
    }
}

fn connector(ca: Option<PathBuf>) -> Result<TlsConnector, String> {
    let ca = ca.or_else(tls::system_ca_bundle);
    let ca = ca.ok_or("the system has no CA bundle: name one with --schema-registry-ca")?;
    let loaded = ClientTls::load(ClientTlsOptions { ca, identity: None, server_name: None });
    let loaded = Arc::new(loaded.map_err(|error| error.to_string())?);
    Ok(loaded.connector(CONNECT_TIMEOUT).speaking(Alpn::Http1))
}

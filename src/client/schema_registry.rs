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
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;

use super::address::is_loopback;
use super::error::innermost;
use super::token::Token;
use crate::decoding::{Definition, MAX_SCHEMA_BYTES, SchemaId, split_context};
use crate::net;
use crate::security::tls::{self, Alpn, ClientTls, ClientTlsOptions, TlsConnector};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);

/// A schema is a string in its response, so its quotes are escaped.
const MAX_RESPONSE_BYTES: usize = 2 * MAX_SCHEMA_BYTES;

const ESCAPED_IN_QUERY: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_');

/// Why a registry hasn't said whether it has a schema.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RegistryError {
    #[error("can't be reached: {0}")]
    Unreachable(String),
    #[error("has denied access ({0})")]
    Denied(StatusCode),
    #[error("has several contexts, and doesn't say which has the references of schema {0}")]
    UnknownContext(SchemaId),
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
            (status, _) if status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS => {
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

    async fn request(&self, path: &str) -> Result<(StatusCode, Bytes), RegistryError> {
        net::within(RESPONSE_TIMEOUT, self.get(path)).await.map_err(RegistryError::Unreachable)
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

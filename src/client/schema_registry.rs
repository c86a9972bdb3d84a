//! A client of a schema registry with Confluent's HTTP API, which only fetches schemas.
//!
//! As in Confluent's clients, a request is repeated after a network error, a timeout, a rate limit or a server's error.

use std::path::PathBuf;
use std::time::Duration;

use bytes::Bytes;
use hyper::header::{ACCEPT, AUTHORIZATION, RETRY_AFTER};
use hyper::{StatusCode, Uri};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;
use tokio::time::{Instant, sleep_until, timeout};

use super::RetryConfig;
use super::address::is_loopback;
use super::backoff::Backoff;
use super::http::{HttpError, HttpServer, load_cas, read_body};
use super::token::Token;
use crate::decoding::{Definition, MAX_SCHEMA_BYTES, SchemaId, split_context};
use crate::net;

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

impl From<HttpError> for RegistryError {
    fn from(HttpError { cause, is_transient }: HttpError) -> RegistryError {
        RegistryError::Unreachable { cause, is_transient }
    }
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
    server: HttpServer,
    /// The path of the URL, without a slash at its end.
    prefix: String,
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
            Some("https") => Some(load_cas(ca, "--schema-registry-ca")?),
            Some("http") if ca.is_some() => return Err("a CA needs a URL with https".to_owned()),
            Some("http") if login.is_some() && !is_loopback(authority.host()) => {
                return Err("a password is sent only with https, or to this machine".to_owned());
            }
            Some("http") => None,
            _ => return Err(FORM.to_owned()),
        };
        Ok(SchemaRegistry {
            server: HttpServer::new(authority.clone(), tls),
            prefix: url.path().trim_end_matches('/').to_owned(),
            login,
            retry_for: retry_for.unwrap_or(RETRY_FOR),
        })
    }

    pub(crate) fn authority(&self) -> &str {
        self.server.authority.as_str()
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
                Err(_) => RegistryError::Unreachable {
                    cause: net::no_response(RESPONSE_TIMEOUT),
                    is_transient: true,
                },
            };

            let started = *first_failure.get_or_insert_with(Instant::now);
            let earliest = error.retry_after().and_then(|pause| Instant::now().checked_add(pause));
            let time = earliest.zip(backoff.next_attempt(None)).map(|(one, other)| one.max(other));
            let Some(time) = time.filter(|time| *time - started <= self.retry_for) else {
                return Err(error);
            };

            if !has_warned {
                let authority = self.authority();
                let retry_for = self.retry_for;
                tracing::warn!(
                    "the schema registry at {authority} {error}; retrying for up to {retry_for:?}"
                );
                has_warned = true;
            }
            sleep_until(time).await;
        }
    }

    async fn get(&self, path: &str) -> Result<(StatusCode, Bytes), RegistryError> {
        let media_types = "application/vnd.schemaregistry.v1+json, application/json";
        let mut request = self.server.request(path).header(ACCEPT, media_types);
        if let Some(login) = &self.login {
            request = request.header(AUTHORIZATION, login.current().as_bytes());
        }
        let response = self.server.send(request).await?;
        let status = response.status();
        if matches!(status.as_u16(), 408 | 429 | 500 | 502..=504) {
            let header = response.headers().get(RETRY_AFTER);
            let seconds = header.and_then(|it| it.to_str().ok()?.parse().ok());
            let retry_after = Duration::from_secs(seconds.unwrap_or(0));
            return Err(RegistryError::Unavailable { status, retry_after });
        }
        Ok((status, read_body(response.into_body(), MAX_RESPONSE_BYTES).await?))
    }
}

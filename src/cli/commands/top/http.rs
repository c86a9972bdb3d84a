//! Samples of a server over HTTP, from its metrics and its description of the log. One connection is kept, and replaced
//! when it breaks.

use std::collections::VecDeque;
use std::error::Error;
use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, Empty, Limited};
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper::header::{AUTHORIZATION, HOST, HeaderValue};
use hyper::rt::{Read, Write};
use hyper::{Request, StatusCode};
use hyper_util::rt::TokioIo;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use tokio::runtime::Runtime;
use tokio::task::JoinHandle;
use tokio::time::timeout;
use tonic::codegen::http::uri::Authority;

use super::logs::LogState;
use super::sample::{Look, STARTING, Sample, ServerMetrics};
use super::scrape::MetricValues;
use crate::cli::reporting::client_failure::{for_lack_of_tls, hint_with_flags};
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::suggestions::Scope;
use crate::cli::system::blocking_client::runtime;
use crate::client::{ClientConfig, ClientError, Token, authority, expects_tls, innermost};
use crate::log::{CatalogError, LogError, LogName};
use crate::net;
use crate::security::tls::{self, Alpn, TlsConnector};

/// The time limit for one sample.
const SAMPLE_TIMEOUT: Duration = Duration::from_secs(5);

/// The part of that time which the list of logs may take.
const LIST_TIMEOUT: Duration = Duration::from_secs(2);

/// The size limit of a response. The ones that are requested are much shorter.
const MAX_RESPONSE_BYTES: usize = 4 << 20;

type BoxError = Box<dyn Error + Send + Sync>;

/// A connection that is kept for the next request.
struct KeptConnection {
    requests: SendRequest<Empty<Bytes>>,
    connection: JoinHandle<hyper::Result<()>>,
}

/// A server that is watched over HTTP: of several, one that can be reached.
pub(super) struct HttpSource {
    runtime: Runtime,
    /// The server that is watched comes first.
    servers: VecDeque<Server>,
    kept: Option<KeptConnection>,
    denied: Denied,
}

/// The requests that aren't repeated. A client that may see the metrics may lack the permission for them, and should be
/// counted as denied only once.
#[derive(Default)]
struct Denied {
    description: bool,
    list: bool,
}

struct Server {
    authority: Authority,
    tls: Option<TlsConnector>,
    token: Option<Token>,
    scope: Scope,
}

struct HttpResponse {
    status: StatusCode,
    body: Bytes,
}

/// A page of `GET /v1/logs`, or a topic.
#[derive(Deserialize)]
struct LogList {
    logs: Vec<LogState>,
    next_after: Option<String>,
}

/// The body of an error response.
#[derive(Deserialize)]
struct Problem {
    code: String,
    detail: String,
    hint: String,
}

impl HttpSource {
    pub(super) fn new(
        address: &str,
        scope: &Scope,
        config: &ClientConfig,
    ) -> Result<HttpSource, Failure> {
        let connector = config.tls.as_ref().map(|tls| tls.connector(config.connect_timeout));
        let tls = connector.map(|connector| connector.speaking(Alpn::Http1));
        let server = |address: &str| {
            let authority = authority(address.trim(), config)?;
            Ok(Server {
                authority,
                tls: tls.clone(),
                token: config.token.clone(),
                scope: scope.clone(),
            })
        };
        let servers: Result<_, ClientError> = address.split(',').map(server).collect();
        let servers = servers.map_err(|error| match error {
            ClientError::BadAddress { .. } => Failure::from(&error).hint("such as localhost:8080"),
            _ => Failure::from(&error),
        })?;
        Ok(HttpSource { runtime: runtime()?, servers, kept: None, denied: Denied::default() })
    }

    /// Takes a sample of the server that was watched before, or else of the first one that responds.
    pub(super) fn sample(&mut self) -> Result<Look, Failure> {
        let HttpSource { runtime, servers, kept, denied } = self;
        if kept.is_some() || servers.len() == 1 {
            let sample = runtime.block_on(scrape_with_timeout(&servers[0], kept, denied));
            if sample.is_ok() || servers.len() == 1 {
                return sample;
            }
            *kept = None;
            servers.rotate_left(1);
        }
        let attempts = servers.iter().enumerate().map(async |(place, server)| {
            let mut kept = None;
            let mut denied = Denied::default();
            let sample = scrape_with_timeout(server, &mut kept, &mut denied).await?;
            Ok::<_, Failure>((place, sample, kept, denied))
        });
        let first = runtime.block_on(net::first_success(attempts.collect()));
        let (place, sample);
        (place, sample, *kept, *denied) = first.map_err(|mut all| all.remove(0))?;
        servers.rotate_left(place);
        Ok(sample)
    }
}

async fn scrape_with_timeout(
    server: &Server,
    kept: &mut Option<KeptConnection>,
    denied: &mut Denied,
) -> Result<Look, Failure> {
    // A connection that has timed out is dropped: its late response would be mistaken for the next response.
    let look = timeout(SAMPLE_TIMEOUT, scrape(server, kept, denied)).await;
    let late =
        |_| unreached(&format!("{}: {}", server.authority, net::no_response(SAMPLE_TIMEOUT)));
    let (sample, logs) = look.map_err(late)??;
    Ok((Sample { address: Some(server.authority.to_string()), ..sample }, logs))
}

fn unreached(where_and_why: &str) -> Failure {
    Failure::new(Exit::Failed, "unavailable", format!("can't reach {where_and_why}"))
        .hint("check that the server runs and listens there for HTTP; for gRPC use --server")
}

async fn scrape(
    server: &Server,
    kept: &mut Option<KeptConnection>,
    denied: &mut Denied,
) -> Result<Look, Failure> {
    let metrics = server.get(kept, "/metrics").await?;
    if metrics.status != StatusCode::OK {
        return Err(server.rejected(&metrics));
    }
    let text = String::from_utf8_lossy(&metrics.body);
    let values = MetricValues::parse(&text);
    if !values.is_of_proglog() {
        return Err(server.is_another());
    }

    match &server.scope {
        Scope::Log(log) => {
            Ok((sample_log(server, kept, denied, log, &values.of_log(log)).await?, None))
        }
        Scope::Topic(topic) => sample_topic(server, kept, denied, topic, &values).await,
        Scope::Unnamed => {
            let values = values.of_all_logs();
            let sample = sample_log(server, kept, denied, &LogName::default(), &values).await?;
            let (mut logs, are_all) = values.logs();
            if !are_all {
                // A node without a leader lists nothing, and its metrics are still worth seeing.
                let listed = timeout(LIST_TIMEOUT, list_rest(server, kept, denied, &mut logs));
                let _ = listed.await;
            }
            Ok((sample, Some(logs)))
        }
    }
}

async fn sample_log(
    server: &Server,
    kept: &mut Option<KeptConnection>,
    denied: &mut Denied,
    log: &LogName,
    values: &MetricValues<'_>,
) -> Result<Sample, Failure> {
    // A node without a leader is worth watching, too.
    let path = if log.is_default() { "log".to_owned() } else { format!("logs/{log}") };
    let path = &format!("/v1/{path}?allow_unconfirmed=true");
    let about = server.get_unless_denied(kept, path, &mut denied.description).await?;
    let description = about.as_ref().and_then(HttpResponse::document);

    values.sample(description).ok_or_else(|| match about.as_ref().and_then(HttpResponse::problem) {
        Some(problem) if problem.code == STARTING || !log.is_default() => problem.into_failure(),
        None if !log.is_default() => no_metrics(&format!("log {log}")),
        _ => server.has_no_log(),
    })
}

async fn sample_topic(
    server: &Server,
    kept: &mut Option<KeptConnection>,
    denied: &mut Denied,
    topic: &LogName,
    values: &MetricValues<'_>,
) -> Result<Look, Failure> {
    let of_server = values.sample(None).ok_or_else(|| server.has_no_log())?;
    let (mut logs, are_all) = values.logs();
    // The logs have series in the order of their names, and no partition's name sorts after this one.
    let beyond = format!("{topic}~~");
    if !are_all && !topic.is_default() && last_named(&logs).is_none_or(|last| last < beyond) {
        let path = &format!("/v1/topics/{topic}");
        let described = server.get_unless_denied(kept, path, &mut denied.list).await?;
        logs = match described.as_ref().and_then(HttpResponse::document::<LogList>) {
            Some(described) => described.logs,
            None => {
                let problem = described.as_ref().and_then(HttpResponse::problem);
                let other = || no_metrics(&format!("topic {topic}"));
                return Err(problem.map_or_else(other, Problem::into_failure));
            }
        };
    }
    logs.retain(|log| log.is_of(topic));
    if logs.is_empty() {
        return Err(LogError::from(CatalogError::NoSuchTopic { name: topic.to_string() }).into());
    }

    let read = values.of_topic("read", topic, logs.len());
    let sample = Sample {
        appended: values.of_topic("append", topic, logs.len()),
        disk: of_server.disk,
        server: of_server.server.map(|metrics| ServerMetrics { read, ..metrics }),
        ..Sample::of_topic(&logs, "ready", "read_only")
    };
    Ok((sample, Some(logs)))
}

/// Adds the logs that have no series, as far as the caller may see them.
async fn list_rest(
    server: &Server,
    kept: &mut Option<KeptConnection>,
    denied: &mut Denied,
    logs: &mut Vec<LogState>,
) -> Option<()> {
    let mut after = last_named(logs)?;
    loop {
        let path = &format!("/v1/logs?after={after}");
        let page = server.get_unless_denied(kept, path, &mut denied.list).await.ok()??;
        let page: LogList = page.document()?;
        logs.extend(page.logs);
        after = page.next_after.filter(|next| *next > after)?;
    }
}

fn last_named(logs: &[LogState]) -> Option<String> {
    let named = logs.iter().filter(|log| !log.is_of(&LogName::default()));
    named.map(|log| &log.name).max().cloned()
}

fn no_metrics(subject: &str) -> Failure {
    // Command error `no_metrics`: The server has no metrics for this log, since only its first 1,000 logs have them.
    // Use `top --server`.
    Failure::new(Exit::Failed, "no_metrics", format!("the server has no metrics for {subject}"))
        .hint("only the first 1,000 logs have them; use --server")
}

impl HttpResponse {
    fn document<T: DeserializeOwned>(&self) -> Option<T> {
        (self.status == StatusCode::OK).then(|| serde_json::from_slice(&self.body).ok())?
    }

    fn problem(&self) -> Option<Problem> {
        serde_json::from_slice(&self.body).ok()
    }
}

impl Problem {
    fn into_failure(self) -> Failure {
        Failure::new(Exit::Failed, self.code, self.detail).hint(self.hint)
    }
}

impl Server {
    /// Like [`Server::get`], but sends nothing once the request has been denied.
    async fn get_unless_denied(
        &self,
        kept: &mut Option<KeptConnection>,
        path: &str,
        is_denied: &mut bool,
    ) -> Result<Option<HttpResponse>, Failure> {
        if *is_denied {
            return Ok(None);
        }
        let response = self.get(kept, path).await?;
        *is_denied = [StatusCode::FORBIDDEN, StatusCode::UNAUTHORIZED].contains(&response.status);
        Ok(Some(response))
    }

    /// Sends a request on the connection that is kept, or on a new one if that fails.
    async fn get(
        &self,
        kept: &mut Option<KeptConnection>,
        path: &str,
    ) -> Result<HttpResponse, Failure> {
        if let Some(mut old) = kept.take()
            && let Ok(response) = self.send(&mut old.requests, path).await
        {
            *kept = Some(old);
            return Ok(response);
        }
        let host = self.authority.host();
        let port = self.authority.port_u16().unwrap_or_default();
        let first = net::connect(host, port, |address| self.get_at(address, path)).await;
        match first.map_err(|failed| unreached(&failed.describe(host, port))) {
            Ok((new, response)) => {
                *kept = Some(new);
                Ok(response)
            }
            Err(failure) if self.tls.is_none() && expects_tls(&self.authority).await => {
                Err(for_lack_of_tls(failure, &self.authority))
            }
            Err(failure) => Err(failure),
        }
    }

    async fn get_at(
        &self,
        address: SocketAddr,
        path: &str,
    ) -> Result<(KeptConnection, HttpResponse), String> {
        let stream = tls::open(address, self.authority.host(), self.tls.as_ref()).await;
        let stream = TokioIo::new(stream.map_err(|error| error.to_string())?);
        let mut new = KeptConnection::begin(stream).await.map_err(|error| innermost(&error))?;
        match self.send(&mut new.requests, path).await {
            Ok(response) => Ok((new, response)),
            Err(error) => Err(new.why(error).await),
        }
    }

    async fn send(
        &self,
        requests: &mut SendRequest<Empty<Bytes>>,
        path: &str,
    ) -> Result<HttpResponse, BoxError> {
        let mut request = Request::get(path).header(HOST, self.authority.as_str());
        if let Some(token) = &self.token {
            let mut value = HeaderValue::from_bytes(token.current().as_bytes())?;
            value.set_sensitive(true);
            request = request.header(AUTHORIZATION, value);
        }
        requests.ready().await?;
        let response = requests.send_request(request.body(Empty::new())?).await?;
        let status = response.status();
        let body = Limited::new(response.into_body(), MAX_RESPONSE_BYTES).collect().await?;
        Ok(HttpResponse { status, body: body.to_bytes() })
    }

    /// The failure for an error response, in the server's own words if it has any.
    fn rejected(&self, response: &HttpResponse) -> Failure {
        let Some(problem) = response.problem() else { return self.is_another() };
        let hint = match problem.code.as_str() {
            "permission_denied" => {
                "ask the operator of the server for permission for the action `metrics`".to_owned()
            }
            _ => hint_with_flags(&problem.hint).to_owned(),
        };
        let detail = format!("{} shows no metrics: {}", self.authority, problem.detail);
        Problem { detail, hint, ..problem }.into_failure()
    }

    /// The failure if the log is being opened or closed. A client that may see only the metrics can't tell which.
    fn has_no_log(&self) -> Failure {
        let message = format!("the log of {} isn't open now", self.authority);
        Failure::new(Exit::Failed, STARTING, message)
            .hint("it is being opened or closed; the server's log says more")
    }

    fn is_another(&self) -> Failure {
        let message = format!("{} shows no metrics of a log", self.authority);
        Failure::new(Exit::Failed, "protocol", message)
            .hint("check that the address is that of proglog's HTTP interface")
    }
}

impl KeptConnection {
    async fn begin<S: Read + Write + Unpin + Send + 'static>(
        stream: S,
    ) -> hyper::Result<KeptConnection> {
        let (requests, connection) = handshake(stream).await?;
        Ok(KeptConnection { requests, connection: tokio::spawn(connection) })
    }

    /// Why a request failed. If its connection has ended, the connection knows the cause.
    async fn why(self, error: BoxError) -> String {
        let hyper_error = error.downcast_ref::<hyper::Error>();
        let is_over = hyper_error.is_some_and(|error| error.is_closed() || error.is_canceled());
        if is_over && let Ok(Err(cause)) = self.connection.await {
            return innermost(&cause);
        }
        innermost(&*error)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::log::LogConfig;
    use crate::server::{Listeners, ServerConfig, run, shutdown};
    use crate::service::{LocalLog, ProgressNote, StartingLog};

    #[test]
    fn a_log_that_is_being_opened_differs_from_no_log() {
        let runtime = runtime().expect("a runtime");
        let (trigger, shutdown) = shutdown();
        let listener = runtime.block_on(tokio::net::TcpListener::bind("127.0.0.1:0"));
        let listener = listener.expect("a port");
        let address = listener.local_addr().expect("an address").to_string();
        let log: StartingLog<LocalLog> =
            StartingLog::new(&LogConfig::default(), ProgressNote::default());
        let listeners = Listeners { http: Some(listener), grpc: None };
        let config = ServerConfig::for_records_of(1000);
        let served = runtime.spawn(run(listeners, Arc::new(log), config, shutdown));
        let mut source =
            HttpSource::new(&address, &Scope::Unnamed, &ClientConfig::default()).expect("a source");
        let failure = source.sample().expect_err("there is nothing to see");
        assert_eq!(failure.code, STARTING);
        source.denied.description = true;
        let failure = source.sample().expect_err("there is nothing to see");
        assert_eq!((&*failure.code, failure.message.contains("isn't open now")), (STARTING, true));
        trigger.request();
        runtime.block_on(served).expect("it stops");
        assert_eq!(source.sample().expect_err("nobody is there").code, "unavailable");
    }
}

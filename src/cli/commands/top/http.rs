//! Samples of a server over HTTP, from its metrics and its description of the log. One connection is kept, and replaced
//! when it breaks.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;
use hyper::StatusCode;
use hyper::header::AUTHORIZATION;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use tokio::runtime::Runtime;
use tokio::time::timeout;

use super::logs::LogState;
use super::sample::{Look, Sample, ServerMetrics};
use super::scrape::MetricValues;
use crate::cli::reporting::client_failure::{for_lack_of_tls, hint_with_flags};
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::suggestions::Scope;
use crate::cli::system::blocking_client::runtime;
use crate::client::http::{HttpError, HttpServer, read_body};
use crate::client::{ClientConfig, ClientError, EXPECTS_TLS, Token, authority};
use crate::error::StableCode;
use crate::log::{CatalogError, LogError, LogName};
use crate::net;

/// The time limit for one sample.
const SAMPLE_TIMEOUT: Duration = Duration::from_secs(5);

/// The part of that time which the list of logs may take.
const LIST_TIMEOUT: Duration = Duration::from_secs(2);

/// The size limit of a response. The ones that are requested are much shorter.
const MAX_RESPONSE_BYTES: usize = 4 << 20;

/// A server that is watched over HTTP: of several, one that can be reached.
pub(super) struct HttpSource {
    runtime: Runtime,
    /// The server that is watched comes first.
    servers: VecDeque<Server>,
    /// Whether the first server has responded to the last sample.
    is_watching: bool,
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
    http: HttpServer,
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
        let server = |address: &str| {
            let authority = authority(address.trim(), config)?;
            Ok(Server {
                http: HttpServer::keeping(1, authority, config.tls.clone()),
                token: config.token.clone(),
                scope: scope.clone(),
            })
        };
        let servers: Result<_, ClientError> = address.split(',').map(server).collect();
        let servers = servers.map_err(|error| match error {
            ClientError::BadAddress { .. } => Failure::from(&error).hint("such as localhost:8080"),
            _ => Failure::from(&error),
        })?;
        let runtime = runtime()?;
        Ok(HttpSource { runtime, servers, is_watching: false, denied: Denied::default() })
    }

    /// Takes a sample of the server that was watched before, or else of the first one that responds.
    pub(super) fn sample(&mut self) -> Result<Look, Failure> {
        let HttpSource { runtime, servers, is_watching, denied } = self;
        if *is_watching || servers.len() == 1 {
            let sample = runtime.block_on(scrape_with_timeout(&servers[0], denied));
            if sample.is_ok() || servers.len() == 1 {
                return sample;
            }
            *is_watching = false;
            servers.rotate_left(1);
        }
        let attempts = servers.iter().enumerate().map(async |(place, server)| {
            let mut denied = Denied::default();
            let sample = scrape_with_timeout(server, &mut denied).await?;
            Ok::<_, Failure>((place, sample, denied))
        });
        let first = runtime.block_on(net::first_success(attempts.collect()));
        let (place, sample);
        (place, sample, *denied) = first.map_err(|mut all| all.remove(0))?;
        servers.rotate_left(place);
        *is_watching = true;
        Ok(sample)
    }
}

async fn scrape_with_timeout(server: &Server, denied: &mut Denied) -> Result<Look, Failure> {
    let look = timeout(SAMPLE_TIMEOUT, scrape(server, denied)).await;
    let late = |_| server.unreached(net::no_response(SAMPLE_TIMEOUT));
    let (sample, logs) = look.map_err(late)??;
    Ok((Sample { address: Some(server.http.authority.to_string()), ..sample }, logs))
}

async fn scrape(server: &Server, denied: &mut Denied) -> Result<Look, Failure> {
    let metrics = server.get("/metrics").await?;
    if metrics.status != StatusCode::OK {
        return Err(server.rejected(&metrics));
    }
    let text = String::from_utf8_lossy(&metrics.body);
    let values = MetricValues::parse(&text);
    if !values.is_of_proglog() {
        return Err(server.is_another());
    }

    match &server.scope {
        Scope::Log(choice) => {
            let log = &choice.log;
            Ok((sample_log(server, denied, log, &values.of_log(log)).await?, None))
        }
        Scope::Topic(topic) => sample_topic(server, denied, topic, &values).await,
        Scope::Unnamed => {
            let values = values.of_all_logs();
            let sample = sample_log(server, denied, &LogName::default(), &values).await?;
            let (mut logs, are_all) = values.logs();
            if !are_all {
                // A node without a leader lists nothing, and its metrics are still worth seeing.
                let listed = timeout(LIST_TIMEOUT, list_rest(server, denied, &mut logs));
                let _ = listed.await;
            }
            Ok((sample, Some(logs)))
        }
    }
}

async fn sample_log(
    server: &Server,
    denied: &mut Denied,
    log: &LogName,
    values: &MetricValues<'_>,
) -> Result<Sample, Failure> {
    // A node without a leader is worth watching, too.
    let path = if log.is_default() { "log".to_owned() } else { format!("logs/{log}") };
    let path = &format!("/v1/{path}?allow_unconfirmed=true");
    let about = server.get_unless_denied(path, &mut denied.description).await?;
    let description = about.as_ref().and_then(HttpResponse::document);

    values.sample(description).ok_or_else(|| match about.as_ref().and_then(HttpResponse::problem) {
        Some(problem)
            if StableCode::named(&problem.code) == StableCode::Starting || !log.is_default() =>
        {
            problem.into_failure()
        }
        None if !log.is_default() => no_metrics(&format!("log {log}")),
        _ => server.has_no_log(),
    })
}

async fn sample_topic(
    server: &Server,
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
        let described = server.get_unless_denied(path, &mut denied.list).await?;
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
async fn list_rest(server: &Server, denied: &mut Denied, logs: &mut Vec<LogState>) -> Option<()> {
    let mut after = last_named(logs)?;
    loop {
        let path = &format!("/v1/logs?after={after}");
        let page = server.get_unless_denied(path, &mut denied.list).await.ok()??;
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
    Failure::new(StableCode::NoMetrics, format!("the server has no metrics for {subject}"))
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
        Failure::new(StableCode::named(&self.code), self.detail).exit(Exit::Failed).hint(self.hint)
    }
}

impl Server {
    /// Like [`Server::get`], but sends nothing once the request has been denied.
    async fn get_unless_denied(
        &self,
        path: &str,
        is_denied: &mut bool,
    ) -> Result<Option<HttpResponse>, Failure> {
        if *is_denied {
            return Ok(None);
        }
        let response = self.get(path).await?;
        *is_denied = [StatusCode::FORBIDDEN, StatusCode::UNAUTHORIZED].contains(&response.status);
        Ok(Some(response))
    }

    async fn get(&self, path: &str) -> Result<HttpResponse, Failure> {
        let send = || {
            let mut request = self.http.request(path);
            if let Some(token) = &self.token {
                request = request.header(AUTHORIZATION, token.current().as_bytes());
            }
            self.http.send(request)
        };
        let failed = |error: HttpError| self.unreached(error.cause);
        let response = match send().await {
            // The server may have closed the idle connection just now.
            Err(error) if error.is_transient => send().await,
            sent => sent,
        };
        let response = response.map_err(failed)?;
        let status = response.status();
        let body = read_body(response.into_body(), MAX_RESPONSE_BYTES).await.map_err(failed)?;
        Ok(HttpResponse { status, body })
    }

    fn unreached(&self, reason: String) -> Failure {
        let expects_tls = reason.contains(EXPECTS_TLS);
        let address = self.http.authority.to_string();
        let failure = Failure::from(&ClientError::Unavailable { address, reason });
        if expects_tls {
            return for_lack_of_tls(failure, &self.http.authority);
        }
        failure.hint("check that the server runs and listens there for HTTP; for gRPC use --server")
    }

    /// The failure for an error response, in the server's own words if it has any.
    fn rejected(&self, response: &HttpResponse) -> Failure {
        let Some(problem) = response.problem() else { return self.is_another() };
        let hint = match StableCode::named(&problem.code) {
            StableCode::PermissionDenied => {
                "ask the operator of the server for permission for the action `metrics`".to_owned()
            }
            _ => hint_with_flags(&problem.hint).to_owned(),
        };
        let detail = format!("{} shows no metrics: {}", self.http.authority, problem.detail);
        Problem { detail, hint, ..problem }.into_failure()
    }

    /// The failure if the log is being opened or closed. A client that may see only the metrics can't tell which.
    fn has_no_log(&self) -> Failure {
        let message = format!("the log of {} isn't open now", self.http.authority);
        Failure::new(StableCode::Starting, message)
            .hint("it is being opened or closed; the server's log says more")
    }

    fn is_another(&self) -> Failure {
        let message = format!("{} shows no metrics of a log", self.http.authority);
        Failure::new(StableCode::Protocol, message)
            .hint("check that the address is that of proglog's HTTP interface")
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::server::{Listeners, Server, ServerConfig, shutdown};
    use crate::service::LogRegistry;

    #[test]
    fn a_log_that_is_being_opened_differs_from_no_log() {
        let runtime = runtime().expect("a runtime");
        let (trigger, shutdown) = shutdown();
        let listener = runtime.block_on(tokio::net::TcpListener::bind("127.0.0.1:0"));
        let listener = listener.expect("a port");
        let address = listener.local_addr().expect("an address").to_string();
        let listeners = Listeners { http: Some(listener), grpc: None };
        let config = ServerConfig::for_records_of(1000);
        let served = runtime
            .spawn(Server::new(Arc::new(LogRegistry::default()), config).run(listeners, shutdown));
        let mut source =
            HttpSource::new(&address, &Scope::Unnamed, &ClientConfig::default()).expect("a source");
        let failure = source.sample().expect_err("there is nothing to see");
        assert_eq!(failure.code, StableCode::Starting);
        source.denied.description = true;
        let failure = source.sample().expect_err("there is nothing to see");
        assert_eq!(
            (failure.code, failure.message.contains("isn't open now")),
            (StableCode::Starting, true)
        );
        trigger.request();
        runtime.block_on(served).expect("it stops");
        assert_eq!(source.sample().expect_err("nobody is there").code, "unavailable");
    }
}

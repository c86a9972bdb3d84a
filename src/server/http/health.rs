//! Health checks: liveness (`/livez`), startup (`/startupz`) and readiness (`/readyz`).

use axum::extract::Request;

use super::app::App;
use super::context::Context;
use super::problem::Problem;
use crate::service::ServiceError;

const OK: &str = "ok";

/// Check whether the process runs
///
/// The response never depends on other nodes.
#[utoipa::path(
    method(get, head),
    path = "/livez",
    tag = "server",
    responses((status = 200, description = "The process runs", body = String, content_type = "text/plain")),
)]
pub(super) async fn livez(_: Context, _: Request) -> &'static str {
    OK
}

/// Check whether the server is ready for requests
///
/// If the server requires authentication, a 503 has only the error code.
#[utoipa::path(
    method(get, head),
    path = "/readyz",
    tag = "server",
    responses(
        (status = 200, description = "The server is ready", body = String, content_type = "text/plain"),
        (status = 503, description = "Clients should fail over to another node; the problem says why"),
    ),
)]
pub(super) async fn readyz(context: Context, _: Request) -> Result<&'static str, Problem> {
    let app = &context.app;
    let stopping = app.shutdown.is_requested().then(ServiceError::closed);
    problem(app, stopping.or_else(|| app.logs.unready())).map_or(Ok(OK), Err)
}

/// Check whether the log is open
///
/// During recovery the response is 503 with the progress: `segments_done` of `segments` are finished, and recovery has
/// reached the byte `position` in a segment of `store_bytes`. If the server requires authentication, a 503 has only the
/// error code, and callers who may read the log get the numbers from `/v1/log`.
#[utoipa::path(
    method(get, head),
    path = "/startupz",
    tag = "server",
    responses(
        (status = 200, description = "The log is open", body = String, content_type = "text/plain"),
        (status = 503, description = "The log is being recovered; the problem says how far that is"),
    ),
)]
pub(super) async fn startupz(context: Context, _: Request) -> Result<&'static str, Problem> {
    problem(&context.app, context.app.logs.default_log().err()).map_or(Ok(OK), Err)
}

fn problem(app: &App, rejection: Option<ServiceError>) -> Option<Problem> {
    let problem = Problem::not_ready(rejection?);
    Some(if app.has_brief_health { problem.brief() } else { problem })
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use axum::body::Body;
    use http_body_util::BodyExt;

    use super::*;
    use crate::log::{Log, LogConfig};
    use crate::server::addresses::Addresses;
    use crate::server::http::{HttpClientInfo, RouteParts, router};
    use crate::server::{ServerConfig, Shutdown, shutdown};
    use crate::service::LogRegistry;
    use crate::testing::standalone::LocalLogSet;

    async fn get(path: &str, shutdown: &Shutdown) -> (u16, String) {
        let config = ServerConfig::for_records_of(1000);
        let dir = tempfile::tempdir().expect("a directory");
        let log = Log::open(dir.path(), LogConfig::default()).expect("a log");
        let set = LocalLogSet::start(log, <_>::default(), None).expect("storage threads");
        let logs = LogRegistry::of(set.log());
        let parts = RouteParts {
            logs,
            config: &config,
            address: None,
            metrics: &Arc::default(),
            shutdown: shutdown.clone(),
        };
        let router = router(parts, Addresses::default(), true);
        let request = Request::get(path).body(Body::empty()).expect("a request");
        let response = router.respond(request, &HttpClientInfo::default()).await;
        let status = response.status().as_u16();
        let body = response.into_body().collect().await.expect("a body").to_bytes();
        (status, String::from_utf8(body.to_vec()).expect("text"))
    }

    #[tokio::test]
    async fn a_server_that_stops_is_alive_but_not_ready() {
        let (trigger, shutdown) = shutdown();
        assert_eq!(get("/readyz", &shutdown).await, (200, "ok".to_owned()));
        trigger.request();
        assert_eq!(get("/livez", &shutdown).await, (200, "ok".to_owned()));
        let (status, problem) = get("/readyz", &shutdown).await;
        assert_eq!(status, 503);
        assert!(problem.contains("\"code\":\"closed\""), "{problem}");
    }
}

//! All routes of the HTTP interface, and what surrounds them: the log of requests, CORS, and unusual paths.

use std::net::SocketAddr;
use std::sync::Arc;

use axum::extract::Request;
use axum::{Router, middleware};
use bytes::Bytes;
use utoipa::OpenApi;
use utoipa_axum::router::OpenApiRouter;

use super::app::App;
use super::body::BodyLimits;
use super::guarded_handler::GuardedHandler;
use super::origin::Origins;
use super::problem::Problem;
use super::request_error::RequestError;
use super::resource::Resource;
use super::{console, cors, health, metrics, openapi, original, path, request_log, v1};
use crate::server::addresses::Addresses;
use crate::server::admission::{Access, Action, Admission};
use crate::server::limits::response_budget::ResponseBudget;
use crate::server::limits::timestamps::TimestampLimit;
use crate::server::rejection_log::RejectionLog;
use crate::server::{ServerConfig, Shutdown};
use crate::service::LogRegistry;
use crate::telemetry::{Metrics, Protocol};

/// What the routes of a listener are made of.
#[derive(Debug)]
pub(in crate::server) struct Parts<'a> {
    pub(in crate::server) logs: Arc<LogRegistry>,
    pub(in crate::server) config: &'a ServerConfig,
    /// The address that the listener is bound to.
    pub(in crate::server) address: Option<SocketAddr>,
    pub(in crate::server) metrics: &'a Arc<Metrics>,
    pub(in crate::server) shutdown: Shutdown,
}

/// Creates all routes, for a server that clients reach at `addresses`. Those of the API come from a [`Resource`],
/// so each is in the OpenAPI document.
pub(in crate::server) fn router(
    parts: Parts<'_>,
    addresses: Addresses,
    has_console: bool,
) -> Router {
    let (routes, api) = v1::add_to(common()).split_for_parts();
    let routes = if has_console { console::add_to(routes) } else { routes };
    let logging =
        middleware::from_fn_with_state(Arc::clone(parts.metrics), request_log::respond_and_log);
    let app = App { addresses, has_console, openapi: openapi::document(&api), ..app(parts) };
    let cors_origins = app.origins.has_pages().then(|| Arc::new(app.origins.clone()));
    let routes = routes
        .fallback(GuardedHandler { handler: path::redirect_or_reject, access: Access::Known })
        .layer(logging)
        .with_state(Arc::new(app));
    let routes = match cors_origins {
        Some(origins) => routes.layer(middleware::from_fn_with_state(origins, cors::allow_pages)),
        None => routes,
    };
    path::with_unusual_paths(routes)
}

/// Creates the routes for probes alone. Their requests aren't counted. The configuration must not have a guard, since
/// probes have no credentials.
pub(in crate::server) fn probe_router(parts: Parts<'_>) -> Router {
    let (routes, _) = add_probes(OpenApiRouter::new()).split_for_parts();
    let app = App { has_brief_health: true, ..app(parts) };
    // This registry is never scraped.
    let uncounted: Arc<Metrics> = Arc::default();
    let logging = middleware::from_fn_with_state(uncounted, request_log::respond_and_log);
    let reject = |_, request: Request| {
        let path = request.uri().path().to_owned();
        std::future::ready(Problem::from(RequestError::NotForProbes { path }))
    };
    routes
        .fallback(GuardedHandler { handler: reject, access: Access::Open })
        .layer(logging)
        .with_state(Arc::new(app))
}

/// The state of the handlers, without addresses and document.
fn app(parts: Parts<'_>) -> App {
    let Parts { logs, config, address, metrics, shutdown } = parts;
    let admission = Admission::by(config.protection.guard.clone());
    App {
        logs,
        bodies: BodyLimits::new(config),
        has_brief_health: admission.is_guarded(),
        admission,
        origins: Origins::new(config, address),
        rejections: RejectionLog::new(Protocol::Http.as_str()),
        timestamps: TimestampLimit::new(config),
        response_budget: Arc::new(ResponseBudget::new(
            config.max_record_bytes,
            config.write_stall_timeout,
        )),
        shutdown,
        metrics: Arc::clone(metrics),
        addresses: Addresses::default(),
        has_console: false,
        openapi: Bytes::new(),
    }
}

/// The routes that belong to no version of the interface.
fn common() -> OpenApiRouter<Arc<App>> {
    let original = Resource::new()
        .with(original::__path_produce, original::produce, Access::Needs(Action::Produce))
        .with(original::__path_consume, original::consume, Access::Needs(Action::Consume));
    let routes =
        OpenApiRouter::with_openapi(openapi::Document::openapi()).routes(original.routes());
    add_probes(routes).routes(
        Resource::new().with(openapi::__path_openapi, openapi::openapi, Access::Known).routes(),
    )
}

/// Adds the routes of health checks and metrics.
fn add_probes(router: OpenApiRouter<Arc<App>>) -> OpenApiRouter<Arc<App>> {
    let livez = Resource::new().with(health::__path_livez, health::livez, Access::Open);
    let startupz = Resource::new().with(health::__path_startupz, health::startupz, Access::Open);
    let readyz = Resource::new().with(health::__path_readyz, health::readyz, Access::Open);
    let metrics = Resource::new().with(
        metrics::__path_metrics,
        metrics::metrics,
        Access::Needs(Action::Metrics),
    );
    router
        .routes(livez.routes())
        .routes(startupz.routes())
        .routes(readyz.routes())
        .routes(metrics.routes())
}

//! All routes of the HTTP interface.

use std::future::ready;
use std::net::SocketAddr;
use std::sync::Arc;

use axum::extract::Request;
use bytes::Bytes;
use utoipa::OpenApi;

use super::app::App;
use super::body::BodyLimits;
use super::origin::Origins;
use super::problem::Problem;
use super::request_error::RequestError;
use super::resource::{Handler, Operation, Resource, boxed};
use super::router::Router;
use super::{console, health, metrics, openapi, original, path, registry, v1};
use crate::registry::SchemaRegistry;
use crate::server::addresses::Addresses;
use crate::server::admission::RequiredAccess::{Known, Needs, Open};
use crate::server::admission::{Action, Admission, Need, RequiredAccess};
use crate::server::limits::filter_budget::FilterBudget;
use crate::server::limits::response_budget::ResponseBudget;
use crate::server::limits::timestamps::TimestampLimit;
use crate::server::rejection_log::RejectionLog;
use crate::server::{ServerConfig, Shutdown};
use crate::service::{LogRegistry, Schemas};
use crate::telemetry::{Metrics, Protocol};

/// The parts from which a listener's routes are built.
#[derive(Debug)]
pub(in crate::server) struct RouteParts<'a> {
    pub(in crate::server) logs: Arc<LogRegistry>,
    pub(in crate::server) config: &'a ServerConfig,
    /// The address that the listener is bound to.
    pub(in crate::server) address: Option<SocketAddr>,
    pub(in crate::server) metrics: &'a Arc<Metrics>,
    pub(in crate::server) shutdown: Shutdown,
}

/// Creates all routes, for a server that clients reach at `addresses`.
pub(in crate::server) fn router(
    parts: RouteParts<'_>,
    addresses: Addresses,
    has_console: bool,
) -> Router {
    let mut resources = Vec::from_iter(common().into_iter().chain(probes()).chain(v1::resources()));
    resources.extend(has_console.then(console::resources).unwrap_or_default());
    let metrics = parts.metrics;
    let app = app(parts);
    if app.logs.health_state.has_registry {
        resources.extend(registry::resources(&start_registry(&app)));
    }
    let mut api = openapi::Document::openapi();
    resources.iter().for_each(|resource| api.paths.merge(resource.documented.clone()));
    let document = serde_json::to_vec(&api).unwrap_or_default();
    let app = App { addresses, has_console, openapi: document.into(), ..app };
    assemble(app, &resources, (boxed(path::redirect_or_reject), Known), metrics)
}

/// Creates the schema registry, which follows its topic until the shutdown.
fn start_registry(app: &App) -> Arc<SchemaRegistry> {
    let registry = Arc::new(SchemaRegistry::new(Arc::clone(&app.schemas)));
    // The logs hold the metrics, so a strong reference would keep both alive.
    let watched = Arc::downgrade(&registry);
    app.metrics.watch_registry(move || Some(watched.upgrade()?.stats()));
    let following = Arc::clone(&registry).follow();
    let mut shutdown = app.shutdown.clone();
    tokio::spawn(async move {
        tokio::select! {
            () = shutdown.requested() => {}
            never = following => match never {},
        }
    });
    registry
}

/// Creates the routes for probes alone. Their requests aren't counted. The configuration must not have a guard, since
/// probes have no credentials.
pub(in crate::server) fn probe_router(parts: RouteParts<'_>) -> Router {
    let app = app(parts);
    let app = App { has_brief_health: true, origins: app.origins.for_any_host(), ..app };
    let reject = boxed(|_, request: Request| {
        ready(Problem::from(RequestError::NotForProbes { path: request.uri().path().to_owned() }))
    });
    // This registry is never scraped.
    assemble(app, &probes(), (reject, Open), &Metrics::default())
}

fn assemble(
    app: App,
    resources: &[Resource],
    fallback: (Handler, RequiredAccess),
    metrics: &Metrics,
) -> Router {
    let mut paths = matchit::Router::new();
    for resource in resources {
        paths.insert(resource.path, resource.operations(metrics)).expect("no two routes overlap");
    }
    Router {
        app: Arc::new(app),
        paths,
        fallback: Operation::new(("", "unknown"), fallback, metrics),
    }
}

/// The state of the handlers, without addresses and document.
fn app(parts: RouteParts<'_>) -> App {
    let RouteParts { logs, config, address, metrics, shutdown } = parts;
    let admission = Admission::by(config.protection.guard.clone());
    App {
        schemas: Arc::new(Schemas::new(Arc::clone(&logs))),
        logs,
        bodies: BodyLimits::new(config),
        has_brief_health: admission.is_guarded(),
        admission,
        origins: Origins::new(config, address),
        rejections: RejectionLog::new(Protocol::Http.as_str()),
        timestamps: TimestampLimit::new(config),
        response_budget: Arc::new(ResponseBudget::new(config)),
        filter_budget: FilterBudget::new(config),
        shutdown,
        metrics: Arc::clone(metrics),
        addresses: Addresses::default(),
        has_console: false,
        openapi: Bytes::new(),
    }
}

/// The routes that belong to no version of the interface.
fn common() -> [Resource; 2] {
    [
        Resource::at("/")
            .with(original::__path_produce, original::produce, Needs(Need::Append))
            .with(original::__path_consume, original::consume, Needs(Need::Read)),
        Resource::at("/openapi.json").with(openapi::__path_openapi, openapi::openapi, Known),
    ]
}

/// The routes of health checks and metrics.
fn probes() -> [Resource; 4] {
    let of_metrics = Needs(Need::InFile(Action::Metrics));
    [
        Resource::at("/livez").with(health::__path_livez, health::livez, Open),
        Resource::at("/startupz").with(health::__path_startupz, health::startupz, Open),
        Resource::at("/readyz").with(health::__path_readyz, health::readyz, Open),
        Resource::at("/metrics").with(metrics::__path_metrics, metrics::metrics, of_metrics),
    ]
}

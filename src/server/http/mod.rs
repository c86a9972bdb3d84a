//! The HTTP interface: its routes, and what every request has in common.
//!
//! - `routes`, `resource`, `app`, `context`: routing and shared state
//! - `router`, `origin`, `cors`, `path`, `response_memory`: what every request passes
//! - `query`, `accept`, `producer`, `body`, `coding`: parse a request
//! - `request_error`, `problem`, `document`: errors and JSON responses
//! - `v1`, `original`, `registry`, `health`, `metrics`, `welcome`, `console`: the handlers
//! - `openapi`, `schemas`: the OpenAPI document

mod accept;
mod app;
mod body;
mod coding;
mod console;
mod context;
mod cors;
mod document;
mod health;
mod metrics;
mod openapi;
mod origin;
mod original;
mod path;
mod problem;
mod producer;
mod query;
mod registry;
mod request_error;
mod resource;
mod response_memory;
mod router;
mod routes;
mod schemas;
mod v1;
mod welcome;

#[cfg(any(test, feature = "fuzzing"))]
#[path = "../../../fuzz/properties/http_headers.rs"]
pub(crate) mod fuzzing;

pub(super) use self::router::{HttpClientInfo, Router};
pub(super) use self::routes::{RouteParts, probe_router, router};

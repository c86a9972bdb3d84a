//! The HTTP interface: its routes, and what every request has in common.
//!
//! - `routes`, `resource`, `app`, `context`: routing and shared state
//! - `guarded_handler`, `origin`, `cors`, `request_log`, `path`: middleware
//! - `query`, `accept`, `producer`, `body`, `coding`, `inflate`: parse a request
//! - `request_error`, `problem`, `document`: errors and JSON responses
//! - `v1`, `original`, `health`, `metrics`, `welcome`, `console`: the handlers
//! - `openapi`, `schemas`: the OpenAPI document

mod accept;
mod app;
mod body;
mod coding;
mod console;
mod context;
mod cors;
mod document;
mod guarded_handler;
mod health;
mod inflate;
mod metrics;
mod openapi;
mod origin;
mod original;
mod path;
mod problem;
mod producer;
mod query;
mod request_error;
mod request_log;
mod resource;
mod routes;
mod schemas;
mod v1;
mod welcome;

pub(super) use self::routes::{Parts, probe_router, router};

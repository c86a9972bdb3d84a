//! The HTTP interface, as its clients use it: bytes over a socket to a server with a port of its own.
//!
//! Records
//! - `append`: `POST /v1/records`, batches in every form, all of each or nothing
//! - `read`: `GET /v1/records`, its bounds and forms
//! - `single_record`: `GET /v1/records/{offset}`, whole, in parts, or unchanged
//! - `follow`: long polls and event streams, and how they end
//! - `copies`: what one server returns, another accepts
//! - `about`: `/v1/log`, what the log says of itself, truncating it, and the addresses of its server
//! - `original` and `replay`: `/`, as the Go original serves it
//!
//! Requests and responses
//! - `content_types` and `content_codings`: what a body is taken for, and how it was packed
//! - `odd_paths`: doubled and trailing slashes
//! - `log_shippers`: what Fluent Bit, Vector and the like send
//! - `aborted_responses`: a response that can't be finished is never taken for whole
//! - `browser`, `cors` and `foreign_pages`: people, pages that are allowed, and pages that aren't
//! - `openapi` and `health`: `/openapi.json`, `/livez` and `/readyz`
//!
//! The server
//! - `process`: the program, started and stopped as an operator does
//! - `probes`: the port of `--health-addr`, which needs neither TLS nor credentials
//! - `startup`, `shutdown` and `notify`: recovery while it listens, a stop in order, and what systemd learns of both
//! - `limits`: what a client may cost
//! - `rejections`: what its log says of appends that it rejects, over gRPC, too
//! - `damage`: bytes that are not what was written
//! - `kill`: the server killed while clients append
//!
//! `client` and `support` are what these tests are made with.

mod aborted_responses;
mod about;
mod append;
mod browser;
mod client;
mod content_codings;
mod content_types;
mod copies;
mod cors;
mod damage;
mod follow;
mod foreign_pages;
mod gate;
mod health;
mod kill;
mod limits;
mod log_shippers;
mod notify;
mod odd_paths;
mod openapi;
mod original;
mod probes;
mod process;
mod read;
mod rejections;
mod replay;
mod shutdown;
mod single_record;
mod startup;
pub(crate) mod support;

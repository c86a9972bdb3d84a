//! A schema registry with Confluent's API. It is a reader of the topic `_schemas` that appends with an expected offset.
//!
//! - `routes` lists the API, and `service` runs a request: it reads the topic, calls a handler, and appends.
//! - The handlers are in `queries`, `registration`, `deletion` and `settings`. Each decides on one snapshot of the topic,
//!   without I/O, and returns its response together with the `records` to append.
//! - `request` and `call` are what a handler gets, with the rules for access. `error` has the API's errors.
//! - `identity` says when two schemas are the same, and `ids` gives a new one its id.
//! - `index_warnings` names the subjects whose nested Protobuf messages clients count differently.
//! - `schemas` validates schemas, and checks their compatibility.
//!
//! Invariants
//! - An id never means two stored schemas. A change is one batch, which is appended only if the topic still ends where
//!   its snapshot does, so any node can make one.
//! - "Not found" rests on a complete snapshot that has all acknowledged changes.

mod call;
mod deletion;
mod error;
mod identity;
mod ids;
mod index_warnings;
mod queries;
mod records;
mod registration;
mod request;
mod routes;
pub(crate) mod schemas;
mod service;
mod settings;

pub(crate) use self::error::ApiError;
pub(crate) use self::request::{Permissions, RegistryRequest};
pub(crate) use self::routes::{ROUTES, Route};
pub(crate) use self::service::SchemaRegistry;

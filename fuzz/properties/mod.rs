//! What the fuzzer checks: each function takes any bytes, and panics if a property doesn't hold.
//!
//! Most of it calls what is private to the library, so the library compiles these files as its module `fuzzing`, and
//! some of them as modules of its log or its server. It does so for tests and with the feature `fuzzing` only. The
//! targets `decoding`, `linking` and `schemas` compile their layers and their properties themselves, so that this
//! feature needs no crates for Protobuf. The targets for the parsers of the server and of backups need the
//! feature `program`, too.
//!
//! `cargo test` plays back all seeds and all cases that were ever found. For the functions that return whether their
//! input was accepted, it also tries some mutations of the seeds.

#[cfg(all(test, feature = "program"))]
mod decoding;
mod directory;
#[cfg(feature = "program")]
mod http2;
mod http_body;
mod json_lines;
#[cfg(any(feature = "program", feature = "fuzzing"))]
mod kafka;
#[cfg(any(feature = "program", feature = "fuzzing"))]
mod kafka_client;
#[cfg(all(test, feature = "program"))]
mod mutations;
mod offset_expression;
mod open_dir;
mod passwords;
#[cfg(feature = "program")]
mod pattern;
#[cfg(test)]
mod playback;
#[cfg(all(test, feature = "program"))]
mod schemas;
mod template;

#[cfg(feature = "directory")]
pub use crate::log::fuzzing::as_of::as_of;
#[cfg(any(feature = "program", feature = "fuzzing"))]
pub use crate::log::fuzzing::bucket::bucket;
pub use crate::log::fuzzing::catalog::catalog;
pub use crate::log::fuzzing::frame::frame;
pub use crate::log::fuzzing::journal::journal;
pub use crate::log::fuzzing::outcomes::outcomes;
pub use crate::log::fuzzing::pack::pack;
#[cfg(feature = "directory")]
pub use crate::log::fuzzing::restore::restore;
pub use crate::log::fuzzing::stored_batch::stored_batch;
#[cfg(feature = "program")]
pub use crate::server::fuzzing_grpc::{grpc_message, grpc_timeout};
#[cfg(feature = "program")]
pub use crate::server::fuzzing_http::{accept, origin, split};
pub use http_body::http_body;
#[cfg(feature = "program")]
pub use http2::http2;
pub use json_lines::json_lines;
#[cfg(any(feature = "program", feature = "fuzzing"))]
pub use kafka::kafka;
#[cfg(any(feature = "program", feature = "fuzzing"))]
pub use kafka_client::{kafka_properties, kafka_response};
pub use offset_expression::offset_expression;
pub use open_dir::{open_dir, repair_dir};
pub use passwords::{scram, users_file};
#[cfg(feature = "program")]
pub use pattern::pattern;
pub use template::template;

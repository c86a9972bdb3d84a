//! What the fuzzer checks: each function takes any bytes, and panics if a property doesn't hold.
//!
//! Most of it calls what is private to the library, so the library compiles these files as its module `fuzzing`, and
//! `frame.rs`, `catalog.rs`, `outcomes.rs`, `pack.rs` and `stored_batch.rs` as modules of its log.
//! It does so for tests and with the feature `fuzzing` only. The target `decoding` compiles its layer and its property
//! itself, so that this feature needs no crates for Protobuf.
//!
//! `cargo test` plays back all seeds and all cases that were ever found.

#[cfg(all(test, feature = "program"))]
mod decoding;
mod directory;
mod http_body;
mod json_lines;
#[cfg(any(feature = "program", feature = "fuzzing"))]
mod kafka;
#[cfg(any(feature = "program", feature = "fuzzing"))]
mod kafka_client;
mod offset_expression;
mod open_dir;
mod passwords;
#[cfg(test)]
mod playback;
mod template;

pub use crate::log::fuzzing::frame;
#[cfg(any(feature = "program", feature = "fuzzing"))]
pub use crate::log::fuzzing_bucket::bucket;
pub use crate::log::fuzzing_catalog::catalog;
pub use crate::log::fuzzing_outcomes::outcomes;
pub use crate::log::fuzzing_pack::pack;
pub use crate::log::fuzzing_stored_batch::stored_batch;
pub use http_body::http_body;
pub use json_lines::json_lines;
#[cfg(any(feature = "program", feature = "fuzzing"))]
pub use kafka::kafka;
#[cfg(any(feature = "program", feature = "fuzzing"))]
pub use kafka_client::{kafka_properties, kafka_response};
pub use offset_expression::offset_expression;
pub use open_dir::{open_dir, repair_dir};
pub use passwords::{scram, users_file};
pub use template::template;

//! The bytes of Kafka's protocol, up to the last versions before its "flexible" encoding.
//!
//! Invariant: no count or length is trusted. Each is checked against the bytes that remain, and against a limit.

pub(crate) mod api_key;
pub(crate) mod batch;
mod compression;
pub(crate) mod error_code;
pub(crate) mod fetched;
pub(crate) mod reader;
pub(crate) mod request;
pub(crate) mod writer;

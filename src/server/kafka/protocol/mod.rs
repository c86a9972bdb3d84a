//! The bytes of Kafka's protocol. Only the reader and the writer know whether a message has the classic encoding or the
//! flexible one, with its compact lengths and tagged fields.
//!
//! Invariant: no count or length is trusted. Each is checked against the bytes that remain, and against a limit.

pub(crate) mod api_key;
pub(crate) mod batch;
mod compression;
mod decode;
pub(crate) mod error_code;
pub(crate) mod fetched;
pub(crate) mod reader;
pub(crate) mod request;
mod unsupported;
pub(crate) mod writer;

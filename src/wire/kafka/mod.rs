//! Encodes and decodes Kafka's protocol. A message has either the classic encoding or the flexible one, which has
//! compact lengths and tagged fields. The reader and the writer hide that difference from all other code.
//!
//! Invariant: no count or length is trusted. Each is checked against the bytes that remain, and against a limit.

pub(crate) mod acls;
pub(crate) mod api_key;
pub(crate) mod batch;
mod batch_header;
pub(crate) mod compression;
pub(crate) mod compressor;
pub(crate) mod consumed;
mod decode;
pub(crate) mod error_code;
pub(crate) mod fetched;
mod framing;
pub(crate) mod oversized;
pub(crate) mod pattern;
pub(crate) mod queries;
pub(crate) mod reader;
pub(crate) mod request;
mod spare_buffers;
pub(crate) mod transactions;
pub(crate) mod unsupported;
pub(crate) mod users;
pub(crate) mod writer;

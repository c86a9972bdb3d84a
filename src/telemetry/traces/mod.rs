//! Traces: the spans of requests, the context that connects them with those of other programs, and their export.

mod context;
mod export;
mod span;

pub use context::{TraceContext, continue_from, pass_on};
pub use export::Traces;
pub(crate) use export::{HttpExport, retry_policy};
pub use span::{SPANS, note_answer, request_span};

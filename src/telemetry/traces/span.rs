//! The spans of requests.
//!
//! Spans come from the crate `tracing`. They all have the target [`SPANS`], so that a subscriber can tell them from log
//! messages. Unless a subscriber wants that target, a span costs no more than loading an atomic.

use tracing::{Span, field};

use crate::telemetry::Protocol;

/// The target of all spans. The layer `log` uses it for its own spans, too.
pub const SPANS: &str = "proglog::spans";

/// Creates the span of a request that was received. `method` is its name in the metrics.
#[must_use]
pub fn request_span(protocol: Protocol, method: &str) -> Span {
    tracing::info_span!(
        target: SPANS,
        "request",
        otel.name = method,
        otel.kind = "server",
        network.protocol.name = protocol.as_str(),
        code = field::Empty,
        otel.status_code = field::Empty,
    )
}

/// Records the outcome of a request in its span.
pub fn note_answer(span: &Span, code: &str, is_failure: bool) {
    span.record("code", code);
    if is_failure {
        span.record("otel.status_code", "ERROR");
    }
}

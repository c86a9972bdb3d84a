//! The spans of an append in a trace: how long it waited in the queue, and which commit wrote it.

use tracing::Span;

use crate::telemetry::SPANS;

/// The span `queue_wait` of one append. Empty, and nearly free, unless spans are recorded.
#[derive(Debug)]
pub(crate) struct AppendSpan(Option<Box<Spans>>);

#[derive(Debug)]
struct Spans {
    request: Span,
    /// Held only to be dropped when the wait is over, which ends the span.
    _queue_wait: Span,
}

impl AppendSpan {
    /// Begins the wait, within the span of the current request.
    pub(crate) fn begin() -> AppendSpan {
        let queue_wait = tracing::info_span!(target: SPANS, "queue_wait");
        if queue_wait.is_disabled() {
            return AppendSpan(None);
        }
        AppendSpan(Some(Box::new(Spans { request: Span::current(), _queue_wait: queue_wait })))
    }

    /// Ends the wait of a whole group, and begins the span of its commit. That span is a child of the first request,
    /// and linked to the others.
    pub(crate) fn commit<'a>(group: impl Iterator<Item = &'a mut AppendSpan>) -> Span {
        let mut commit = Span::none();
        for Spans { request, .. } in group.filter_map(|span| span.0.take()).map(|spans| *spans) {
            if commit.is_disabled() {
                commit = tracing::info_span!(target: SPANS, parent: &request, "commit");
            } else {
                commit.follows_from(&request);
            }
        }
        commit
    }
}

//! W3C trace context: the headers `traceparent` and `tracestate` of incoming and outgoing requests, and the same two
//! values in messages that have no headers.

use axum::http::header::{HeaderMap, HeaderName, HeaderValue};
use opentelemetry::propagation::TextMapPropagator;
use opentelemetry::trace::TraceContextExt;
use opentelemetry_http::{HeaderExtractor, HeaderInjector};
use opentelemetry_sdk::propagation::TraceContextPropagator;
use tracing::Span;
use tracing_opentelemetry::OpenTelemetrySpanExt;

/// Makes a span part of the caller's trace, if the headers name one. The span must not have been entered yet.
pub fn continue_from(span: &Span, headers: &HeaderMap) {
    if span.is_disabled() {
        return;
    }
    let context = TraceContextPropagator::new().extract(&HeaderExtractor(headers));
    if context.span().span_context().is_valid() {
        // This fails if no spans are exported, and then it doesn't matter.
        let _ = span.set_parent(context);
    }
}

/// Injects the current trace context into the headers of a call, if there is one.
pub fn pass_on(headers: &mut HeaderMap) {
    let span = Span::current();
    if !span.is_disabled() {
        TraceContextPropagator::new().inject_context(&span.context(), &mut HeaderInjector(headers));
    }
}

/// A trace context for messages between nodes. Both fields are empty without a trace.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TraceContext {
    /// The trace and the span.
    pub traceparent: String,
    /// Vendor-specific trace data.
    pub tracestate: String,
}

impl TraceContext {
    /// Names a span as a parent for spans on another node.
    #[must_use]
    pub fn of(span: &Span) -> TraceContext {
        let mut headers = HeaderMap::new();
        span.in_scope(|| pass_on(&mut headers));
        let text = |name| {
            let value = headers.get(name).and_then(|value: &HeaderValue| value.to_str().ok());
            value.unwrap_or_default().to_owned()
        };
        TraceContext { traceparent: text("traceparent"), tracestate: text("tracestate") }
    }

    /// Makes a span part of this trace, if there is one. The span must not have been entered yet.
    pub fn continue_in(&self, span: &Span) {
        let texts = [("traceparent", &self.traceparent), ("tracestate", &self.tracestate)];
        let header = |(name, text): (&'static str, &String)| {
            Some((HeaderName::from_static(name), HeaderValue::from_str(text).ok()?))
        };
        let headers = texts.into_iter().filter(|(_, text)| !text.is_empty()).filter_map(header);
        continue_from(span, &headers.collect());
    }
}

#[cfg(test)]
mod tests {
    use opentelemetry::trace::TracerProvider;
    use opentelemetry_sdk::trace::SdkTracerProvider;
    use tracing::subscriber::with_default;
    use tracing_subscriber::layer::SubscriberExt;

    use super::*;

    const TRACE: &str = "0af7651916cd43dd8448eb211c80319c";

    /// Returns the headers of a call within a span that continues this trace.
    fn passed_on(traceparent: &'static str) -> HeaderMap {
        let tracer = SdkTracerProvider::builder().build().tracer("test");
        let layer = tracing_opentelemetry::layer().with_tracer(tracer);
        with_default(tracing_subscriber::registry().with(layer), || {
            let span = tracing::info_span!(target: crate::telemetry::SPANS, "request");
            let mut headers = HeaderMap::new();
            headers.insert("traceparent", HeaderValue::from_static(traceparent));
            continue_from(&span, &headers);
            let mut sent = HeaderMap::new();
            span.in_scope(|| pass_on(&mut sent));
            sent
        })
    }

    #[test]
    fn a_trace_continues_under_a_span_of_its_own() {
        let sent = passed_on("00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01");
        let sent = sent["traceparent"].to_str().expect("text");
        assert!(sent.starts_with(&format!("00-{TRACE}-")) && sent.ends_with("-01"), "{sent}");
        assert!(!sent.contains("b7ad6b7169203331"), "{sent}");
    }

    #[test]
    fn a_trace_continues_in_a_message_without_headers() {
        let tracer = SdkTracerProvider::builder().build().tracer("test");
        let layer = tracing_opentelemetry::layer().with_tracer(tracer);
        with_default(tracing_subscriber::registry().with(layer), || {
            let span = || tracing::info_span!(target: crate::telemetry::SPANS, "request");
            let here = span();
            let there = span();
            let sent = TraceContext::of(&here);
            let trace = sent.traceparent.split('-').nth(1).expect("a trace").to_owned();
            sent.continue_in(&there);
            let received = TraceContext::of(&there);
            assert!(received.traceparent.contains(&trace), "{sent:?}, {received:?}");
            assert_ne!(received, sent);
        });
        assert_eq!(TraceContext::of(&Span::none()), TraceContext::default());
    }

    #[test]
    fn a_broken_trace_context_is_ignored() {
        for broken in ["", "00-x-y-z", "00-00000000000000000000000000000000-b7ad6b7169203331-01"] {
            let sent = passed_on(broken);
            let sent = sent["traceparent"].to_str().expect("text");
            assert!(sent.len() == 55 && !sent.contains(TRACE), "{broken}: {sent}");
        }
    }

    #[test]
    fn without_a_subscriber_nothing_is_sent() {
        let mut sent = HeaderMap::new();
        tracing::info_span!(target: crate::telemetry::SPANS, "request")
            .in_scope(|| pass_on(&mut sent));
        assert!(sent.is_empty());
    }
}

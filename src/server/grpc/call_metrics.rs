//! Counts calls by their status, which is known only when the trailers are sent.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};

use axum::body::{Body, Bytes, HttpBody};
use axum::response::Response;
use hyper::Request;
use hyper::body::{Frame, SizeHint};
use hyper::header::{HeaderMap, HeaderName};
use tonic::Code;
use tracing::Span;

use super::access::METHODS;
use crate::telemetry::{
    MethodMetrics, Metrics, Protocol, continue_from, note_answer, request_span,
};

pub(super) const STATUS: HeaderName = HeaderName::from_static("grpc-status");

/// The metrics of each method.
#[derive(Debug)]
pub(super) struct CallMetrics {
    /// The metrics of each method, in the order of [`METHODS`]. The last one is for unknown methods.
    methods: Vec<Arc<MethodMetrics>>,
}

impl CallMetrics {
    pub(super) fn by(metrics: &Metrics) -> CallMetrics {
        let names = METHODS.iter().map(|(path, _)| path.trim_start_matches('/')).chain([UNKNOWN]);
        let of = |name| Arc::new(metrics.requests.of(Protocol::Grpc, name, name_of(Code::Ok)));
        CallMetrics { methods: names.map(of).collect() }
    }

    /// Starts to measure a call.
    pub(super) fn begin<B>(&self, request: &Request<B>) -> MeteredCall {
        let metrics = Arc::clone(&self.methods[index_of(request.uri().path())]);
        let span = request_span(Protocol::Grpc, metrics.method());
        continue_from(&span, request.headers());
        MeteredCall { started: Instant::now(), metrics, code: None, span }
    }
}

/// A call that is counted when this is dropped: as cancelled, if the client never got a status.
#[derive(Debug)]
pub(super) struct MeteredCall {
    started: Instant,
    metrics: Arc<MethodMetrics>,
    code: Option<Code>,
    /// Covers the call until it is counted.
    span: Span,
}

impl MeteredCall {
    pub(super) fn span(&self) -> Span {
        self.span.clone()
    }

    pub(super) fn age(&self) -> Duration {
        self.started.elapsed()
    }

    /// Notes that the response begins. Its body then carries the call to the end.
    pub(super) fn track_response(mut self, response: Response) -> Response<MeteredBody> {
        self.metrics.took(self.age());
        self.note(response.headers());
        response.map(|body| MeteredBody { body, call: self })
    }

    fn note(&mut self, headers: &HeaderMap) {
        if let Some(code) = headers.get(STATUS) {
            self.code = Some(Code::from_bytes(code.as_bytes()));
        }
    }
}

impl Drop for MeteredCall {
    fn drop(&mut self) {
        let code = self.code.unwrap_or(Code::Cancelled);
        let is_failure =
            matches!(code, Code::Internal | Code::Unknown | Code::Unavailable | Code::DataLoss);
        let code = name_of(code);
        note_answer(&self.span, code, is_failure);
        self.metrics.answered(code);
    }
}

/// A body that notes the status in its trailers.
#[derive(Debug)]
pub(in crate::server) struct MeteredBody {
    body: Body,
    call: MeteredCall,
}

impl HttpBody for MeteredBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let span = self.call.span.clone();
        let _within = span.enter();
        let frame = ready!(Pin::new(&mut self.body).poll_frame(context));
        if let Some(trailers) = frame.as_ref().and_then(|frame| frame.as_ref().ok()?.trailers_ref())
        {
            self.call.note(trailers);
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

/// The label of all unknown methods, which bounds the cardinality.
const UNKNOWN: &str = "unknown";

/// The index of a method in [`CallMetrics`].
fn index_of(path: &str) -> usize {
    METHODS.iter().position(|(known, _)| *known == path).unwrap_or(METHODS.len())
}

const fn name_of(code: Code) -> &'static str {
    match code {
        Code::Ok => "OK",
        Code::Cancelled => "CANCELLED",
        Code::Unknown => "UNKNOWN",
        Code::InvalidArgument => "INVALID_ARGUMENT",
        Code::DeadlineExceeded => "DEADLINE_EXCEEDED",
        Code::NotFound => "NOT_FOUND",
        Code::AlreadyExists => "ALREADY_EXISTS",
        Code::PermissionDenied => "PERMISSION_DENIED",
        Code::ResourceExhausted => "RESOURCE_EXHAUSTED",
        Code::FailedPrecondition => "FAILED_PRECONDITION",
        Code::Aborted => "ABORTED",
        Code::OutOfRange => "OUT_OF_RANGE",
        Code::Unimplemented => "UNIMPLEMENTED",
        Code::Internal => "INTERNAL",
        Code::Unavailable => "UNAVAILABLE",
        Code::DataLoss => "DATA_LOSS",
        Code::Unauthenticated => "UNAUTHENTICATED",
    }
}

#[cfg(test)]
mod tests {
    use prost::Message;
    use prost_types::FileDescriptorSet;

    use super::*;

    #[test]
    fn every_method_is_known() {
        let counting = CallMetrics::by(&Metrics::new());
        for descriptors in
            [crate::wire::v1::FILE_DESCRIPTOR_SET, tonic_health::pb::FILE_DESCRIPTOR_SET]
        {
            let files = FileDescriptorSet::decode(descriptors).expect("descriptors").file;
            for file in &files {
                for service in &file.service {
                    for method in &service.method {
                        let path =
                            format!("/{}.{}/{}", file.package(), service.name(), method.name());
                        assert_eq!(counting.methods[index_of(&path)].method(), &path[1..]);
                    }
                }
            }
        }
        let invented = index_of("/log.v1.Log/Invented");
        assert_eq!(counting.methods[invented].method(), UNKNOWN);
    }
}

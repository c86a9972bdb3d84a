//! Handles calls: authorizes, dispatches, counts and logs them, and turns a panic into a status.
//!
//! For speed, all that is one boxed future, and the methods of the log are found without a router. A stack of tower
//! layers would copy the service and box a future in every layer, for each call.

use std::sync::Arc;

use axum::Router;
use axum::body::{Body, Bytes, HttpBody};
use axum::response::{IntoResponse, Response};
use hyper::Request;
use hyper::StatusCode;
use hyper::header::{CONTENT_TYPE, HeaderMap, HeaderName, HeaderValue};
use tonic::{Code, Status};
use tower::Service;
use tracing::{Instrument, Level};

use super::access;
use super::call_metrics::{CallMetrics, MeteredBody};
use super::deadline::Deadline;
use super::early_response::respond_early;
use super::log_service::{LogService, ResponseSummary};
use super::messages::MessageLimits;
use super::rejections::AppendCall;
use super::status::status;
use crate::server::admission::{Access, Action, Admission, Caller, Denial, subject_of};
use crate::server::limits::response_budget::ReservationSlot;
use crate::server::panics::catch_panic;
use crate::server::rejection_log::{ClientAddress, RejectionLog};
use crate::service::LogRegistry;
use crate::wire::LOG_NAME;
use crate::wire::extended::log_server::LogServer;
use crate::wire::extended::logs_server::LogsServer;

const ENCODING: HeaderName = HeaderName::from_static("grpc-encoding");
const ACCEPT_ENCODING: HeaderName = HeaderName::from_static("grpc-accept-encoding");
const STATUS: HeaderName = HeaderName::from_static("grpc-status");
const DETAILS: HeaderName = HeaderName::from_static("grpc-status-details-bin");

/// The starts of the paths of the logs' methods.
const LOG: &str = "/log.v1.Log/";
const LOGS: &str = "/log.v1.Logs/";

/// All services, and what they share.
#[derive(Debug)]
pub(in crate::server) struct Calls {
    pub(super) logs: Arc<LogRegistry>,
    pub(super) methods: LogServer<LogService>,
    pub(super) named_methods: LogsServer<LogService>,
    /// All other services.
    pub(super) others: Router,
    pub(super) admission: Admission,
    pub(super) limits: Arc<MessageLimits>,
    pub(super) metrics: CallMetrics,
    pub(super) rejections: Arc<RejectionLog>,
}

impl Calls {
    /// Responds to a call, even if it panics. The log line is written when the response begins, since a stream may
    /// never end.
    pub(in crate::server) async fn respond<B>(
        &self,
        request: Request<B>,
        client: Option<ClientAddress>,
    ) -> Response<MeteredBody>
    where
        B: HttpBody<Data = Bytes, Error: Into<axum::BoxError> + Send> + Send + Unpin + 'static,
    {
        let call = self.metrics.begin(&request);
        let span = call.span();
        let append = AppendCall::of(request.uri().path());
        let response = async {
            let path = tracing::enabled!(Level::INFO).then(|| request.uri().path().to_owned());
            // Boxed, because hyper copies the future of a call several times, and this is the largest part of it.
            let outcome = catch_panic(Box::pin(self.respond_by_deadline(request))).await;
            let mut response = outcome.unwrap_or_else(|| {
                let message = "internal error in the server; please report it";
                Status::internal(message).into_http()
            });
            correct_size_code(response.headers_mut());
            let code = response.headers().get(STATUS);
            let summary = response.extensions().get::<ResponseSummary>();
            tracing::info!(
                method = path,
                code = ?code.map_or(Code::Ok, |code| Code::from_bytes(code.as_bytes())),
                subject = subject_of(&response),
                offset = summary.and_then(|summary| summary.offset),
                bytes = summary.map(|summary| summary.bytes),
                duration_us = u64::try_from(call.age().as_micros()).unwrap_or(u64::MAX),
                "call"
            );
            match append {
                Some(append) => append.log_rejection(response, client, &self.rejections),
                None => response,
            }
        };
        let response = response.instrument(span).await;
        call.track_response(response)
    }

    async fn respond_by_deadline<B>(&self, request: Request<B>) -> Response
    where
        B: HttpBody<Data = Bytes, Error: Into<axum::BoxError> + Send> + Send + Unpin + 'static,
    {
        match Deadline::of(request.headers()) {
            Ok(deadline) => deadline.bound(self.respond_or_reject(request)).await,
            Err(status) => respond_early(request, status.into_http()).await,
        }
    }

    async fn respond_or_reject<B>(&self, mut request: Request<B>) -> Response
    where
        B: HttpBody<Data = Bytes, Error: Into<axum::BoxError> + Send> + Send + Unpin + 'static,
    {
        if !is_grpc(request.headers()) {
            return respond_early(request, StatusCode::UNSUPPORTED_MEDIA_TYPE.into_response())
                .await;
        }
        match_compression(request.headers_mut());
        let access = access::access(request.uri().path());
        // Only callers with valid credentials learn which methods don't exist.
        let caller = match self.admit(access.unwrap_or(Access::Known), &request) {
            Ok(caller) => caller,
            Err(status) => return respond_early(request, status.into_http()).await,
        };
        let Some(access) = access else {
            let status =
                Status::unimplemented("there is no such method; reflection lists all methods");
            return respond_early(request, status.into_http()).await;
        };
        if access.uses_log()
            && let Err(starting) = self.logs.default_log()
        {
            return respond_early(request, status(&starting).into_http()).await;
        }
        let (mut request, _memory) = self.limits.apply(request, access, caller.lease());
        let slot = (access == Access::Needs(Action::Consume)).then(ReservationSlot::default);
        if let Some(slot) = &slot {
            request.extensions_mut().insert(slot.clone());
        }
        if !caller.is_plain() {
            request.extensions_mut().insert(caller.clone());
        }
        let response = self.dispatch(request).await;
        let response = match slot {
            Some(slot) => response.map(|body| slot.attach_to(body)),
            None => response,
        };
        caller.guard_response(response, access::trailers)
    }

    fn admit<B>(&self, access: Access, request: &Request<B>) -> Result<Caller, Status> {
        // The permission to change the cluster is that on the default log, whatever the call names.
        let is_for_records = matches!(access, Access::Needs(Action::Produce | Action::Consume));
        let name = request.headers().get(LOG_NAME).filter(|_| is_for_records);
        let name = name.map(|name| String::from_utf8_lossy(name.as_bytes()));
        self.admission.admit(access, name.as_deref(), request).map_err(|denial| match denial {
            Denial::Refused(refusal) => access::status(&refusal),
            Denial::BadName(error) => status(&error),
        })
    }

    async fn dispatch<B>(&self, request: Request<B>) -> Response
    where
        B: HttpBody<Data = Bytes, Error: Into<axum::BoxError> + Send> + Send + 'static,
    {
        // No service returns an error.
        if request.uri().path().starts_with(LOG) {
            let Ok(response) = self.methods.clone().call(request).await;
            response.map(Body::new)
        } else if request.uri().path().starts_with(LOGS) {
            let Ok(response) = self.named_methods.clone().call(request).await;
            response.map(Body::new)
        } else {
            let Ok(response) = self.others.clone().call(request).await;
            response
        }
    }
}

/// Whether a request is a gRPC call. Requiring the content type prevents cross-site requests: browsers send a CORS
/// preflight for it, which fails.
fn is_grpc(headers: &HeaderMap) -> bool {
    let of_type = headers.get(CONTENT_TYPE).map_or(&b""[..], HeaderValue::as_bytes);
    let rest = of_type.strip_prefix(b"application/grpc");
    rest.is_some_and(|rest| matches!(rest.first(), None | Some(b'+' | b';')))
}

/// Compresses a response only if the request was compressed, and the client accepts the same encoding. Most clients
/// declare by default that they accept compression, but few want to spend time on it.
fn match_compression(headers: &mut HeaderMap) {
    let accepted = headers.get_all(ACCEPT_ENCODING).iter().filter_map(|names| names.to_str().ok());
    let mut accepted = accepted.flat_map(|names| names.split(',')).map(str::trim);
    let encoding = headers.get(ENCODING).filter(|encoding| *encoding != "identity");
    let encoding = encoding.filter(|encoding| accepted.any(|name| **encoding == name)).cloned();
    match encoding {
        Some(encoding) => {
            headers.insert(ACCEPT_ENCODING, encoding);
        }
        None => {
            headers.remove(ACCEPT_ENCODING);
        }
    }
}

/// Changes the code that tonic gives to a message over the limit to RESOURCE_EXHAUSTED, as in other implementations of
/// gRPC. OUT_OF_RANGE is what the log says about offsets.
fn correct_size_code(headers: &mut HeaderMap) {
    let is_out_of_range = headers.get(STATUS).is_some_and(|code| code == "11");
    if is_out_of_range && !headers.contains_key(DETAILS) {
        headers.insert(STATUS, HeaderValue::from_static("8"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn responses_are_compressed_if_the_request_is_and_the_client_accepts_it() {
        for (encoding, accepted, expected) in [
            (Some("gzip"), Some("identity, deflate,gzip"), Some("gzip")),
            (Some("gzip"), Some("identity"), None),
            (Some("gzip"), None, None),
            (Some("identity"), Some("identity,gzip"), None),
            (None, Some("gzip"), None),
        ] {
            let mut headers = HeaderMap::new();
            headers.extend(encoding.map(|name| (ENCODING, HeaderValue::from_static(name))));
            headers.extend(accepted.map(|name| (ACCEPT_ENCODING, HeaderValue::from_static(name))));
            match_compression(&mut headers);
            let outcome = headers.get(ACCEPT_ENCODING).map(|name| name.to_str().expect("text"));
            assert_eq!(outcome, expected, "{encoding:?}, {accepted:?}");
        }
    }
}

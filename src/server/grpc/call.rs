//! Handles calls: authorizes, dispatches, counts and logs them, and turns a panic into a status.
//!
//! All that comes before a method is plain code, so a call is moved into a future only once, by tonic. A stack of tower
//! layers would copy the service and box a future in every layer, for each call.

use std::convert::Infallible;
use std::future::pending;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use axum::Router;
use axum::body::{Body, Bytes, HttpBody};
use axum::response::Response;
use futures_util::future::{BoxFuture, ready};
use futures_util::{FutureExt, TryFutureExt};
use http_body_util::BodyExt;
use hyper::body::Frame;
use hyper::header::{CONTENT_TYPE, HeaderMap, HeaderName, HeaderValue};
use hyper::{Request, StatusCode};
use tokio::time::{Sleep, sleep, timeout};
use tonic::codec::CompressionEncoding::Gzip;
use tonic::{Code, Status};
use tower::Service;
use tracing::{Instrument, Level};

use super::access;
use super::call_metrics::{CallMetrics, MeteredBody, STATUS};
use super::log_service::{LogService, ResponseSummary};
use super::long_calls::LongCalls;
use super::messages::{MessageLimits, MessageMemory};
use super::rejections::AppendCall;
use super::response_memory::ResponseMemory;
use super::status::{of_denial, status, too_many_logins, with_code};
use crate::error::StableCode;
use crate::security::tls::CertificateSubject;
use crate::server::admission::{Admission, Denial, Need, Remote, RequiredAccess};
use crate::server::caller::{Caller, subject_of};
use crate::server::limits::response_budget::{OverflowLimit, ResponseBudget};
use crate::server::rejection_log::{ClientAddress, RejectionLog};
use crate::service::LogRegistry;
use crate::telemetry::Protocol;
use crate::wire::LOG_NAME;
use crate::wire::v1::log_server::LogServer;
use crate::wire::v1::logs_server::LogsServer;

const ENCODING: HeaderName = HeaderName::from_static("grpc-encoding");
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
    pub(super) response_budget: Arc<ResponseBudget>,
    pub(super) metrics: CallMetrics,
    pub(super) rejections: Arc<RejectionLog>,
}

/// The client of a connection: its address, certificate and limits.
#[derive(Clone, Debug)]
pub(in crate::server) struct GrpcClientInfo {
    pub(in crate::server) address: Option<ClientAddress>,
    pub(in crate::server) certificate: Option<CertificateSubject>,
    pub(in crate::server) long_calls: LongCalls,
    pub(in crate::server) overflow_limit: OverflowLimit,
}

/// The response of a service, none of which returns an error.
type Responding = BoxFuture<'static, Result<Response<tonic::body::Body>, Infallible>>;

/// The resources that a call holds until its response begins. A rejected call has none.
#[derive(Default)]
struct Admitted {
    deadline: Deadline,
    /// The caller, only if the call has credentials.
    caller: Option<Box<Caller>>,
    response_memory: Option<ResponseMemory>,
    _memory: Option<Arc<MessageMemory>>,
}

impl Calls {
    /// Responds to a call, even if it panics. No shared state is left half-changed then: the log is changed on other
    /// threads. The log line is written when the response begins, since a stream may never end.
    pub(in crate::server) fn respond<B>(
        &self,
        request: Request<B>,
        client: &GrpcClientInfo,
    ) -> impl Future<Output = Response<MeteredBody>> + Send + use<B>
    where
        B: HttpBody<Data = Bytes, Error: Into<axum::BoxError> + Send> + Send + Unpin + 'static,
    {
        let call = self.metrics.begin(&request);
        let address = client.address;
        let append = AppendCall::of(request.uri().path())
            .map(|append| (append, Arc::clone(&self.rejections)));
        let path = tracing::enabled!(Level::INFO).then(|| request.uri().path().to_owned());

        let (responding, mut admitted) =
            catch_unwind(AssertUnwindSafe(|| self.begin(request, client)))
                .unwrap_or_else(|_| (ready(Ok(panicked())).boxed(), Admitted::default()));
        let mut responding = AssertUnwindSafe(responding).catch_unwind().instrument(call.span());

        async move {
            let outcome = tokio::select! {
                biased;
                outcome = &mut responding => Ok(outcome),
                status = admitted.deadline.exceeded() => Err(status),
            };
            let mut response = match outcome {
                Ok(Ok(Ok(response))) => admitted.guard(response.map(Body::new), call.age()),
                Ok(Err(_)) => panicked(),
                Err(exceeded) => exceeded.into_http(),
            };
            correct_size_code(response.headers_mut());

            let code = || response.headers().get(STATUS);
            let summary = response.extensions().get::<ResponseSummary>();
            tracing::info!(
                method = path,
                code = ?code().map_or(Code::Ok, |code| Code::from_bytes(code.as_bytes())),
                subject = subject_of(&response),
                offset = summary.and_then(|summary| summary.offset),
                bytes = summary.map(|summary| summary.bytes),
                duration_us = u64::try_from(call.age().as_micros()).unwrap_or(u64::MAX),
                "call"
            );

            if let Some((append, rejections)) = append {
                response = append.log_rejection(response, address, &rejections);
            }
            call.track_response(response)
        }
    }

    fn begin<B>(&self, request: Request<B>, client: &GrpcClientInfo) -> (Responding, Admitted)
    where
        B: HttpBody<Data = Bytes, Error: Into<axum::BoxError> + Send> + Send + Unpin + 'static,
    {
        let (deadline, access, caller) = match self.admit(&request, client) {
            Ok(admitted) => admitted,
            Err(response) => {
                return (respond_early(request, *response).map(Ok).boxed(), Admitted::default());
            }
        };

        let compresses = wants_compression(request.headers());
        let (mut request, memory) = self.limits.apply(request, access, caller.lease());
        // Extensions take allocations. A unary append needs neither of these, since its response has a few bytes.
        let path = request.uri().path();
        let response_memory = (AppendCall::of(path) != Some(AppendCall::Unary))
            .then(|| ResponseMemory::new(&self.response_budget, &client.overflow_limit, path));
        if let Some(response_memory) = &response_memory {
            request.extensions_mut().insert(response_memory.clone());
            request.extensions_mut().insert(client.long_calls.clone());
        }
        if access == RequiredAccess::PerLog
            && let Some(address) = client.address
        {
            request.extensions_mut().insert(address);
        }
        if !caller.is_plain() {
            request.extensions_mut().insert(caller.clone());
        }

        let responding = if request.uri().path().starts_with(LOG) {
            let mut methods = self.methods.clone();
            if compresses {
                methods = methods.send_compressed(Gzip);
            }
            methods.call(request)
        } else if request.uri().path().starts_with(LOGS) {
            let mut methods = self.named_methods.clone();
            if compresses {
                methods = methods.send_compressed(Gzip);
            }
            methods.call(request)
        } else {
            let responding = self.others.clone().call(request);
            responding.map_ok(|response| response.map(tonic::body::Body::new)).boxed()
        };

        let caller = caller.identity.is_some().then(|| Box::new(caller));
        (responding, Admitted { deadline, caller, response_memory, _memory: Some(memory) })
    }

    /// The error is the response.
    fn admit<B>(
        &self,
        request: &Request<B>,
        client: &GrpcClientInfo,
    ) -> Result<(Deadline, RequiredAccess, Caller), Box<Response<tonic::body::Body>>> {
        let headers = request.headers();
        let reject = |status: Status| Box::new(status.into_http());
        let deadline = Deadline::of(headers).map_err(reject)?;
        if !is_grpc(headers) {
            let mut response = Box::<Response<_>>::default();
            *response.status_mut() = StatusCode::UNSUPPORTED_MEDIA_TYPE;
            return Err(response);
        }

        let access = access::access(request.uri().path());
        // The permission to change the cluster is that on the default log, whatever the call names.
        let is_for_records = matches!(
            access,
            Some(RequiredAccess::Needs(Need::Append | Need::Read | Need::SeeOffsets))
        );
        let name =
            headers.get(const { HeaderName::from_static(LOG_NAME) }).filter(|_| is_for_records);
        let name = name.map(|name| String::from_utf8_lossy(name.as_bytes()));

        // Only callers with valid credentials learn which methods don't exist.
        let needed = access.unwrap_or(RequiredAccess::Known);
        let remote = Remote {
            protocol: Protocol::Grpc.as_str(),
            address: client.address.map(|address| address.0),
            certificate: client.certificate.as_ref(),
        };
        // Checking a password or an ACL may have to wait for its turn.
        let _wait = self.logs.health_state.waits.begin_request();
        let caller = self.admission.admit(needed, name.as_deref(), remote, request);
        let caller = caller.map_err(|denial| match denial {
            Denial::Refused(rejection) => reject(of_denial(&rejection)),
            Denial::BadName(error) => reject(status(&error)),
            Denial::Busy => reject(too_many_logins()),
        })?;

        let unknown = || {
            reject(Status::unimplemented("there is no such method; reflection lists all methods"))
        };
        let access = access.ok_or_else(unknown)?;
        if access.uses_log() {
            self.logs.default_log().map_err(|starting| reject(status(&starting)))?;
        }
        Ok((deadline, access, caller))
    }
}

impl Admitted {
    /// Subjects the body of a response to the call's memory, permission and deadline.
    fn guard(self, mut response: Response, took: Duration) -> Response {
        if let Some(Err(rejection)) = self.caller.as_ref().map(|it| it.confirm_response(took)) {
            response = of_denial(&rejection).into_http();
        }
        if let Some(memory) = self.response_memory {
            response = response.map(|body| memory.attach_to(body));
        }
        if let Some(caller) = self.caller {
            response = caller.guard_response(response, access::trailers);
        }
        self.deadline.bound(response)
    }
}

fn panicked<B: Default>() -> Response<B> {
    Status::internal("internal error in the server; please report it").into_http()
}

/// Whether a request is a gRPC call. Requiring the content type prevents cross-site requests: browsers send a CORS
/// preflight for it, which fails.
fn is_grpc(headers: &HeaderMap) -> bool {
    let of_type = headers.get(CONTENT_TYPE).map_or(&b""[..], HeaderValue::as_bytes);
    let rest = of_type.strip_prefix(b"application/grpc");
    rest.is_some_and(|rest| matches!(rest.first(), None | Some(b'+' | b';')))
}

/// A response is compressed only if its request is, and tonic finds that the client accepts it. Most clients declare by
/// default that they accept compression, but few want to spend time on it.
fn wants_compression(headers: &HeaderMap) -> bool {
    headers.get(ENCODING).is_some_and(|encoding| encoding == "gzip")
}

/// Changes the code that tonic gives to a message over the limit to RESOURCE_EXHAUSTED, as in other implementations of
/// gRPC. OUT_OF_RANGE is what the log says about offsets.
fn correct_size_code(headers: &mut HeaderMap) {
    let is_out_of_range = headers.get(STATUS).is_some_and(|code| code == "11");
    if is_out_of_range && !headers.contains_key(DETAILS) {
        headers.insert(STATUS, HeaderValue::from_static("8"));
    }
}

// Enforces the deadline in the header `grpc-timeout`. Clients cancel such calls themselves, but one that is gone or
// slow may not tell the server.

const TIMEOUT: &str = "grpc-timeout";

/// The most digits of a timeout.
const MAX_DIGITS: usize = 8;

/// The deadline of a call, if it has one.
#[derive(Debug, Default)]
pub(super) struct Deadline(Option<Pin<Box<Sleep>>>);

impl Deadline {
    /// Reads the deadline from the header of a call, and fails if that is malformed.
    pub(super) fn of(headers: &HeaderMap) -> Result<Deadline, Status> {
        let Some(timeout) = headers.get(const { HeaderName::from_static(TIMEOUT) }) else {
            return Ok(Deadline(None));
        };
        let time = timeout.to_str().ok().and_then(parse).ok_or_else(|| {
            let message = format!("the header `{TIMEOUT}` is not a valid time: {timeout:?}");
            let hint = "use up to 8 digits and H, M, S, m, u or n, as in `10S`";
            with_code(&StableCode::BadTimeout, &message, hint)
        })?;
        Ok(Deadline(Some(Box::pin(sleep(time)))))
    }

    /// Ends the body of a response when the deadline passes.
    pub(super) fn bound(self, response: Response) -> Response {
        let Some(deadline) = self.0 else { return response };
        response.map(|body| Body::new(DeadlineBody { body, deadline, is_over: false }))
    }

    /// Waits until the deadline has passed.
    async fn exceeded(&mut self) -> Status {
        match &mut self.0 {
            Some(deadline) => deadline.await,
            None => pending().await,
        }
        exceeded()
    }
}

fn exceeded() -> Status {
    let hint = "allow more time; an append may still have been done";
    let message = "the deadline of the call has passed";
    with_code(&StableCode::DeadlineExceeded, message, hint)
}

/// Parses digits and a unit.
fn parse(timeout: &str) -> Option<Duration> {
    let (digits, unit) = timeout.split_at_checked(timeout.len().checked_sub(1)?)?;
    if digits.len() > MAX_DIGITS || !digits.bytes().all(|digit| digit.is_ascii_digit()) {
        return None;
    }
    let n: u64 = digits.parse().ok()?;
    Some(match unit {
        "H" => Duration::from_secs(n * 3600),
        "M" => Duration::from_secs(n * 60),
        "S" => Duration::from_secs(n),
        "m" => Duration::from_millis(n),
        "u" => Duration::from_micros(n),
        "n" => Duration::from_nanos(n),
        _ => return None,
    })
}

/// A body that ends at a deadline.
struct DeadlineBody {
    body: Body,
    deadline: Pin<Box<Sleep>>,
    is_over: bool,
}

impl HttpBody for DeadlineBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        if self.is_over {
            return Poll::Ready(None);
        }
        if self.deadline.as_mut().poll(context).is_pending() {
            return Pin::new(&mut self.body).poll_frame(context);
        }
        // Drops the source of the response and its memory now, not when the client has read the end.
        self.is_over = true;
        self.body = Body::empty();
        let mut trailers = HeaderMap::new();
        // Without trailers, the client still sees that the call was aborted.
        let _ = exceeded().add_header(&mut trailers);
        Poll::Ready(Some(Ok(Frame::trailers(trailers))))
    }

    fn is_end_stream(&self) -> bool {
        self.is_over || self.body.is_end_stream()
    }
}

/// How much of a rejected request is read before the response, and for how long. That is enough for one message.
const MAX_DISCARDED_BYTES: usize = 64 << 10;
const MAX_WAIT: Duration = Duration::from_millis(100);

/// Drains the request's message, then returns `response`. If the response comes before the request is complete, HTTP/2
/// resets the stream, and some clients, such as curl 7.88, then show no response at all.
async fn respond_early<B, R>(request: Request<B>, response: R) -> R
where
    B: HttpBody<Data = Bytes> + Unpin,
{
    let mut body = request.into_body();
    let discard = async {
        let mut n_discarded = 0;
        while n_discarded < MAX_DISCARDED_BYTES
            && let Some(Ok(frame)) = body.frame().await
        {
            n_discarded += frame.data_ref().map_or(0, Bytes::len);
        }
    };
    // A client that sends for longer gets the response while it sends.
    let _ = timeout(MAX_WAIT, discard).await;
    response
}

#[cfg(test)]
mod tests {
    use tonic::Code;

    use http_body_util::BodyExt;

    use super::*;

    #[test]
    fn a_timeout_is_digits_and_a_unit() {
        assert_eq!(parse("10S"), Some(Duration::from_secs(10)));
        assert_eq!(parse("99999999H"), Some(Duration::from_secs(99_999_999 * 3600)));
        assert_eq!(parse("1500m"), Some(Duration::from_millis(1500)));
        for bad in ["", "S", "10", "+1S", "1.5S", "123456789S", "10s", "ä"] {
            assert_eq!(parse(bad), None, "{bad}");
        }
    }

    fn in_seconds(seconds: u64) -> Deadline {
        Deadline(Some(Box::pin(sleep(Duration::from_secs(seconds)))))
    }

    #[tokio::test(start_paused = true)]
    async fn a_pending_response_ends_at_the_deadline() {
        assert_eq!(in_seconds(1).exceeded().await.code(), Code::DeadlineExceeded);
    }

    #[tokio::test(start_paused = true)]
    async fn a_stream_ends_at_the_deadline() {
        let endless = futures_util::stream::pending::<Result<Bytes, axum::Error>>();
        let endless = Response::new(Body::from_stream(endless));
        let mut body = in_seconds(1).bound(endless).into_body();
        let trailers = body.frame().await.expect("an end").expect("in order").into_trailers();
        assert_eq!(trailers.expect("trailers")["grpc-status"], "4");
        assert!(body.frame().await.is_none());
    }
}

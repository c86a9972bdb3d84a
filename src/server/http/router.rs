//! The one step around every handler: finds it, admits the request, and logs and counts the response.
//!
//! All that comes before the handler is plain code, so the request is moved into a future only once. A stack of
//! middleware would box a future and copy the request in each layer.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Instant;

use axum::body::{Body, HttpBody};
use axum::extract::Request;
use axum::response::{IntoResponse, Response};
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, ready};
use hyper::Method;
use hyper::header::{CACHE_CONTROL, CONTENT_LENGTH, HeaderValue};
use tracing::{Instrument, Level};

use super::accept::{self, EVENTS};
use super::app::App;
use super::context::{self, Context};
use super::problem::Problem;
use super::request_error::RequestError;
use super::resource::{Operation, Operations};
use super::{coding, cors, path, registry, response_memory, welcome};
use crate::security::tls::CertificateSubject;
use crate::security::{AccessError, Session};
use crate::server::admission::{Need, Remote, RequiredAccess};
use crate::server::caller::{Caller, subject_of};
use crate::server::connection::peer::Peer;
use crate::server::rejection_log::ClientAddress;
use crate::service::Offset;
use crate::telemetry::{Protocol, continue_from, note_answer, request_span};

/// The client of a connection, as far as the connection identifies it.
#[derive(Debug, Default)]
pub(in crate::server) struct HttpClientInfo {
    pub(in crate::server) address: Option<ClientAddress>,
    pub(in crate::server) certificate: Option<CertificateSubject>,
    /// `None` over TLS: there the socket can't tell whether the client has disconnected, since its `close_notify` looks
    /// like any other data.
    pub(in crate::server) peer: Option<Peer>,
}

/// The routes of a listener.
pub(in crate::server) struct Router {
    pub(super) app: Arc<App>,
    pub(super) paths: matchit::Router<Operations>,
    /// Serves all other paths.
    pub(super) fallback: Operation,
}

/// A response that is being made, and its caller if that has credentials.
type Begun = (BoxFuture<'static, Response>, Option<Caller>);

impl Router {
    /// Responds to a request, with status 500 if that panics. No shared state is left half-changed then: the log is
    /// changed on other threads.
    pub(in crate::server) fn respond<'a>(
        &'a self,
        mut request: Request,
        client: &'a HttpClientInfo,
    ) -> impl Future<Output = Response> + Send + use<'a> {
        let started = Instant::now();
        let operation = self.find(&mut request);
        let span = request_span(Protocol::Http, &operation.label);
        continue_from(&span, request.headers());
        let method = request.method().clone();
        let is_for_registry = is_for_registry(&self.app, &request);
        let origins = &self.app.origins;
        let path = tracing::enabled!(Level::INFO).then(|| request.uri().path().to_owned());
        let page = origins.has_pages().then(|| Box::new(origins.page(&request).cloned()));

        let panicked = |_| Problem::from(RequestError::Panicked).into_response();
        let begin = AssertUnwindSafe(|| self.begin(operation, request, client));
        let (responding, caller) =
            catch_unwind(begin).unwrap_or_else(|panic| (ready(panicked(panic)).boxed(), None));
        let responding = AssertUnwindSafe(responding).catch_unwind().instrument(span.clone());

        responding.map(move |outcome| {
            let mut response = outcome.unwrap_or_else(panicked);
            // The caller of a change that may have been made has to learn its outcome.
            if let Some(caller) = &caller
                && (method.is_safe() || response.status().is_client_error())
                && let Err(refusal) = caller.confirm_response(started.elapsed())
            {
                response = Problem::from(refusal).into_response();
            }
            let mut response = response_memory::count(&self.app.response_budget, &method, response);
            if is_for_registry {
                registry::convert_problem(&mut response);
            }
            if let Some(caller) = caller {
                response = caller.guard_response(response, |_| None);
            }
            if operation.access == RequiredAccess::Needs(Need::Append)
                && let Some(rejection) = response.extensions().get()
            {
                self.app.rejections.warn(client.address, subject_of(&response), rejection);
            }

            let took = started.elapsed();
            let status = response.status();
            note_answer(&span, status.as_str(), status.is_server_error());
            operation.metrics.answered(status.as_str());
            operation.metrics.took(took);
            tracing::info!(
                %method,
                path,
                status = status.as_u16(),
                subject = subject_of(&response),
                offset = response.extensions().get::<Offset>().map(|offset| offset.0),
                bytes = response.body().size_hint().exact(),
                duration_us = u64::try_from(took.as_micros()).unwrap_or(u64::MAX),
                "request"
            );

            if let Some(page) = page {
                cors::allow_page(*page, response.headers_mut());
            }
            complete(&mut response, &method);
            response
        })
    }

    fn find(&self, request: &mut Request) -> &Operation {
        let at = |request: &Request| {
            let mut path = request.uri().path();
            // Other registries accept a slash at the end, and their clients rely on that.
            if path.ends_with('/') && is_for_registry(&self.app, request) {
                path = path.trim_end_matches('/');
            }
            Some(self.paths.at(path).ok()?.value)
        };
        let found = at(request).or_else(|| at(path::normalize_unless_redirected(request)));

        // Other registries answer HEAD like GET, and scripts with curl or wget wait for that.
        let is_like_get = registry::is_probe(&self.app, request)
            || (request.method() == Method::HEAD && is_for_registry(&self.app, request));
        let method = if is_like_get { &Method::GET } else { request.method() };
        found.map_or(&self.fallback, |operations| operations.of(method))
    }

    fn begin(&self, operation: &Operation, request: Request, client: &HttpClientInfo) -> Begun {
        if let Some(preflight) = cors::preflight(&self.app.origins, &request)
            && self.app.origins.check(&request).is_ok()
        {
            return (ready(preflight).boxed(), None);
        }

        match admit(&self.app, operation.access, &request, client) {
            Ok(context) => {
                let caller = context.caller.identity.is_some().then(|| context.caller.clone());
                // Only reads may wait for long. The caller of a change has to learn its outcome.
                let is_read = request.method() == Method::GET;
                let session = if is_read { context.caller.session.clone() } else { None };
                let responding = (operation.handler)(context, request);
                match session {
                    Some(session) => (unless_revoked(responding, session).boxed(), caller),
                    None => (responding, caller),
                }
            }
            Err(mut problem) => {
                if self.app.admission.users().is_some() && !is_from_browser(&request) {
                    problem.offer_basic();
                }
                let app = Arc::clone(&self.app);
                let rejected = async move { app.bodies.reject(request, problem).await };
                (rejected.map(IntoResponse::into_response).boxed(), None)
            }
        }
    }
}

fn is_for_registry(app: &App, request: &Request) -> bool {
    app.logs.health_state.has_registry && registry::has_path(request.uri().path())
}

/// Waits for a response, but rejects the request as soon as its caller's session ends.
async fn unless_revoked(responding: BoxFuture<'static, Response>, session: Session) -> Response {
    tokio::select! {
        biased;
        reason = session.ended() => Problem::from(AccessError::of_ended_session(reason)).into_response(),
        response = responding => response,
    }
}

/// Whether the client would show a dialog if it were offered Basic authentication. That dialog would cover the
/// console's own form, and the browser would keep sending the password after the user has signed out.
fn is_from_browser(request: &Request) -> bool {
    request.headers().contains_key("x-requested-with") || accept::is_browser(request.headers())
}

/// Checks the origin of a request, its caller's permission on its log, and whether the logs are open.
fn admit(
    app: &Arc<App>,
    access: RequiredAccess,
    request: &Request,
    client: &HttpClientInfo,
) -> Result<Context, Box<Problem>> {
    let checked = app.origins.check(request);
    if let Err(RequestError::ForeignHost { host }) = &checked {
        app.rejections.warn_of_host(client.address, host);
    }
    checked.map_err(Problem::from)?;

    // The welcome page has no data, and leads to the console's login.
    let is_open = (app.has_console && welcome::is_visit(request))
        || (app.logs.health_state.has_registry && registry::is_open(request.uri().path()));
    let access = if is_open {
        RequiredAccess::Open
    } else if registry::is_probe(app, request) {
        RequiredAccess::Known
    } else {
        access
    };
    let name = context::log_name(request).filter(|_| access.uses_log());

    let remote = Remote {
        protocol: Protocol::Http.as_str(),
        address: client.address.map(|address| address.0),
        certificate: client.certificate.as_ref(),
    };
    // Checking a password or an ACL may have to wait for its turn.
    let _wait = app.logs.health_state.waits.begin_request();
    let caller = app.admission.admit(access, name.as_deref(), remote, request);
    let caller = caller.map_err(Problem::from)?;
    let log_id = context::log_id(request).map_err(Problem::from)?;
    coding::check_transfer(request.headers()).map_err(Problem::from)?;

    if access.uses_log()
        && let Err(starting) = app.logs.default_log()
        && !works_while_starting(request)
    {
        return Err(Problem::from(starting).into());
    }

    // Only reads may wait for long, and have to detect that their client has disconnected.
    let peer = client.peer.as_ref().filter(|_| request.method() == Method::GET).cloned();
    Ok(Context { app: Arc::clone(app), caller, address: client.address, log_id, peer })
}

/// Event streams start even if the log isn't open yet, since browsers stop reconnecting after the first error status.
fn works_while_starting(request: &Request) -> bool {
    let is_for_events = request.method() == Method::GET
        && request.uri().path().ends_with("/records")
        && accept::choose(request.headers(), accept::LISTS)
            .is_ok_and(|media_type| media_type == EVENTS);
    is_for_events || welcome::is_visit(request)
}

/// Adds what every response has, and leaves out the body of one to HEAD.
fn complete(response: &mut Response, method: &Method) {
    // Without this header, some caches keep a response for minutes, even one that says that there is no such record
    // yet.
    response
        .headers_mut()
        .entry(CACHE_CONTROL)
        .or_insert(const { HeaderValue::from_static("no-store") });
    if method == Method::HEAD
        && let Some(n_bytes) =
            std::mem::replace(response.body_mut(), Body::empty()).size_hint().exact()
    {
        response.headers_mut().entry(CONTENT_LENGTH).or_insert(n_bytes.into());
    }
}

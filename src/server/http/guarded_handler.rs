//! Checks each request before its handler runs: its origin, its caller's permission on its log, and whether the logs
//! are open. Logs appends that are rejected, here or by their handler.

use std::pin::Pin;
use std::sync::Arc;

use axum::extract::Request;
use axum::response::{IntoResponse, Response};

use super::accept::{self, EVENTS};
use super::app::App;
use super::context::{self, Context};
use super::problem::Problem;
use super::{cors, welcome};
use crate::server::admission::{Access, Action, subject_of};
use crate::server::rejection_log::ClientAddress;

/// Responds to an admitted request.
pub(super) trait Handler: Clone + Send + Sync + 'static {
    fn respond(self, context: Context, request: Request) -> impl Future<Output = Response> + Send;
}

impl<F, R> Handler for F
where
    F: FnOnce(Context, Request) -> R + Clone + Send + Sync + 'static,
    R: Future<Output: IntoResponse> + Send,
{
    async fn respond(self, context: Context, request: Request) -> Response {
        self(context, request).await.into_response()
    }
}

/// A handler, and who may call it.
#[derive(Clone, Copy, Debug)]
pub(super) struct GuardedHandler<H> {
    pub(super) handler: H,
    pub(super) access: Access,
}

impl<H: Handler> axum::handler::Handler<(), Arc<App>> for GuardedHandler<H> {
    type Future = Pin<Box<dyn Future<Output = Response> + Send>>;

    fn call(self, request: Request, app: Arc<App>) -> Self::Future {
        Box::pin(async move {
            let is_append = self.access == Access::Needs(Action::Produce);
            let client = request.extensions().get::<ClientAddress>().copied();
            if let Some(preflight) = cors::preflight(&app.origins, &request)
                && app.origins.check(&request).is_ok()
            {
                return preflight;
            }
            let response = match admit(&app, self.access, &request) {
                Ok(context) => {
                    let caller = context.caller.clone();
                    caller.guard_response(self.handler.respond(context, request).await, |_| None)
                }
                Err(problem) => app.bodies.reject(request, problem).await.into_response(),
            };
            if is_append && let Some(rejection) = response.extensions().get() {
                app.rejections.warn(client, subject_of(&response), rejection);
            }
            response
        })
    }
}

fn admit(app: &Arc<App>, access: Access, request: &Request) -> Result<Context, Box<Problem>> {
    app.origins.check(request).map_err(Problem::from)?;
    // That page has no data, and leads to the console's login.
    let access = if app.has_console && welcome::is_visit(request) { Access::Open } else { access };
    let name = context::log_name(request).filter(|_| access.uses_log());
    let caller = app.admission.admit(access, name.as_deref(), request).map_err(Problem::from)?;
    let log_id = context::log_id(request).map_err(Problem::from)?;
    if access.uses_log()
        && let Err(starting) = app.logs.default_log()
        && !works_while_starting(request)
    {
        return Err(Problem::from(starting).into());
    }
    Ok(Context { app: Arc::clone(app), caller, log_id })
}

/// Event streams start even if the log isn't open yet, since browsers stop reconnecting after the first error status.
fn works_while_starting(request: &Request) -> bool {
    let is_for_events = request.method() == hyper::Method::GET
        && request.uri().path().ends_with("/records")
        && accept::choose(request.headers(), accept::LISTS)
            .is_ok_and(|media_type| media_type == EVENTS);
    is_for_events || welcome::is_visit(request)
}

//! Checks each request before its handler runs: its origin, its caller's permission, and whether the log is open. Logs
//! appends that are rejected, here or by their handler.

use std::pin::Pin;

use axum::extract::Request;
use axum::handler::Handler;
use axum::response::{IntoResponse, Response};

use super::cors;
use super::origin::Origins;
use super::problem::Problem;
use super::request_error::RequestError;
use crate::security::Refusal;
use crate::server::admission::{Access, Action, Admission, subject_of};
use crate::server::rejection_log::{ClientAddress, RejectionLog};
use crate::service::ServiceError;

/// A handler, and who may call it.
#[derive(Clone, Copy, Debug)]
pub(super) struct GuardedHandler<H> {
    pub(super) handler: H,
    pub(super) access: Access,
}

/// What a [`GuardedHandler`] needs from the state of the application.
pub(super) trait Gate {
    fn admission(&self) -> &Admission;

    fn origins(&self) -> &Origins;

    fn rejections(&self) -> &RejectionLog;

    /// The error for a request that has to wait until the log is open.
    fn starting(&self, request: &Request) -> Option<ServiceError>;

    /// Drains the body of a rejected request, then returns `error`.
    fn reject<E: Send>(&self, request: Request, error: E) -> impl Future<Output = E> + Send;
}

impl<H, T, S> Handler<T, S> for GuardedHandler<H>
where
    H: Handler<T, S>,
    T: 'static,
    S: Gate + Clone + Send + Sync + 'static,
{
    type Future = Pin<Box<dyn Future<Output = Response> + Send>>;

    fn call(self, request: Request, state: S) -> Self::Future {
        Box::pin(async move {
            let is_append = self.access == Access::Needs(Action::Produce);
            let client = request.extensions().get::<ClientAddress>().copied();
            let response = self.respond(request, state.clone()).await;
            if is_append && let Some(rejection) = response.extensions().get() {
                state.rejections().warn(client, subject_of(&response), rejection);
            }
            response
        })
    }
}

impl<H> GuardedHandler<H> {
    async fn respond<T, S: Gate>(self, request: Request, state: S) -> Response
    where
        H: Handler<T, S>,
    {
        let checked = state.origins().check(&request);
        if checked.is_ok()
            && let Some(preflight) = cors::preflight(state.origins(), &request)
        {
            return preflight;
        }
        let caller = checked.and_then(|()| {
            state.admission().admit(self.access, &request).map_err(RequestError::from)
        });
        let caller = match caller {
            Ok(caller) => caller,
            Err(error) => {
                let error = state.reject(request, error).await;
                return Problem::from(error).into_response();
            }
        };
        if self.access.uses_log()
            && let Some(starting) = state.starting(&request)
        {
            return Problem::from(state.reject(request, starting).await).into_response();
        }
        let response = self.handler.call(request, state).await;
        caller.guard_response(response, |_| None)
    }
}

impl From<Refusal> for RequestError {
    fn from(refusal: Refusal) -> RequestError {
        match refusal {
            Refusal::Unauthenticated(_) => RequestError::Unauthenticated,
            Refusal::Denied(_) => RequestError::PermissionDenied,
        }
    }
}

//! One path of the interface. Its handlers and their documentation come from the same declaration, so neither can be
//! missing.

use axum::extract::Request;
use axum::handler::Handler;
use axum::routing::{MethodFilter, MethodRouter};
use utoipa::openapi::path::{HttpMethod, Operation, Paths};
use utoipa::openapi::{Content, Ref, RefOr, ResponseBuilder};
use utoipa_axum::PathItemExt;
use utoipa_axum::router::UtoipaMethodRouter;

use super::guarded_handler::{Gate, GuardedHandler};
use super::problem::Problem;
use super::request_error::RequestError;
use crate::server::admission::Access;

/// Builds the route of one path, operation by operation.
pub(super) struct Resource<S> {
    path: String,
    documented: Paths,
    methods: MethodRouter<S>,
    allowed: Vec<&'static str>,
}

impl<S: Gate + Clone + Send + Sync + 'static> Resource<S> {
    pub(super) fn new() -> Resource<S> {
        let (documented, methods) = (Paths::new(), MethodRouter::new());
        Resource { path: String::new(), documented, methods, allowed: Vec::new() }
    }

    /// Adds a handler for the methods that `_documented` lists.
    pub(super) fn with<P: utoipa::Path, H: Handler<T, S>, T: 'static>(
        mut self,
        _documented: P,
        handler: H,
        access: Access,
    ) -> Resource<S> {
        let handler = GuardedHandler { handler, access };
        self.path = P::path();
        for method in P::methods() {
            self.allowed.push(name(&method));
            self.methods = self.methods.on(method.to_method_filter(), handler.clone());
            let operation = complete(P::operation(), &method);
            self.documented.add_path_operation(&self.path, vec![method], operation);
        }
        self
    }

    /// Builds the route, with a 405 for all other methods that lists the supported ones. By default, axum would serve a
    /// HEAD with the handler of GET, and reject others with an empty body.
    pub(super) fn routes(mut self) -> UtoipaMethodRouter<S> {
        self.allowed.sort_unstable();
        let allow = self.allowed.join(", ");
        let serves_head = self.allowed.contains(&"HEAD");
        let reject = move |request: Request| {
            let path = request.uri().path().to_owned();
            let method = request.method().to_string();
            let error = RequestError::MethodNotAllowed { method, path, allow: allow.clone() };
            std::future::ready(Problem::from(error))
        };
        let reject = GuardedHandler { handler: reject, access: Access::Known };
        if !serves_head {
            self.methods = self.methods.on(MethodFilter::HEAD, reject.clone());
        }
        (Vec::new(), self.documented, self.methods.fallback(reject))
    }
}

/// Adds to an operation that its errors are problem documents. An operation of HEAD gets an id of its own, since GET
/// has the same.
fn complete(mut operation: Operation, method: &HttpMethod) -> Operation {
    if matches!(method, HttpMethod::Head) {
        operation.operation_id = operation.operation_id.map(|id| format!("{id}_head"));
    }
    let responses = &mut operation.responses.responses;
    let other = ResponseBuilder::new().description("Any other failure").build();
    responses.insert("default".to_owned(), other.into());
    let is_failure = |status: &str| status == "default" || status >= "400";
    for (_, response) in responses.iter_mut().filter(|(status, _)| is_failure(status)) {
        if let RefOr::T(response) = response {
            let problem = Content::new(Some(Ref::from_schema_name("Problem")));
            response.content.insert("application/problem+json".to_owned(), problem.into());
        }
    }
    operation
}

const fn name(method: &HttpMethod) -> &'static str {
    match method {
        HttpMethod::Get => "GET",
        HttpMethod::Post => "POST",
        HttpMethod::Put => "PUT",
        HttpMethod::Delete => "DELETE",
        HttpMethod::Options => "OPTIONS",
        HttpMethod::Head => "HEAD",
        HttpMethod::Patch => "PATCH",
        HttpMethod::Trace => "TRACE",
    }
}

//! One path of the interface. Its handlers and their documentation come from the same declaration, so neither can be
//! missing.

use std::sync::Arc;

use axum::extract::Request;
use axum::routing::{MethodFilter, MethodRouter};
use utoipa::PartialSchema;
use utoipa::openapi::path::{
    HttpMethod, Operation, Parameter, ParameterBuilder, ParameterIn, Paths,
};
use utoipa::openapi::{Content, Ref, RefOr, Required, ResponseBuilder};
use utoipa_axum::PathItemExt;
use utoipa_axum::router::UtoipaMethodRouter;

use super::app::App;
use super::guarded_handler::{GuardedHandler, Handler};
use super::problem::Problem;
use super::query::{LOG_ID, NAMED_PREFIX};
use super::request_error::RequestError;
use crate::server::admission::Access;

/// Builds the route of one path, operation by operation.
pub(super) struct Resource {
    /// Replaces the path in the handlers' documentation.
    path: Option<&'static str>,
    documented: Paths,
    methods: MethodRouter<Arc<App>>,
    allowed: Vec<&'static str>,
}

impl Resource {
    pub(super) fn new() -> Resource {
        let (documented, methods) = (Paths::new(), MethodRouter::new());
        Resource { path: None, documented, methods, allowed: Vec::new() }
    }

    /// A resource of a named log, at `path`, whose handlers may be documented for the default log.
    pub(super) fn at(path: &'static str) -> Resource {
        Resource { path: Some(path), ..Resource::new() }
    }

    /// Adds a handler for the methods that `_documented` lists.
    pub(super) fn with<P: utoipa::Path>(
        mut self,
        _documented: P,
        handler: impl Handler,
        access: Access,
    ) -> Resource {
        let handler = GuardedHandler { handler, access };
        let path = self.path.map_or_else(P::path, str::to_owned);
        for method in P::methods() {
            self.allowed.push(name(&method));
            self.methods = self.methods.on(method.to_method_filter(), handler.clone());
            let mut operation = complete(P::operation(), &method);
            if path != P::path() {
                operation.operation_id = operation.operation_id.map(|id| format!("{id}_named"));
            }
            if path.starts_with(NAMED_PREFIX) {
                operation
                    .parameters
                    .get_or_insert_default()
                    .splice(..0, log_parameters().map(Into::into));
            }
            self.documented.add_path_operation(&path, vec![method], operation);
        }
        self
    }

    /// Builds the route, with a 405 for all other methods that lists the supported ones. By default, axum would serve a
    /// HEAD with the handler of GET, and reject others with an empty body.
    pub(super) fn routes(mut self) -> UtoipaMethodRouter<Arc<App>> {
        self.allowed.sort_unstable();
        let allow = self.allowed.join(", ");
        let serves_head = self.allowed.contains(&"HEAD");
        let reject = move |_, request: Request| {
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

/// The parameters of every path that names a log.
fn log_parameters() -> [Parameter; 2] {
    let parameter = |name, place, required, description| {
        let parameter = ParameterBuilder::new().name(name).parameter_in(place).required(required);
        parameter.description(Some(description)).schema(Some(String::schema())).build()
    };
    [
        parameter("log", ParameterIn::Path, Required::True, "The log's name, or @default"),
        parameter(
            LOG_ID,
            ParameterIn::Query,
            Required::False,
            "The id that the log has to have, so that a re-created one is rejected with 409",
        ),
    ]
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

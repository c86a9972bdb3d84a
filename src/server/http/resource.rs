//! One path of the interface. Its handlers and their documentation come from the same declaration, so neither can be
//! missing.

use std::future::ready;
use std::sync::Arc;

use axum::extract::Request;
use axum::response::{IntoResponse, Response};
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use hyper::Method;
use utoipa::PartialSchema;
use utoipa::openapi::path::{
    self as openapi, HttpMethod, Parameter, ParameterBuilder, ParameterIn, Paths,
};
use utoipa::openapi::{Content, Ref, RefOr, Required, ResponseBuilder};

use super::context::Context;
use super::problem::Problem;
use super::query::{LOG_ID, NAMED_PREFIX};
use super::request_error::RequestError;
use crate::server::admission::RequiredAccess;
use crate::telemetry::{MethodMetrics, Metrics};

/// The methods that have a label of their own in metrics. The last stands for all others, which bounds the cardinality.
const METHODS: [&str; 8] = ["POST", "GET", "HEAD", "PUT", "DELETE", "PATCH", "OPTIONS", "other"];

/// Responds to an admitted request.
pub(super) type Handler =
    Arc<dyn Fn(Context, Request) -> BoxFuture<'static, Response> + Send + Sync>;

pub(super) fn boxed<F>(handler: impl Fn(Context, Request) -> F + Send + Sync + 'static) -> Handler
where
    F: Future<Output: IntoResponse> + Send + 'static,
{
    Arc::new(move |context, request| {
        handler(context, request).map(IntoResponse::into_response).boxed()
    })
}

/// A handler, who may call it, and what counts its requests.
pub(super) struct Operation {
    pub(super) handler: Handler,
    pub(super) access: RequiredAccess,
    pub(super) label: String,
    pub(super) metrics: MethodMetrics,
}

impl Operation {
    /// `label` is its method and its route, or `""` and a name.
    pub(super) fn new(
        label: (&'static str, &'static str),
        (handler, access): (Handler, RequiredAccess),
        metrics: &Metrics,
    ) -> Operation {
        let usual = if label.0 == "POST" && label.1.ends_with("/records") { "201" } else { "200" };
        let metrics = metrics.requests.of_route(label, usual);
        Operation { handler, access, label: metrics.label().into_owned(), metrics }
    }
}

/// The operations of a path, in the order of [`METHODS`].
pub(super) struct Operations([Operation; METHODS.len()]);

impl Operations {
    pub(super) fn of(&self, method: &Method) -> &Operation {
        &self.0[METHODS.iter().position(|known| known == method).unwrap_or(METHODS.len() - 1)]
    }
}

/// Builds the route of one path, operation by operation.
pub(super) struct Resource {
    pub(super) path: &'static str,
    pub(super) documented: Paths,
    handlers: Vec<(&'static str, (Handler, RequiredAccess))>,
}

impl Resource {
    /// Creates a resource without handlers. Handlers that are added may be documented under the default log's path.
    pub(super) fn at(path: &'static str) -> Resource {
        Resource { path, documented: Paths::new(), handlers: Vec::new() }
    }

    /// Something for browsers, which everybody may get. It isn't part of the API.
    pub(super) fn page(
        path: &'static str,
        respond: impl Fn() -> Response + Send + Sync + 'static,
    ) -> Resource {
        Resource::open(path, boxed(move |_, _| ready(respond())))
    }

    /// Something that everybody may get, and that isn't part of the API.
    pub(super) fn open(path: &'static str, handler: Handler) -> Resource {
        let handler = (handler, RequiredAccess::Open);
        let handlers = vec![("GET", handler.clone()), ("HEAD", handler)];
        Resource { handlers, ..Resource::at(path) }
    }

    /// Adds a handler for the methods that `_documented` lists.
    pub(super) fn with<P: utoipa::Path, F: Future<Output: IntoResponse> + Send + 'static>(
        mut self,
        _documented: P,
        handler: impl Fn(Context, Request) -> F + Send + Sync + 'static,
        access: RequiredAccess,
    ) -> Resource {
        let path = self.path;
        let handler = boxed(handler);
        for method in P::methods() {
            self.handlers.push((name(&method), (Arc::clone(&handler), access)));
            let mut operation = complete(P::operation(), &method);
            if path != P::path() {
                operation.operation_id = operation.operation_id.map(|id| format!("{id}_named"));
            }
            if path.starts_with(NAMED_PREFIX) {
                let parameters = operation.parameters.get_or_insert_default();
                parameters.splice(..0, log_parameters().map(Into::into));
            }
            self.documented.add_path_operation(path, vec![method], operation);
        }
        self
    }

    /// Adds a handler that checks its caller's permissions itself, for GET, POST, PUT or DELETE.
    pub(super) fn with_operation(
        mut self,
        method: &'static str,
        operation: openapi::Operation,
        handler: Handler,
    ) -> Resource {
        let all = [HttpMethod::Get, HttpMethod::Post, HttpMethod::Put, HttpMethod::Delete];
        let methods = Vec::from_iter(all.into_iter().filter(|it| name(it) == method));
        self.documented.add_path_operation(self.path, methods, operation);
        self.handlers.push((method, (handler, RequiredAccess::PerLog)));
        self
    }

    /// All other methods get a 405 that lists the supported ones.
    pub(super) fn operations(&self, metrics: &Metrics) -> Operations {
        let mut allowed = Vec::from_iter(self.handlers.iter().map(|(method, _)| *method));
        allowed.sort_unstable();
        let allow = allowed.join(", ");
        let reject = boxed(move |_, request: Request| {
            ready(Problem::from(RequestError::MethodNotAllowed {
                method: request.method().to_string(),
                path: request.uri().path().to_owned(),
                allow: allow.clone(),
            }))
        });
        Operations(METHODS.map(|method| {
            let own = self.handlers.iter().find(|(known, _)| *known == method);
            let handler =
                own.map_or((Arc::clone(&reject), RequiredAccess::Known), |(_, own)| own.clone());
            Operation::new((method, self.path), handler, metrics)
        }))
    }
}

/// The parameters of every path that names a log.
fn log_parameters() -> [Parameter; 2] {
    let of_id = "The id that the log has to have, so that a re-created one is rejected with 409";
    [
        text_parameter("log", ParameterIn::Path, "The log's name, or @default"),
        text_parameter(LOG_ID, ParameterIn::Query, of_id),
    ]
}

/// Describes a parameter that is a string. Only one in the path is required.
pub(super) fn text_parameter(name: &str, place: ParameterIn, description: &str) -> Parameter {
    let required =
        if matches!(place, ParameterIn::Path) { Required::True } else { Required::False };
    let parameter = ParameterBuilder::new().name(name).parameter_in(place).required(required);
    parameter.description(Some(description)).schema(Some(String::schema())).build()
}

/// Adds to an operation that its errors are problem documents. An operation of HEAD gets an id of its own, since GET
/// has the same.
fn complete(mut operation: openapi::Operation, method: &HttpMethod) -> openapi::Operation {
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

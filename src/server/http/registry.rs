//! Serves the routes of the schema registry, and gives all errors on its paths the form that its clients expect.

use std::sync::Arc;

use axum::body::{Body, HttpBody};
use axum::extract::Request;
use axum::response::{IntoResponse, Response};
use hyper::header::{CONTENT_TYPE, HeaderValue};
use hyper::{Method, StatusCode};
use utoipa::openapi::ResponseBuilder;
use utoipa::openapi::path::{Operation, OperationBuilder, ParameterIn};

use super::app::App;
use super::coding::Coding;
use super::context::Context;
use super::problem::Problem;
use super::resource::{Resource, boxed, text_parameter};
use super::{health, welcome};
use crate::log::LogName;
use crate::registry::{self, ApiError, Permissions, ROUTES, Route, SchemaRegistry};
use crate::security::AccessError;
use crate::server::admission::Need;
use crate::server::caller::Caller;
use crate::server::rejection_log::Rejection;

const MEDIA_TYPE: HeaderValue = HeaderValue::from_static("application/vnd.schemaregistry.v1+json");

/// Serializers ask for paths below this one first, and go on only after a 404.
const ASSOCIATIONS: &str = "associations";

/// The paths at which health checks ask Redpanda's registry, Karapace and Confluent's, each with its response. They
/// fail whenever `/readyz` does.
const HEALTH_CHECKS: [(&str, &str); 3] = [
    ("/status/ready", "{}"),
    (
        "/_health",
        r#"{"healthy":true,"schema_registry_ready":true,"status":{"schema_registry_ready":true}}"#,
    ),
    ("/v1/metadata/id", r#"{"scope":{"path":[],"clusters":{}}}"#),
];

const PARAMETERS: [(&str, &str); 15] = [
    (
        "subject",
        "A subject, such as `orders-value`; in the query, it chooses between schemas with the same id",
    ),
    ("version", "A number from 1 on, or `latest`"),
    ("id", "The id of a schema"),
    ("guid", "The GUID of a schema"),
    ("subjectPrefix", "Only subjects that begin with this"),
    ("deleted", "With `true`, also what is soft-deleted"),
    ("deletedOnly", "With `true`, only what is soft-deleted"),
    ("latestOnly", "With `true`, only the latest version of each subject"),
    ("offset", "How many items to skip"),
    ("limit", "The most items; -1 for all"),
    ("format", "With `serialized`, Protobuf is a descriptor in base64, and not a text"),
    (
        "permanent",
        "With `true`, remove what is soft-deleted for good, so that its ids stop working",
    ),
    ("verbose", "With `true`, the response has the reason in `messages`"),
    ("defaultToGlobal", "With `true`, return the global setting if the subject has none"),
    ("force", "With `true`, allow IMPORT although there are schemas"),
];

pub(super) fn resources(registry: &Arc<SchemaRegistry>) -> Vec<Resource> {
    let resource = |routes: &'static [Route]| {
        routes.iter().fold(Resource::at(routes[0].path), |resource, route| {
            let registry = Arc::clone(registry);
            let handler = boxed(move |context, request| {
                respond(Arc::clone(&registry), route, context, request)
            });
            resource.with_operation(route.method, describe(route), handler)
        })
    };
    let of_api = ROUTES.chunk_by(|one, next| one.path == next.path).map(resource);
    of_api.chain(HEALTH_CHECKS.map(|(path, body)| health_check(path, body))).collect()
}

fn health_check(path: &'static str, body: &'static str) -> Resource {
    let respond = move |context: Context, request: Request| async move {
        let readiness = health::readyz(context, request).await;
        readiness.map(|_| ([(CONTENT_TYPE, "application/json")], body))
    };
    Resource::open(path, boxed(respond))
}

fn first_segment(path: &str) -> &str {
    path.split('/').nth(1).unwrap_or_default()
}

/// Whether a path belongs to the registry, even if it has no route.
pub(super) fn has_path(path: &str) -> bool {
    let segment = first_segment(path);
    segment == ASSOCIATIONS || ROUTES.iter().any(|route| first_segment(route.path) == segment)
}

/// Whether a path needs no login.
pub(super) fn is_open(path: &str) -> bool {
    first_segment(path) == ASSOCIATIONS
}

/// Whether a tool asks for the bare address, to learn whether a registry is there.
pub(super) fn is_probe(app: &App, request: &Request) -> bool {
    // HAProxy's check sends OPTIONS by default.
    app.logs.health_state.has_registry
        && matches!(*request.method(), Method::GET | Method::HEAD | Method::OPTIONS)
        && request.uri().path() == "/"
        && request.body().is_end_stream()
        && !welcome::is_visit(request)
}

/// The response of other registries to a probe. Some tools go on only after exactly this body.
pub(super) fn probe_response() -> Response {
    ([(CONTENT_TYPE, MEDIA_TYPE)], "{}").into_response()
}

/// Turns a problem document into an error of the registry's API.
pub(super) fn convert_problem(response: &mut Response) {
    if let Some(Rejection { reason, .. }) = response.extensions().get::<Rejection>() {
        let error = ApiError::of_status(response.status().as_u16(), reason);
        *response.body_mut() = Body::from(error.body());
        response.headers_mut().insert(CONTENT_TYPE, MEDIA_TYPE);
    }
}

async fn respond(
    registry: Arc<SchemaRegistry>,
    route: &'static Route,
    context: Context,
    request: Request,
) -> Result<Response, Problem> {
    let path = request.uri().path().to_owned();
    let query = request.uri().query().unwrap_or_default().to_owned();
    let coding = Coding::of(request.headers())?;
    let body = coding.read_body(&context.app.bodies, request.into()).await?.into_bytes();
    let actor = context.actor();
    let caller = Box::new(context.caller);
    let request =
        registry::RegistryRequest { pattern: route.path, path, query, body, caller, actor };
    let (status, body) = match registry.handle(route, request).await {
        Ok(body) => (StatusCode::OK, body),
        Err(error) => {
            let status = StatusCode::from_u16(error.status());
            (status.unwrap_or(StatusCode::INTERNAL_SERVER_ERROR), error.body())
        }
    };
    Ok((status, [(CONTENT_TYPE, MEDIA_TYPE)], body).into_response())
}

impl Permissions for Caller {
    fn may(&self, topic: &LogName, need: Need) -> bool {
        Caller::may(self, topic, need)
    }

    fn require(&self, topic: &LogName, need: Need) -> Result<(), AccessError> {
        Caller::require(self, topic, need)
    }
}

/// The entry of a route in the OpenAPI document.
fn describe(route: &Route) -> Operation {
    let response = |text| ResponseBuilder::new().description(text).build();
    let words = route.path.split(['/', '{', '}']).filter(|word| !word.is_empty());
    let id =
        format!("registry_{}_{}", route.method.to_lowercase(), Vec::from_iter(words).join("_"));
    let mut operation = OperationBuilder::new()
        .tag("registry")
        .operation_id(Some(id))
        .summary(Some(route.summary))
        .response("200", response("The result"))
        .response("default", response("An error, with `error_code` and `message`"));
    for (name, meaning) in PARAMETERS {
        let place = if route.path.contains(&format!("{{{name}}}")) {
            ParameterIn::Path
        } else if route.parameters.split(' ').any(|it| it == name) {
            ParameterIn::Query
        } else {
            continue;
        };
        operation = operation.parameter(text_parameter(name, place, meaning));
    }
    operation.build()
}

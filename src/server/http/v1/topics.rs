//! `/v1/topics`: lists, describes, creates, configures and deletes topics, with all their logs.

use std::collections::BTreeMap;

use axum::extract::Request;
use axum::response::{IntoResponse, Response};
use hyper::StatusCode;
use serde::Serialize;
use utoipa::ToSchema;

use super::super::context::{self, Context};
use super::super::document::document;
use super::super::problem::Problem;
use super::super::query::Query;
use super::logs::PageQuery;
use super::{json_body, offset_lookup};
use crate::log::{LogSummary, TopicSummary};
use crate::server::admission::Need;
use crate::server::caller::Caller;
use crate::service::ServiceError;
use crate::text::forecast::{Forecast, Proposal};
use crate::text::offset_spec::OffsetSpec;
use crate::text::settings_json::TopicSettings;
use crate::text::time_point::TimePoint;
use crate::text::topic_json::TopicDocument;

const SETTINGS: &str = r#"one JSON object, such as {"partitions":6,"retain_age":"7d"}"#;

/// A page of topics.
#[derive(Serialize, ToSchema)]
pub(in crate::server::http) struct Topics {
    /// Sorted by name.
    topics: Vec<TopicDocument>,
    /// The `after` for the next page; `null` if there is none.
    next_after: Option<String>,
    /// Whether the caller may create a topic of some name.
    may_create: bool,
}

fn whole(topic: &TopicSummary, caller: &Caller) -> Result<Response, ServiceError> {
    let mut whole = TopicDocument::whole(topic, Some(caller.permissions(&topic.name)));
    whole.cursors_denied = caller.lacks_cursors(&topic.name);
    document(&whole)
}

/// List the topics
///
/// Shows those on which the caller has any permission. Each named log belongs to one; the default log isn't listed.
#[utoipa::path(
    method(get, head),
    path = "/v1/topics",
    tag = "topics",
    params(
        ("after" = Option<String>, Query, description = "The list begins after this name"),
        ("contains" = Option<String>, Query, description = "Only topics with this text in their name, in any case"),
        ("limit" = Option<u64>, Query, minimum = 1, description = "The most topics: 1,000 by default, and at most"),
    ),
    responses(
        (status = 200, description = "A page of topics", body = Topics, content_type = "application/json"),
        (status = 400, description = "A parameter is invalid"),
    ),
)]
pub(super) async fn list_topics(context: Context, request: Request) -> Result<Response, Problem> {
    let Context { app, caller, .. } = context;
    let PageQuery { after, limit, is_listed } = PageQuery::of(&request, &caller)?;
    let (topics, next_after) = app.logs.set()?.topics(after, limit, is_listed).await?;
    let listed =
        |topic: &TopicSummary| TopicDocument::listed(topic, Some(caller.permissions(&topic.name)));
    let may_create = caller.may_create_topics(topics.iter().map(|topic| &topic.name));
    let topics = topics.iter().map(listed).collect();
    let next_after = next_after.map(|name| name.to_string());
    Ok(document(&Topics { topics, next_after, may_create })?)
}

/// Describe a topic
///
/// Needs any permission on it.
#[utoipa::path(
    method(get, head),
    path = "/v1/topics/{topic}",
    tag = "topics",
    params(("topic" = String, Path, description = "The topic's name")),
    responses(
        (status = 200, description = "The topic with its logs", body = TopicDocument, content_type = "application/json"),
        (status = 400, description = "The name is invalid"),
        (status = 404, description = "There is no such topic"),
    ),
)]
pub(super) async fn get_topic(context: Context, request: Request) -> Result<Response, Problem> {
    let Context { app, caller, .. } = context;
    let name = app.admission.log_name(&context::log_name(&request).unwrap_or_default())?;
    caller.require(&name, Need::SeeTopic)?;
    Query::of(&request, &[])?;
    Ok(whole(&app.logs.set()?.topic_with_size_limits(&name).await?, &caller)?)
}

/// Create a topic
///
/// Needs the permission `admin`. Without `partitions`, or without a body, it gets one.
#[utoipa::path(
    put,
    path = "/v1/topics/{topic}",
    tag = "topics",
    params(("topic" = String, Path, description = "The topic's name")),
    request_body(content = Option<TopicSettings>, content_type = "application/json"),
    responses(
        (status = 201, description = "Created", body = TopicDocument, content_type = "application/json"),
        (status = 400, description = "The name, the number of partitions or a setting is invalid"),
        (status = 409, description = "The topic or one of its logs exists, or there would be too many logs"),
        (status = 415, description = "The body is not application/json"),
        (status = 507, description = "The disk is full or nearly full"),
    ),
)]
pub(super) async fn create_topic(context: Context, request: Request) -> Result<Response, Problem> {
    let body = json_body::read(&context, request, &[]).await?.0;
    let body =
        if body.is_empty() { TopicSettings::default() } else { json_body::parse(&body, SETTINGS)? };
    let settings = body.change().settings();
    let topic = context.changes().create_topic(context.name(), body.partitions, settings).await?;
    Ok((StatusCode::CREATED, whole(&topic, &context.caller)?).into_response())
}

/// Add partitions to a topic, or change the settings of all its logs
///
/// Needs the permission `admin`. `null` unsets a setting.
#[utoipa::path(
    patch,
    path = "/v1/topics/{topic}",
    tag = "topics",
    params(("topic" = String, Path, description = "The topic's name")),
    request_body(content = TopicSettings, content_type = "application/json"),
    responses(
        (status = 200, description = "The changed topic", body = TopicDocument, content_type = "application/json"),
        (status = 400, description = "The name, the number of partitions or a setting is invalid"),
        (status = 404, description = "There is no such topic"),
        (status = 409, description = "The topic has a hole, or there would be too many logs"),
        (status = 415, description = "The body is not application/json"),
        (status = 507, description = "The disk is full or nearly full"),
    ),
)]
pub(super) async fn configure_topic(
    context: Context,
    request: Request,
) -> Result<Response, Problem> {
    let body = json_body::read(&context, request, &[]).await?.0;
    let body = json_body::parse::<TopicSettings>(&body, SETTINGS)?;
    let changes = context.changes();
    let topic =
        changes.configure_topic(context.name(), None, body.partitions, body.change()).await?;
    Ok(whole(&topic, &context.caller)?)
}

/// Say what a change of a topic's settings would remove
///
/// Takes the body of a `PATCH` of the topic, and needs the same permission. It changes nothing.
#[utoipa::path(
    post,
    path = "/v1/topics/{topic}/forecast",
    tag = "topics",
    params(("topic" = String, Path, description = "The topic's name")),
    request_body(content = TopicSettings, content_type = "application/json"),
    responses(
        (status = 200, description = "The forecast", body = Forecast, content_type = "application/json"),
        (status = 400, description = "The name or a setting is invalid"),
        (status = 404, description = "There is no such topic"),
        (status = 415, description = "The body is not application/json"),
    ),
)]
pub(super) async fn forecast(context: Context, request: Request) -> Result<Response, Problem> {
    let body = json_body::read(&context, request, &[]).await?.0;
    let change = json_body::parse::<TopicSettings>(&body, SETTINGS)?.change();
    let name = context.name();
    context.caller.require(name, Need::Configure)?;
    let logs = context.app.logs.set()?;
    let topic = logs.topic(name).await?;
    let proposal = Proposal::new(topic, &name.clone().into(), change, Some(logs.server_settings()));
    let proposal = proposal.map_err(ServiceError::from)?;

    // A log that can't be read gets no figures.
    let mut first_newer = BTreeMap::new();
    for (log, age) in proposal.ages() {
        let spec = OffsetSpec::Times { from: Some(TimePoint::Ago(age)), to: None };
        if let Ok(handle) = logs.get(&log.name, Some(log.id)).await
            && let Ok(range) = offset_lookup::find(&handle, spec).await
        {
            first_newer.insert(log.id, range.from);
        }
    }

    let catalog = logs.backend.read_barrier().await?;
    let is_held = |log: &LogSummary| catalog.get(&log.name).is_ok_and(|it| it.hold().is_some());
    let has_hold = |logs: &[LogSummary]| logs.iter().any(is_held);
    Ok(document(&proposal.forecast(&|log, _| first_newer.get(&log.id).copied(), &has_hold))?)
}

/// Delete a topic
///
/// Needs the permission `admin`. The records and cursors of its logs can't be restored.
#[utoipa::path(
    delete,
    path = "/v1/topics/{topic}",
    tag = "topics",
    params(("topic" = String, Path, description = "The topic's name")),
    responses(
        (status = 204, description = "Deleted"),
        (status = 400, description = "The name is invalid"),
        (status = 404, description = "There is no such topic"),
    ),
)]
pub(super) async fn delete_topic(
    context: Context,
    request: Request,
) -> Result<StatusCode, Problem> {
    Query::of(&request, &[])?;
    context.changes().delete_topic(context.name(), None).await?;
    Ok(StatusCode::NO_CONTENT)
}

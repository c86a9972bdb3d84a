//! `/v1/logs`: lists, creates, configures and deletes named logs.

use axum::extract::Request;
use axum::response::{IntoResponse, Response};
use hyper::StatusCode;
use serde::Serialize;
use utoipa::ToSchema;

use super::super::context::Context;
use super::super::document::document;
use super::super::problem::Problem;
use super::super::query::{Query, bad_parameter, positive};
use super::super::request_error::RequestError;
use super::json_body;
use crate::log::{LogName, LogSummary, SettingsChange};
use crate::server::caller::Caller;
use crate::text::catalog_json::ListedLog;
use crate::text::settings_json::Settings;

const SETTINGS: &str = r#"one JSON object, such as {"retain_age":"7d"}"#;

/// A page of logs.
#[derive(Serialize, ToSchema)]
pub(in crate::server::http) struct Logs {
    /// Sorted by name.
    logs: Vec<ListedLog>,
    /// The `after` for the next page; `null` if there is none.
    next_after: Option<String>,
}

/// The parameters of a list of logs or topics.
pub(super) struct PageQuery {
    pub(super) after: Option<LogName>,
    pub(super) limit: Option<u64>,
    /// Whether a name has the text of `contains`, and the caller may see it.
    pub(super) is_listed: Box<dyn Fn(&LogName) -> bool + Send>,
}

impl PageQuery {
    pub(super) fn of(request: &Request, caller: &Caller) -> Result<PageQuery, RequestError> {
        let query = Query::of(request, &["after", "contains", "limit"])?;
        let after =
            query.get("after", |name| LogName::new(name).map_err(|error| error.to_string()))?;
        let limit = query.get("limit", positive)?;
        let part = query.get("contains", |text| Ok(text.to_lowercase()))?;
        let caller = caller.clone();
        let is_listed = move |name: &LogName| {
            part.as_ref().is_none_or(|part| name.as_str().to_lowercase().contains(part))
                && caller.may_see(name)
        };
        Ok(PageQuery { after, limit, is_listed: Box::new(is_listed) })
    }
}

fn listed(log: &LogSummary, caller: &Caller) -> ListedLog {
    ListedLog::of(log, Some(caller.permissions(&log.name)))
}

/// List the logs
///
/// Shows those on which the caller has any permission.
#[utoipa::path(
    method(get, head),
    path = "/v1/logs",
    tag = "logs",
    params(
        ("after" = Option<String>, Query, description = "The list begins after this name"),
        ("contains" = Option<String>, Query, description = "Only logs with this text in their name, in any case"),
        ("limit" = Option<u64>, Query, minimum = 1, description = "The most logs: 1,000 by default, and at most"),
    ),
    responses(
        (status = 200, description = "A page of logs", body = Logs, content_type = "application/json"),
        (status = 400, description = "A parameter is invalid"),
    ),
)]
pub(super) async fn list_logs(context: Context, request: Request) -> Result<Response, Problem> {
    let Context { app, caller, .. } = context;
    let PageQuery { after, limit, is_listed } = PageQuery::of(&request, &caller)?;
    let (logs, next_after) = app.logs.page(after, limit, is_listed).await?;
    let logs = logs.iter().map(|log| listed(log, &caller)).collect();
    Ok(document(&Logs { logs, next_after: next_after.map(|name| name.to_string()) })?)
}

/// Create a log
///
/// Needs the permission `admin`. The body may be left out.
#[utoipa::path(
    put,
    path = "/v1/logs/{log}",
    tag = "logs",
    request_body(content = Option<Settings>, content_type = "application/json"),
    responses(
        (status = 201, description = "Created", body = ListedLog, content_type = "application/json"),
        (status = 400, description = "The name or a setting is invalid"),
        (status = 409, description = "The log exists, or there are too many"),
        (status = 415, description = "The body is not application/json"),
        (status = 507, description = "The disk is full or nearly full"),
    ),
)]
pub(super) async fn create_log(context: Context, request: Request) -> Result<Response, Problem> {
    let body = json_body::read(&context, request, &[]).await?.0;
    if context.log_id.is_some() {
        return Err(bad_parameter("log_id", "the server chooses the id of a new log").into());
    }
    let settings =
        if body.is_empty() { Settings::default() } else { json_body::parse(&body, SETTINGS)? };
    let settings = SettingsChange::from(settings).settings();
    let created = context.changes().create_log(context.name(), settings).await?;
    Ok((StatusCode::CREATED, document(&listed(&created, &context.caller))?).into_response())
}

/// Change the settings of a log
///
/// Needs the permission `admin`. `null` unsets a setting. The other partitions of its topic keep theirs.
#[utoipa::path(
    patch,
    path = "/v1/logs/{log}",
    tag = "logs",
    request_body(content = Settings, content_type = "application/json"),
    responses(
        (status = 200, description = "The log with its new settings", body = ListedLog, content_type = "application/json"),
        (status = 400, description = "A setting is invalid, or this is the default log"),
        (status = 404, description = "There is no such log"),
        (status = 415, description = "The body is not application/json"),
    ),
)]
pub(super) async fn configure_log(context: Context, request: Request) -> Result<Response, Problem> {
    let body = json_body::read(&context, request, &[]).await?.0;
    let change = json_body::parse::<Settings>(&body, SETTINGS)?.into();
    let log = context.changes().configure_log(context.name(), context.log_id, change).await?;
    Ok(document(&listed(&log, &context.caller))?)
}

/// Delete a log
///
/// Needs the permission `admin`. Its records and cursors can't be restored. The other partitions of its topic stay,
/// but Kafka's clients no longer see the higher ones.
#[utoipa::path(
    delete,
    path = "/v1/logs/{log}",
    tag = "logs",
    responses(
        (status = 204, description = "Deleted"),
        (status = 400, description = "This is the default log"),
        (status = 404, description = "There is no such log"),
    ),
)]
pub(super) async fn delete_log(context: Context, request: Request) -> Result<StatusCode, Problem> {
    Query::of(&request, &[])?;
    context.changes().delete_log(context.name(), context.log_id).await?;
    Ok(StatusCode::NO_CONTENT)
}

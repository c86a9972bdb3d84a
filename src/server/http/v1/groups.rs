//! `/v1/groups`: lists, describes, resets and deletes consumer groups.

use std::collections::BTreeSet;

use axum::extract::Request;
use axum::response::Response;
use hyper::StatusCode;
use percent_encoding::percent_decode_str;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::super::context::Context;
use super::super::document::document;
use super::super::problem::Problem;
use super::super::query::{Query, positive, truth};
use super::super::request_error::RequestError;
use super::cursors::require_for_holds;
use super::json_body;
use crate::log::{LogName, ResetOptions};
use crate::server::admission::Need;
use crate::service::audit::Event;
use crate::text::group_json::{GroupDocument, ListedGroup, ResetDocument};
use crate::text::offset_spec::OffsetSpec;
use crate::text::reset_to::reset_to;

const RESET_BODY: &str = r#"one JSON object, such as {"topic":"orders","to":"start"}"#;

/// A page of consumer groups.
#[derive(Serialize, ToSchema)]
pub(in crate::server::http) struct Groups {
    /// Sorted by name.
    groups: Vec<ListedGroup>,
    /// The `after` for the next page; `null` if there is none.
    next_after: Option<String>,
}

/// Where to move a group in a topic.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(in crate::server::http) struct ResetGroup {
    topic: String,
    /// `start` or `earliest`, `end` or `latest`, `@TIME`, an offset, or `+N` or `-N` from the committed offset.
    to: String,
    /// The only partition in which the group is moved; by default it is moved in all.
    partition: Option<u32>,
    /// Only shows what would be done.
    #[serde(default)]
    dry_run: bool,
    /// Removes the group's members instead of failing with `group_active`.
    #[serde(default)]
    force: bool,
}

/// List the consumer groups
///
/// Shows those for which the caller has the permission `consume` or `describe` on `group:NAME`.
#[utoipa::path(
    method(get, head),
    path = "/v1/groups",
    tag = "groups",
    params(
        ("after" = Option<String>, Query, description = "The list begins after this name"),
        ("limit" = Option<u64>, Query, minimum = 1, description = "The most groups: 1,000 by default, and at most"),
    ),
    responses(
        (status = 200, description = "A page of groups", body = Groups, content_type = "application/json"),
        (status = 400, description = "A parameter is invalid"),
    ),
)]
pub(super) async fn list_groups(context: Context, request: Request) -> Result<Response, Problem> {
    let query = Query::of(&request, &["after", "limit"])?;
    let after = query.get("after", |name| Ok(name.to_owned()))?.unwrap_or_default();
    let limit = query.get("limit", positive)?;
    let Context { app, caller, .. } = context;
    let (groups, next_after) = app.logs.set()?.list_groups(after, limit, caller).await?;
    Ok(document(&Groups { groups: groups.into_iter().map(Into::into).collect(), next_after })?)
}

/// Describe a consumer group
///
/// Needs the permission `consume` or `describe` on `group:NAME`.
#[utoipa::path(
    method(get, head),
    path = "/v1/groups/{group}",
    tag = "groups",
    params(("group" = String, Path, description = "The group's name")),
    responses(
        (status = 200, description = "The group with its members and offsets", body = GroupDocument, content_type = "application/json"),
        (status = 404, description = "There is no such group"),
    ),
)]
pub(super) async fn get_group(context: Context, request: Request) -> Result<Response, Problem> {
    let name = permitted_name(&context, &request, Need::SeeGroup)?;
    Query::of(&request, &[])?;
    let group = context.app.logs.set()?.describe_group(name, context.caller.clone()).await?;
    Ok(document(&GroupDocument::from(group))?)
}

/// Reset a consumer group
///
/// Moves its offsets in one or all partitions of a topic atomically, and creates it if need be. Needs the permission
/// `consume` on `group:NAME` and on the topic.
///
/// A shift such as `+1` moves the group again each time that it is sent.
#[utoipa::path(
    post,
    path = "/v1/groups/{group}/reset",
    tag = "groups",
    params(("group" = String, Path, description = "The group's name")),
    request_body(content = ResetGroup, content_type = "application/json"),
    responses(
        (status = 200, description = "The previous and the new offsets", body = ResetDocument, content_type = "application/json"),
        (status = 400, description = "The name or the body is invalid"),
        (status = 404, description = "There is no such topic or partition, or no offset to shift"),
        (status = 409, description = "The group has members"),
        (status = 415, description = "The body is not application/json"),
    ),
)]
pub(super) async fn reset_group(context: Context, request: Request) -> Result<Response, Problem> {
    let name = permitted_name(&context, &request, Need::UseGroup);
    let body = json_body::read(&context, request, &[]).await;
    let name = name?;
    let ResetGroup { topic, to, partition, dry_run, force } =
        json_body::parse(&body?.0, RESET_BODY)?;
    let to = reset_to(&OffsetSpec::parse(&to), &to)
        .map_err(|reason| RequestError::Malformed { reason, expected: RESET_BODY })?;
    let topic = context.app.admission.log_name(&topic)?;
    context.caller.require(&topic, Need::Read)?;
    require_for_plain_cursors(&context, &name, |log| topic.covers(log)).await?;
    let options = ResetOptions { to, partition, dry_run, force };
    let reset = context.app.logs.set()?.reset_group(&name, &topic, options);
    let reset = context.actor().record_reset(&name, &topic, options, reset).await?;
    Ok(document(&ResetDocument::of(&name, topic.as_str(), dry_run, &reset))?)
}

/// Delete a consumer group
///
/// Deletes its offsets atomically. Needs the permission `consume` on `group:NAME` and on all its topics, or with
/// `topic` on that one.
#[utoipa::path(
    delete,
    path = "/v1/groups/{group}",
    tag = "groups",
    params(
        ("group" = String, Path, description = "The group's name"),
        ("topic" = Option<String>, Query, description = "Deletes only the offsets in this topic; members may go on consuming others"),
        ("force" = Option<bool>, Query, description = "Removes the group's members instead of failing with `group_active`"),
    ),
    responses(
        (status = 204, description = "Deleted"),
        (status = 404, description = "There is no such group or topic, or the group has no offset in the topic"),
        (status = 409, description = "The group has members"),
    ),
)]
pub(super) async fn delete_group(
    context: Context,
    request: Request,
) -> Result<StatusCode, Problem> {
    let name = permitted_name(&context, &request, Need::DeleteGroup)?;
    let query = Query::of(&request, &["topic", "force"])?;
    let force = query.get("force", truth)?.unwrap_or_default();
    context.caller.require_group_deletion(&name, force)?;
    if let Some(topic) = query.get("topic", |topic| Ok(topic.to_owned()))? {
        let topic = context.app.admission.log_name(&topic)?;
        context.caller.require(&topic, Need::Read)?;
        let mut found = context.app.logs.set()?.logs_of_group(&name).await?;
        found.retain(|(log, _)| topic.covers(log));
        require_for_plain_cursors(&context, &name, |log| topic.covers(log)).await?;
        let cursors = found.iter().map(|(log, _)| (log, &*name)).collect();
        require_for_holds(&context, cursors).await?;
        let deleted = context.app.logs.set()?.delete_group_offsets(&name, &topic, force);
        context.actor().record(Event::offsets_deleted(&name, topic.as_str()), deleted).await?;
        return Ok(StatusCode::NO_CONTENT);
    }
    let logs = context.app.logs.set()?;
    let found = logs.logs_of_group(&name).await?;
    found.iter().try_for_each(|(log, _)| context.caller.require_log_of_group(&name, log))?;
    let names = BTreeSet::from_iter(found.iter().map(|(log, _)| log.clone()));
    require_for_plain_cursors(&context, &name, |log| names.contains(log)).await?;
    let cursors = found.iter().map(|(log, _)| (log, &*name)).collect();
    require_for_holds(&context, cursors).await?;
    let event = Event::group_deleted(&name);
    context.actor().record(event, logs.delete_group(name, found, force)).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// See [`crate::server::admission::Caller::require_cursors`].
async fn require_for_plain_cursors(
    context: &Context,
    group: &str,
    is_changed: impl Fn(&LogName) -> bool,
) -> Result<(), Problem> {
    let catalog = context.app.logs.set()?.backend.read_barrier().await?;
    Ok(context.caller.require_cursors(&catalog, group, is_changed)?)
}

/// The name in the path, if the caller may do this with that group.
#[allow(clippy::result_large_err, reason = "the handlers return this error as it is")]
fn permitted_name(context: &Context, request: &Request, need: Need) -> Result<String, Problem> {
    let name = percent_decode_str(request.uri().path().split('/').nth(3).unwrap_or_default());
    let bad = |_| RequestError::BadParameter { name: "group", reason: "is not UTF-8".to_owned() };
    let name = name.decode_utf8().map_err(bad)?;
    context.caller.require_group(&name, need)?;
    Ok(name.into_owned())
}

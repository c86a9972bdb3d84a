//! `/v1/groups`: lists, describes, resets and deletes consumer groups.

use axum::extract::Request;
use axum::response::Response;
use hyper::StatusCode;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::super::context::Context;
use super::super::document::document;
use super::super::problem::Problem;
use super::super::query::{Query, decode_segment, positive};
use super::super::request_error::RequestError;
use super::json_body;
use crate::log::{LogName, ResetOptions};
use crate::server::admission::Need;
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
    let name = group_name(&request)?;
    context.caller.require_group(&name, Need::SeeGroup)?;
    Query::of(&request, &[])?;
    let Context { app, caller, .. } = context;
    let logs = app.logs.set()?;
    let group = logs.describe_group(name.clone(), caller.clone()).await?;

    let may_use = caller.surely_may_in_group(&name, Need::UseGroup);
    let may_read =
        |topic: &str| LogName::new(topic).is_ok_and(|it| caller.surely_may(&it, Need::Read));
    let topics = group.summary.topics.iter().map(|lag| lag.topic.clone());
    let may_reset = topics.filter(|topic| may_use && may_read(topic)).collect();
    // The group may also have offsets in topics that the caller can't see.
    let catalog = logs.backend.cached_catalog().unwrap_or_default();
    let its_logs = catalog.logs_of_group(&name).unwrap_or_default();
    let may_delete = caller.surely_may_in_group(&name, Need::DeleteGroup)
        && its_logs.iter().all(|(log, _)| caller.surely_may_delete_with_group(&name, log));

    let mut described = GroupDocument::from(group);
    described.may_reset = Some(may_reset);
    described.may_delete = Some(may_delete);
    Ok(document(&described)?)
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
    let name = group_name(&request);
    let body = json_body::read(&context, request, &[]).await;
    let name = name?;
    let changes = context.changes();
    changes.caller.require_group(&name, Need::UseGroup)?;
    let ResetGroup { topic, to, partition, dry_run, force } =
        json_body::parse(&body?.0, RESET_BODY)?;
    let to = reset_to(&OffsetSpec::parse(&to), &to)
        .map_err(|reason| RequestError::Malformed { reason, expected: RESET_BODY })?;
    let topic = context.app.admission.log_name(&topic)?;
    let options = ResetOptions { to, partition, dry_run, force };
    let reset = changes.reset_group(&name, &topic, options).await?;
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
    let name = group_name(&request)?;
    let changes = context.changes();
    changes.caller.require_group(&name, Need::DeleteGroup)?;
    let query = Query::of(&request, &["topic", "force"])?;
    let force = query.flag("force")?;
    match query.get("topic", |topic| Ok(topic.to_owned()))? {
        Some(topic) => {
            let topic = context.app.admission.log_name(&topic)?;
            changes.delete_group_offsets(&name, &topic, force).await?;
        }
        None => changes.delete_group(&name, force).await?,
    }
    Ok(StatusCode::NO_CONTENT)
}

/// The name in the path.
fn group_name(request: &Request) -> Result<String, RequestError> {
    decode_segment("group", request.uri().path().split('/').nth(3).unwrap_or_default())
}

//! The methods of `log.v1.Logs` for consumer groups, with their permissions.

use std::collections::BTreeSet;

use tonic::{Request, Status};

use super::status::status;
use super::status::with_code;
use super::{access, target};
use crate::error::StableCode;
use crate::log::{LogName, Offset, ResetOptions, ResetTo};
use crate::server::admission::{Action, Admission, Caller, Need};
use crate::service::audit::Event;
use crate::service::{LogRegistry, Logs};
use crate::wire::v1::{self, reset_group_offsets_request::To, reset_group_request};

pub(super) async fn list(
    logs: &LogRegistry,
    request: Request<v1::ListGroupsRequest>,
) -> Result<v1::ListGroupsResponse, Status> {
    let caller = target::caller(&request);
    let v1::ListGroupsRequest { after, limit } = request.into_inner();
    let page = set(logs)?.list_groups(after, (limit > 0).then_some(limit.into()), caller).await;
    let (groups, next_after) = page.map_err(|error| status(&error))?;
    Ok(v1::ListGroupsResponse {
        groups: groups.into_iter().map(Into::into).collect(),
        next_after: next_after.unwrap_or_default(),
    })
}

pub(super) async fn get(
    logs: &LogRegistry,
    request: Request<v1::GetGroupRequest>,
) -> Result<v1::Group, Status> {
    let caller = target::caller(&request);
    let group = request.into_inner().group;
    require(&caller, &group, Need::SeeGroup)?;
    Ok(set(logs)?.describe_group(group, caller).await.map_err(|error| status(&error))?.into())
}

/// The request of `ResetGroupOffsets` that means the same.
pub(super) fn in_all_partitions(request: v1::ResetGroupRequest) -> v1::ResetGroupOffsetsRequest {
    let v1::ResetGroupRequest { group, topic, to, dry_run, force } = request;
    let to = to.map(|to| match to {
        reset_group_request::To::Start(is_set) => To::Start(is_set),
        reset_group_request::To::End(is_set) => To::End(is_set),
        reset_group_request::To::TimestampUs(timestamp_us) => To::TimestampUs(timestamp_us),
    });
    v1::ResetGroupOffsetsRequest { group, topic, to, dry_run, force, partition: None }
}

pub(super) async fn reset(
    logs: &LogRegistry,
    admission: &Admission,
    request: Request<v1::ResetGroupOffsetsRequest>,
) -> Result<v1::ResetGroupResponse, Status> {
    let caller = target::caller(&request);
    let actor = target::actor(&request);
    let v1::ResetGroupOffsetsRequest { group, topic, to, dry_run, force, partition } =
        request.into_inner();
    require(&caller, &group, Need::UseGroup)?;
    let topic = permitted_topic(&caller, admission, &topic)?;
    let to = match to {
        Some(To::Start(true)) => ResetTo::Start,
        Some(To::End(true)) => ResetTo::End,
        Some(To::TimestampUs(timestamp_us)) => ResetTo::Time(timestamp_us),
        Some(To::Offset(offset)) => ResetTo::Offset(Offset(offset)),
        Some(To::Shift(n_offsets)) => ResetTo::Shift(n_offsets),
        Some(To::Start(false) | To::End(false)) | None => {
            let hint = "set one field of `to`, such as `start`, `end` or `timestamp_us`";
            return Err(with_code(&StableCode::BadGroup, "the reset has no target", hint));
        }
    };
    require_for_plain_cursors(set(logs)?, &caller, &group, |log| topic.covers(log)).await?;
    let options = ResetOptions { to, partition, dry_run, force };
    let reset = set(logs)?.reset_group(&group, &topic, options);
    let reset = actor.record_reset(&group, &topic, options, reset).await;
    Ok(reset.map_err(|error| status(&error))?.into())
}

pub(super) async fn delete(
    logs: &LogRegistry,
    request: Request<v1::DeleteGroupRequest>,
) -> Result<v1::DeleteGroupResponse, Status> {
    let caller = target::caller(&request);
    let actor = target::actor(&request);
    let v1::DeleteGroupRequest { group, force } = request.into_inner();
    caller.require_group_deletion(&group, force).map_err(|refusal| access::status(&refusal))?;
    let logs = set(logs)?;
    let found = logs.logs_of_group(&group).await.map_err(|error| status(&error))?;
    for (log, _) in &found {
        caller.require_log_of_group(&group, log).map_err(|refusal| access::status(&refusal))?;
    }
    let names = BTreeSet::from_iter(found.iter().map(|(log, _)| log.clone()));
    require_for_plain_cursors(logs, &caller, &group, |log| names.contains(log)).await?;
    let cursors = found.iter().map(|(log, _)| (log, &*group)).collect();
    require_for_holds(logs, &caller, cursors).await?;
    let deleted =
        actor.record(Event::group_deleted(&group), logs.delete_group(group, found, force));
    deleted.await.map_err(|error| status(&error))?;
    Ok(v1::DeleteGroupResponse {})
}

pub(super) async fn delete_offsets(
    logs: &LogRegistry,
    admission: &Admission,
    request: Request<v1::DeleteGroupOffsetsRequest>,
) -> Result<v1::DeleteGroupResponse, Status> {
    let caller = target::caller(&request);
    let actor = target::actor(&request);
    let v1::DeleteGroupOffsetsRequest { group, topic, force } = request.into_inner();
    caller.require_group_deletion(&group, force).map_err(|refusal| access::status(&refusal))?;
    let topic = permitted_topic(&caller, admission, &topic)?;
    let mut found = set(logs)?.logs_of_group(&group).await.map_err(|error| status(&error))?;
    found.retain(|(log, _)| topic.covers(log));
    require_for_plain_cursors(set(logs)?, &caller, &group, |log| topic.covers(log)).await?;
    let cursors = found.iter().map(|(log, _)| (log, &*group)).collect();
    require_for_holds(set(logs)?, &caller, cursors).await?;
    let event = Event::offsets_deleted(&group, topic.as_str());
    let deleted = actor.record(event, set(logs)?.delete_group_offsets(&group, &topic, force));
    deleted.await.map_err(|error| status(&error))?;
    Ok(v1::DeleteGroupResponse {})
}

/// The topic of this name, if the caller may change a group's offsets in it.
fn permitted_topic(caller: &Caller, admission: &Admission, topic: &str) -> Result<LogName, Status> {
    let topic = admission.log_name(topic).map_err(|error| status(&error))?;
    caller.require(&topic, Need::Read).map_err(|refusal| access::status(&refusal))?;
    Ok(topic)
}

/// For each update, whether it is the commit of a group's offset that stored rules allow, although the policy file
/// allows the caller no cursors. The topic has to be one of the group's already, so that no plain cursor is set.
pub(super) async fn find_stored_commits(
    logs: &LogRegistry,
    admission: &Admission,
    caller: &Caller,
    updates: &[v1::CursorUpdate],
) -> Result<Vec<bool>, Status> {
    let allowed = Vec::from_iter(updates.iter().map(|update| {
        let log = admission.log_name(&update.log).ok()?;
        let is_allowed = update.hold.is_none()
            && !caller.may_by_file(&log, Need::Read)
            && caller.may(&log, Need::Read)
            && caller.may_in_group(&update.cursor, Need::UseGroup);
        is_allowed.then_some((log, &*update.cursor))
    }));
    if allowed.iter().all(Option::is_none) {
        return Ok(vec![false; updates.len()]);
    }

    let catalog = set(logs)?.backend.read_barrier().await.map_err(|error| status(&error))?;
    let is_of_group = |(log, group): (LogName, &str)| {
        let cursor = catalog.get(&log).ok().and_then(|log| log.cursor(group));
        catalog.is_group_offset(&log, group) && cursor.is_none_or(|cursor| cursor.is_group)
    };
    Ok(allowed.into_iter().map(|update| update.is_some_and(is_of_group)).collect())
}

/// Checks the group's permission for each of these cursors that is a group's offset.
pub(super) async fn require_for_cursors(
    logs: &Logs,
    caller: &Caller,
    cursors: Vec<(&LogName, &str)>,
) -> Result<(), Status> {
    let group = logs.forbidden_group(cursors, caller).await.map_err(|error| status(&error))?;
    group.map_or(Ok(()), |group| require(caller, group, Need::InFile(Action::Consume)))
}

/// See [`Caller::require_cursors`].
async fn require_for_plain_cursors(
    logs: &Logs,
    caller: &Caller,
    group: &str,
    is_changed: impl Fn(&LogName) -> bool,
) -> Result<(), Status> {
    let catalog = logs.backend.read_barrier().await.map_err(|error| status(&error))?;
    caller.require_cursors(&catalog, group, is_changed).map_err(|refusal| access::status(&refusal))
}

/// Checks the permission to release the holds of these cursors, if they have any.
pub(super) async fn require_for_holds(
    logs: &Logs,
    caller: &Caller,
    cursors: Vec<(&LogName, &str)>,
) -> Result<(), Status> {
    let log = logs.forbidden_hold(cursors, caller).await.map_err(|error| status(&error))?;
    let permitted = log.map_or(Ok(()), |log| caller.require(log, Need::InFile(Action::Admin)));
    permitted.map_err(|refusal| access::status(&refusal))
}

fn require(caller: &Caller, group: &str, need: Need) -> Result<(), Status> {
    caller.require_group(group, need).map_err(|refusal| access::status(&refusal))
}

/// Callers check permissions first, so that a server without a catalog denies what any other would.
fn set(logs: &LogRegistry) -> Result<&Logs, Status> {
    logs.set().map_err(|error| status(&error))
}

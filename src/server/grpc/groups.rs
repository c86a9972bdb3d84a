//! The methods of `log.v1.Logs` for consumer groups.

use tonic::{Request, Status};

use super::status::with_code;
use super::target;
use crate::error::StableCode;
use crate::log::{Offset, ResetOptions, ResetTo};
use crate::server::admission::{Admission, Need};
use crate::service::LogRegistry;
use crate::wire::v1::{self, reset_group_offsets_request::To, reset_group_request};

pub(super) async fn list(
    logs: &LogRegistry,
    request: Request<v1::ListGroupsRequest>,
) -> Result<v1::ListGroupsResponse, Status> {
    let caller = target::caller(&request);
    let v1::ListGroupsRequest { after, limit } = request.into_inner();
    let limit = (limit > 0).then_some(limit.into());
    let (groups, next_after) = logs.set()?.list_groups(after, limit, caller).await?;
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
    caller.require_group(&group, Need::SeeGroup)?;
    Ok(logs.set()?.describe_group(group, caller).await?.into())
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
    let changes = target::changes(logs, &request);
    let v1::ResetGroupOffsetsRequest { group, topic, to, dry_run, force, partition } =
        request.into_inner();
    changes.require_group(&group, Need::UseGroup)?;
    let topic = admission.log_name(&topic)?;
    let to = match to {
        Some(To::Start(true)) => ResetTo::Start,
        Some(To::End(true)) => ResetTo::End,
        Some(To::TimestampUs(timestamp_us)) => ResetTo::Time(timestamp_us),
        Some(To::Offset(offset)) => ResetTo::Offset(Offset(offset)),
        Some(To::Shift(n_offsets)) => ResetTo::Shift(n_offsets),
        Some(To::Start(false) | To::End(false)) | None => {
            changes.require_reset(&group, &topic)?;
            let hint = "set one field of `to`, such as `start`, `end` or `timestamp_us`";
            return Err(with_code(&StableCode::BadGroup, "the reset has no target", hint));
        }
    };
    let options = ResetOptions { to, partition, dry_run, force };
    Ok(changes.reset_group(&group, &topic, options).await?.into())
}

pub(super) async fn delete(
    logs: &LogRegistry,
    request: Request<v1::DeleteGroupRequest>,
) -> Result<v1::DeleteGroupResponse, Status> {
    let changes = target::changes(logs, &request);
    let v1::DeleteGroupRequest { group, force } = request.into_inner();
    changes.delete_group(&group, force).await?;
    Ok(v1::DeleteGroupResponse {})
}

pub(super) async fn delete_offsets(
    logs: &LogRegistry,
    admission: &Admission,
    request: Request<v1::DeleteGroupOffsetsRequest>,
) -> Result<v1::DeleteGroupResponse, Status> {
    let changes = target::changes(logs, &request);
    let v1::DeleteGroupOffsetsRequest { group, topic, force } = request.into_inner();
    changes.require_group(&group, Need::DeleteGroup)?;
    let topic = admission.log_name(&topic)?;
    changes.delete_group_offsets(&group, &topic, force).await?;
    Ok(v1::DeleteGroupResponse {})
}

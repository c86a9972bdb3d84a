//! Which APIs are offered, and which handler serves each.

use super::{
    configs, fetch, group_admin, list_offsets, membership, metadata, offsets, produce, topics,
};
use crate::server::kafka::call::Call;
use crate::server::kafka::protocol::api_key::ApiKey;
use crate::server::kafka::protocol::error_code::{NONE, UNSUPPORTED_VERSION};
use crate::server::kafka::protocol::request::Other;
use crate::server::kafka::protocol::writer::Writer;
use crate::server::limits::response_budget::ResponseReservation;

/// Responds to ApiVersions. A version that isn't offered gets the form of version 0, which every client reads.
pub(in crate::server::kafka) fn versions(out: &mut Writer) {
    let is_offered = ApiKey::ApiVersions.versions().contains(&out.version);
    out.version = if is_offered { out.version } else { 0 };
    out.error(if is_offered { NONE } else { UNSUPPORTED_VERSION });
    // Version 3 counts an array from 1, and ends each structure with the number of its tagged fields.
    match out.version {
        3 => out.i8(ApiKey::ALL.len() as i8 + 1),
        _ => out.count(ApiKey::ALL.len()),
    };
    for api in ApiKey::ALL {
        out.i16(api.number())
            .i16(*api.versions().start())
            .i16(*api.versions().end())
            .since(3, |out| out.i8(0));
    }
    out.throttle(1).since(3, |out| out.i8(0));
}

/// Writes the response, and returns the memory that is reserved for it. `None` if the client has to ask another node.
pub(in crate::server::kafka) async fn respond(
    call: &Call<'_>,
    request: Other,
    out: &mut Writer,
) -> Option<ResponseReservation> {
    match request {
        Other::Fetch(request) => return fetch::fetch(call, &request, out).await,
        Other::Metadata { topics, may_create } => {
            metadata::describe(call, topics, may_create, out).await?
        }
        Other::FindCoordinator { key, is_for_group } => {
            metadata::find_coordinator(call, &key, is_for_group, out)
        }
        Other::InitProducerId { transactional_id } => {
            produce::init_producer_id(transactional_id.as_deref(), out)
        }
        Other::ListOffsets(topics) => list_offsets::list(call, topics, out).await,
        Other::JoinGroup(group, join) => membership::join(call, &group, join, out).await,
        Other::SyncGroup(claim, assignments) => {
            membership::sync(call, &claim, assignments, out).await
        }
        Other::Heartbeat(claim) => membership::heartbeat(call, &claim, out).await,
        Other::LeaveGroup(group, members) => membership::leave(call, &group, &members, out).await,
        Other::OffsetCommit(claim, topics) => offsets::commit(call, &claim, topics, out).await,
        Other::OffsetFetch(group, topics) => offsets::fetch(call, &group, topics, out).await,
        Other::DescribeGroups(groups) => group_admin::describe(call, groups, out).await,
        Other::ListGroups => group_admin::list(call, out).await,
        Other::DeleteGroups(groups) => group_admin::delete(call, groups, out).await,
        Other::CreateTopics { topics, validate_only } => {
            topics::create(call, topics, validate_only, out).await
        }
        Other::CreatePartitions { topics, validate_only } => {
            topics::grow(call, topics, validate_only, out).await
        }
        Other::DeleteTopics(names) => topics::delete(call, names, out).await,
        Other::DeleteRecords(topics) => topics::delete_records(call, topics, out).await,
        Other::DescribeConfigs(resources) => configs::describe(call, resources, out).await,
    }
    Some(ResponseReservation::default())
}

//! Passes each request to its handler.

use super::{
    acls, cluster, configs, consumer_groups, delete_records, fetch, group_admin, list_offsets,
    membership, metadata, offsets, reassignments, topics, transactions, users,
};
use crate::server::kafka::call::Call;
use crate::server::kafka::fetch_session::FetchSession;
use crate::server::kafka::watched::Watched;
use crate::server::limits::response_budget::ResponseReservation;
use crate::wire::kafka::request::Other;
use crate::wire::kafka::writer::Writer;

/// Writes the response, and returns the memory that is reserved for it. Returns `None` if this node can't serve the
/// request, in which case the connection is closed so that the client asks another node.
#[allow(clippy::too_many_lines, reason = "one arm for each API")]
pub(in crate::server::kafka) async fn respond(
    call: &Call<'_>,
    request: Other,
    watched: &mut Watched,
    session: &mut FetchSession,
    out: &mut Writer,
) -> Option<ResponseReservation> {
    let _wait = (!may_take_long(&request)).then(|| call.broker.begin_wait());
    match request {
        Other::Fetch(request) => {
            let memory = fetch::fetch(call, &request, watched, session, out).await;
            watched.keep_within(&call.broker.watch_budget);
            return memory;
        }
        Other::Metadata { topics, may_create, operations } => {
            metadata::describe(call, topics, may_create, operations, out).await?
        }
        Other::FindCoordinator { keys, key_type } => {
            metadata::find_coordinator(call, &keys, key_type, out)
        }
        Other::InitProducerId(request) => transactions::init(call, &request, out).await,
        Other::AddPartitionsToTxn(claim, topics) => {
            transactions::add_partitions(call, &claim, &topics, out).await
        }
        Other::AddOffsetsToTxn(claim, group) => {
            transactions::add_offsets(call, &claim, &group, out).await
        }
        Other::TxnOffsetCommit(claim, member, topics) => {
            transactions::commit_offsets(call, &claim, &member, &topics, out).await
        }
        Other::EndTxn { claim, is_commit } => transactions::end(call, &claim, is_commit, out).await,
        Other::ListTransactions(filter) => transactions::list(call, &filter, out).await?,
        Other::DescribeTransactions(ids) => transactions::describe(call, ids, out).await,
        Other::DescribeProducers(topics) => transactions::producers(call, topics, out).await,
        Other::ListOffsets(request) => list_offsets::list(call, request, out).await,
        Other::JoinGroup(group, join) => membership::join(call, &group, join, out).await,
        Other::SyncGroup(claim, assignments) => {
            membership::sync(call, &claim, assignments, out).await
        }
        Other::Heartbeat(claim) => membership::heartbeat(call, &claim, out).await,
        Other::LeaveGroup(group, members) => membership::leave(call, &group, &members, out).await,
        Other::ConsumerGroupHeartbeat(group, request) => {
            consumer_groups::heartbeat(call, &group, *request, out).await
        }
        Other::ConsumerGroupDescribe(groups) => {
            consumer_groups::describe(call, groups, out).await?
        }
        Other::OffsetCommit(claim, topics) => offsets::commit(call, &claim, topics, out).await,
        Other::OffsetFetch(request) => offsets::fetch(call, request, out).await?,
        Other::OffsetDelete(group, topics) => offsets::delete(call, &group, &topics, out).await,
        Other::DescribeGroups(groups) => group_admin::describe(call, groups, out).await?,
        Other::ListGroups(filter) => group_admin::list(call, &filter, out).await?,
        Other::DeleteGroups(groups) => group_admin::delete(call, groups, out).await,
        Other::CreateTopics { topics, validate_only } => {
            topics::create(call, topics, validate_only, out).await
        }
        Other::CreatePartitions { topics, validate_only } => {
            topics::grow(call, topics, validate_only, out).await
        }
        Other::DeleteTopics(topics) => topics::delete(call, topics, out).await,
        Other::DeleteRecords(topics) => delete_records::delete(call, topics, out).await,
        Other::DescribeAcls(filter) => acls::describe(call, &filter, out).await,
        Other::CreateAcls(rules) => acls::create(call, &rules, out).await,
        Other::DeleteAcls(filters) => acls::delete(call, &filters, out).await,
        Other::DescribeConfigs { resources, with_synonyms } => {
            configs::describe(call, resources, with_synonyms, out).await
        }
        Other::AlterConfigs { resources, is_incremental, validate_only } => {
            configs::alter(call, &resources, is_incremental, validate_only, out).await
        }
        Other::AlterPartitionReassignments(topics) => {
            reassignments::reassign(call, topics, out).await
        }
        Other::ListPartitionReassignments => reassignments::list(out),
        Other::DescribeClientQuotas => users::describe_quotas(call, out),
        Other::DescribeUsers(names) => users::describe(call, &names, out).await,
        Other::AlterUsers(changes) => users::alter(call, &changes, out).await,
        Other::DescribeCluster { with_operations, endpoint_type } => {
            cluster::describe(call, with_operations, endpoint_type, out)
        }
        Other::DescribeLogDirs(topics) => cluster::describe_log_dirs(call, topics, out).await,
    }
    Some(ResponseReservation::default())
}

/// Whether a request waits for other clients, or may have thousands of directories to change.
const fn may_take_long(request: &Other) -> bool {
    matches!(
        request,
        Other::Fetch(_)
            | Other::JoinGroup(..)
            | Other::SyncGroup(..)
            | Other::CreateTopics { .. }
            | Other::CreatePartitions { .. }
            | Other::DeleteTopics(_)
    )
}

//! The handlers of the requests. Each writes its response field by field, in the order of Kafka's specification.

mod acls;
mod cluster;
mod configs;
mod consumer_groups;
mod delete_records;
mod dispatch;
pub(super) mod fetch;
mod group_admin;
mod list_offsets;
mod membership;
mod metadata;
mod nodes;
mod offsets;
mod operations;
pub(super) mod produce;
mod reassignments;
mod replicas;
mod stored_access;
mod topic_ids;
mod topics;
mod transactions;
mod users;
mod versions;

pub(super) use dispatch::respond;
pub(super) use versions::versions;

#[cfg(test)]
mod tests;

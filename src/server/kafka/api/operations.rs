//! The "authorized operations" of a topic, a group or the cluster, from which admin tools learn what their user may do.

use crate::server::admission::Need;
use crate::server::kafka::call::Call;

/// The value of an "authorized operations" field which means that the operations aren't listed.
pub(super) const NO_OPERATIONS: i32 = i32::MIN;

/// The bits of Kafka's operations.
const READ: i32 = 1 << 3;
const WRITE: i32 = 1 << 4;
const CREATE: i32 = 1 << 5;
const DELETE: i32 = 1 << 6;
const ALTER: i32 = 1 << 7;
const DESCRIBE: i32 = 1 << 8;
const CLUSTER_ACTION: i32 = 1 << 9;
const DESCRIBE_CONFIGS: i32 = 1 << 10;
const ALTER_CONFIGS: i32 = 1 << 11;
const IDEMPOTENT_WRITE: i32 = 1 << 12;

/// The need that each operation stands for.
const OF_TOPIC: [(Need, i32); 8] = [
    (Need::Read, READ),
    (Need::Append, WRITE),
    (Need::CreateTopic, CREATE),
    (Need::Truncate, DELETE),
    (Need::Grow, ALTER),
    (Need::SeeTopic, DESCRIBE),
    (Need::SeeSettings, DESCRIBE_CONFIGS),
    (Need::Configure, ALTER_CONFIGS),
];
const OF_GROUP: [(Need, i32); 3] =
    [(Need::UseGroup, READ), (Need::DeleteGroup, DELETE), (Need::SeeGroup, DESCRIBE)];
const OF_CLUSTER: [(Need, i32); 5] = [
    (Need::CreateTopic, CREATE),
    (Need::ChangeAccess, ALTER),
    (Need::ListAccess, DESCRIBE),
    (Need::ActAsBroker, CLUSTER_ACTION),
    (Need::ConfigureBrokers, ALTER_CONFIGS),
];

fn bits(operations: &[(Need, i32)], is_met: impl Fn(Need) -> bool) -> i32 {
    operations.iter().filter(|(need, _)| is_met(*need)).map(|(_, bit)| bit).sum()
}

pub(super) fn of_topic(call: &Call<'_>, name: &str) -> i32 {
    let Ok(topic) = call.topic_name(name) else { return 0 };
    bits(&OF_TOPIC, |need| call.caller.may(&topic, need))
}

pub(super) fn of_group(call: &Call<'_>, group: &str, is_wanted: bool) -> i32 {
    if !is_wanted || !call.caller.may_in_group(group, Need::SeeGroup) {
        return NO_OPERATIONS;
    }
    bits(&OF_GROUP, |need| call.caller.may_in_group(group, need))
}

/// A policy file has no rules for the cluster, so with that alone, only what everybody may do is listed.
pub(super) fn of_cluster(call: &Call<'_>) -> i32 {
    if call.broker.admission.has_stored_access() {
        let needed = bits(&OF_CLUSTER, |need| call.caller.may_for_all(need));
        return needed | DESCRIBE_CONFIGS | IDEMPOTENT_WRITE;
    }
    let of_everybody = DESCRIBE | DESCRIBE_CONFIGS | IDEMPOTENT_WRITE;
    if call.broker.admission.has_acl() {
        return of_everybody;
    }
    of_everybody | CREATE | ALTER | CLUSTER_ACTION | ALTER_CONFIGS
}

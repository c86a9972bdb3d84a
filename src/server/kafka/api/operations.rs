//! The "authorized operations" of a topic or the cluster, from which admin tools learn what their user may do.

use crate::server::admission::Action;
use crate::server::kafka::call::Call;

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

pub(super) fn of_topic(call: &Call<'_>, name: &str) -> i32 {
    let Ok(topic) = call.topic_name(name) else { return 0 };
    let mut operations = 0;
    for (action, bits) in [
        (Action::Consume, READ),
        (Action::Produce, WRITE),
        (Action::Admin, CREATE | DELETE | ALTER | ALTER_CONFIGS),
    ] {
        if call.caller.may(&topic, action) {
            operations |= bits | DESCRIBE | DESCRIBE_CONFIGS;
        }
    }
    operations
}

/// An ACL has no rules for the cluster, so with one, only what everybody may do is listed.
pub(super) fn of_cluster(call: &Call<'_>) -> i32 {
    let of_everybody = DESCRIBE | DESCRIBE_CONFIGS | IDEMPOTENT_WRITE;
    if call.broker.admission.has_acl() {
        return of_everybody;
    }
    of_everybody | CREATE | ALTER | CLUSTER_ACTION | ALTER_CONFIGS
}

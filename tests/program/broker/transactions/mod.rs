//! Transactions, as Kafka's clients see them.
//!
//! - `producers`: epochs, fencing, timeouts, and the error code of each request in each state
//! - `consumers`: what Fetch, ListOffsets and DeleteRecords do beside open and aborted records
//! - `offsets`: a group's offsets move with the records of their transaction
//! - `connections`: a delayed request never acts on a later transaction, also after a change of the leader
//! - `permissions`: the ACL, and what the listing APIs show

mod connections;
mod consumers;
mod offsets;
mod permissions;
mod producers;

use crate::broker::support::TOPIC;
use crate::kafka::Connection;

/// The transactional id of most producers.
const ID: &str = "app";

/// The offsets and values that one fetch gets from the start of partition 0, as "0:a 2:c".
fn visible(address: &str) -> String {
    let records = Connection::to(address).fetch(TOPIC, 0).expect("records");
    let shown = records.into_iter().map(|(offset, record)| {
        format!("{offset}:{}", String::from_utf8_lossy(&record.value.unwrap_or_default()))
    });
    Vec::from_iter(shown).join(" ")
}

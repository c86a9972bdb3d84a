//! The ids of topics. Each is derived from the id of the first partition's log, so a re-created topic has another.

use std::collections::BTreeMap;
use std::sync::OnceLock;

use crate::log::{Catalog, LogEntry};
use crate::server::kafka::call::Call;
use crate::server::kafka::protocol::error_code::{self as code, Failure};
use crate::server::kafka::protocol::request::TopicRef;

/// The high half of every id. It keeps them clear of those that Kafka reserves.
const PREFIX: u64 = u64::from_be_bytes(*b"proglog:");

pub(super) fn topic_id(first_partition: &LogEntry) -> u128 {
    u128::from(PREFIX) << 64 | u128::from(first_partition.id.0)
}

/// Finds topics by id. Its index is built only for a request that has one.
pub(super) struct TopicIds<'a> {
    catalog: &'a Catalog,
    by_id: OnceLock<BTreeMap<u128, &'a LogEntry>>,
}

impl<'a> TopicIds<'a> {
    pub(super) const fn new(catalog: &'a Catalog) -> TopicIds<'a> {
        TopicIds { catalog, by_id: OnceLock::new() }
    }

    /// The first partition of a topic that the caller may see. A name beside the id has to be the topic's.
    pub(super) fn find(&self, call: &Call<'_>, topic: &TopicRef) -> Result<&'a LogEntry, Failure> {
        let by_id = self.by_id.get_or_init(|| {
            let first = self.catalog.logs().filter(|log| log.name.partition_number() == 0);
            first.map(|log| (topic_id(log), log)).collect()
        });
        let found = by_id.get(&topic.id).filter(|log| {
            call.caller.may_see(&log.name)
                && (topic.name.is_empty() || topic.name == log.name.as_str())
        });
        found.copied().ok_or_else(|| code::UNKNOWN_TOPIC_ID.into())
    }
}

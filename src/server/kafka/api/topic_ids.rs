//! The ids of topics. A topic's id is derived from the id of its first partition's log, so a topic that is deleted and
//! created again gets a new id.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::OnceLock;

use crate::log::{Catalog, LogEntry, LogId, LogName};
use crate::server::kafka::call::Call;
use crate::wire::kafka::error_code::{self as code, Failure};
use crate::wire::kafka::reader::Topics;
use crate::wire::kafka::request::{FetchPartition, TopicRef};

/// The upper 64 bits of every id. They ensure that no id is one of those that Kafka reserves.
const PREFIX: u64 = u64::from_be_bytes(*b"proglog:");

pub(super) fn topic_id(first_partition: &LogEntry) -> u128 {
    id_of_log(first_partition.id)
}

pub(super) fn id_of_log(first_partition: LogId) -> u128 {
    u128::from(PREFIX) << 64 | u128::from(first_partition.0)
}

/// The inverse of [`id_of_log`].
pub(super) const fn first_log_of(topic_id: u128) -> LogId {
    LogId(topic_id as u64)
}

/// Finds topics by id. The index is built on first use, so a request that names no id doesn't pay for it.
pub(super) struct TopicIds<'a> {
    catalog: &'a Catalog,
    by_id: OnceLock<BTreeMap<u128, &'a LogEntry>>,
}

impl<'a> TopicIds<'a> {
    pub(super) const fn new(catalog: &'a Catalog) -> TopicIds<'a> {
        TopicIds { catalog, by_id: OnceLock::new() }
    }

    /// Returns the first partition of the topic with this id, if the caller may see the topic. If the request also
    /// gives a name, the name has to match.
    pub(super) fn find(&self, call: &Call<'_>, topic: &TopicRef) -> Result<&'a LogEntry, Failure> {
        self.find_if(topic, |log| call.caller.may_see(log))
    }

    /// Like [`TopicIds::find`], for the topics that `is_known` accepts.
    pub(super) fn find_if(
        &self,
        topic: &TopicRef,
        is_known: impl Fn(&LogName) -> bool,
    ) -> Result<&'a LogEntry, Failure> {
        let by_id = self.by_id.get_or_init(|| {
            let first = self.catalog.logs().filter(|log| log.name.partition_number() == 0);
            first.map(|log| (topic_id(log), log)).collect()
        });
        let found = by_id.get(&topic.id).filter(|log| {
            is_known(&log.name) && (topic.name.is_empty() || topic.name == log.name.as_str())
        });
        found.copied().ok_or_else(|| code::UNKNOWN_TOPIC_ID.into())
    }
}

/// Returns the topics of a fetch, with the real name of each one that is named by its id. Older versions of
/// @platformatic/kafka send the id in the field for the name.
///
/// Fetch 13 has a field for the id, but isn't offered: franz-go would then never read a topic again after it was
/// created anew or restored.
pub(super) fn with_names<'a>(
    call: &Call<'_>,
    topics: &'a Topics<FetchPartition>,
) -> Cow<'a, Topics<FetchPartition>> {
    let mut named = Cow::Borrowed(topics);
    let Some(catalog) = call.set.backend.cached_catalog() else { return named };
    let ids = TopicIds::new(&catalog);
    for (index, (name, _)) in topics.iter().enumerate() {
        if let Some(id) = parse_id(name)
            && !call.topic_name(name).is_ok_and(|topic| catalog.get(&topic).is_ok())
            && let Ok(log) = ids.find(call, &TopicRef { name: String::new(), id })
        {
            named.to_mut()[index].0 = log.name.to_string();
        }
    }
    named
}

/// Reads one of this server's ids in the usual notation of a UUID.
fn parse_id(text: &str) -> Option<u128> {
    if !text.split('-').map(str::len).eq([8, 4, 4, 4, 12]) {
        return None;
    }
    let id = u128::from_str_radix(&text.replace('-', ""), 16).ok()?;
    (id >> 64 == u128::from(PREFIX)).then_some(id)
}

//! The producers that a swap could mislead, as the server has listed them during a run.
//!
//! A server lists only the connections that have appended since it has started, or has become the leader. So after a
//! restart, a producer that is missing from the list may still be running.

use std::collections::BTreeMap;

use crate::backup::restore::error::RestoreError;
use crate::log::LogName;
use crate::wire::v1::CheckRestoreResponse;

/// For each topic that has had producers: the last list with any.
#[derive(Default)]
pub(super) struct SeenProducers(BTreeMap<String, Seen>);

struct Seen {
    /// The id of the server's list.
    list_id: u64,
    /// The ids and addresses of the producers.
    clients: Vec<String>,
}

impl SeenProducers {
    pub(super) fn note(&mut self, checked: &CheckRestoreResponse) {
        for of_topic in checked.producers.chunk_by(|one, next| one.topic == next.topic) {
            let clients = of_topic.iter().map(|it| format!("{:?} at {}", it.client_id, it.address));
            let seen = Seen { list_id: checked.producers_id, clients: clients.collect() };
            // An earlier list with another id may have had further producers, so it stays.
            let kept = self.0.get(&of_topic[0].topic).is_some_and(|it| it.list_id != seen.list_id);
            if !kept {
                self.0.insert(of_topic[0].topic.clone(), seen);
            }
        }
    }

    /// What speaks against a swap of this topic. `now` is the newest response, which has been noted.
    pub(super) fn risk(&self, topic: &LogName, now: &CheckRestoreResponse) -> Option<RestoreError> {
        let seen = self.0.get(topic.as_str())?;
        let clients = seen.clients.clone();
        if seen.list_id != now.producers_id {
            return Some(RestoreError::UnseenProducers { topic: topic.clone(), clients });
        }
        let is_listed = now.producers.iter().any(|it| it.topic == topic.as_str());
        is_listed.then(|| RestoreError::RunningProducers { topic: topic.clone(), clients })
    }
}

//! The open Kafka connections that have appended to each topic.
//!
//! A producer keeps a topic's number of partitions for minutes. So `topics restore --replace` asks for these connections
//! before it changes where the keys of a compacted topic belong.

use std::collections::{BTreeMap, HashSet};
use std::net::SocketAddr;
use std::time::Instant;

use crate::locks::Mutex;
use crate::log::copies::restore::MAX_PAUSE;
use crate::log::{LogId, LogName};
use crate::wire::peers::ProducersResponse;
use crate::wire::v1::ConnectedProducer;

/// The most connections of a topic that are listed.
const MAX_LISTED: usize = 10;

/// A client chooses its id, which may be much longer.
const MAX_ID_CHARS: usize = 100;

#[derive(Debug)]
pub(crate) struct Producers {
    /// The connections by topic, and by their number.
    connections: Mutex<BTreeMap<(LogName, u64), Producer>>,
    /// A random number, by which a caller notices a restart.
    id: u64,
}

impl Default for Producers {
    fn default() -> Producers {
        Producers { connections: Mutex::default(), id: LogId::random().0 }
    }
}

#[derive(Debug)]
struct Producer {
    client_id: String,
    address: SocketAddr,
    /// Set if the server has closed the connection.
    listed_until: Option<Instant>,
}

impl Producer {
    fn is_listed(&self) -> bool {
        self.listed_until.is_none_or(|end| Instant::now() < end)
    }
}

/// The entries of one connection, which are removed when this is dropped.
pub(crate) struct ProducedTopics<'a> {
    all: &'a Producers,
    number: u64,
    address: SocketAddr,
    topics: HashSet<LogName>,
}

impl Producers {
    /// No two connections have the same `number`.
    pub(crate) fn connect(&self, number: u64, address: SocketAddr) -> ProducedTopics<'_> {
        ProducedTopics { all: self, number, address, topics: HashSet::new() }
    }

    /// The first few producers of each of these topics. `term` is the one in which this server leads, if it does.
    pub(crate) fn of(&self, topics: &[LogName], term: Option<u64>) -> ProducersResponse {
        let all = self.connections.lock();
        let of_topic = |topic: &LogName| {
            let connections = all.range((topic.clone(), 0)..=(topic.clone(), u64::MAX));
            connections.filter(|(_, producer)| producer.is_listed()).take(MAX_LISTED)
        };
        let listed =
            topics.iter().flat_map(of_topic).map(|((topic, _), producer)| ConnectedProducer {
                topic: topic.to_string(),
                client_id: producer.client_id.clone(),
                address: producer.address.to_string(),
            });
        ProducersResponse { producers: listed.collect(), id: self.id ^ term.unwrap_or(0) }
    }
}

impl ProducedTopics<'_> {
    /// Has to be called before a batch is appended, so that whoever reads its records finds the connection.
    pub(crate) fn note(&mut self, topic: &LogName, client_id: &str) {
        if !self.topics.contains(topic) {
            self.topics.insert(topic.clone());
            let client_id = client_id.chars().take(MAX_ID_CHARS).collect();
            let producer = Producer { client_id, address: self.address, listed_until: None };
            self.all.connections.lock().insert((topic.clone(), self.number), producer);
        }
    }

    /// Keeps the entries for as long as a swap's pause lasts, since the client is going to send its batches again. A
    /// pause or a shutdown closes connections, and would otherwise hide them from the swap.
    pub(crate) fn expect_retry(&mut self) {
        let mut all = self.all.connections.lock();
        all.retain(|_, producer| producer.is_listed());
        for topic in self.topics.drain() {
            if let Some(producer) = all.get_mut(&(topic, self.number)) {
                producer.listed_until = Some(Instant::now() + MAX_PAUSE);
            }
        }
    }
}

impl Drop for ProducedTopics<'_> {
    fn drop(&mut self) {
        for topic in self.topics.drain() {
            self.all.connections.lock().remove(&(topic, self.number));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_connection_is_listed_until_it_ends_or_for_a_pause_if_a_retry_follows() {
        let producers = Producers::default();
        let topics = [LogName::new("t").expect("a name")];
        let mut connections =
            [0, 1].map(|number| producers.connect(number, ([127, 0, 0, 1], 1).into()));
        connections[0].note(&topics[0], "gone");
        connections[1].note(&topics[0], "retrying");
        assert_eq!(producers.of(&topics, None).producers.len(), 2);
        connections[1].expect_retry();
        drop(connections);
        assert_eq!(
            Vec::from_iter(
                producers.of(&topics, None).producers.into_iter().map(|it| it.client_id)
            ),
            ["retrying"]
        );
    }
}

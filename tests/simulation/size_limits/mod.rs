//! Kafka topics with a size limit, whose records are removed by the nodes' own retention and packer, and by
//! DeleteRecords. They run in `cases` of their own, and amid the random faults.
//!
//! Helpers: the kinds of `topics`, the `producer` of each, and the `oracle` that says which records must still exist.

pub(crate) mod cases;
mod oracle;
mod producer;
mod topics;

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard};

use futures_util::future::join_all;
use proglog::log::LogName;
use proglog::testing::cluster::simulation::writes_counts;

use self::oracle::{Acknowledged, Oracle};
use self::topics::Kind;
use crate::cluster::{Cluster, TIMEOUT};
use crate::kafka_client::{Client, Simulated};
use crate::random::Random;
use crate::random_faults::shuffled;
use crate::reading::{Content, read_from};
use crate::runs::note;

/// What a topic's client and the test share. Clones are the same one.
#[derive(Clone)]
pub(crate) struct LimitedTopic {
    kind: Kind,
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    oracle: Oracle,
    /// The steps that the client hasn't finished yet.
    steps: VecDeque<Step>,
}

#[derive(Clone, Copy, Debug)]
enum Step {
    /// Each batch takes about a tenth of the limit.
    Append { n_batches: u64 },
    /// Deletes this share of the records that are left, which often splits a batch.
    Delete { percent: u64 },
}

impl LimitedTopic {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no panic with the state")
    }

    pub(crate) fn name(&self) -> LogName {
        LogName::new(&self.kind.topic()).expect("a name")
    }

    fn demand(&self, reader: &str, check: impl FnOnce(&Oracle) -> Result<(), String>) {
        let checked = check(&self.state().oracle);
        checked.unwrap_or_else(|fault| panic!("{fault} ({}, read from {reader})", self.name()));
    }

    /// Checks the topic in a backup, which may be of any age.
    pub(crate) fn see_restored(&self, content: &Content) {
        self.demand("a restore", |oracle| oracle.check(content, Acknowledged::default()));
    }
}

impl Cluster {
    /// Starts a client for each kind, on a machine that never fails and reaches every node.
    fn start_topics(&mut self, kinds: &[Kind]) {
        let topic = |kind: &Kind| LimitedTopic { kind: *kind, state: Arc::default() };
        let topics = Vec::from_iter(kinds.iter().map(topic));
        self.world.state().topics = topics.clone();
        let network = Simulated(self.names.clone());
        let seed = self.random.number();
        let run =
            move |topic| producer::run(topic, Client::new(network.clone()), Random::new(seed));
        self.sim.client("producers", async move {
            join_all(topics.into_iter().map(run)).await;
            Ok(())
        });
    }

    /// Starts two topics, and nearly fills them.
    pub(crate) fn start_random_topics(&mut self) {
        let kinds = &shuffled(self, Kind::ALL)[..2];
        note(&format!("the topics with size limits are {kinds:?}"));
        self.start_topics(kinds);
        // A pack from the cluster's first second has no count. It counts its size, which the oracle can't know.
        let leader = self.wait_for_leader();
        let end = self.elapsed() + TIMEOUT;
        while !self.call(leader, async |logs| writes_counts(&logs)) {
            assert!(self.elapsed() < end, "STANDSTILL: packs get no counts");
        }
        self.take_step(Step::Append { n_batches: 7 });
    }

    pub(crate) fn topics(&self) -> Vec<LimitedTopic> {
        self.world.state().topics.clone()
    }

    /// Lets each client begin a few appends, a burst or a deletion.
    pub(crate) fn begin_random_steps(&mut self) {
        for topic in self.topics() {
            let step = match self.random.within(0..=11) {
                0 => Step::Delete { percent: 100 },
                1..=2 => Step::Delete { percent: self.random.within(1..=50) },
                3..=4 => Step::Append { n_batches: 12 },
                _ => Step::Append { n_batches: self.random.within(1..=4) },
            };
            topic.state().steps.push_back(step);
        }
    }

    /// Lets all clients take a step.
    fn take_step(&mut self, step: Step) {
        self.topics().iter().for_each(|topic| topic.state().steps.push_back(step));
        self.finish_steps();
    }

    fn finish_steps(&mut self) {
        let topics = self.topics();
        self.run_until("STANDSTILL: the topics' clients get their responses", |_| {
            topics.iter().all(|topic| topic.state().steps.is_empty())
        });
    }

    /// Demands that a node serves all records that must still exist. Returns what it has of each topic.
    pub(crate) fn demand_topics(&mut self, node: &'static str) -> Vec<Content> {
        self.finish_steps();
        self.topics().iter().map(|topic| self.demand_topic(node, topic)).collect()
    }

    fn demand_topic(&mut self, node: &'static str, topic: &LimitedTopic) -> Content {
        let before = topic.state().oracle.acknowledged;
        let name = topic.name();
        let what = format!("LOST: {name} can't be read");
        let content = self.call_until_ok(node, &what, async move |logs| {
            let log = logs.get(&name, None).await?;
            read_from(&log, log.latest_info().await?.lowest).await
        });
        topic.demand(node, |oracle| oracle.check(&content, before));
        content
    }
}

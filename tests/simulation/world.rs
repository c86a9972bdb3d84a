//! What the nodes of a simulation and the test share.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, Weak};
use std::time::Duration;

use proglog::testing::cluster::Node;
use proglog::testing::service::ClusterChange;
use tokio::sync::Notify;

use crate::bucket::Backup;
use crate::calls::Call;
use crate::history::{Batch, Found, History, Records, Response, Span, Summary};
use crate::memory_disk::MemoryDisk;
use crate::owners::Owners;
use crate::random::Random;
use crate::size_limits::LimitedTopic;
use crate::transacting::Transacting;

/// The longest time that a call takes which may wait for an intact disk.
pub(crate) const DISK_WAIT: Duration = Duration::from_millis(2);

/// The size of a disk that is far from full.
pub(crate) const DISK_BYTES: u64 = 1 << 30;

/// With the other logs, these are more than a node keeps open.
const N_OWNERS: u64 = 8;

/// Clones are the same one.
#[derive(Clone)]
pub(crate) struct World(Arc<Mutex<State>>);

pub(crate) struct State {
    pub(crate) random: Random,
    pub(crate) hosts: BTreeMap<&'static str, Host>,
    /// The test's calls that each node has yet to begin.
    pub(crate) calls: BTreeMap<&'static str, Vec<Call>>,
    /// Wakes the nodes after the test has added a call or an order.
    pub(crate) has_work: Arc<Notify>,
    /// Whether clients send calls.
    pub(crate) is_busy: bool,
    pub(crate) n_acknowledged: u64,
    /// Each append and each change of the cluster holds a clone of this, until it returns or its machine stops.
    pub(crate) in_flight: Arc<()>,
    pub(crate) owners: Owners,
    /// `None` in a simulation without transactions.
    pub(crate) transacting: Option<Transacting>,
    /// Empty in a simulation without size limits.
    pub(crate) topics: Vec<LimitedTopic>,
    /// `None` in a simulation without a bucket.
    pub(crate) backup: Option<Backup>,
    /// The clients' pauses are this many times as long as usual.
    pub(crate) pause_factor: u64,
    /// For each log by name, the highest offset before which somebody has asked to truncate it.
    truncations: BTreeMap<String, u64>,
    history: History,
    /// What any node has returned at any time.
    records: Records,
    /// The first record or log start offset that a node has returned wrongly.
    contradiction: Option<String>,
    /// Appends without a response so far, by number.
    open: BTreeMap<u64, (Batch, Duration)>,
    n_begun: u64,
}

/// The machine of a node.
pub(crate) struct Host {
    pub(crate) disk: MemoryDisk,
    /// A copy of the disk from the first time that the machine stopped.
    pub(crate) old_disk: Option<MemoryDisk>,
    /// The longest time that a call takes which may wait for the disk.
    pub(crate) disk_wait: Duration,
    pub(crate) disk_bytes: u64,
    /// For the nodes whose calls are filtered: the longest write that arrives.
    pub(crate) longest_from: BTreeMap<&'static str, usize>,
    /// Whether the node has rejected its directory as damaged.
    pub(crate) is_damaged: bool,
    /// The node, as long as it runs.
    pub(crate) node: Weak<Node>,
    pub(crate) orders: VecDeque<Order>,
    /// Where the records end that the node has read last.
    pub(crate) end: Option<u64>,
    pub(crate) n_starts: u64,
}

/// What a node is asked to do.
#[derive(Clone, Debug)]
pub(crate) enum Order {
    /// Read all records of all logs, and note where those of the default log end.
    Read,
    /// Read all records, and then remove about the first half.
    Truncate,
    /// Read all records, and then remove them.
    Empty,
    /// Append a batch that takes more than one packet.
    AppendLarge,
    Change(ClusterChange),
}

impl World {
    pub(crate) fn new(seed: u64, names: &[&'static str]) -> World {
        let host = |name: &&'static str| {
            let host = Host {
                disk: MemoryDisk::new(true),
                old_disk: None,
                disk_wait: DISK_WAIT,
                disk_bytes: DISK_BYTES,
                longest_from: BTreeMap::new(),
                is_damaged: false,
                node: Weak::new(),
                orders: VecDeque::new(),
                end: None,
                n_starts: 0,
            };
            (*name, host)
        };
        World(Arc::new(Mutex::new(State {
            random: Random::new(seed),
            hosts: names.iter().map(host).collect(),
            calls: BTreeMap::new(),
            has_work: Arc::default(),
            is_busy: true,
            n_acknowledged: 0,
            in_flight: Arc::default(),
            owners: Owners::new(N_OWNERS),
            transacting: None,
            topics: Vec::new(),
            backup: None,
            pause_factor: 1,
            truncations: BTreeMap::new(),
            history: History::default(),
            records: Records::new(),
            contradiction: None,
            open: BTreeMap::new(),
            n_begun: 0,
        })))
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().expect("no panic in a call")
    }

    /// Notes that a batch is sent, and returns the number of the call.
    pub(crate) fn begin_append(&self, batch: Batch) -> u64 {
        let mut state = self.state();
        state.n_begun += 1;
        let number = state.n_begun;
        state.open.insert(number, (batch, now()));
        number
    }

    pub(crate) fn end_append(&self, number: u64, response: Response) {
        let mut state = self.state();
        state.n_acknowledged += u64::from(matches!(response, Response::Appended(_)));
        let (batch, begun) = state.open.remove(&number).expect("a call that has begun");
        state.history.append(batch, Span { begun, ended: now() }, response);
    }

    pub(crate) fn read(&self, offset: u64, begun: Duration, found: Found) {
        self.state().history.read(offset, Span { begun, ended: now() }, found);
    }

    /// Notes records that a node has returned.
    pub(crate) fn see(&self, name: &str, records: Records) {
        let mut state = self.state();
        for (offset, value) in records {
            let known = state.records.entry(offset).or_insert_with(|| value.clone());
            if *known != value {
                let error = format!("DIFFERENT: {name} has another record at offset {offset}");
                state.contradiction.get_or_insert(error);
            }
        }
    }

    /// Has to be called before a truncation is sent.
    pub(crate) fn allow_truncation(&self, log: &str, before: u64) {
        let mut state = self.state();
        let highest = state.truncations.entry(log.to_owned()).or_default();
        *highest = before.max(*highest);
    }

    /// Notes a log start offset that a node has named. Only a truncation may raise it, and no eviction.
    pub(crate) fn see_start(&self, log: &str, start: u64) {
        let mut state = self.state();
        let allowed = state.truncations.get(log).copied().unwrap_or(0);
        if start > allowed {
            let error = format!("LOST: {log} starts at {start}, but was truncated up to {allowed}");
            state.contradiction.get_or_insert(error);
        }
    }

    /// Whether the records explain all responses. Calls without a response have an unknown outcome.
    pub(crate) fn check(&self) -> Result<(Summary, usize), String> {
        let mut state = self.state();
        if let Some(error) = state.contradiction.take() {
            return Err(error);
        }
        state.owners.conclude()?;
        let State { history, open, records, .. } = &mut *state;
        for (batch, begun) in std::mem::take(open).into_values() {
            history.append(batch, Span { begun, ended: Duration::MAX }, Response::Unknown);
        }
        Ok((history.check(records)?, records.len()))
    }
}

/// The time since the simulation began, on the node that runs now.
pub(crate) fn now() -> Duration {
    turmoil::sim_elapsed().expect("a call within a simulation")
}

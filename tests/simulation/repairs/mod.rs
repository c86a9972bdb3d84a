//! Nodes that repair damaged segments from their peers, in `cases` of their own, after they were `stopped`, and amid
//! `random` steps. The test decides when each node seals, compacts and repairs, and the `oracle` checks each node's own
//! files.

pub(crate) mod cases;
mod oracle;
pub(crate) mod random;
pub(crate) mod stopped;

use std::path::{Path, PathBuf};
use std::sync::mpsc::Receiver;
use std::time::Duration;

use proglog::log::{Header, LogId, LogName, LogSettings, PackOptions};
use proglog::service::{Batch, NewRecord, Offset};
use proglog::testing::cluster::simulation::{pack, read_own_copy, repair};
use proglog::testing::log::fs::{Access, FileSystem};

use self::oracle::{History, OwnCopy, Update};
use crate::cases::THREE;
use crate::cluster::Cluster;
use crate::memory_disk::{End, MemoryDisk};
use crate::server::DIR;

/// A position in the first block of a pack, which follows its head.
const IN_FIRST_BLOCK: usize = 150;

type Node = &'static str;

/// A cluster without clients, and the log with which the test works now.
struct Scene {
    cluster: Cluster,
    name: LogName,
    id: LogId,
    history: History,
    n_logs: u64,
}

impl Scene {
    fn new(seed: u64) -> Scene {
        let cluster = Cluster::new(seed, &THREE);
        cluster.world.state().is_busy = false;
        let history = History::default();
        Scene { cluster, name: LogName::default(), id: LogId::default(), history, n_logs: 0 }
    }

    /// Continues with a new log. Returns a follower that is to be damaged, the leader, and the other follower.
    fn begin_log(&mut self, settings: LogSettings) -> [Node; 3] {
        self.n_logs += 1;
        self.name = LogName::new(&format!("log{:02}", self.n_logs)).expect("a name");
        self.history = History { is_compacted: settings.compact, ..History::default() };
        let leader = self.cluster.wait_for_leader();
        let name = self.name.clone();
        self.id = self.cluster.call_until_ok(leader, "STANDSTILL: no log", async move |logs| {
            // An earlier attempt may have created it.
            let _ = logs.create(&name, settings).await;
            logs.get(&name, None).await.map(|log| log.id)
        });
        let followers = Vec::from_iter(THREE.into_iter().filter(|node| *node != leader));
        [followers[0], leader, followers[1]]
    }

    /// Appends a batch with a record for each word. `key` sets that key, and `-key` deletes it.
    fn append(&mut self, words: &str) {
        let first = self.history.updates.len() as u64;
        let update = |(offset, word): (u64, &str)| match word.strip_prefix('-') {
            Some(key) => (key.to_owned(), String::new()),
            None => (word.to_owned(), format!("record {offset:04} of {}", self.name)),
        };
        let updates = Vec::from_iter((first..).zip(words.split_whitespace()).map(update));
        self.history.updates.extend(updates.clone());
        let leader = self.cluster.wait_for_leader();
        let name = self.name.clone();
        self.cluster.call_until_ok(leader, "STANDSTILL: no append", async move |logs| {
            let log = logs.get(&name, None).await?;
            if log.latest_info().await?.next > Offset(first) {
                return Ok(());
            }
            let records = updates.iter().map(to_record).collect();
            log.append(Batch { records, expected_offset: Some(Offset(first)) }).await.map(drop)
        });
    }

    /// Appends a batch, after which all nodes seal their segment.
    fn append_segment(&mut self, words: &str) {
        self.append(words);
        THREE.into_iter().for_each(|node| self.pack(node, PackOptions::default()));
    }

    fn catch_up(&mut self, node: Node) {
        let name = self.name.clone();
        self.cluster.call_until_ok(node, "STANDSTILL: it doesn't catch up", async move |logs| {
            logs.get(&name, None).await?.latest_info().await.map(drop)
        });
    }

    /// Seals the log, takes a checkpoint, and runs a pass. Damage may make the pass fail.
    fn pack(&mut self, node: Node, options: PackOptions) {
        self.catch_up(node);
        self.history.is_compacted |= options.compact;
        let id = self.id;
        self.cluster.call(node, async move |logs| drop(pack(&logs, id, options).await));
    }

    /// Compacts the log without merging its segments, and purges the delete markers.
    fn purge(&mut self, node: Node) {
        let mut options = PackOptions::default();
        options.compact = true;
        options.merge_bytes = 1;
        options.memory_bytes = 1 << 16;
        options.retain_deletes = Some(Duration::ZERO);
        // The second pass starts the timer for the markers, and the third one purges them.
        (0..3).for_each(|_| self.pack(node, options.clone()));
    }

    /// Reads a node's own copy, and demands that the history explains it.
    fn check(&mut self, node: Node) -> OwnCopy {
        let id = self.id;
        let copy = self.cluster.call(node, async move |logs| read_own_copy(&logs, id, OwnCopy::of));
        let copy = copy.unwrap_or_else(|error| panic!("LOST: {error}")).expect("the log");
        self.history.check(&copy).unwrap_or_else(|fault| panic!("{fault} ({node}: {copy:?})"));
        copy
    }

    fn disk(&self, node: Node) -> MemoryDisk {
        self.cluster.world.state().hosts[node].disk.clone()
    }

    /// The path of the store that holds an offset on a node.
    fn store(&mut self, node: Node, offset: u64) -> PathBuf {
        let segments = self.check(node).segments;
        let segment = segments.iter().rfind(|it| it.base_offset.0 <= offset).expect("a segment");
        format!("{DIR}/logs/{}@{}/{}.store", self.name, self.id, segment.base_offset).into()
    }

    fn bytes(&self, node: Node, path: &Path) -> Vec<u8> {
        let file = self.disk(node).open(path, Access::Read).expect("a store");
        let mut bytes = vec![0; file.len().expect("a length") as usize];
        file.read_at(&mut bytes, 0).expect("a readable store");
        bytes
    }

    fn write(&self, node: Node, path: &Path, bytes: &[u8], position: usize) {
        let file = self.disk(node).open(path, Access::ReadWrite).expect("a store");
        file.write_at(bytes, position as u64).and_then(|_| file.sync_all()).expect("written");
    }

    /// Flips a bit in a record, or else in the first block of the pack that has compressed or removed it.
    fn damage(&mut self, node: Node, offset: u64) {
        self.catch_up(node);
        let store = self.store(node, offset);
        let bytes = self.bytes(node, &store);
        let value = self.history.updates[offset as usize].1.as_bytes();
        let position = memchr::memmem::find(&bytes, value).unwrap_or(IN_FIRST_BLOCK);
        self.write(node, &store, &[bytes[position] ^ 1], position);
    }

    /// Stops nodes, lets `damage` change the disk of each, and starts them again.
    fn restart_with(&mut self, nodes: &[Node], damage: impl Fn(&MemoryDisk)) {
        for node in nodes {
            self.cluster.crash(node, End::PowerCut);
            damage(&self.disk(node));
        }
        nodes.iter().for_each(|node| self.cluster.sim.bounce(*node));
        for node in nodes {
            self.cluster.run_until("LOST: the node starts", |it| it.log(node).is_some());
        }
        nodes.iter().for_each(|node| self.catch_up(node));
    }

    fn begin_repair(&self, node: Node, offset: u64) -> Receiver<Result<(), String>> {
        let id = self.id;
        self.cluster.begin_call(node, async move |logs| repair(&logs, id, Offset(offset)).await)
    }

    /// Makes one attempt, and checks the node's copy after it.
    fn try_repair(&mut self, node: Node, offset: u64) -> Result<(), String> {
        let result = self.begin_repair(node, offset);
        let result = self.cluster.wait_for(node, &result);
        self.check(node);
        result
    }

    /// Demands that a node with one damaged segment becomes sound.
    fn demand_repair(&mut self, node: Node, offset: u64) {
        assert!(!self.check(node).damaged.is_empty(), "{} isn't damaged", self.name);
        let end = self.cluster.elapsed() + Duration::from_secs(30);
        while let Err(error) = self.try_repair(node, offset) {
            assert!(self.cluster.elapsed() < end, "STUCK: {} stays damaged: {error}", self.name);
            self.cluster.run_for(Duration::from_secs(1));
        }
        let copy = self.check(node);
        assert!(copy.damaged.is_empty(), "STUCK: {} is still damaged: {copy:?}", self.name);
    }

    /// Demands that a repair fails for this reason, and leaves the damaged file as it was.
    fn demand_refusal(&mut self, node: Node, offset: u64, reason: &str) {
        let store = self.store(node, offset);
        let before = self.bytes(node, &store);
        let result = self.try_repair(node, offset);
        assert!(self.bytes(node, &store) == before, "CHANGED: {}", store.display());
        assert!(result.as_ref().is_err_and(|error| error.contains(reason)), "{result:?}");
        let left = self.disk(node).list(&Path::new(DIR).join("raft/repair")).expect("a folder");
        assert!(left.is_empty(), "{left:?}");
    }
}

fn to_record((key, value): &Update) -> NewRecord {
    let null = || Header { name: "proglog-null-value".to_owned(), value: Vec::new() };
    let headers = Vec::from_iter(value.is_empty().then(null));
    NewRecord { key: Some(key.clone().into()), headers, ..NewRecord::new(value.clone()) }
}

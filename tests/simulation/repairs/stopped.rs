//! Nodes whose segments are damaged while they are stopped. They start, reuse no offset, and serve no wrong record.

use std::path::Path;
use std::slice;
use std::sync::Arc;
use std::time::Duration;

use proglog::log::{CursorUpdate, LogId, LogSettings, Offset, PackOptions};
use proglog::service::Batch;
use proglog::testing::cluster;
use proglog::testing::cluster::simulation::pack;
use proglog::testing::log::fs::{Access, FileSystem};

use super::{Node, Scene, to_record};
use crate::cases::{THREE, run};
use crate::memory_disk::{End, MemoryDisk};
use crate::runs::Outcome;

/// The base offsets of the segments that `Scene::begin_segments` writes.
const BASES: [u64; 3] = [0, 4, 8];

/// Longer than the nodes take to confirm a segment.
const CONFIRMATION: Duration = Duration::from_secs(3);

/// What happens to a segment.
#[derive(Clone, Debug)]
pub(super) enum Harm {
    /// Both of its files are deleted.
    Delete,
    DeleteStore,
    /// This many tenths of the store remain.
    Cut(u64),
    Zero,
    FlipEnd,
    /// The store gets these bytes.
    Replace(Vec<u8>),
}

impl Harm {
    /// Does nothing to a store that is missing already.
    pub(super) fn apply(&self, disk: &MemoryDisk, store: &Path) {
        let Ok(file) = disk.open(store, Access::ReadWrite) else { return };
        let mut bytes = vec![0; file.len().expect("a length") as usize];
        file.read_at(&mut bytes, 0).expect("a readable store");
        // The store of an open segment ends with preallocated zeros.
        bytes.truncate(bytes.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1));
        match self {
            Harm::Delete => {
                let _ = disk.remove_file(&store.with_extension("index"));
                disk.remove_file(store).expect("a store");
            }
            Harm::DeleteStore => disk.remove_file(store).expect("a store"),
            Harm::Cut(tenths) => bytes.truncate(bytes.len() * *tenths as usize / 10),
            Harm::Zero => bytes.fill(0),
            Harm::FlipEnd => bytes.last_mut().into_iter().for_each(|byte| *byte ^= 1),
            Harm::Replace(other) => bytes.clone_from(other),
        }
        file.set_len(0).and_then(|()| file.write_at(&bytes, 0)).expect("written");
        file.sync_all().expect("synced");
        disk.sync_dir(store.parent().expect("a folder")).expect("synced");
    }
}

impl Scene {
    /// Begins a log with three segments of four records, the last of which is active. The checkpoints cover all of
    /// them, so no WAL brings a record back.
    fn begin_segments(&mut self, key: &str) -> [Node; 3] {
        let nodes = self.begin_log(LogSettings::default());
        let words = format!("{key} ").repeat(4);
        self.append_segment(&words);
        self.append_segment(&words);
        self.append(&words);
        for node in THREE {
            self.catch_up(node);
            let checkpoint = async |logs: Arc<cluster::Node>| {
                pack(&logs, LogId::default(), PackOptions::default()).await
            };
            self.cluster.call(node, checkpoint).expect("a checkpoint");
        }
        nodes
    }

    /// Appends a record wherever the cluster puts it, and demands an offset that was never acknowledged.
    fn append_anywhere(&mut self) {
        let update = ("new".to_owned(), "after the start".to_owned());
        let records = vec![to_record(&update)];
        let leader = self.cluster.wait_for_leader();
        let name = self.name.clone();
        let appended =
            self.cluster.call_until_ok(leader, "STANDSTILL: no append", async move |logs| {
                let batch = Batch { records: records.clone(), expected_offset: None };
                logs.get(&name, None).await?.append(batch).await
            });
        let offset = appended.first_offset.0;
        assert!(
            offset >= self.history.updates.len() as u64,
            "REUSED: offset {offset} was acknowledged before"
        );
        self.history.updates.resize(offset as usize + 1, update);
    }

    /// Repairs all damage of a node, and demands that it is still sound after another start.
    fn demand_all_repairs(&mut self, node: Node) {
        let end = self.cluster.elapsed() + Duration::from_secs(30);
        while let Some(damaged) = self.check(node).damaged.first().cloned() {
            let result = self.try_repair(node, damaged.start);
            assert!(self.cluster.elapsed() < end, "STUCK: {} stays damaged: {result:?}", self.name);
            self.cluster.run_for(Duration::from_millis(100));
        }
        self.restart_with(&[node], |_| {});
        let copy = self.check(node);
        assert!(copy.damaged.is_empty(), "STUCK: {} is damaged again: {copy:?}", self.name);
        assert_eq!(copy.offsets.end, self.history.updates.len() as u64);
    }

    /// The stores of a new log whose records have this key, without preallocated space.
    fn foreign_stores(&mut self, key: &str) -> [Vec<u8>; 3] {
        let [node, ..] = self.begin_segments(key);
        self.pack(node, PackOptions::default());
        BASES.map(|base| {
            let store = self.store(node, base);
            self.bytes(node, &store)
        })
    }
}

pub(crate) fn kinds_of_damage(seed: u64) -> Outcome {
    let mut scene = Scene::new(seed);
    let shorter = scene.foreign_stores("k");
    let longer = scene.foreign_stores("a-longer-key");
    let mut n_damaged = 0;
    for (number, base) in BASES.into_iter().enumerate() {
        let half = shorter[number][..shorter[number].len() * 6 / 10].to_vec();
        let mut harms = vec![Harm::Delete, Harm::Cut(7), Harm::FlipEnd, Harm::Replace(half)];
        match base {
            0 => harms.extend([Harm::DeleteStore, Harm::Zero]),
            4 => harms.extend([Harm::Cut(0), Harm::Replace(shorter[0].clone())]),
            // Only the checkpoint's position shows that these aren't the node's own.
            _ => harms.extend([&shorter, &longer].map(|it| Harm::Replace(it[number].clone()))),
        }
        for harm in harms {
            harm_and_repair(&mut scene, base, &harm);
            n_damaged += 1;
        }
    }
    Ok(format!("{n_damaged} segments were repaired"))
}

fn harm_and_repair(scene: &mut Scene, base: u64, harm: &Harm) {
    let [hurt, ..] = scene.begin_segments("key");
    let store = scene.store(hurt, base);
    scene.restart_with(&[hurt], |disk| harm.apply(disk, &store));
    scene.check(hurt);
    scene.append_anywhere();

    // The damage has to outlast a checkpoint and a start, which forget where the last segment has ended.
    scene.pack(hurt, PackOptions::default());
    scene.restart_with(&[hurt], |_| {});
    scene.cluster.run_for(CONFIRMATION);
    let n_intact = match harm {
        Harm::Cut(7) => 2,
        Harm::FlipEnd => 3,
        _ => 0,
    };
    let damaged = scene.check(hurt).damaged;
    let ends = damaged.first().zip(damaged.last()).map(|(first, last)| first.start..last.end);
    assert_eq!(ends, Some(base + n_intact..base + 4), "{harm:?} at {base}");
    scene.demand_all_repairs(hurt);
}

pub(crate) fn lost_everywhere(seed: u64) -> Outcome {
    let mut scene = Scene::new(seed);
    for base in BASES {
        scene.begin_segments("key");
        let store = scene.store("a", base);
        scene.restart_with(&THREE, |disk| Harm::Delete.apply(disk, &store));
        scene.append_anywhere();
        scene.cluster.run_for(CONFIRMATION);
        for node in THREE {
            assert_eq!(scene.check(node).damaged, slice::from_ref(&(base..base + 4)));
        }
        let error = scene.try_repair("a", base).expect_err("no source");
        let truncation = format!("truncate --before {}", base + 4);
        assert!(error.contains("every node has lost") && error.contains(&truncation), "{error}");

        // A node that is down might have the records.
        scene.cluster.crash("c", End::Killed);
        scene.cluster.wait_for_leader();
        scene.catch_up("a");
        let error = scene.try_repair("a", base).expect_err("no source");
        assert!(error.contains("no node that responds") && !error.contains("truncate"), "{error}");
        scene.cluster.sim.bounce("c");
        scene.cluster.run_until("LOST: the node starts", |it| it.log("c").is_some());

        scene.history.truncated_to = base + 4;
        let name = scene.name.clone();
        scene.cluster.call_until_ok("a", "STANDSTILL: no truncation", async move |logs| {
            logs.get(&name, None).await?.truncate_before(Offset(base + 4)).await
        });
        for node in THREE {
            scene.catch_up(node);
            assert_eq!(scene.check(node).damaged, []);
        }
    }

    // Two nodes have the same foreign store, and the third one contradicts them.
    let foreign = scene.foreign_stores("k");
    let [one, _, other] = scene.begin_segments("key");
    let store = scene.store(one, 4);
    let harm = Harm::Replace(foreign[1][..foreign[1].len() * 6 / 10].to_vec());
    scene.restart_with(&[one, other], |disk| harm.apply(disk, &store));
    scene.cluster.run_for(CONFIRMATION);
    [one, other].into_iter().for_each(|node| scene.demand_all_repairs(node));
    Ok("each loss was reported".to_owned())
}

/// The lost pack's head has said how far it was compacted.
pub(crate) fn lost_packs(seed: u64) -> Outcome {
    let mut scene = Scene::new(seed);
    for (lost, purging) in [(0, 0..1), (2, 0..1), (2, 1..3), (4, 1..3), (0, 0..3)] {
        let nodes = scene.begin_log(LogSettings::default());
        for words in ["k a", "-k b", "a -b", "c d"] {
            scene.append_segment(words);
        }
        nodes[purging].iter().for_each(|node| scene.purge(node));
        let store = scene.store(nodes[0], lost);
        scene.restart_with(&nodes[..1], |disk| Harm::Delete.apply(disk, &store));
        scene.check(nodes[0]);
        scene.append_segment("-c e");
        scene.purge(nodes[0]);
        scene.check(nodes[0]);
        scene.purge(nodes[1]);
        scene.demand_all_repairs(nodes[0]);
        scene.purge(nodes[0]);
        scene.check(nodes[0]);
    }

    // A cursor holds records that all nodes had compacted before.
    let [hurt, leader, _] = scene.begin_log(LogSettings::default());
    scene.append_segment("k k k");
    THREE.into_iter().for_each(|node| scene.purge(node));
    let mut update = CursorUpdate::new("reader", Offset(0));
    update.hold = Some(true);
    let updates = vec![(scene.name.clone(), None, update)];
    let set = async move |logs: Arc<cluster::Node>| logs.set_cursors(updates.clone()).await;
    scene.cluster.call_until_ok(leader, "STANDSTILL: no cursor", set);
    let store = scene.store(hurt, 0);
    scene.restart_with(&[hurt], |disk| Harm::Delete.apply(disk, &store));
    scene.demand_all_repairs(hurt);

    // A shortened copy of the node's own old store has a value whose marker the node has purged since.
    let [hurt, ..] = scene.begin_log(LogSettings::default());
    scene.append_segment("k a b c");
    scene.append_segment("-k d e");
    let store = scene.store(hurt, 0);
    let old = scene.bytes(hurt, &store);
    scene.purge(hurt);
    let harm = Harm::Replace(old[..old.len() * 6 / 10].to_vec());
    scene.restart_with(&[hurt], |disk| harm.apply(disk, &store));
    scene.cluster.run_for(CONFIRMATION);
    assert_eq!(
        scene.check(hurt).damaged,
        slice::from_ref(&(0..4)),
        "BACK: the old store is served"
    );
    Ok("no key was lost, and none came back".to_owned())
}

#[test]
fn a_node_starts_with_each_kind_of_damage_and_repairs_it() {
    run("damage of a stopped node");
}

#[test]
fn a_segment_that_all_nodes_have_lost_is_reported_and_its_offsets_stay_used() {
    run("segments that all nodes have lost");
}

#[test]
fn a_lost_pack_costs_no_key_and_brings_none_back() {
    run("lost packs");
}

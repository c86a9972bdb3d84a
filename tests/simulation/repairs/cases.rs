//! A case for each kind of damage, for each rule of a repair, and for each way in which one is prevented.

use std::io::ErrorKind;
use std::mem;
use std::ops::Range;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use proglog::log::{CursorUpdate, LogId, LogSettings, Offset, PackOptions};
use proglog::testing::cluster;
use proglog::testing::cluster::simulation::{pack, read_stopped_copy};
use proglog::testing::log::fs::FileSystem;
use proglog::testing::service::ClusterChange;

use super::oracle::OwnCopy;
use super::{Node, Scene};
use crate::cases::{THREE, run};
use crate::disk_call::Call;
use crate::memory_disk::End;
use crate::random::Random;
use crate::runs::Outcome;
use crate::server::DIR;
use crate::world::Order;

pub(crate) fn kinds_of_damage(seed: u64) -> Outcome {
    let mut scene = Scene::new(seed);
    let [hurt, leader, _] = scene.begin_log(LogSettings::default());
    scene.append_segment("a b c");
    scene.append_segment(&"k ".repeat(30));
    scene.append("d e f");
    // A sealed segment, and then the newest one.
    for offset in [1, 34] {
        scene.damage(hurt, offset);
        scene.demand_repair(hurt, offset);
    }
    let store = scene.store(hurt, 3);
    scene.disk(hurt).fail_reads(&store, 512..1024);
    scene.demand_repair(hurt, 3);

    let head = scene.bytes(hurt, &store)[..134].to_vec();
    scene.write(hurt, &store, &[head[20] ^ 1], 20);
    scene.try_repair(hurt, 3)?;
    let pack = scene.bytes(hurt, &store);
    assert!(pack.ends_with(&pack[..134]), "the two heads of the pack differ");

    scene.disk(hurt).remove_file(&store).expect("a store");
    scene.try_repair(hurt, 3)?;
    assert!(!scene.bytes(hurt, &store).is_empty());

    scene.append("g h");
    let mut options = PackOptions::default();
    options.compress = true;
    scene.pack(leader, options);
    scene.damage(leader, 4);
    scene.demand_repair(leader, 4);

    THREE.into_iter().for_each(|node| scene.purge(node));
    scene.damage(hurt, 32);
    scene.demand_repair(hurt, 32);
    at_size_limit(&mut scene);
    Ok("all were repaired".to_owned())
}

/// A pack of a few records is larger than their plain segment.
fn at_size_limit(scene: &mut Scene) {
    const LIMIT_BYTES: u64 = 2048;
    let mut settings = LogSettings::default();
    settings.retain_bytes = Some(LIMIT_BYTES);
    let [hurt, ..] = scene.begin_log(settings);
    let mut n_bytes = 0;
    while n_bytes < LIMIT_BYTES - 400 {
        scene.append("a b c d");
        scene.pack(hurt, PackOptions::default());
        n_bytes = scene.check(hurt).segments.iter().map(|it| it.store_bytes + it.index_bytes).sum();
    }
    for offset in [4, 8, 12] {
        scene.damage(hurt, offset);
        scene.demand_repair(hurt, offset);
    }
    let lead = Order::Change(ClusterChange::Lead(Some(hurt.to_owned())));
    scene.cluster.run_until_ordered("the repaired node leads", lead, |it| it.leads(hurt));
    scene.cluster.run_for(Duration::from_secs(3));
    scene.check(hurt);
}

/// The peers have purged a marker whose value the damaged node has in an earlier segment. Returns that node.
fn damage_after_deleted_value(scene: &mut Scene) -> Node {
    let [hurt, leader, other] = scene.begin_log(LogSettings::default());
    for words in ["k a", "b c", "-k d e", "f g"] {
        scene.append_segment(words);
    }
    [leader, other].into_iter().for_each(|node| scene.purge(node));
    scene.damage(hurt, 5);
    hurt
}

pub(crate) fn unequal_compaction(seed: u64) -> Outcome {
    let mut scene = Scene::new(seed);
    // The intact part of the segment has the value, and the peers have purged its marker from the rest.
    let [hurt, leader, other] = scene.begin_log(LogSettings::default());
    scene.append_segment("k a -k b c");
    [leader, other].into_iter().for_each(|node| scene.purge(node));
    scene.damage(hurt, 1);
    scene.demand_repair(hurt, 1);

    let hurt = damage_after_deleted_value(&mut scene);
    scene.demand_repair(hurt, 5);

    // Only the damaged node has purged the marker, and the peers still have its value.
    let [hurt, _, other] = scene.begin_log(LogSettings::default());
    scene.append_segment("k a");
    scene.append_segment("-k b c");
    scene.purge(hurt);
    scene.damage(hurt, 1);
    scene.demand_refusal(hurt, 1, "no peer that responds has compacted");
    scene.purge(other);
    scene.demand_repair(hurt, 1);

    let mut settings = LogSettings::default();
    settings.compact_min_lag = Some(Duration::from_secs(3600));
    let [hurt, leader, other] = scene.begin_log(settings);
    scene.append_segment("k k k");
    [leader, other].into_iter().for_each(|node| scene.purge(node));
    scene.damage(hurt, 0);
    scene.demand_refusal(hurt, 0, "minimum compaction lag");

    hold_is_moved_back(&mut scene);
    peers_compact_on_request(&mut scene);
    Ok("no key was lost, and none came back".to_owned())
}

/// A cursor holds records that only the damaged node still has.
fn hold_is_moved_back(scene: &mut Scene) {
    let [hurt, leader, other] = scene.begin_log(LogSettings::default());
    scene.append_segment("k k k");
    [leader, other].into_iter().for_each(|node| scene.purge(node));
    scene.damage(hurt, 1);
    for offset in [0, 3] {
        let mut update = CursorUpdate::new("reader", Offset(offset));
        update.hold = Some(true);
        let updates = vec![(scene.name.clone(), None, update)];
        let set = async move |logs: Arc<cluster::Node>| logs.set_cursors(updates.clone()).await;
        scene.cluster.call_until_ok(leader, "STANDSTILL: no cursor", set);
        match offset {
            0 => scene.demand_refusal(hurt, 1, "a hold"),
            _ => scene.demand_repair(hurt, 1),
        }
    }
}

/// After their first pass, the nodes' packers would wait for a week.
fn peers_compact_on_request(scene: &mut Scene) {
    let mut settings = LogSettings::default();
    settings.compact = true;
    let [hurt, ..] = scene.begin_log(settings);
    scene.append("k a");
    let end = scene.cluster.elapsed() + Duration::from_secs(60);
    for node in THREE {
        scene.catch_up(node);
        while scene.check(node).compacted_to < 2 {
            assert!(scene.cluster.elapsed() < end, "{node} doesn't compact");
            scene.cluster.run_for(Duration::from_secs(1));
        }
    }
    scene.append("k b");
    scene.purge(hurt);
    scene.damage(hurt, 1);
    scene.demand_repair(hurt, 1);
}

pub(crate) fn obstacles(seed: u64) -> Outcome {
    let mut scene = Scene::new(seed);
    let [hurt, leader, other] = scene.begin_log(LogSettings::default());
    scene.append_segment("k a b");
    scene.damage(hurt, 0);

    scene.disk(hurt).intercept(|call, path| {
        let is_full = call == Call::Write && path.starts_with("/log/raft/repair");
        if is_full { Err(ErrorKind::StorageFull.into()) } else { Ok(()) }
    });
    scene.demand_refusal(hurt, 0, "raft/repair");
    scene.disk(hurt).intercept(|_, _| Ok(()));

    // The node reaches its peers, but gets no entries. So it lacks the successor for which they remove `k`.
    scene.cluster.filter(leader, hurt, 0);
    scene.append("k c");
    [leader, other].into_iter().for_each(|node| scene.purge(node));
    scene.demand_refusal(hurt, 0, "catch up");
    scene.cluster.heal();
    scene.demand_repair(hurt, 0);

    // One peer hangs, and the other one is damaged at the same offset.
    let [hurt, leader, other] = scene.begin_log(LogSettings::default());
    scene.append_segment("a b c");
    [hurt, leader].into_iter().for_each(|node| scene.damage(node, 1));
    scene.cluster.sim.hold(hurt, other);
    scene.cluster.sim.hold(leader, other);
    scene.demand_refusal(hurt, 1, "no node that responds can read offset 1");
    scene.cluster.heal();
    scene.demand_repair(hurt, 1);

    diverged_peers(&mut scene);
    Ok("each left the file as it was".to_owned())
}

/// The peers' segment has other records with valid checksums. They keep their first frame, or else they would know that
/// the store isn't their own. The other records come from a later log, since older timestamps are rejected.
fn diverged_peers(scene: &mut Scene) {
    let [hurt, leader, other] = scene.begin_log(LogSettings::default());
    scene.append_segment("a b c");
    let own = (scene.name.clone(), scene.id, std::mem::take(&mut scene.history));
    let [_, source, _] = scene.begin_log(LogSettings::default());
    scene.append_segment("a b c");
    let store = scene.store(source, 0);
    let foreign = scene.bytes(source, &store);
    let second = 8 + u64::from_be_bytes(*foreign.first_chunk().expect("a frame")) as usize;

    (scene.name, scene.id, scene.history) = own;
    for node in [leader, other] {
        let store = scene.store(node, 0);
        assert_eq!(scene.bytes(node, &store).len(), foreign.len());
        scene.write(node, &store, &foreign[second..], second);
    }
    scene.damage(hurt, 0);
    scene.demand_refusal(hurt, 0, "has another record at offset 1, so the logs have diverged");
}

pub(crate) fn power_cuts(seed: u64) -> Outcome {
    let mut scene = Scene::new(seed);
    let [hurt, ..] = scene.begin_log(LogSettings::default());
    scene.append("a b");
    scene.catch_up(hurt);
    // This checkpoint ends inside the segment, since only the default log is sealed for it.
    let checkpoint = async |logs: Arc<cluster::Node>| {
        pack(&logs, LogId::default(), PackOptions::default()).await
    };
    scene.cluster.call(hurt, checkpoint).map_err(|error| error.to_string())?;
    scene.append("c d");
    scene.damage(hurt, 2);
    let mut n_cuts = cut_at_each_call(&mut scene, hurt, 2);

    let hurt = damage_after_deleted_value(&mut scene);
    n_cuts += cut_at_each_call(&mut scene, hurt, 5);
    Ok(format!("{n_cuts} cuts"))
}

/// Checks what a power cut would leave before each call of a repair, and after the last. Returns their number.
fn cut_at_each_call(scene: &mut Scene, node: Node, offset: u64) -> usize {
    let disk = scene.disk(node);
    let copies = Arc::new(Mutex::new(Vec::new()));
    let collected = Arc::clone(&copies);
    let copied = disk.clone();
    disk.intercept(move |_, _| {
        collected.lock().expect("no panic").push(copied.copy(&mut Random::new(0)));
        Ok(())
    });
    scene.demand_repair(node, offset);
    disk.intercept(|_, _| Ok(()));
    let mut copies = mem::take(&mut *copies.lock().expect("no panic"));
    copies.push(scene.cluster.copy_disk(node));
    for (number, copy) in copies.iter().enumerate() {
        let left = Arc::new(copy.after(End::PowerCut, &mut scene.cluster.random));
        let own = read_stopped_copy(left, Path::new(DIR), scene.id, OwnCopy::of);
        let own = own.unwrap_or_else(|error| panic!("LOST: {error} (cut {number})"));
        let own = own.expect("the log");
        scene.history.check(&own).unwrap_or_else(|fault| panic!("{fault} (cut {number})"));
        let is_last = number + 1 == copies.len();
        let is_old_damage = |it: &Range<u64>| !is_last && *it == (offset..offset + 1);
        assert!(own.damaged.iter().all(is_old_damage), "LOST: {own:?} (cut {number})");
    }
    copies.len()
}

#[test]
fn each_kind_of_damage_is_repaired_and_no_size_limit_notices() {
    run("repairs");
}

#[test]
fn a_repair_from_peers_that_have_compacted_differently_changes_no_key() {
    run("repairs of compacted logs");
}

#[test]
fn a_repair_that_cannot_finish_leaves_the_file_as_it_was() {
    run("prevented repairs");
}

#[test]
fn a_power_cut_during_a_repair_leaves_the_old_segment_or_the_new_one() {
    run("repairs and power cuts");
}

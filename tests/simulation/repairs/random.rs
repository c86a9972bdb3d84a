//! Two nodes get damaged and repair themselves, while all three seal, compact, purge, truncate, crash and fall behind.

use std::collections::BTreeMap;
use std::sync::mpsc::{Receiver, TryRecvError};
use std::time::Duration;

use proglog::log::{LogName, LogSettings, PackOptions};
use proglog::service::{Batch, NewRecord, Offset};

use super::stopped::Harm;
use super::{Node, Scene};
use crate::cases::{THREE, run};
use crate::runs::Outcome;

const N_STEPS: usize = 70;

/// The third node stays intact, so all damage has to go.
const VICTIMS: [Node; 2] = ["a", "b"];

struct Steps {
    scene: Scene,
    compacts: bool,
    /// The offsets that may be damaged.
    targets: Vec<u64>,
    repairs: BTreeMap<Node, Receiver<Result<(), String>>>,
    n_repairs: u64,
}

pub(crate) fn live(seed: u64) -> Outcome {
    let scene = Scene::new(seed);
    let repairs = BTreeMap::new();
    let mut steps = Steps { scene, compacts: false, targets: Vec::new(), repairs, n_repairs: 0 };
    for compacts in [false, true] {
        steps.scene.begin_log(LogSettings::default());
        steps.compacts = compacts;
        steps.targets.clear();
        steps.append();
        THREE.into_iter().for_each(|node| steps.scene.catch_up(node));
        for number in 0..N_STEPS {
            if number == N_STEPS / 2 {
                steps.fall_behind();
            }
            steps.take_one();
        }
        steps.repair_all()?;
    }
    Ok(format!("{} repairs", steps.n_repairs))
}

impl Steps {
    fn within(&mut self, highest: u64) -> u64 {
        self.scene.cluster.random.within(0..=highest)
    }

    fn take_one(&mut self) {
        let node = THREE[self.within(2) as usize];
        let victim = VICTIMS[self.within(1) as usize];
        match self.within(99) {
            0..25 => self.append(),
            25..35 => self.scene.pack(node, PackOptions::default()),
            35..55 => self.pack(node),
            55..65 => self.damage(victim),
            65..70 => self.damage_stopped(victim),
            70..93 => self.begin_repair(victim),
            93..96 => self.truncate(node),
            _ => self.scene.restart_with(&[node], |_| {}),
        }
        for node in THREE {
            self.scene.check(node);
        }
    }

    fn append(&mut self) {
        let first = self.scene.history.updates.len() as u64;
        let n_records = 2 + self.within(3);
        let mut words = String::new();
        for offset in first..first + n_records {
            let is_marker = self.within(3) == 0;
            if !is_marker {
                self.targets.push(offset);
            }
            words += &format!("{}key{} ", if is_marker { "-" } else { "" }, self.within(7));
        }
        self.scene.append(&words);
    }

    fn pack(&mut self, node: Node) {
        let mut options = PackOptions::default();
        options.compact = self.compacts;
        options.compress = self.within(2) == 0;
        options.merge_bytes = [1, 1024, 4096][self.within(2) as usize];
        options.memory_bytes = 1 << 16;
        options.retain_deletes = Some(Duration::ZERO);
        for _ in 0..=self.within(2) {
            self.scene.pack(node, options.clone());
        }
    }

    fn damage(&mut self, node: Node) {
        // The intact node must have the record, or it might need a snapshot that nobody can serve.
        THREE.into_iter().for_each(|node| self.scene.catch_up(node));
        self.targets.retain(|offset| *offset >= self.scene.history.truncated_to);
        let Some(last) = self.targets.len().checked_sub(1) else { return };
        let number = self.within(last as u64) as usize;
        let offset = self.targets.swap_remove(number);
        if !self.scene.check(node).damaged.iter().any(|damaged| damaged.contains(&offset)) {
            self.scene.damage(node, offset);
        }
    }

    fn damage_stopped(&mut self, node: Node) {
        THREE.into_iter().for_each(|node| self.scene.catch_up(node));
        let offsets = self.scene.check(node).offsets;
        let offset = offsets.start + self.within(offsets.end - offsets.start);
        let store = self.scene.store(node, offset);
        let harms = [Harm::Delete, Harm::DeleteStore, Harm::Cut(self.within(9)), Harm::Zero];
        let harm = &harms[self.within(3) as usize];
        self.scene.restart_with(&[node], |disk| harm.apply(disk, &store));
    }

    /// The repair runs beside the next steps.
    fn begin_repair(&mut self, node: Node) {
        match self.repairs.get(node).map(Receiver::try_recv) {
            Some(Err(TryRecvError::Empty)) => return,
            Some(Ok(Ok(()))) => self.n_repairs += 1,
            _ => {}
        }
        self.repairs.remove(node);
        if let Some(damaged) = self.scene.check(node).damaged.last() {
            self.repairs.insert(node, self.scene.begin_repair(node, damaged.start));
        }
    }

    fn truncate(&mut self, node: Node) {
        let before = self.within(self.scene.history.updates.len() as u64 / 2);
        self.scene.history.truncated_to = self.scene.history.truncated_to.max(before);
        let name = self.scene.name.clone();
        self.scene.cluster.call_until_ok(node, "STANDSTILL: no truncation", async move |logs| {
            logs.get(&name, None).await?.truncate_before(Offset(before)).await
        });
    }

    /// A damaged follower gets no entries until its peers have purged them, so a snapshot arrives during its repair.
    fn fall_behind(&mut self) {
        let leader = self.scene.cluster.wait_for_leader();
        let node = if leader == VICTIMS[0] { VICTIMS[1] } else { VICTIMS[0] };
        self.damage(node);
        self.damage_stopped(node);
        let others = Vec::from_iter(THREE.into_iter().filter(|other| *other != node));
        others.iter().for_each(|other| self.scene.cluster.filter(other, node, 0));
        for _ in 0..12 {
            let noise = Vec::from_iter((0..6000).map(|_| self.within(255) as u8));
            self.scene.cluster.call_until_ok(others[0], "STANDSTILL", async move |logs| {
                let records = vec![NewRecord::new(noise.clone())];
                let log = logs.get(&LogName::default(), None).await?;
                log.append(Batch { records, expected_offset: None }).await.map(drop)
            });
        }
        self.append();
        others.iter().for_each(|other| self.pack(other));
        self.scene.cluster.run_for(Duration::from_secs(3));
        self.begin_repair(node);
        self.scene.cluster.heal();
        self.scene.catch_up(node);
    }

    fn repair_all(&mut self) -> Result<(), String> {
        for (_, result) in std::mem::take(&mut self.repairs) {
            while result.try_recv() == Err(TryRecvError::Empty) {
                self.scene.cluster.step();
            }
        }
        // A node that has served a snapshot compacts nothing for two minutes.
        let end = self.scene.cluster.elapsed() + Duration::from_secs(200);
        for node in VICTIMS {
            while let Some(damaged) = self.scene.check(node).damaged.first().cloned() {
                self.pack("c");
                match self.scene.try_repair(node, damaged.start) {
                    Ok(()) => self.n_repairs += 1,
                    Err(_) => self.scene.cluster.run_for(Duration::from_secs(5)),
                }
                if self.scene.cluster.elapsed() > end {
                    let result = self.scene.try_repair(node, damaged.start);
                    return Err(format!("STUCK: {node} stays damaged at {damaged:?}: {result:?}"));
                }
            }
        }
        // A wrong head would show in a later pass.
        for node in THREE {
            self.pack(node);
            self.scene.check(node);
        }
        Ok(())
    }
}

#[test]
fn with_one_intact_node_all_damage_goes_and_each_node_keeps_the_history() {
    run("random repairs");
}

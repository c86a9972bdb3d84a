//! A revoked rule or a deleted user ends on every node: at once where it was revoked, within 30 s on a node that is cut
//! off, and from the start on one that was down.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use proglog::testing::cluster::simulation::{StoredRights, purged_and_applied};
use tokio::time::sleep;

use crate::cases::{THREE, begin, run};
use crate::cluster::{Cluster, TIMEOUT};
use crate::memory_disk::End;
use crate::runs::Outcome;
use crate::world::now;

/// For how long a node may use a right after its revocation was acknowledged.
const TRUST_TIME: Duration = Duration::from_secs(30);

const WATCH_INTERVAL: Duration = Duration::from_millis(50);

/// What the nodes and the test share. Clones are the same one.
#[derive(Clone, Default)]
struct Oracle(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    /// The rights of each node that runs.
    nodes: BTreeMap<&'static str, Arc<StoredRights>>,
    /// What each node has last gone by; `None` without trust.
    seen: BTreeMap<&'static str, Option<Vec<String>>>,
    /// When each revocation was acknowledged. No name is granted again.
    revoked: BTreeMap<String, Duration>,
}

impl Oracle {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().expect("no panic in a call")
    }

    /// Checks what a node goes by, from its start until it stops.
    fn watch(&self, cluster: &Cluster, node: &'static str) {
        let oracle = self.clone();
        cluster.begin_call(node, async move |logs| {
            let started = now();
            let rights = Arc::new(StoredRights::connect(logs.logs().clone()));
            oracle.state().nodes.insert(node, Arc::clone(&rights));
            while oracle.check(node, started, rights.names()) {
                sleep(WATCH_INTERVAL).await;
            }
        });
    }

    /// Returns whether the node is still watched.
    fn check(&self, node: &'static str, started: Duration, names: Option<Vec<String>>) -> bool {
        let mut state = self.state();
        for name in names.iter().flatten() {
            let Some(&revoked) = state.revoked.get(name) else { continue };
            assert!(revoked >= started, "REVIVED: {node} has started with {name}");
            assert!(now() <= revoked + TRUST_TIME, "OUTLASTED: {node} still has {name}");
        }
        state.seen.insert(node, names);
        state.nodes.contains_key(node)
    }

    /// Grants or revokes a right through a node, which has to go by that once it has responded.
    fn set(&self, cluster: &mut Cluster, node: &'static str, name: &'static str, is_granted: bool) {
        let oracle = self.clone();
        cluster.call_until_ok(node, "STANDSTILL of a change", async move |_| {
            let rights = Arc::clone(&oracle.state().nodes[node]);
            let is_done =
                if is_granted { rights.grant(name).await? } else { rights.revoke(name).await? };
            assert!(is_done, "{node} has rejected the change of {name}");
            if let Some(names) = rights.names() {
                let n_entries = names.iter().filter(|it| *it == name).count();
                assert_eq!(n_entries, 2 * usize::from(is_granted), "STALE: {name} on {node}");
            }
            if !is_granted {
                oracle.state().revoked.insert(name.to_owned(), now());
            }
            Ok(())
        });
    }

    /// Lets time pass until these nodes go by exactly these rights.
    fn demand(&self, cluster: &mut Cluster, nodes: &[&'static str], rights: &[&str]) {
        let both = Vec::from_iter(rights.iter().chain(rights).map(|name| (*name).to_owned()));
        cluster.run_until(&format!("LOST: {nodes:?} have {rights:?}"), |_| {
            let state = self.state();
            nodes
                .iter()
                .all(|node| state.seen.get(node).is_some_and(|it| it.as_ref() == Some(&both)))
        });
    }

    fn crash(&self, cluster: &mut Cluster, node: &'static str) {
        self.state().nodes.remove(node);
        self.state().seen.remove(node);
        cluster.crash(node, End::PowerCut);
    }
}

pub(crate) fn revocations(seed: u64) -> Outcome {
    let (mut cluster, leader, others) = begin(seed, &THREE);
    let cluster = &mut cluster;
    cluster.world.state().pause_factor = 4;
    let oracle = Oracle::default();
    THREE.into_iter().for_each(|node| oracle.watch(cluster, node));
    oracle.demand(cluster, &THREE, &[]);
    // The first change needs the gossip of every node.
    cluster.run_for(Duration::from_secs(2));
    for (node, name) in THREE.into_iter().zip(["ann", "bob", "eve"]) {
        oracle.set(cluster, node, name, true);
    }
    oracle.demand(cluster, &THREE, &["ann", "bob", "eve"]);

    // The leader is cut off for longer than its trust lasts, while the others keep theirs.
    cluster.isolate(leader);
    oracle.set(cluster, others[0], "ann", false);
    oracle.set(cluster, others[1], "joe", true);
    cluster.run_for(TRUST_TIME + Duration::from_secs(1));
    assert_eq!(oracle.state().seen[leader], None);
    assert!(others.iter().all(|node| oracle.state().seen[node].is_some()), "a quorum has trust");

    // It learns of those changes from a snapshot.
    let (_, applied) = cluster.call(leader, async |logs| purged_and_applied(&logs));
    let end = cluster.elapsed() + TIMEOUT;
    for &node in &others {
        while cluster.call(node, async |logs| purged_and_applied(&logs)).0 <= applied {
            assert!(cluster.elapsed() < end, "{node} never purges its WAL");
            cluster.run_until_appended(20);
        }
    }
    cluster.heal();
    oracle.demand(cluster, &THREE, &["bob", "eve", "joe"]);

    // That node misses a revocation while it is down, and starts alone with the snapshot's rights on its disk.
    oracle.crash(cluster, leader);
    oracle.set(cluster, others[0], "bob", false);
    cluster.isolate(leader);
    cluster.sim.bounce(leader);
    oracle.watch(cluster, leader);
    cluster.run_until("the node has started", |_| oracle.state().seen.contains_key(leader));
    cluster.run_for(Duration::from_secs(2));
    cluster.heal();
    oracle.demand(cluster, &THREE, &["eve", "joe"]);

    // An acknowledged revocation survives a power cut of all nodes.
    oracle.set(cluster, leader, "eve", false);
    THREE.into_iter().for_each(|node| oracle.crash(cluster, node));
    cluster.heal();
    THREE.into_iter().for_each(|node| oracle.watch(cluster, node));
    oracle.demand(cluster, &THREE, &["joe"]);

    oracle.state().nodes.clear();
    Ok(format!("3 revocations in {:?}: 0 outlasted, 0 revived", cluster.elapsed()))
}

#[test]
fn a_revoked_right_ends_on_every_node() {
    run("revoked rights");
}

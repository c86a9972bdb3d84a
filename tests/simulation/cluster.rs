//! A simulated cluster, as the test sees it from outside.

use std::sync::Arc;
use std::time::Duration;

use proglog::testing::cluster::Node;
use proglog::testing::service::{LogHandle, ServerRole};
use turmoil::Sim;

use crate::entropy;
use crate::memory_disk::{End, MemoryDisk};
use crate::pace;
use crate::random::Random;
use crate::runs::{Outcome, note};
use crate::server;
use crate::world::{DISK_BYTES, DISK_WAIT, Order, World};

/// How long anything may take that has to happen, in the simulation's time.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(120);

/// The nodes run in turns of this length. Shorter ones take the simulation more time than all else.
const TICK: Duration = Duration::from_millis(4);

const LEADER_CHECK_INTERVAL: Duration = TICK.saturating_mul(10);

pub(crate) struct Cluster {
    pub(crate) sim: Sim<'static>,
    pub(crate) names: Vec<&'static str>,
    pub(crate) world: World,
    pub(crate) random: Random,
    /// The nodes that took themselves for the leader at the last check.
    leaders: Vec<&'static str>,
}

impl Cluster {
    /// Starts nodes that bootstrap a cluster together.
    pub(crate) fn new(seed: u64, names: &[&'static str]) -> Cluster {
        let mut sim = turmoil::Builder::new()
            .rng_seed(seed)
            .simulation_duration(Duration::MAX)
            .tick_duration(TICK)
            .min_message_latency(Duration::from_millis(1))
            .max_message_latency(Duration::from_millis(8))
            .tcp_capacity(1 << 16)
            .build();
        let world = World::new(seed, names);
        let initial_voters = names.to_vec();
        for &name in names {
            let initial_voters = initial_voters.clone();
            let world = world.clone();
            sim.host(name, move || server::run(name, initial_voters.clone(), world.clone()));
        }
        Cluster {
            sim,
            names: names.to_vec(),
            world,
            random: Random::new(!seed),
            leaders: Vec::new(),
        }
    }

    pub(crate) fn elapsed(&self) -> Duration {
        self.sim.elapsed()
    }

    /// Lets a [`TICK`] pass. Machines whose power has failed meanwhile stop.
    pub(crate) fn step(&mut self) {
        self.sim.step().expect("no node ends by itself");
        entropy::set_elapsed(self.elapsed());
        if self.elapsed().as_millis().is_multiple_of(LEADER_CHECK_INTERVAL.as_millis()) {
            self.rush_after_election();
        }
        for name in self.names.clone() {
            if self.world.state().hosts[name].disk.has_ended() && self.sim.is_host_running(name) {
                self.crash(name, End::PowerCut);
            }
        }
    }

    fn rush_after_election(&mut self) {
        let leaders = Vec::from_iter(self.names.iter().copied().filter(|name| self.leads(name)));
        if leaders.iter().any(|name| !self.leaders.contains(name)) {
            pace::rush();
        }
        self.leaders = leaders;
    }

    /// Lets time pass in a healed cluster until no append and no change of the cluster is in flight.
    pub(crate) fn finish_calls(&mut self) {
        self.run_until("STANDSTILL: all calls return", |cluster| {
            let state = cluster.world.state();
            Arc::strong_count(&state.in_flight) == 1
                && state.hosts.values().all(|host| host.orders.is_empty())
        });
        // The leader may still work on a call whose caller has stopped or given up.
        self.run_for(Duration::from_secs(1));
    }

    pub(crate) fn run_for(&mut self, time: Duration) {
        let end = self.elapsed() + time;
        while self.elapsed() < end {
            self.step();
        }
    }

    /// Lets time pass until `is_so`.
    pub(crate) fn run_until(&mut self, what: &str, is_so: impl Fn(&Cluster) -> bool) {
        let end = self.elapsed() + TIMEOUT;
        while !is_so(self) {
            assert!(self.elapsed() < end, "{what}: not within {TIMEOUT:?}");
            self.step();
        }
    }

    /// Lets time pass until more appends are acknowledged.
    pub(crate) fn run_until_appended(&mut self, n_batches: u64) {
        let enough = self.world.state().n_acknowledged + n_batches;
        self.run_until("appends are acknowledged", |cluster| {
            pace::APPENDS.hurry(Duration::ZERO);
            cluster.world.state().n_acknowledged >= enough
        });
    }

    /// Stops a machine at once.
    pub(crate) fn crash(&mut self, name: &'static str, end: End) {
        let disk = self.world.state().hosts[name].disk.after(end, &mut self.random);
        let old_disk = disk.after(End::Killed, &mut self.random);
        self.sim.crash(name);
        let mut state = self.world.state();
        let host = state.hosts.get_mut(name).expect("a host");
        host.disk = disk.after(End::Killed, &mut self.random);
        host.old_disk.get_or_insert(old_disk);
    }

    /// Stops a machine, and starts it with an empty disk.
    pub(crate) fn lose_disk(&mut self, name: &'static str) {
        if self.sim.is_host_running(name) {
            self.crash(name, End::Killed);
        }
        self.world.state().hosts.get_mut(name).expect("a host").disk = MemoryDisk::new(true);
        self.world.state().hosts.get_mut(name).expect("a host").is_damaged = false;
        self.sim.bounce(name);
    }

    /// Stops a machine, and starts it with a copy of its disk from an earlier stop, if there was one.
    pub(crate) fn bring_back_old_disk(&mut self, name: &'static str) {
        if self.sim.is_host_running(name) {
            self.crash(name, End::Killed);
        }
        let mut state = self.world.state();
        let host = state.hosts.get_mut(name).expect("a host");
        if let Some(old) = &host.old_disk {
            host.disk = old.after(End::Killed, &mut self.random);
        }
        drop(state);
        self.sim.bounce(name);
    }

    /// Copies the disk of a machine that continues to run.
    pub(crate) fn copy_disk(&mut self, name: &str) -> MemoryDisk {
        self.world.state().hosts[name].disk.copy(&mut self.random)
    }

    /// Stops a machine, and starts it with an earlier copy of one of its folders.
    pub(crate) fn restore(&mut self, name: &'static str, folder: &str, old: &MemoryDisk) {
        if self.sim.is_host_running(name) {
            self.crash(name, End::Killed);
        }
        self.world.state().hosts[name].disk.restore(folder, old);
        self.sim.bounce(name);
    }

    /// Shrinks a disk so that only this many bytes are free.
    pub(crate) fn leave_free(&self, name: &str, n_bytes: u64) {
        let mut state = self.world.state();
        let host = state.hosts.get_mut(name).expect("a host");
        host.disk_bytes = host.disk.store_bytes() + n_bytes;
    }

    /// Lets only writes up to this length arrive in the calls of one node to another.
    pub(crate) fn filter(&self, from: &'static str, to: &str, longest: usize) {
        self.world.state().hosts.get_mut(to).expect("a host").longest_from.insert(from, longest);
    }

    pub(crate) fn set_disk_wait(&self, name: &str, longest: Duration) {
        self.world.state().hosts.get_mut(name).expect("a host").disk_wait = longest;
    }

    /// Ends all faults of the network, the disks and the power.
    pub(crate) fn heal(&mut self) {
        pace::rush();
        let names = self.names.clone();
        for (number, one) in names.iter().enumerate() {
            for other in &names[number + 1..] {
                self.sim.release(*one, *other);
            }
            self.world.state().hosts[one].disk.never_end();
            self.set_disk_wait(one, DISK_WAIT);
            let mut state = self.world.state();
            let host = state.hosts.get_mut(one).expect("a host");
            host.disk_bytes = DISK_BYTES;
            host.longest_from.clear();
            drop(state);
            if !self.sim.is_host_running(*one) {
                self.sim.bounce(*one);
            }
        }
    }

    pub(crate) fn order(&self, name: &str, order: Order) {
        self.world.state().hosts.get_mut(name).expect("a host").orders.push_back(order);
        self.world.state().has_work.notify_waiters();
    }

    /// The log of a node that runs.
    pub(crate) fn log(&self, name: &str) -> Option<LogHandle> {
        Some(self.node(name)?.log())
    }

    fn node(&self, name: &str) -> Option<Arc<Node>> {
        self.world.state().hosts[name].node.upgrade()
    }

    /// Whether a node takes itself for the leader.
    pub(crate) fn leads(&self, name: &str) -> bool {
        self.node(name).is_some_and(|node| node.is_leader())
    }

    pub(crate) fn leader(&self) -> Option<&'static str> {
        self.names.iter().copied().find(|name| self.leads(name))
    }

    pub(crate) fn wait_for_leader(&mut self) -> &'static str {
        self.run_until("there is a leader", |cluster| cluster.leader().is_some());
        self.leader().expect("a leader")
    }

    /// Cuts all links of a node.
    pub(crate) fn isolate(&self, name: &str) {
        pace::rush();
        for other in self.names.iter().filter(|other| **other != name) {
            self.sim.partition(name, *other);
        }
    }

    /// Gives the leader an order, again and again, until `is_so`.
    pub(crate) fn run_until_ordered(
        &mut self,
        what: &str,
        order: Order,
        is_so: impl Fn(&Cluster) -> bool,
    ) {
        let end = self.elapsed() + TIMEOUT;
        while !is_so(self) {
            assert!(self.elapsed() < end, "{what}: not within {TIMEOUT:?}");
            if let Some(leader) = self.leader() {
                self.order(leader, order.clone());
            }
            let next_order = self.elapsed() + Duration::from_secs(2);
            self.run_until(what, |cluster| is_so(cluster) || cluster.elapsed() >= next_order);
        }
    }

    /// The IDs of the voters, as a node sees them.
    fn members(&self, name: &str) -> Option<Vec<u64>> {
        let servers = self.log(name)?.cluster()?.servers;
        let voters = servers.iter().filter(|server| server.role != ServerRole::Learner);
        Some(voters.map(|server| server.id).collect())
    }

    /// Stops the clients, and compares all logs with each other and with what the clients were told.
    pub(crate) fn conclude(mut self) -> Outcome {
        self.demand_progress();
        if self.world.state().transacting.is_some() {
            note(&self.conclude_transactions()?);
        }
        self.world.state().is_busy = false;
        self.finish_calls();
        // A membership change may have been in progress for longer than its caller waited.
        self.complete();
        let owners = self.world.state().owners.clone();
        self.run_until("all calls about named logs have a response", |_| {
            pace::OTHERS.hurry(Duration::ZERO);
            owners.are_settled()
        });
        // If clients were told something untrue, some nodes may never agree with the others again.
        let leader = self.wait_for_leader();
        self.order(leader, Order::Read);
        self.run_until("the leader responds", |cluster| {
            cluster.world.state().hosts[leader].end.is_some()
        });
        self.world.check()?;
        for name in self.names.clone() {
            self.demand_topics(name);
            self.order(name, Order::Read);
        }
        self.run_until("all nodes respond", |cluster| {
            cluster.world.state().hosts.values().all(|host| host.end.is_some())
        });
        note(&owners.conclude()?);
        let ends: Vec<_> = self.world.state().hosts.values().map(|host| host.end).collect();
        if ends.iter().any(|end| *end != ends[0]) {
            return Err(format!("DIFFERENT: the logs end at {ends:?}"));
        }
        let members: Vec<_> = self.names.iter().map(|name| self.members(name)).collect();
        if members.iter().any(|seen| *seen != members[0]) {
            return Err(format!("DIFFERENT: the nodes disagree about the members: {members:?}"));
        }
        let (summary, n_records) = self.world.check()?;
        Ok(format!("{n_records} records, {summary}: 0 lost, 0 wrong"))
    }
}

//! What a person does about a cluster whose nodes were removed, fenced, or have lost their disks.

use std::time::Duration;

use proglog::log::LogError;
use proglog::testing::service::{ClusterChange, ServerInfo, ServerRole, ServiceError};

use crate::cluster::{Cluster, TIMEOUT};
use crate::world::Order;

/// What a cluster lacks so that all its nodes vote.
#[derive(Clone, Debug)]
enum Repair {
    /// The others have fenced this node, or have removed it.
    EmptyDisk(&'static str),
    Vote(ClusterChange),
    /// There is no leader, or the members are being changed.
    Wait,
}

impl Cluster {
    /// Lets time pass until all nodes vote, as a person would see to it: those that the others have fenced get an empty
    /// disk, and new ones get a vote.
    pub(crate) fn complete(&mut self) {
        let end = self.elapsed() + 2 * TIMEOUT;
        while let Some(repair) = self.next_to_heal() {
            assert!(self.elapsed() < end, "{repair:?}: not healed within {:?}", 2 * TIMEOUT);
            match repair {
                Repair::EmptyDisk(name) => {
                    self.lose_disk(name);
                    // The node has to join before the next check, or it would lose its disk again.
                    self.run_for(Duration::from_secs(2));
                }
                Repair::Vote(change) => {
                    if let Some(leader) = self.leader() {
                        self.order(leader, Order::Change(change));
                        self.run_for(Duration::from_millis(500));
                    }
                }
                Repair::Wait => {}
            }
            self.run_for(Duration::from_millis(500));
        }
    }

    /// Lets time pass until all nodes vote, and this one leads.
    pub(crate) fn make_leader(&mut self, name: &'static str) {
        self.complete();
        let order = Order::Change(ClusterChange::Lead(Some(name.to_owned())));
        self.run_until_ordered("the leadership is transferred", order, |it| it.leads(name));
    }

    /// Lets time pass until a node with an old WAL follows again or is rejected, and gives it a new disk if it
    /// hasn't started.
    pub(crate) fn replace_if_damaged(&mut self, name: &'static str) {
        let is_damaged = |cluster: &Cluster| cluster.world.state().hosts[name].is_damaged;
        self.run_until("it starts, or says why not", |it| it.log(name).is_some() || is_damaged(it));
        if is_damaged(self) {
            self.lose_disk(name);
        }
    }

    /// Whether a node says that its cluster continues without it.
    fn is_removed(&self, name: &str) -> bool {
        let refusal = self.log(name).and_then(|log| log.info().refusal);
        matches!(refusal.as_ref().and_then(ServiceError::cause), Some(LogError::Removed))
    }

    /// What a node is by its own disk, once it has started.
    fn own_info(&self, name: &str) -> Option<ServerInfo> {
        let servers = self.log(name)?.cluster()?.servers;
        let is_own = |it: &&ServerInfo| it.name == name && it.silence == Some(Duration::ZERO);
        servers.iter().find(is_own).cloned()
    }

    /// Whether one of the two steps of a membership change is done, as a node sees it.
    pub(crate) fn is_half_changed(&self, name: &str) -> bool {
        let info = self.log(name).and_then(|log| log.cluster());
        info.is_some_and(|info| info.problems.iter().any(|problem| problem.contains("half done")))
    }

    /// What is wrong with the cluster, as its leader sees it.
    fn next_to_heal(&self) -> Option<Repair> {
        // A new disk would hide a divergence.
        self.demand_agreement();
        if let Some(name) = self.names.iter().find(|name| self.is_removed(name)) {
            return Some(Repair::EmptyDisk(name));
        }
        let leader = self.leader().and_then(|name| self.log(name));
        let Some(info) = leader.and_then(|log| log.cluster()) else { return Some(Repair::Wait) };
        // One that the others have fenced learns of no change any more.
        let is_available = |name: &&&str| {
            info.servers.iter().any(|server| server.name == ***name && server.problem.is_none())
        };
        if self.names.iter().filter(is_available).any(|name| self.is_half_changed(name)) {
            return Some(Repair::Wait);
        }
        let repairs = self.names.iter().filter_map(|name| {
            let all: Vec<_> = info.servers.iter().filter(|server| server.name == *name).collect();
            // A leader that is fenced from its bucket says that its site may be "replaced". That node is intact.
            let is_fenced = |server: &&ServerInfo| {
                let problem = server.problem.as_deref().unwrap_or_default();
                problem.replace("may have replaced", "").contains("replace")
            };
            // The status advises to replace a fenced node only once the leader reaches the other voters again.
            let must_stay = |server: &ServerInfo| {
                server
                    .problem
                    .as_ref()
                    .is_some_and(|it| it.contains("fenced") && it.contains("keep its directory"))
            };
            let learner = all.iter().find(|server| server.role == ServerRole::Learner);
            let own = self.own_info(name);
            // An old disk may be from before the node was replaced. The status then says that it has another id.
            let is_predecessor = own.as_ref().is_some_and(|own| {
                own.role != ServerRole::Learner && all.iter().all(|it| it.id != own.id)
            }) && all.iter().any(|it| {
                it.problem.as_ref().is_some_and(|problem| problem.contains("another node ID"))
            });
            match (learner, all.len()) {
                _ if is_predecessor => Some(Repair::EmptyDisk(name)),
                (Some(_), 1) => Some(Repair::Vote(ClusterChange::Add((*name).to_owned()))),
                (Some(_), _) => Some(Repair::Vote(ClusterChange::Replace((*name).to_owned()))),
                // For some seconds the leader still lists a voter whose disk was lost, or replaced by an older one.
                (None, 1) if !all.iter().any(is_fenced) => {
                    (own.map(|own| own.id) != Some(all[0].id) || must_stay(all[0]))
                        .then_some(Repair::Wait)
                }
                (None, _) => Some(Repair::EmptyDisk(name)),
            }
        });
        let mut repairs: Vec<Repair> = repairs.collect();
        // Whoever loses its disk next may be needed until then.
        repairs.sort_by_key(|repair| !matches!(repair, Repair::Vote(_)));
        repairs.into_iter().next()
    }
}

//! Liveness: with a healthy quorum appends resume, and every healthy node catches up.

use std::time::Duration;

use crate::cluster::Cluster;
use crate::world::DISK_WAIT;

/// How long a quorum may take to resume: a connection's timeouts, a leader's stepping down, and an election.
const RESUME_TIMEOUT: Duration = Duration::from_secs(45);

impl Cluster {
    /// Demands that more appends are acknowledged, whatever is wrong with a minority.
    pub(crate) fn demand_appends(&mut self) {
        let enough = self.world.state().n_acknowledged + 5;
        let mut took = Duration::ZERO;
        while self.world.state().n_acknowledged < enough {
            let (begun, had_slow_leader) = (self.elapsed(), self.has_slow_leader());
            self.run_until_appended(1);
            // A leader with a slow disk keeps leading, and every append waits for several of its disk operations. Only
            // the general time limit applies then.
            if !(had_slow_leader && self.has_slow_leader()) {
                took += self.elapsed() - begun;
            }
        }
        assert!(took < RESUME_TIMEOUT, "STANDSTILL: five appends took {took:?}");
    }

    fn has_slow_leader(&self) -> bool {
        self.leader().is_some_and(|name| self.world.state().hosts[name].disk_wait > DISK_WAIT)
    }

    /// Demands that appends continue, and that all nodes get them and are ready.
    pub(crate) fn demand_progress(&mut self) {
        self.complete();
        self.demand_appends();
        // A removal may have been in flight.
        self.complete();
        self.demand_catching_up();
    }

    pub(crate) fn demand_catching_up(&mut self) {
        let next = |cluster: &Cluster, name: &str| cluster.log(name).map(|log| log.info().next);
        let end = self.names.iter().filter_map(|name| next(self, name)).max();
        self.run_until("STANDSTILL: all nodes catch up", |cluster| {
            cluster.demand_agreement();
            cluster.names.iter().all(|name| cluster.is_ready(name) && next(cluster, name) >= end)
        });
    }

    /// Demands that no node has diverged, which no fault of a minority may cause.
    pub(crate) fn demand_agreement(&self) {
        if let Some(name) = self.names.iter().find(|name| self.has_diverged(name)) {
            panic!("DIVERGED: {name} has executed something else than the others");
        }
    }

    pub(crate) fn is_ready(&self, name: &str) -> bool {
        self.log(name).is_some_and(|log| log.unready().is_none())
    }

    /// Whether a node has stopped because it differs from the quorum.
    pub(crate) fn has_diverged(&self, name: &str) -> bool {
        let refusal = self.log(name).and_then(|log| log.info().refusal);
        refusal.is_some_and(|refusal| refusal.to_string().contains("diverged"))
    }
}

//! Discovery: a node without a cluster joins its seeds' cluster, or bootstraps one with them.
//!
//! Bootstrap has two phases. First every initial voter durably records the new cluster's ID (`Promise`); only then is
//! Raft initialized. So a node that has promised never bootstraps a second cluster.

use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::{Instant, sleep, timeout};
use tonic::Status;

use super::plan::{BootstrapPlan, SeedResponse, check_name, plan};
use crate::cluster::member::local_member::Member;
use crate::cluster::member::node_state::{GOSSIP_INTERVAL, NodeState};
use crate::cluster::peers::channels::ChannelKind;
use crate::cluster::peers::peer::{Peer, to_members, to_peers};
use crate::cluster::peers::peer_table::call_error;
use crate::cluster::runtime::machine::random_id;
use crate::log::{LogError, Offset};
use crate::service::ProgressNote;
use crate::wire::peers::{self, NodeInfo, PromiseRequest, Role};

/// The backoff between queries of a node that has no cluster yet.
const MIN_BACKOFF: Duration = Duration::from_millis(20);
const MAX_BACKOFF: Duration = Duration::from_millis(500);

/// How long replication may make no progress before that is reported.
const ENTRIES_WAIT: Duration = Duration::from_secs(5);

/// How often a node logs why it still waits.
const NOTICE_INTERVAL: Duration = Duration::from_secs(10);

impl NodeState {
    /// Returns once this node belongs to a cluster.
    pub(crate) async fn find_cluster(&self) -> Result<Member, LogError> {
        let knows_members = |member: &Member| !member.consensus.status().members.is_empty();
        let mut discovery = Discovery {
            was_member: self.member().is_some_and(knows_members),
            may_bootstrap_at: Instant::now() + GOSSIP_INTERVAL + self.config.timing.election,
            reporter: WaitReporter::new(self.config.progress.clone()),
        };

        let mut pause = MIN_BACKOFF;
        loop {
            if let Some(member) = self.member() {
                if self.try_to_settle(member, &mut discovery).await {
                    return Ok(member.clone());
                }
            } else {
                let responses = self.query_seeds().await;
                let callers = self.peer_table.recent_gossip(Duration::MAX);
                match plan(&self.config.name, &self.config.seeds, &responses, &callers) {
                    BootstrapPlan::Join(cluster) => drop(self.create_member(cluster).await?),
                    BootstrapPlan::Bootstrap if !discovery.may_bootstrap() => {}
                    BootstrapPlan::Bootstrap => {
                        if let Some(served) = &self.bucket {
                            served.bucket.check_unused().await?;
                        }
                        self.create_member(random_id(&self.config.dir)?).await?;
                    }
                    BootstrapPlan::Wait(reason) => discovery.reporter.report(&reason),
                }
                if self.member().is_some() {
                    continue;
                }
            }

            match self.member() {
                Some(member) => drop(timeout(pause, member.consensus.wait_until_listed()).await),
                None => sleep(pause).await,
            }
            pause = (pause * 2).min(MAX_BACKOFF);
        }
    }

    /// Gossips with all seeds.
    async fn query_seeds(&self) -> Vec<SeedResponse> {
        let addresses = self.config.seeds.addresses().into_iter();
        let others = addresses.filter(|address| *address != self.config.peer_address);
        let ask = |address: String| async move {
            let info = match self.gossip_with(&address).await {
                Ok(info) => Ok(info),
                Err(status) => Err(self.explain(&address, &status).await),
            };
            SeedResponse { address, info }
        };
        // The seeds may include this node under another address.
        let responses = join_all(others.map(ask)).await.into_iter();
        let me = self.describe();
        let is_other = |info: &NodeInfo| {
            (&info.name, info.id, &info.peer_address) != (&me.name, me.id, &me.peer_address)
        };
        responses.filter(|response| response.info.as_ref().map_or(true, is_other)).collect()
    }

    /// Takes the next step, unless the cluster is bootstrapped and this node knows whether it is a member. Returns
    /// `true` in that case.
    async fn try_to_settle(&self, member: &Member, discovery: &mut Discovery) -> bool {
        let status = member.consensus.status();
        if status.members.iter().any(|other| other.id == member.id()) {
            return true;
        }
        if let Some(problem) = status.problem() {
            discovery.reporter.report(&problem);
            return false;
        }

        let responses = self.query_seeds().await;
        let nodes = || responses.iter().filter_map(|response| response.info.as_ref().ok());
        let callers = self.peer_table.recent_gossip(Duration::MAX);
        let bootstrapped = nodes()
            .chain(&callers)
            .find(|info| info.cluster == member.links.cluster && !info.members.is_empty());
        let end = bootstrapped.map(|info| Offset(info.n_appended.unwrap_or(info.next_offset)));

        let stepped = match bootstrapped {
            Some(info) if discovery.was_member => {
                match self.is_listed_by_leader(member, info).await {
                    Ok(false) => {
                        self.set_removed(true);
                        return true;
                    }
                    counted => counted.map(drop),
                }
            }
            Some(info) => self.ask_to_join(member, info).await,
            None if !discovery.may_bootstrap() => return false,
            None => self.bootstrap(member, nodes().count()).await,
        };

        match stepped {
            Err(reason) => discovery.reporter.report(reason.message()),
            Ok(()) if member.disk.rejection().is_some() => discovery
                .reporter
                .report("its disk is nearly full: it may stop catching up until space is freed"),
            Ok(()) => {
                let n_appended = member.consensus.replica().n_appended();
                let next = Offset(n_appended.max(member.receiving.n_appended().unwrap_or(0)));
                let error = nodes().find_map(|info| reported_error(info, member.id()));
                discovery.reporter.expect_entries(next, end, error);
            }
        }
        false
    }

    async fn is_listed_by_leader(&self, member: &Member, seed: &NodeInfo) -> Result<bool, Status> {
        let leader = self.gossip_with(&self.leader_address(seed)?).await?;
        match leader.role() {
            Role::Leader => Ok(leader.members.iter().any(|other| other.id == member.id())),
            _ => Err(Status::unavailable("the cluster has no leader")),
        }
    }

    fn leader_address(&self, seed: &NodeInfo) -> Result<String, Status> {
        let leader = seed.members.iter().find(|other| other.id == seed.leader);
        let leader = leader.ok_or_else(|| Status::unavailable("the cluster has no leader"))?;
        Ok(self.peer_table.address(leader.id).unwrap_or_else(|| leader.address.clone()))
    }

    /// Asks the leader to add this node as a learner.
    async fn ask_to_join(&self, member: &Member, seed: &NodeInfo) -> Result<(), Status> {
        if seed.members.iter().any(|other| other.id == member.id()) {
            // This node is a member already, and only has to catch up.
            return Ok(());
        }
        let address = self.leader_address(seed)?;
        let me = peers::Member {
            id: member.id(),
            name: self.config.name.clone(),
            address: self.config.peer_address.clone(),
            is_voter: false,
            cluster: member.links.cluster,
        };
        self.channels.to(&address, ChannelKind::Heartbeat)?.join(me).await.map(drop)
    }

    /// Initializes Raft, if this node is the first initial voter by name and all others have promised.
    async fn bootstrap(&self, member: &Member, n_present: usize) -> Result<(), Status> {
        let initial_voters = self.config.seeds.initial_voters();
        if initial_voters.first().is_none_or(|first| first.name != self.config.name) {
            return Err(Status::unavailable("the cluster isn't bootstrapped yet"));
        }
        if n_present + 1 < initial_voters.len() {
            return Err(Status::unavailable("not all initial nodes of the new cluster respond"));
        }
        let request = PromiseRequest {
            cluster: member.links.cluster,
            initial_voters: to_members(&initial_voters),
        };
        let promises = initial_voters[1..].iter().map(|peer| async {
            let mut client = self.channels.to(&peer.address, ChannelKind::Heartbeat)?;
            let info = client.promise(request.clone()).await?.into_inner();
            check_name(peer, &info).map_err(Status::failed_precondition)?;
            Ok::<_, Status>((info.id, peer.clone()))
        });
        let promises: Result<Vec<(u64, Peer)>, Status> =
            join_all(promises).await.into_iter().collect();
        let voters = promises?.into_iter().chain([(member.id(), initial_voters[0].clone())]);
        let bootstrapped = member.consensus.bootstrap(voters.collect()).await;
        bootstrapped.map_err(|error| Status::internal(error.to_string()))
    }

    /// Durably adopts the ID of a cluster that another node bootstraps.
    pub(crate) async fn promise(&self, request: PromiseRequest) -> Result<NodeInfo, Status> {
        let name = &self.config.name;
        if to_peers(&request.initial_voters) != self.config.seeds.initial_voters() {
            let reason = format!("{name} was started with another list of nodes");
            return Err(Status::failed_precondition(reason));
        }
        let failed = |error| Status::failed_precondition(format!("{name} can't join: {error}"));
        self.create_member(request.cluster).await.map_err(failed)?;
        Ok(self.describe())
    }
}

/// The [`call_error`] that a node reports of the node `id`, with advice.
fn reported_error(info: &NodeInfo, id: u64) -> Option<String> {
    let error = call_error(info, id)?;
    let advice = match error.contains(", resolved to ") {
        true => "if that isn't this node's address, wait for DNS or correct it",
        false => "check the firewall, --peer-addr and --advertise-peer",
    };
    Some(format!("{} can't reach this node ({error}): {advice}", info.name))
}

/// The state of a node's search for its cluster.
struct Discovery {
    /// Whether its log had a membership at the start. If that doesn't list it, it was removed, and must not rejoin by
    /// itself.
    was_member: bool,
    /// The earliest time to bootstrap. If this node has lost its disk, its old cluster has gossiped with it by then.
    may_bootstrap_at: Instant,
    reporter: WaitReporter,
}

impl Discovery {
    fn may_bootstrap(&self) -> bool {
        Instant::now() >= self.may_bootstrap_at
    }
}

/// Reports why a node still waits: at once if the reason is new, and then periodically.
struct WaitReporter {
    progress: ProgressNote,
    last: Option<(String, Instant)>,
    /// The sum of this node's next offsets, and since when it hasn't advanced although the node is a member.
    got: Option<(Offset, Instant)>,
}

impl WaitReporter {
    fn new(progress: ProgressNote) -> WaitReporter {
        WaitReporter { progress, last: None, got: None }
    }

    /// The cluster knows this node, so its entries should come now, the one that names this node last. `error` is why
    /// another node can't reach this one, if it says so.
    fn expect_entries(&mut self, next: Offset, end: Option<Offset>, error: Option<String>) {
        let (before, since) = *self.got.get_or_insert_with(|| (next, Instant::now()));
        if next > before {
            self.got = Some((next, Instant::now()));
            let end = end.unwrap_or_default().max(next);
            self.progress.wait(format!("it gets the log, and is at offset {next} of {end}"));
        } else if since.elapsed() > ENTRIES_WAIT {
            self.report(&error.unwrap_or_else(|| {
                format!("the leader sends nothing after offset {next}: see `proglog cluster status` there")
            }));
        }
    }

    fn report(&mut self, reason: &str) {
        // Another reason to wait says nothing about whether the node is reachable.
        self.got = None;
        self.progress.wait(reason.to_owned());
        let recent = self.last.as_ref().filter(|(_, at)| at.elapsed() < NOTICE_INTERVAL);
        let is_known = recent.is_some_and(|(last, _)| last == reason);
        if !is_known {
            tracing::warn!("waiting for the cluster: {reason}");
            self.last = Some((reason.to_owned(), Instant::now()));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_node_that_gets_the_log_is_not_told_to_change_its_address() {
        let progress = ProgressNote::default();
        let mut reporter = WaitReporter::new(progress.clone());
        let mut reason_at = |next: u64| {
            reporter.expect_entries(Offset(next), Some(Offset(9)), None);
            progress.reason_to_wait().unwrap_or_default()
        };
        assert_eq!(reason_at(0), "");
        for next in [3, 6] {
            tokio::time::advance(ENTRIES_WAIT).await;
            assert_eq!(reason_at(next), format!("it gets the log, and is at offset {next} of 9"));
        }
        tokio::time::advance(2 * ENTRIES_WAIT).await;
        assert!(reason_at(6).contains("sends nothing after offset 6"));
    }

    #[test]
    fn stale_dns_is_not_blamed_on_a_flag() {
        let said = |error: &str| {
            let report = peers::PeerReport { id: 7, error: error.to_owned(), ..Default::default() };
            reported_error(&NodeInfo { reports: vec![report], ..NodeInfo::default() }, 7)
                .expect(error)
        };
        let stale = said("log-b:8401, resolved to 10.0.0.7:8401: no response");
        assert!(stale.contains("10.0.0.7") && !stale.contains("--advertise-peer"), "{stale}");
        assert!(said("127.0.0.1:8401: refused").contains("--advertise-peer"));
    }
}

//! How a server without a cluster gets one: it joins that of the others, or founds one with them.
//!
//! Founding has two steps. First all servers write to their devices to which cluster they will belong; only then it begins. So
//! a server that has promised itself to one never founds another.

use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::{Instant, sleep};
use tonic::Status;

use super::plan::{Answer, Plan, check_name, plan};
use crate::cluster::member::local_member::Member;
use crate::cluster::member::node_state::{MEET_INTERVAL, Shared};
use crate::cluster::peers::channels::Lane;
use crate::cluster::peers::peer::{Peer, to_members, to_peers};
use crate::cluster::runtime::directory::random_id;
use crate::cluster::runtime::machine::spawn_blocking;
use crate::log::{LogError, Offset};
use crate::service::{DiskUse, ProgressNote};
use crate::wire::peers::{self, PromiseRequest, Role, Server};

/// The pauses between the questions of a server that has no cluster yet: the first one, and the longest.
const FIRST_ASK_PAUSE: Duration = Duration::from_millis(20);
const ASK_PAUSE: Duration = Duration::from_millis(500);

/// How long the first entries of a cluster may take before it is worth a word.
const ENTRIES_WAIT: Duration = Duration::from_secs(5);

/// How often a server says why it still waits.
const NOTICE_INTERVAL: Duration = Duration::from_secs(10);

impl Shared {
    /// Returns once this server belongs to a cluster.
    pub(crate) async fn find_cluster(&self) -> Result<Member, LogError> {
        let knows_members = |member: &Member| !member.consensus.standing().members.is_empty();
        let mut search = Search {
            was_member: self.member().is_some_and(knows_members),
            may_found_at: Instant::now() + MEET_INTERVAL + self.config.timing.election,
            notices: Notices::new(self.config.progress.clone()),
        };
        let mut pause = FIRST_ASK_PAUSE;
        loop {
            if let Some(member) = self.member() {
                self.measure_disk(member).await;
                if self.is_settled(member, &mut search).await {
                    return Ok(member.clone());
                }
            } else {
                let answers = self.ask_seeds().await;
                let callers = self.neighbours.met(Duration::MAX);
                match plan(&self.config.name, &self.config.seeds, &answers, &callers) {
                    Plan::Join(cluster) => drop(self.belong_to(cluster).await?),
                    Plan::Found if !search.may_found() => {}
                    Plan::Found => {
                        self.belong_to(random_id(&self.config.dir)?).await?;
                    }
                    Plan::Wait(reason) => search.notices.say(&reason),
                }
                if self.member().is_some() {
                    continue;
                }
            }
            sleep(pause).await;
            pause = (pause * 2).min(ASK_PAUSE);
        }
    }

    /// Measures the disk, which the entries of a long log may fill.
    async fn measure_disk(&self, member: &Member) {
        let dir = self.config.dir.clone();
        if let Ok(Ok(usage)) = spawn_blocking(move || DiskUse::measure(&dir)).await {
            member.disk.note_use(usage, self.config.watermarks);
        }
    }

    /// Asks all other servers that this one was told of.
    async fn ask_seeds(&self) -> Vec<Answer> {
        let addresses = self.config.seeds.addresses().into_iter();
        let others = addresses.filter(|address| *address != self.config.peer_address);
        let ask = |address: String| async move {
            let server = match self.meet(&address).await {
                Ok(server) => Ok(server),
                Err(status) => Err(self.explain(&address, &status).await),
            };
            Answer { address, server }
        };
        // A server may find itself among the addresses of others.
        let answers = join_all(others.map(ask)).await.into_iter();
        let me = self.describe();
        let is_other = |server: &Server| {
            (&server.name, server.id, &server.peer_address) != (&me.name, me.id, &me.peer_address)
        };
        answers.filter(|answer| answer.server.as_ref().map_or(true, is_other)).collect()
    }

    /// Whether the cluster has begun, and this server knows whether it is a member. If not, does the next step to that.
    async fn is_settled(&self, member: &Member, search: &mut Search) -> bool {
        let standing = member.consensus.standing();
        if standing.members.iter().any(|other| other.id == member.id()) {
            return true;
        }
        if let Some(problem) = standing.problem() {
            search.notices.say(&problem);
            return false;
        }
        let answers = self.ask_seeds().await;
        let servers = || answers.iter().filter_map(|answer| answer.server.as_ref().ok());
        let callers = self.neighbours.met(Duration::MAX);
        let begun = servers()
            .chain(&callers)
            .find(|server| server.cluster == member.links.cluster && !server.members.is_empty());
        let end = begun.map(|server| Offset(server.next_offset));
        let stepped = match begun {
            Some(server) if search.was_member => match self.is_counted(member, server).await {
                Ok(false) => {
                    self.set_removed(true);
                    return true;
                }
                counted => counted.map(drop),
            },
            Some(server) => self.ask_to_join(member, server).await,
            None if !search.may_found() => return false,
            None => self.begin(member, servers().count()).await,
        };
        match stepped {
            Err(reason) => search.notices.say(reason.message()),
            Ok(()) if member.disk.refusal().is_some() => search
                .notices
                .say("its disk is nearly full: it may get no more of the log until there is room"),
            Ok(()) => {
                let next = member.consensus.member().records().next_offset();
                let error = servers().find_map(|server| reported_error(server, member.id()));
                search.notices.expect_entries(next, end, error);
            }
        }
        false
    }

    /// Whether the leader counts this server among the members.
    async fn is_counted(&self, member: &Member, knows: &Server) -> Result<bool, Status> {
        let leader = self.meet(&self.leader_address(knows)?).await?;
        match leader.role() {
            Role::Leader => Ok(leader.members.iter().any(|other| other.id == member.id())),
            _ => Err(Status::unavailable("the cluster has no leader")),
        }
    }

    fn leader_address(&self, knows: &Server) -> Result<String, Status> {
        let leader = knows.members.iter().find(|other| other.id == knows.leader);
        let leader = leader.ok_or_else(|| Status::unavailable("the cluster has no leader"))?;
        Ok(self.neighbours.address(leader.id).unwrap_or_else(|| leader.address.clone()))
    }

    /// Asks the leader to take this server in.
    async fn ask_to_join(&self, member: &Member, knows: &Server) -> Result<(), Status> {
        if knows.members.iter().any(|other| other.id == member.id()) {
            // Its entries are on their way.
            return Ok(());
        }
        let address = self.leader_address(knows)?;
        let me = peers::Member {
            id: member.id(),
            name: self.config.name.clone(),
            address: self.config.peer_address.clone(),
            is_voter: false,
            cluster: member.links.cluster,
        };
        self.channels.to(&address, Lane::Pulse)?.join(me).await.map(drop)
    }

    /// Begins the cluster, if this server is its founder and all others have promised to belong to it.
    async fn begin(&self, member: &Member, n_present: usize) -> Result<(), Status> {
        let founders = self.config.seeds.founders();
        if founders.first().is_none_or(|first| first.name != self.config.name) {
            return Err(Status::unavailable("the cluster hasn't begun yet"));
        }
        if n_present + 1 < founders.len() {
            return Err(Status::unavailable("not all servers of the new cluster are there"));
        }
        let request =
            PromiseRequest { cluster: member.links.cluster, founders: to_members(&founders) };
        let promises = founders[1..].iter().map(|peer| async {
            let mut calls = self.channels.to(&peer.address, Lane::Pulse)?;
            let server = calls.promise(request.clone()).await?.into_inner();
            check_name(peer, &server).map_err(Status::failed_precondition)?;
            Ok::<_, Status>((server.id, peer.clone()))
        });
        let promises: Result<Vec<(u64, Peer)>, Status> =
            join_all(promises).await.into_iter().collect();
        let voters = promises?.into_iter().chain([(member.id(), founders[0].clone())]);
        let begun = member.consensus.found(voters.collect()).await;
        begun.map_err(|error| Status::internal(error.to_string()))
    }

    /// Promises to belong to a cluster that another server founds.
    pub(crate) async fn promise(&self, request: PromiseRequest) -> Result<Server, Status> {
        let (theirs, ours) = (to_peers(&request.founders), self.config.seeds.founders());
        if theirs != ours {
            return Err(Status::failed_precondition(format!(
                "{} was started with another list of servers",
                self.config.name
            )));
        }
        let promised = self.belong_to(request.cluster).await;
        promised.map_err(|error| {
            Status::failed_precondition(format!("{} can't join: {error}", self.config.name))
        })?;
        Ok(self.describe())
    }
}

/// Why `server` can't reach the node `id`, if it says so.
fn reported_error(server: &Server, id: u64) -> Option<String> {
    let report =
        server.reports.iter().find(|report| report.id == id && !report.error.is_empty())?;
    let advice = match report.error.contains(", resolved to ") {
        true => "if that isn't this node's address, wait for DNS or correct it",
        false => "check the firewall, --peer-addr and --advertise-peer",
    };
    Some(format!("{} can't reach this node ({}): {advice}", server.name, report.error))
}

/// What a server knows while it looks for its cluster.
struct Search {
    /// Whether it had the log of its cluster when it was started. If that doesn't list it, it was removed, and only a person
    /// brings it back.
    was_member: bool,
    /// By then, members of a cluster that this server has forgotten have called it.
    may_found_at: Instant,
    notices: Notices,
}

impl Search {
    fn may_found(&self) -> bool {
        Instant::now() >= self.may_found_at
    }
}

/// Says why a server still waits: at once if the reason is new, and again after a while.
struct Notices {
    progress: ProgressNote,
    last: Option<(String, Instant)>,
    /// The end of this server's log, and since when it hasn't moved although the cluster knows the server.
    got: Option<(Offset, Instant)>,
}

impl Notices {
    fn new(progress: ProgressNote) -> Notices {
        Notices { progress, last: None, got: None }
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
            self.say(&error.unwrap_or_else(|| {
                format!("the leader sends nothing after offset {next}: see `proglog cluster status` there")
            }));
        }
    }

    fn say(&mut self, reason: &str) {
        // Whatever else holds the server up says nothing of its address.
        self.got = None;
        self.progress.wait(reason.to_owned());
        let is_known = self
            .last
            .as_ref()
            .is_some_and(|(last, at)| last == reason && at.elapsed() < NOTICE_INTERVAL);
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
    async fn a_server_that_gets_the_log_is_not_told_to_change_its_address() {
        let progress = ProgressNote::default();
        let mut notices = Notices::new(progress.clone());
        let mut reason_at = |next: u64| {
            notices.expect_entries(Offset(next), Some(Offset(9)), None);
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
            reported_error(&Server { reports: vec![report], ..Server::default() }, 7).expect(error)
        };
        let stale = said("log-b:8401, resolved to 10.0.0.7:8401: no response");
        assert!(stale.contains("10.0.0.7") && !stale.contains("--advertise-peer"), "{stale}");
        assert!(said("127.0.0.1:8401: refused").contains("--advertise-peer"));
    }
}

//! Flags for a node of a Raft cluster.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use clap::builder::BoolishValueParser;
use tokio::net::TcpListener;

use super::address::ListenAddress;
use super::interface::{Exposure, Interface};
use super::listen_args::Advertised;
use crate::cli::commands::cluster::hints::migration_hint;
use crate::cli::parsing::typed_flags;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::logging::CLUSTER;
use crate::cli::system::log_dir::is_log;
use crate::cluster::{
    MAX_RECORD_BYTES, Membership, NodeConfig, Peer, PeerTls, Seeds, Timing, parse_address,
    parse_name,
};
use crate::error::StableCode;
use crate::log::{LogConfig, LogError};
use crate::security::tls::{ClientTls, ClientTlsOptions, IdentityFiles, ServerTls, TlsFiles};
use crate::server::reachable;
use crate::service::ProgressNote;
use crate::text::time::parse_duration;

/// Heartbeats per election timeout. openraft waits one interval for a response, so more would limit the round trip
/// further.
const HEARTBEATS: u32 = 4;

/// The flags of a cluster.
#[derive(Args, Clone, Debug)]
#[command(next_help_heading = "Cluster")]
pub(super) struct ClusterArgs {
    /// The name of this node in its Raft cluster
    #[arg(long, env = "PROGLOG_NODE_NAME", value_name = "NAME", value_parser = parse_name)]
    node_name: Option<String>,

    /// Form a new cluster of these voters, which all start with the same list of their peer addresses:
    /// a=log-a:8401,b=log-b:8401,c=log-c:8401
    // After bootstrap, the list is only used to discover peers.
    #[arg(long, env = "PROGLOG_INITIAL_NODES", value_name = "NAME=HOST:PORT,...")]
    #[arg(value_delimiter = ',', value_parser = Peer::parse)]
    initial_nodes: Vec<Peer>,

    /// Join the cluster of these nodes, without a vote at first: log-a:8401,log-b:8401
    ///
    /// The nodes in --initial-nodes ignore it, so all nodes can share one command line.
    #[arg(long, env = "PROGLOG_JOIN", value_name = "HOST:PORT,...")]
    #[arg(value_delimiter = ',', value_parser = parse_address)]
    join: Vec<String>,

    /// Become a voter after joining and catching up, without `proglog cluster add` or, after a lost disk, `replace`;
    /// the node isn't ready until it votes
    #[arg(long)]
    vote: bool,

    /// Where this node listens for peers, such as 0.0.0.0:8401 [default: its address in --initial-nodes, or
    /// 127.0.0.1:8401]
    #[arg(long, env = "PROGLOG_PEER_ADDR", value_name = "HOST:PORT")]
    #[arg(value_parser = ListenAddress::parse)]
    peer_addr: Option<ListenAddress>,

    /// Where peers reach this node, if not at --peer-addr
    #[arg(long, env = "PROGLOG_ADVERTISE_PEER", value_name = "HOST:PORT", value_parser = parse_address)]
    advertise_peer: Option<String>,

    /// This node's peer certificate (PEM); turns on mutual TLS between nodes
    #[arg(long, env = "PROGLOG_PEER_TLS_CERT", value_name = "FILE")]
    peer_tls_cert: Option<PathBuf>,

    /// The private key of that certificate (PEM), readable only by its owner
    #[arg(long, env = "PROGLOG_PEER_TLS_KEY", value_name = "FILE")]
    peer_tls_key: Option<PathBuf>,

    /// The CAs that sign the certificates of the cluster's nodes, and no others (PEM)
    #[arg(long, env = "PROGLOG_PEER_TLS_CA", value_name = "FILE")]
    peer_tls_ca: Option<PathBuf>,

    /// Let other machines reach the peer port without TLS, although the server has logins
    ///
    /// Logins and ACLs don't apply to that port, so something else has to protect it, such as a service mesh.
    #[arg(long, env = "PROGLOG_INSECURE_PEERS", value_parser = BoolishValueParser::new())]
    insecure_peers: bool,

    /// Elect a new leader after this long without a heartbeat; use at least five times the round trip between nodes,
    /// and expect a failover to take up to twice this time
    #[arg(
        long,
        env = "PROGLOG_ELECTION_TIMEOUT",
        value_name = "DURATION",
        default_value = "1500ms"
    )]
    #[arg(value_parser = parse_election_timeout)]
    election_timeout: Duration,
}

/// A node before it listens.
pub(super) struct ClusterNode<'a> {
    args: &'a ClusterArgs,
    name: String,
    seeds: Seeds,
    /// This node's address among the initial voters, or in the stored membership.
    listed: Option<String>,
    tls: Option<PeerTls>,
}

impl ClusterArgs {
    /// Checks the flags together, and with the directory. `None` if the log isn't replicated.
    pub(super) fn to_node(
        &self,
        dir: &Path,
        max_record_bytes: u64,
    ) -> Result<Option<ClusterNode<'_>>, Failure> {
        let has_peers = !self.initial_nodes.is_empty() || !self.join.is_empty();
        let known = stored_membership(dir, self.node_name.as_ref())?;
        if !has_peers && known.is_none() {
            let is_of_a_cluster = self.vote
                || self.node_name.is_some()
                || self.peer_addr.is_some()
                || self.peer_tls_cert.is_some();
            let failure = is_of_a_cluster.then(|| no_cluster(dir, self.node_name.as_ref()));
            return failure.map_or(Ok(None), Err);
        }

        self.check(max_record_bytes)?;
        let is_member = known.as_ref().is_some_and(|known| known.server.is_some());
        if let [only] = &self.initial_nodes[..]
            && !is_member
            && self.is_initial_voter()
        {
            return Err(alone(dir, only));
        }
        if !is_member && !self.initial_nodes.is_empty() && !self.is_initial_voter() {
            let name = self.node_name.as_deref().unwrap_or_default();
            tracing::info!(target: CLUSTER, "{name} isn't in --initial-nodes, so it joins an existing cluster");
        }

        let (name, seeds, listed) = match known.filter(|_| !has_peers) {
            Some(known) => {
                let Peer { name, address } = known.server.ok_or_else(|| no_member(dir))?;
                let has_address = self.peer_addr.is_some() || self.advertise_peer.is_some();
                let listed = Some(address).filter(|address| !has_address && !address.is_empty());
                (name, Seeds::Join(Vec::new()), listed)
            }
            None => self.with_seeds()?,
        };
        Ok(Some(ClusterNode { args: self, name, seeds, listed, tls: self.tls()? }))
    }

    fn check(&self, max_record_bytes: u64) -> Result<(), Failure> {
        let is_named = self.node_name.is_some();
        let cert = self.peer_tls_cert.is_some();
        let key = self.peer_tls_key.is_some();
        typed_flags::check(&[
            ("--initial-nodes", !self.initial_nodes.is_empty(), "--node-name", is_named),
            ("--join", !self.join.is_empty(), "--node-name", is_named),
            ("--peer-tls-cert", cert, "--peer-tls-key", key),
            ("--peer-tls-key", key, "--peer-tls-cert", cert),
            ("--peer-tls-cert", cert, "--peer-tls-ca", self.peer_tls_ca.is_some()),
            ("--peer-tls-ca", self.peer_tls_ca.is_some(), "--peer-tls-cert", cert),
        ])?;
        if max_record_bytes > MAX_RECORD_BYTES {
            let message = "--max-record-bytes is over 8 MiB, the most that a cluster takes";
            return Err(Failure::usage(message).hint("split such records"));
        }
        Ok(())
    }

    fn is_initial_voter(&self) -> bool {
        let is_listed =
            || self.initial_nodes.iter().any(|peer| Some(&peer.name) == self.node_name.as_ref());
        self.join.is_empty() || is_listed()
    }

    /// The node's name, its seeds, and its own address among the initial voters.
    fn with_seeds(&self) -> Result<(String, Seeds, Option<String>), Failure> {
        let name = self.node_name.clone().unwrap_or_default();
        if !self.is_initial_voter() {
            return Ok((name, Seeds::Join(self.join.clone()), None));
        }
        check_list(&self.initial_nodes, &name)?;
        let listed = self.initial_nodes.iter().find(|peer| peer.name == name);
        let listed = listed.map(|peer| peer.address.clone());
        Ok((name, Seeds::Found(self.initial_nodes.clone()), listed))
    }

    fn tls(&self) -> Result<Option<PeerTls>, Failure> {
        let files = (&self.peer_tls_cert, &self.peer_tls_key, &self.peer_tls_ca);
        let (Some(cert), Some(key), Some(ca)) = files else { return Ok(None) };
        let identity = IdentityFiles { cert: cert.clone(), key: key.clone() };
        let unusable = |error| Failure::new(StableCode::Tls, format!("{error}"));
        let server = TlsFiles { identity: identity.clone(), client_ca: Some(ca.clone()) };
        let client =
            ClientTlsOptions { ca: ca.clone(), identity: Some(identity), server_name: None };
        Ok(Some(PeerTls {
            server: Arc::new(ServerTls::load(server).map_err(unusable)?),
            client: Arc::new(ClientTls::load(client).map_err(unusable)?),
        }))
    }
}

/// Checks that the initial voters include this node once, and no name or address twice.
fn check_list(peers: &[Peer], name: &str) -> Result<(), Failure> {
    for (number, peer) in peers.iter().enumerate() {
        let others = &peers[..number];
        if others.iter().any(|other| other.name == peer.name || other.address == peer.address) {
            let message =
                format!("--initial-nodes has {peer} and another node with its name or address");
            return Err(
                Failure::usage(message).hint("give each node a name and an address of its own")
            );
        }
    }
    if peers.iter().any(|peer| peer.name == name) {
        return Ok(());
    }
    let names = peers.iter().map(|peer| &peer.name[..]).collect::<Vec<_>>().join(", ");
    let message = format!("--initial-nodes doesn't list this node, {name}, but {names}");
    Err(Failure::usage(message)
        .hint("use one of these names for --node-name, or add this node to all lists"))
}

/// The failure for a single initial voter. If it lost its disk, the same command line would bootstrap a second
/// cluster beside the nodes that joined the first: split brain.
fn alone(dir: &Path, only: &Peer) -> Failure {
    let message = format!("--initial-nodes lists one node only, {only}");
    Failure::usage(message).hint(format!(
        "list all initial voters, or use --join if there is one; for a cluster of one, run `proglog -d {} \
         cluster init --node-name {}` once, and start it without --initial-nodes",
        dir.display(),
        only.name
    ))
}

impl ClusterNode<'_> {
    /// The address to listen on.
    pub(super) fn peer_address(&self) -> Result<ListenAddress, Failure> {
        let default = self.listed.as_deref().unwrap_or("127.0.0.1:8401");
        let parsed = self.args.peer_addr.clone().map_or_else(|| ListenAddress::parse(default), Ok);
        parsed.map_err(Failure::usage)
    }

    /// Other machines may reach the port for peers if it is encrypted, or with consent. On a server with logins,
    /// `--insecure` is no such consent, since it may be meant for one listener whose clients the ACL restricts.
    pub(super) fn look_up<'a>(
        &self,
        address: &'a ListenAddress,
        is_insecure: bool,
        has_logins: bool,
    ) -> Result<Interface<'a>, Failure> {
        let exposure = if self.tls.is_some() {
            Exposure::Protected
        } else if self.args.insecure_peers || (is_insecure && !has_logins) {
            Exposure::Insecure
        } else {
            Exposure::PrivatePeers {
                consent: if has_logins { "--insecure-peers" } else { "--insecure" },
            }
        };
        Interface::new("--peer-addr", address, exposure)
    }

    /// Where peers reach this node, unless that follows from its listener.
    pub(super) fn advertised(&self) -> Option<&String> {
        self.args.advertise_peer.as_ref().or(self.listed.as_ref())
    }

    pub(super) fn to_config(
        &self,
        dir: PathBuf,
        log: LogConfig,
        listener: &TcpListener,
        advertised: Advertised,
    ) -> NodeConfig {
        let peer_address = self.advertised().cloned();
        let listening = || listener.local_addr().ok().map(reachable);
        let election = self.args.election_timeout;
        NodeConfig {
            name: self.name.clone(),
            dir,
            log,
            seeds: self.seeds.clone(),
            wants_vote: self.args.vote,
            peer_address: peer_address.or_else(listening).unwrap_or_default(),
            http_address: advertised.http,
            grpc_address: advertised.grpc,
            external_grpc_address: advertised.external_grpc,
            timing: Timing { heartbeat: election / HEARTBEATS, election },
            progress: ProgressNote::default(),
            watermarks: None,
            tls: self.tls.clone(),
        }
    }
}

/// Parses a time long enough for several heartbeats and for a slow disk.
fn parse_election_timeout(text: &str) -> Result<Duration, String> {
    const SHORTEST: Duration = Duration::from_millis(300);
    let parsed = parse_duration(text)?;
    if parsed < SHORTEST {
        return Err(format!(
            "`{text}` is too short: use {SHORTEST:?} or more, since disks and networks stall"
        ));
    }
    Ok(parsed)
}

/// The membership that the directory has, so that `serve` needs no flags for it. Rejects a name that differs from the
/// stored one.
fn stored_membership(dir: &Path, name: Option<&String>) -> Result<Option<Membership>, Failure> {
    let membership = match Membership::of(dir) {
        Ok(Some(membership)) => membership,
        Err(
            error @ (LogError::MemberDamaged { .. }
            | LogError::NodeDamaged { .. }
            | LogError::NewerFormat { .. }),
        ) => return Err(error.into()),
        // Opening the log reports the same error.
        Ok(None) | Err(_) => return Ok(None),
    };
    if let (Some(Peer { name, .. }), Some(other)) = (&membership.server, name)
        && name != other
    {
        let message = format!("{} belongs to the node {name}, not to {other}", dir.display());
        return Err(Failure::usage(message)
            .hint(format!("use --node-name {name}, or name another directory with --dir")));
    }
    Ok(Some(membership))
}

/// The failure for a node without seeds that isn't in its stored membership.
fn no_member(dir: &Path) -> Failure {
    let dir = dir.display();
    Failure::usage(format!("the node in {dir} isn't yet a member of a cluster")).hint(format!(
        "start it as before, with --node-name, and with --initial-nodes or --join; if that cluster never began, \
         `proglog -d {dir} cluster forget` lets it find another one"
    ))
}

/// The failure for a named node that has neither a cluster nor seeds.
fn no_cluster(dir: &Path, name: Option<&String>) -> Failure {
    let place = dir.display();
    let name = name.map_or("NAME", |name| name);
    if is_log(dir) {
        let message = format!("{place} holds a log that belongs to no cluster");
        return Failure::usage(message).hint(migration_hint(dir, name));
    }
    let message = "a cluster node needs --initial-nodes or --join, since its directory is empty";
    Failure::usage(message).hint(format!(
        "if the cluster exists, name one of its nodes with --join. For a new one, list all nodes, this one included, as in \
         a=log-a:8401,b=log-b:8401; for a new cluster of one, run `proglog -d {place} cluster init --node-name {name}` first"
    ))
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::cluster::StoppedServer;
    use crate::log::Offset;

    #[derive(Parser)]
    struct Only {
        #[command(flatten)]
        cluster: ClusterArgs,
    }

    fn parse(words: &str) -> ClusterArgs {
        let words = words.split(' ').filter(|word| !word.is_empty());
        Only::parse_from(std::iter::once("test").chain(words)).cluster
    }

    #[test]
    fn half_a_cluster_is_rejected_with_the_missing_half() {
        for (words, said) in [
            ("--node-name a", "--initial-nodes or --join"),
            ("--peer-addr 127.0.0.1:8401", "--initial-nodes or --join"),
            ("--initial-nodes a=h:1,b=i:1", "--node-name"),
            ("--join h:1", "--node-name"),
            ("--node-name c --initial-nodes a=h:1,b=i:1", "doesn't list this node, c, but a, b"),
            ("--node-name a --initial-nodes a=h:1,a=i:1", "its name or address"),
            ("--node-name a --initial-nodes a=h:1,b=h:1", "its name or address"),
            ("--node-name a --initial-nodes a=h:1", "one node only"),
            ("--node-name a --join h:1 --peer-tls-cert c", "--peer-tls-key"),
        ] {
            let failure = parse(words).to_node(Path::new("nowhere"), 0).err().expect(words);
            assert!(failure.message.contains(said), "{words}: {failure}");
        }
        assert!(parse("").to_node(Path::new("nowhere"), 0).expect("no cluster").is_none());
    }

    #[test]
    fn a_member_keeps_the_line_that_lists_only_itself() {
        let dir = tempfile::tempdir().expect("a directory");
        let dir = dir.path().join("a");
        let args = parse("--node-name a --initial-nodes a=h:1");
        let failure = args.to_node(&dir, 0).err().expect("its disk may be lost");
        assert!(failure.hint.as_ref().is_some_and(|hint| hint.contains("cluster init")));
        StoppedServer::create(&dir, "a", Offset(0)).expect("a cluster of one");
        assert!(args.to_node(&dir, 0).expect("a cluster").is_some());
    }

    #[test]
    fn an_initial_voter_listens_where_the_others_look_for_it() {
        let args = parse("--node-name b --initial-nodes a=127.0.0.1:1,b=127.0.0.1:2");
        let node = args.to_node(Path::new("nowhere"), 0).expect("a cluster").expect("a cluster");
        assert_eq!(node.peer_address().expect("an address").to_string(), "127.0.0.1:2");
        let args = parse("--node-name b --join 127.0.0.1:1 --peer-addr 127.0.0.1:3");
        let node = args.to_node(Path::new("nowhere"), 0).expect("a cluster").expect("a cluster");
        assert_eq!(node.peer_address().expect("an address").to_string(), "127.0.0.1:3");
    }

    #[test]
    fn one_line_bootstraps_a_cluster_and_joins_it_later() {
        for (name, seeds) in [
            (
                "a",
                Seeds::Found(
                    ["a=h:1", "b=i:1"].map(|peer| Peer::parse(peer).expect(peer)).to_vec(),
                ),
            ),
            ("d", Seeds::Join(vec!["all:1".to_owned()])),
        ] {
            let args =
                parse(&format!("--node-name {name} --initial-nodes a=h:1,b=i:1 --join all:1"));
            let node = args.to_node(Path::new("nowhere"), 0).expect(name).expect(name);
            assert_eq!(node.seeds, seeds);
        }
    }
}

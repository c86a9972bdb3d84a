//! Node discovery and failover: the servers that a client may use, and its connection to one of them.
//!
//! Invariants
//! - Any node serves any call, so a client needs only one reachable node.
//! - Listed servers are tried before discovered ones. Discovered ones never get a token without TLS.
//! - Once the cluster ID is known, no node of another cluster is used.
//! - Failover aborts no call: the old connection closes after its last call in flight.

use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use hyper::Uri;
use tokio::time::{Instant, timeout};

use super::attempt::AttemptFailure;
use super::connection::{Connection, LogCalls};
use super::dialer::{Connected, DialCandidate, Dialer, cluster_of};
use super::{ClientConfig, ClientError, authority};
use crate::locks::Mutex;
use crate::net::ATTEMPT_DELAY;
use crate::wire::v1::{GetServersRequest, GetServersResponse};

/// How often an active client refreshes its list of nodes.
const DISCOVERY_INTERVAL: Duration = Duration::from_secs(60);

/// The limit on discovered nodes, above the size of any cluster.
const MAX_DISCOVERED: usize = 32;

/// The servers of one client, and of its clones.
#[derive(Debug)]
pub(super) struct Servers {
    listed: Vec<Uri>,
    dialer: Dialer,
    discovered: Mutex<Discovered>,
    current: tokio::sync::Mutex<Current>,
}

/// The result of the last discovery.
#[derive(Debug, Default)]
struct Discovered {
    cluster: u64,
    servers: Vec<Uri>,
    /// The connection ID and the time of the last refresh.
    refreshed: Option<(u64, Instant)>,
}

#[derive(Debug, Default)]
struct Current {
    connection: Option<Connection>,
    n_connections: u64,
    previous: Option<PreviousServer>,
    /// When connecting last failed, and why.
    failure: Option<(Instant, String)>,
}

/// The server that was used last.
#[derive(Clone, Debug)]
struct PreviousServer {
    uri: Uri,
    /// Whether it is reachable, but rejects calls or times out.
    is_rejecting: bool,
}

impl Servers {
    /// `addresses` is a comma-separated list.
    pub(super) fn new(addresses: &str, config: &ClientConfig) -> Result<Servers, ClientError> {
        let listed = addresses.split(',').map(|address| uri(address.trim(), config));
        Ok(Servers {
            listed: listed.collect::<Result<_, _>>()?,
            dialer: Dialer { config: config.clone() },
            discovered: Mutex::default(),
            current: tokio::sync::Mutex::default(),
        })
    }

    /// Returns the connection for the next call. Connects if there is none; the error says why that failed.
    pub(super) async fn connection(&self) -> Result<Connection, String> {
        let asked_at = Instant::now();
        let mut current = self.current.lock().await;
        if let Some(connection) = &current.connection {
            return Ok(connection.clone());
        }
        match &current.failure {
            // Calls that waited for the same attempt share its failure, instead of each reconnecting in turn.
            Some((failed_at, reason)) if *failed_at >= asked_at => return Err(reason.clone()),
            _ => {}
        }
        let candidates = self.candidates(current.previous.as_ref());
        match self.dialer.connect(&candidates, current.n_connections + 1).await {
            Ok(connected) => {
                if current.n_connections == 0 {
                    warn(&self.dialer, &self.listed, &connected).await;
                }
                let (connection, response) = connected;
                self.record_discovery(&connection, response.unwrap_or_default());
                current.n_connections += 1;
                Ok(current.connection.insert(connection).clone())
            }
            Err(reason) => {
                current.failure = Some((Instant::now(), reason.clone()));
                Err(reason)
            }
        }
    }

    /// Drops the connection if a call failed for a reason that may not apply to another node.
    pub(super) async fn fail_over(&self, connection: &Connection, failed: &AttemptFailure) {
        let is_gone = failed.has_lost_connection();
        let is_rejecting = failed.should_fail_over();
        if !is_gone && (!is_rejecting || !self.has_alternatives()) {
            return;
        }
        let mut current = self.current.lock().await;
        if current.connection.as_ref().is_some_and(|newest| newest.id == connection.id) {
            current.connection = None;
            current.previous =
                Some(PreviousServer { uri: connection.server.clone(), is_rejecting });
        }
    }

    /// Whether there is more than one server to choose from.
    pub(super) fn has_alternatives(&self) -> bool {
        self.candidates(None).len() > 1
    }

    /// One `Servers` for each known node of the cluster, which tries that node first. None without a cluster, where
    /// nothing shows that two addresses have the same log.
    pub(super) fn each_node(&self) -> Vec<Servers> {
        let nodes = self.candidates(None).into_iter().filter(|node| node.cluster != 0);
        let servers = |DialCandidate { uri, cluster, .. }| Servers {
            listed: vec![uri],
            dialer: self.dialer.clone(),
            discovered: Mutex::new(Discovered { cluster, ..Discovered::default() }),
            current: tokio::sync::Mutex::default(),
        };
        nodes.map(servers).collect()
    }

    /// All servers, in the order in which they are tried.
    fn candidates(&self, previous: Option<&PreviousServer>) -> Vec<DialCandidate> {
        let discovered = self.discovered.lock();
        let cluster = discovered.cluster;
        let candidate = |is_listed| move |uri| DialCandidate { uri, is_listed, cluster };
        let listed = rotated(&self.listed, previous).map(candidate(true));
        let others = rotated(&discovered.servers, previous).map(candidate(false));
        let mut all: Vec<DialCandidate> = listed.chain(others).collect();
        if let Some(previous) = previous.filter(|previous| previous.is_rejecting) {
            // A stable sort keeps the order of the others.
            all.sort_by_key(|candidate| candidate.uri == previous.uri);
        }
        all
    }

    /// Refreshes the list of nodes in the background, if it is stale.
    pub(super) fn discover_if_due(self: &Arc<Self>, connection: &Connection) {
        let mut discovered = self.discovered.lock();
        let is_fresh = discovered
            .refreshed
            .is_some_and(|(id, at)| id == connection.id && at.elapsed() < DISCOVERY_INTERVAL);
        if is_fresh {
            return;
        }
        discovered.refreshed = Some((connection.id, Instant::now()));
        let servers = Arc::clone(self);
        let connection = connection.clone();
        tokio::spawn(async move { servers.discover(&connection).await });
    }

    /// Refreshes the list of nodes. On failure, the old list stays.
    async fn discover(&self, connection: &Connection) {
        let mut calls = connection.calls.clone();
        let within = self.dialer.config.connect_timeout;
        if let Ok(Ok(response)) = timeout(within, calls.get_servers(GetServersRequest {})).await {
            self.record_discovery(connection, response.into_inner());
        }
    }

    /// Stores the cluster ID and the nodes of a `GetServers` response.
    fn record_discovery(&self, connection: &Connection, response: GetServersResponse) {
        // A server that is starting doesn't know yet. It is asked again after the first call that succeeds.
        let Some(cluster) = cluster_of(&response) else { return };
        let mut discovered = self.discovered.lock();
        discovered.refreshed = Some((connection.id, Instant::now()));
        if cluster == 0 {
            return;
        }
        discovered.cluster = cluster;
        if self.dialer.may_discover() {
            let named = response.servers.iter().take(MAX_DISCOVERED);
            let named = named.filter_map(|server| uri(&server.rpc_addr, &self.dialer.config).ok());
            discovered.servers = named.filter(|server| !self.listed.contains(server)).collect();
        }
    }
}

/// Connects to one server that responds, for calls without deadlines, retries or failover.
pub(crate) async fn connect_directly(
    address: &str,
    config: ClientConfig,
) -> Result<LogCalls, ClientError> {
    let server = DialCandidate { uri: uri(address, &config)?, is_listed: true, cluster: 0 };
    let dialer = Dialer { config };
    match dialer.connect_to(&server, false, 0).await {
        Ok((connection, _)) => Ok(connection.calls),
        Err(reason) => Err(ClientError::Unavailable { address: address.to_owned(), reason }),
    }
}

/// The servers in round-robin order, starting after `previous`.
fn rotated(servers: &[Uri], previous: Option<&PreviousServer>) -> impl Iterator<Item = Uri> {
    let previous =
        previous.and_then(|previous| servers.iter().position(|server| *server == previous.uri));
    let (before, after) = servers.split_at(previous.map_or(0, |previous| previous + 1));
    after.iter().chain(before).cloned()
}

fn uri(address: &str, config: &ClientConfig) -> Result<Uri, ClientError> {
    let scheme = if config.tls.is_some() { "https" } else { "http" };
    let uri = format!("{scheme}://{}", authority(address, config)?).parse();
    uri.map_err(|_| ClientError::BadAddress { address: address.to_owned() })
}

// Warns if the servers that the user has listed belong to different clusters. Which log gets the records would then
// depend on which server responds first.

/// Compares the other listed servers with the one in use. Waits only briefly, so that short-lived programs still warn;
/// slower servers are compared in the background.
pub(super) async fn warn(dialer: &Dialer, listed: &[Uri], (used, response): &Connected) {
    let others: Vec<Uri> = listed.iter().filter(|uri| **uri != used.server).cloned().collect();
    if others.is_empty() {
        return;
    }
    let first = response.as_ref().and_then(cluster_of).map(|id| (used.server.clone(), id));
    let _ = timeout(ATTEMPT_DELAY, tokio::spawn(compare(dialer.clone(), first, others))).await;
}

async fn compare(dialer: Dialer, mut first: Option<(Uri, u64)>, others: Vec<Uri>) {
    let mut responses: FuturesUnordered<_> =
        others.into_iter().map(|uri| probe(&dialer, uri)).collect();
    while let Some(response) = responses.next().await {
        let Some(other) = response else { continue };
        let first = first.get_or_insert_with(|| other.clone());
        if first.1 != other.1 {
            tracing::warn!(
                "the listed servers belong to different clusters: {}, but {}; list only the nodes of one cluster",
                describe(first),
                describe(&other)
            );
        }
    }
}

async fn probe(dialer: &Dialer, uri: Uri) -> Option<(Uri, u64)> {
    let server = DialCandidate { uri, is_listed: true, cluster: 0 };
    let (_, response) = dialer.connect_to(&server, false, 0).await.ok()?;
    Some((server.uri, cluster_of(&response?)?))
}

fn describe((server, cluster): &(Uri, u64)) -> String {
    let server = server.authority().map_or("", |authority| authority.as_str());
    match cluster {
        0 => format!("{server} is standalone"),
        _ => format!("{server} is in cluster {cluster:016x}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn servers(listed: &str, discovered: &[&str]) -> Servers {
        let config = ClientConfig::default();
        let servers = Servers::new(listed, &config).expect("addresses");
        let uris = discovered.iter().map(|address| uri(address, &config).expect("an address"));
        servers.discovered.lock().servers = uris.collect();
        servers
    }

    #[test]
    fn listed_servers_are_tried_before_discovered_ones() {
        let servers = servers("a:1,b:1,c:1", &["d:1", "e:1"]);
        for (previous, is_rejecting, expected) in [
            ("", false, "abcde"),
            ("a", false, "bcade"),
            ("b", true, "cadeb"),
            ("c", false, "abcde"),
            ("d", false, "abced"),
            ("e", true, "abcde"),
            ("gone", true, "abcde"),
        ] {
            let uri = format!("http://{previous}:1").parse();
            let previous = uri.ok().map(|uri| PreviousServer { uri, is_rejecting });
            let candidates = servers.candidates(previous.as_ref()).into_iter();
            let hosts = candidates.filter_map(|server| server.uri.host().map(str::to_owned));
            assert_eq!(hosts.collect::<String>(), expected, "after {previous:?}");
        }
    }
}

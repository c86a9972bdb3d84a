//! Cluster nodes within the test's process. Each can be hidden from clients, while it stays in the cluster.

use std::net::SocketAddr;
use std::time::Duration;

use futures_util::future::join_all;
use proglog::testing::cluster::{Node, NodeConfig, Peer, Seeds};
use proglog::testing::server::{self, Protection, ServerConfig};
use proglog::testing::service::LogRegistry;
use tempfile::TempDir;
use tokio::net::TcpListener;

use crate::in_process::{Server, listen_at};
use crate::nodes::{config, listen};
use crate::waiting::until;

/// A node, and its port for clients.
pub(crate) struct TestNode {
    pub(crate) address: SocketAddr,
    node: Node,
    config: ServerConfig,
    serving: Option<Server>,
}

/// Bootstraps a cluster. `advertised` maps each real client address to the advertised one.
pub(crate) async fn bootstrap<const N: usize>(
    protection: &Protection,
    advertised: impl Fn(SocketAddr) -> String,
) -> (TempDir, [TestNode; N]) {
    let dir = tempfile::tempdir().expect("a directory");
    let mut ports = Vec::new();
    let mut peers = Vec::new();
    for number in 0..N {
        let (for_peers, address) = listen().await;
        let (for_clients, _) = listen().await;
        peers.push(Peer { name: format!("server-{number}"), address });
        ports.push((for_peers, for_clients));
    }
    let starting = ports.into_iter().zip(&peers).map(|((for_peers, for_clients), peer)| {
        let address = for_clients.local_addr().expect("an address");
        let seeds = Seeds::Found(peers.clone());
        let config = config(&peer.name, dir.path().join(&peer.name), &peer.address, seeds);
        let config = NodeConfig { grpc_address: Some(advertised(address)), ..config };
        let protection = protection.clone();
        async move {
            let node = Node::start(for_peers, config, None).await.expect("a server that starts");
            let config = ServerConfig {
                protection,
                grace: Duration::from_secs(1),
                ..ServerConfig::for_records_of(1000)
            };
            let mut test_node = TestNode { address, node, config, serving: None };
            test_node.serve(for_clients);
            test_node
        }
    });
    let nodes: Vec<TestNode> = join_all(starting).await;
    for test_node in &nodes {
        until("every node knows where clients reach the others", async || {
            let cluster = test_node.node.log().cluster()?;
            let mut known = cluster.servers.iter().map(|server| server.grpc_address.is_some());
            (cluster.servers.len() == N && known.all(|is_known| is_known)).then_some(())
        })
        .await;
    }
    (dir, nodes.try_into().ok().expect("all of them"))
}

impl TestNode {
    fn serve(&mut self, listener: TcpListener) {
        let server = server::Server::new(LogRegistry::of(self.node.log()), self.config.clone());
        self.serving = Some(Server::start(server, listener));
    }

    /// Closes the port for clients.
    pub(crate) async fn hide(&mut self) {
        self.serving.take().expect("it can be reached").stop().await;
    }

    /// Opens the same port for clients again.
    pub(crate) fn show(&mut self) {
        self.serve(listen_at(self.address));
    }
}

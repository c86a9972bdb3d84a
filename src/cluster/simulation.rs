//! Nodes in a deterministic simulation, for the project's own tests.

use std::io;

use turmoil::net::{TcpListener, TcpStream};

use super::member::config::{NodeConfig, NodeLimits};
use super::node::Node;
use super::runtime::machine::Listener;
pub use super::runtime::simulated_machine::Machine;
use crate::log::LogError;
use crate::service::KafkaAddresses;

/// Starts a node on the current simulated machine, like [`Node::start`]. Its limits are low, so that there are many
/// checkpoints and snapshots, and logs are often closed.
///
/// # Errors
/// Those of [`Node::start`].
pub async fn start_node(listener: TcpListener, config: NodeConfig) -> Result<Node, LogError> {
    let limits =
        NodeLimits { wal_bytes: Some(32 << 10), max_open_logs: 8, ..NodeLimits::default() };
    Node::start_on(listener, config, limits, KafkaAddresses::default(), None).await
}

impl Listener for TcpListener {
    type Stream = TcpStream;

    async fn accept(&self) -> io::Result<TcpStream> {
        TcpListener::accept(self).await.map(|(stream, _)| stream)
    }
}

//! Nodes in a deterministic simulation, for the project's own tests.

use std::io;

use turmoil::net::{TcpListener, TcpStream};

use super::member::config::NodeConfig;
use super::node::Node;
use super::runtime::machine::Listener;
pub use super::runtime::simulated_machine::Machine;
use crate::log::LogError;

/// Starts a node on the current simulated machine, like [`Node::start`].
///
/// # Errors
/// Those of [`Node::start`].
pub async fn start_node(listener: TcpListener, config: NodeConfig) -> Result<Node, LogError> {
    Node::start_on(listener, config, None).await
}

impl Listener for TcpListener {
    type Stream = TcpStream;

    async fn accept(&self) -> io::Result<TcpStream> {
        TcpListener::accept(self).await.map(|(stream, _)| stream)
    }
}

//! Nodes in a deterministic simulation, for the project's own tests.

use std::io;

use turmoil::net::{TcpListener, TcpStream};

use super::config::NodeConfig;
use super::machine::Listener;
use super::node::Node;
pub use super::simulated_machine::Machine;
use crate::log::LogError;

/// Starts a server on the current machine, as [`Node::start`] does it elsewhere.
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

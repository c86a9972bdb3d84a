//! Joins a simulated node and its listener for Kafka's clients, as `serve` does, for the project's own tests.

use std::io;

use turmoil::net::TcpListener;

use crate::cluster::Node;
use crate::server;
use crate::service::LogRegistry;

/// Returns a future that serves Kafka's protocol for a node, on the simulated network.
///
/// # Errors
/// The future ends only if the listener fails.
pub fn serve_kafka(
    node: &Node,
    listener: TcpListener,
) -> impl Future<Output = io::Result<()>> + use<> {
    let logs = LogRegistry::starting(<_>::default(), true);
    logs.open_all(node.log(), node.logs().service());
    server::simulation::serve_kafka(listener, logs)
}

//! What `serve` does for a real node, for the simulated ones of the project's own tests.

mod registry;
mod restore;

use std::io;

use turmoil::net::TcpListener;

pub use self::registry::Registry;
pub use self::restore::TopicRestore;
use crate::cluster::Node;
use crate::log::UnsafeRemoval;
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
    logs.open(node.log());
    server::simulation::serve_kafka(listener, logs)
}

/// Says why a safety check has kept records from being removed, if that has happened on any node.
#[must_use]
pub fn failed_safety_check() -> Option<String> {
    UnsafeRemoval::first_reported().map(|failure| failure.to_string())
}

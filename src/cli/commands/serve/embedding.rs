//! How another subcommand runs the server: it hears when the server is ready, and decides when it stops.

use crate::server::{Shutdown, ShutdownTrigger};

/// Takes the place of signals and of the service manager.
pub(crate) struct Embedding {
    pub(crate) trigger: ShutdownTrigger,
    pub(crate) shutdown: Shutdown,
    /// Is called after the server has printed its addresses.
    pub(crate) on_ready: Box<dyn Fn(ReadyAddresses)>,
}

/// Marks the server of `dev`. It listens on both loopback addresses, accepts topics that ask for more durability than
/// it has, and compacts as early as a topic asks for.
#[derive(Clone, Debug)]
pub(crate) struct DevMode {
    /// The flags whose port is replaced by a free one if it is taken.
    pub(crate) movable_ports: Vec<&'static str>,
}

/// Where clients connect, as `HOST:PORT`.
pub(crate) struct ReadyAddresses {
    pub(crate) grpc: String,
    /// Empty without a listener for Kafka's clients.
    pub(crate) kafka: String,
    /// The URL of the schema registry, if that is on.
    pub(crate) registry: Option<String>,
}

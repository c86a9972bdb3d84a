//! Serves logs over HTTP, gRPC and Kafka's protocol, and limits what clients may cost.
//!
//! `listen` runs the server, and `serve_connection` passes each connection to `http`, `grpc` or `kafka`. Those import
//! `connection`, which imports `limits`. The other files are shared by the folders, and import none of them.
//!
//! Graceful shutdown
//! 1. A signal or a test requests the [`Shutdown`] that was passed to [`Server::run`].
//! 2. The listeners are closed, so there are no new connections.
//! 3. Idle connections are closed, the others after their current request.
//! 4. Connections that are left after the grace period are dropped, and [`Server::run`] returns.
//! 5. The caller closes the log, which finishes the appends that it has accepted, syncs, and releases its directory.
//!    Until that is done, [`Server::run_probes`] serves probes.
//!
//! Invariants
//! - Every phase of a connection has a timeout: the handshake, the wait for a request, its header, its body, and a
//!   stalled write. The number of connections and the memory that requests and responses hold are limited.
//! - Each route and each method declares who has access. One guard decides for all interfaces.
//! - A panic ends one request only: its client gets an error, and the server keeps running.
//! - This layer doesn't know about files.

mod addresses;
mod admission;
mod caller;
mod changes;
mod config;
mod connection;
mod grpc;
mod http;
pub(crate) mod kafka;
mod lease;
mod limits;
mod listen;
mod rejection_log;
mod serve_connection;
pub(crate) mod shutdown;
#[cfg(feature = "simulation")]
pub(crate) mod simulation;

pub(crate) use addresses::reachable;
pub use config::{MIN_HEADER_BYTES, Protection, ServerConfig};
pub(crate) use connection::extra_listeners::ExtraListeners;
pub use listen::{Listeners, Server};
pub(crate) use shutdown::watch_signals;
pub use shutdown::{Shutdown, ShutdownTrigger, shutdown};

#[cfg(any(test, feature = "fuzzing"))]
pub(crate) use self::{grpc::fuzzing as fuzzing_grpc, http::fuzzing as fuzzing_http};

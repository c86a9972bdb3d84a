//! Serves a [`CommitLog`](crate::service::CommitLog) over HTTP and gRPC, and limits what clients may cost.
//!
//! How a server stops
//! 1. A signal or a test requests the [`Shutdown`] that was passed to [`run`].
//! 2. The listeners are closed, so there are no new connections.
//! 3. Idle connections are closed, the others after their current request.
//! 4. Connections that are left after the grace period are dropped, and [`run`] returns.
//! 5. The caller closes the log, which finishes the appends that it has accepted, syncs, and releases its directory.
//!    Until that is done, [`Server::run_probes`] answers probes.
//!
//! Invariants
//! - Every phase of a connection has a deadline: the handshake, the wait for a request, its header, its body, and a
//!   client that takes no bytes. The number of connections and the memory that requests and answers hold are limited.
//! - Each route and each method declares who has access. One guard decides for both interfaces.
//! - A panic ends one request only: its client gets an error, and the server goes on.
//! - This layer doesn't know about files.

mod accept_loop;
mod address_slots;
mod addresses;
mod admission;
mod answer_budget;
mod byte_budget;
mod config;
mod connection;
mod connection_slots;
mod grpc;
mod head_deadline;
mod http;
mod incomplete_answer;
mod limit_warnings;
mod listen;
mod open_calls;
mod panics;
mod peer;
mod record_check;
mod rejection_log;
mod send_queue;
mod shutdown;
mod slot_holder;
mod status_table;
mod timestamps;

pub(crate) use addresses::reachable;
pub use config::{MIN_HEADER_BYTES, Protection, ServerConfig};
pub use listen::{Listeners, Server, run, run_metered};
pub use shutdown::{Shutdown, ShutdownTrigger, shutdown, trigger_on_signals};

//! The program as a Kafka broker, through its socket. `tests/harness/kafka` runs Kafka's own clients.
//!
//! - `coordinator`: joining, syncing, heartbeats, leaving, static members and timeouts
//! - `commits`: who may commit, and what a commit stores
//! - `administration`: groups on the command line, their permission, metrics and expiry
//! - `restarts`: groups and offsets after a kill, a failover, and the return of a deposed coordinator
//! - `requests`: every version of every API, whole, truncated, and with lengths that lie
//! - `batches`: record batches with each codec, and damaged ones
//!
//! `layouts` has the messages, in the notation of `schema`, and `support` the broker and its consumers.

mod administration;
mod batches;
mod commits;
mod coordinator;
#[path = "../support/kafka/mod.rs"]
mod kafka;
mod layouts;
#[allow(dead_code, reason = "tests/cluster uses the rest")]
#[path = "../support/nodes.rs"]
mod nodes;
mod requests;
mod restarts;
mod schema;
#[path = "../support/servers.rs"]
mod servers;
mod support;

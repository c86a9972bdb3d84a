//! Three members of a cluster in one process: consensus over real logs, without the port for peers.
//!
//! - `suite`: openraft's own tests of a storage
//! - `probes`: one test for each case that broke an earlier design
//! - `alone`: a member without others
//! - `reads`: what openraft reads from the WAL
//!
//! Helpers: `cluster` of three members, the `network` between them, a `device` below each, the `writers` with
//! their `rounds`, and the `history` that all logs and responses have to agree on.

pub(crate) mod alone;
mod cluster;
mod device;
mod history;
mod network;
mod probes;
mod reads;
mod rounds;
mod suite;
mod writers;

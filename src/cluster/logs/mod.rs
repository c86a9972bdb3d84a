//! The logs of a cluster, as this node offers them to its clients.
//!
//! - `service_calls`: answers the calls of the service `Logs`, and commits their changes through Raft
//! - `cluster_log`: one log
//! - `cluster_backend`, `log_table`: what all logs share, and this node's copies of them
//! - `repair`: repairs the damaged segments of those copies

pub(super) mod cluster_backend;
pub(super) mod cluster_log;
mod log_table;
pub(super) mod repair;
mod service_calls;

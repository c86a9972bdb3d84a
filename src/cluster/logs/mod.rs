//! The logs of a cluster, as this node offers them to its clients.
//!
//! - `backend`: the replicated backend of the service `Logs`
//! - `cluster_log`: one log
//! - `cluster_backend`, `log_table`: what all logs share, and this node's copies of them
//! - `repair`: repairs the damaged segments of those copies

mod backend;
pub(super) mod cluster_backend;
pub(super) mod cluster_log;
mod log_table;
pub(super) mod repair;

//! The library's client, with a real server and with servers that fail on purpose.
//!
//! - `append`: an append is done once, or its outcome is reported as unknown
//! - `appender`: single records leave in batches, in order and within bounds
//! - `read`: reading and tailing, over as many connections as it takes
//! - `replaced_log`: a server that comes back with another log
//! - `logs`: named logs and cursors
//! - `servers`: a cluster, with discovery and failover
//! - `connecting`: servers that hang, are gone, or belong to another cluster
//! - `proxies`: error pages, and responses that are cut off
//! - `slow_reader`: many short messages that aren't read
//! - `kill`: the server killed under load, over and over
//!
//! `server` starts a real one, `test_cluster` a cluster, `fake_service` does to each call what a test chooses, and
//! `cut_connection` loses responses.

mod append;
mod appender;
mod connecting;
mod cut_connection;
mod fake_service;
mod kill;
mod logs;
mod proxies;
mod read;
mod replaced_log;
mod server;
mod servers;
mod slow_reader;
mod test_cluster;

//! Several servers of a cluster, over real sockets.
//!
//! - `founding`: how servers find or found a cluster
//! - `directories`: nodes that have lost files, and idle ones
//! - `failures`: what happens to appends when a server is gone
//! - `members`: who may get or lose a vote
//! - `metrics`: what each server shows of the others
//! - `readiness`: when clients should ask another one
//! - `released`: directories that a released version has written
//! - `offline`: clusters of one, begun or made out of a server that is left
//! - `processes`: the program itself, killed and stopped under many clients
//! - `stale_reads`, `streams`: linearizable offsets and streams without holes, through each interface
//! - `status`: what the status says, and what it advises
//! - `slow_links`: slow transfers, long round trips and short pauses
//!
//! `nodes` starts and stops nodes within the test's process, `servers` as processes.

mod appends;
mod directories;
mod failures;
mod founding;
mod members;
mod metrics;
mod nodes;
mod offline;
mod processes;
mod readiness;
mod released;
mod servers;
mod slow_links;
mod stale_reads;
mod status;
mod streams;

//! Several nodes of a cluster, over real sockets.
//!
//! - `bootstrap`: how nodes find or bootstrap a cluster
//! - `compressed_rounds`: records that are replicated compressed
//! - `damage`: files and directories that vanish while a node runs
//! - `directories`: nodes that have lost files, and idle ones
//! - `divergence`: nodes that have executed different commands
//! - `failures`: what happens to appends when a node is gone
//! - `leaders`: requests that wait while a leader loses its quorum, is removed, or is missing
//! - `logs`, `retries`: named logs, cursors and idempotent appends, through any node
//! - `members`: who may get or lose a vote
//! - `metrics`: what each node shows of the others
//! - `packs`: snapshots and damage of a compacted log
//! - `readiness`: when clients should ask another one
//! - `released`: directories that a released version has written
//! - `offline`: clusters of one, begun or made out of a node that is left
//! - `processes`: the program itself, killed and stopped under many clients
//! - `stale_reads`, `streams`: linearizable offsets and streams without holes, through each interface
//! - `status`: what the status says, and what it advises
//! - `story`: what the nodes log about starts, stops and changes of the leader
//! - `snapshots`: catching up while logs come and go
//! - `topics`: a failover while a topic is created
//! - `slow_links`: slow transfers, long round trips and short pauses
//!
//! `nodes` starts and stops nodes within the test's process, `servers` as processes.

mod appends;
mod bootstrap;
mod compressed_rounds;
mod damage;
mod directories;
mod divergence;
mod failures;
mod leaders;
mod logs;
mod members;
mod metrics;
mod offline;
mod packs;
mod processes;
mod readiness;
mod released;
mod retries;
mod slow_links;
mod snapshots;
mod stale_reads;
mod status;
mod story;
mod streams;
mod topics;

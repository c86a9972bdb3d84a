//! Whole clusters in one thread: the nodes of `proglog::testing::cluster` on simulated disks, with a simulated network and
//! clock. One number, the seed, determines everything that happens, so each failure can be repeated.
//!
//! - `random_faults`: many clusters, each with faults of its own
//! - `cases`: cases that have broken other clusters, or earlier designs of this one
//! - `transacting`: transactions through Kafka's protocol, in a case of their own and amid the random faults
//! - `size_limits`: topics whose records are removed by size, by compaction and by DeleteRecords
//! - `repairs`: nodes repair damaged segments from their peers
//! - `restoring`: a topic is restored, with a fault during each request
//! - `registry`: all nodes serve a schema registry
//! - `access`: a revoked right ends on every node, whatever has happened to it
//! - `bucket`: clusters that keep a backup in a faulty bucket, and evict their records
//! - `standstills`: cases in which a cluster with a quorum might stand still, or diverge in silence
//!
//! Helpers: the `cluster`, which `healing` makes whole again and of which `progress` is demanded; its nodes in
//! `server`, with their `firewall`, their `clients`, the `owners` of named logs and one log with `compaction`; the
//! `reading` of whole logs; the `world` that they share with the test; and the `entropy` that the seed determines.
//! The test makes `calls` on nodes, and requests with the `kafka_client`, and it sets the clients' `pace`.
//! `runs` starts a process for each cluster.
//!
//! For `random_faults` and `bucket::random_faults`, `PROGLOG_SEED` repeats a cluster, and `PROGLOG_CLUSTERS` sets how
//! many there are.

mod access;
mod bucket;
mod calls;
mod cases;
mod clients;
mod cluster;
mod compaction;
#[path = "../support/disk_call.rs"]
#[allow(dead_code, reason = "this disk makes only some of the calls")]
mod disk_call;
mod entropy;
mod firewall;
mod healing;
#[path = "../support/history/mod.rs"]
#[allow(dead_code, reason = "these tests need only a part of it")]
mod history;
#[path = "../support/kafka/mod.rs"]
#[allow(dead_code, unused_imports, reason = "only `transactions` needs a part of it")]
mod kafka;
mod kafka_client;
#[path = "../support/key_updates.rs"]
mod key_updates;
#[path = "../support/log_owner.rs"]
#[allow(dead_code, reason = "a simulation has its own number of logs")]
mod log_owner;
#[path = "../support/memory_disk.rs"]
#[allow(dead_code, reason = "these tests need only a part of it")]
mod memory_disk;
mod owners;
mod pace;
mod progress;
#[path = "../support/random.rs"]
mod random;
mod random_faults;
mod reading;
mod registry;
mod repairs;
#[path = "../support/restore_source.rs"]
mod restore_source;
mod restoring;
mod runs;
mod server;
mod size_limits;
mod standstills;
mod transacting;
#[path = "../support/transactions/mod.rs"]
#[allow(dead_code, reason = "a simulation runs no program")]
mod transactions;
mod world;

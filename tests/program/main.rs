//! The suites that test the program or its servers. They share one binary, so that their support is compiled and
//! linked once, and so that no core idles while the last tests of a suite wait.
//!
//! A test's name begins with its suite: `cargo test --test program cli::` runs one suite. Each suite's `mod.rs` says
//! what it covers.

mod behaviour;
mod broker;
mod bucket;
mod cli;
mod client;
mod cluster;
mod docs;
mod grpc;
mod health;
mod http;
mod moving;
mod registry;
mod released;
mod restoring;
mod security;
mod telemetry;

// These modules are shared by several suites.
#[path = "../support/bucket_checks/mod.rs"]
mod bucket_checks;
#[path = "../support/callers.rs"]
mod callers;
#[path = "../support/disk_call.rs"]
#[allow(dead_code, reason = "these suites only let calls fail")]
mod disk_call;
#[path = "../support/in_process.rs"]
mod in_process;
#[path = "../support/interruptions.rs"]
mod interruptions;
#[path = "../support/kafka/mod.rs"]
mod kafka;
#[path = "../support/key_lines.rs"]
mod key_lines;
#[path = "../support/key_updates.rs"]
mod key_updates;
#[path = "../support/memory_disk.rs"]
#[allow(dead_code, reason = "these suites only let calls fail")]
mod memory_disk;
#[path = "../support/nodes.rs"]
mod nodes;
#[path = "../support/random.rs"]
mod random;
#[path = "../support/serving/raw.rs"]
mod raw;
#[path = "../support/s3.rs"]
mod s3;
#[path = "../support/servers.rs"]
mod servers;
#[path = "../support/serving/mod.rs"]
mod serving;
#[path = "../support/topic_export.rs"]
mod topic_export;
#[path = "../support/transactions/mod.rs"]
mod transactions;
#[path = "../support/waiting.rs"]
mod waiting;

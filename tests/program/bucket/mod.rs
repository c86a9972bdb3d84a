//! The program with a bucket, which is the S3 server of `tests/support/s3.rs`. `tests/program/behaviour` runs its
//! rules on evicted logs, too.
//!
//! - `cold_reads`: evicted records through HTTP, gRPC and `read --server`
//! - `consumers`: Fetch, ListOffsets and the settings of Kafka's protocol
//! - `outages`: what works while the bucket fails, hangs, has lost a pack or is left out, and what clients are told
//! - `commands`: the subcommands on a directory and on a server that have evicted records
//! - `library`: `Log` and `LogReader` on such a directory
//! - `backups`: `backup` neither omits nor prunes evicted records
//! - `operations`: `bucket`, its permissions, the last cycle of a server, and fencing
//! - `changed_urls`: a start with another `--bucket`, or without one
//! - `restores`: `restore` from a bucket, and `bucket verify`
//! - `undoing`: `topics restore` straight from a bucket
//! - `kills`: servers and clusters that are killed beside a faulty bucket
//!
//! `support` has the server.

mod backups;
mod changed_urls;
mod cold_reads;
mod commands;
mod consumers;
mod kills;
mod library;
mod operations;
mod outages;
mod restored_topics;
mod restores;
mod support;
mod undoing;

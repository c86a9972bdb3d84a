//! The logs of a server, as its protocols see them: one service over two ways to commit.
//!
//! - `service`, `retention`, `stats`: the calls about logs and cursors, retention and metrics
//! - `read_permits`: limits concurrent reads, except while they wait for another machine
//! - `expiry`: warns of records that arrive older than the retention
//! - `deletion`: how far Kafka's DeleteRecords goes
//! - `packer`, `backlog`: compression and compaction, and the records that wait for them
//! - `scrub`: verifies the records on the disk in the background
//! - `bucket`, `cold_reads`: the backup in a bucket, eviction, and reads of evicted records
//! - `cut`: one version of the catalog, for backups
//! - `topics`, `restore`: the calls about all logs of a topic, and those that restore topics
//! - `groups`, `catalog_space`: the calls about consumer groups, and the warning before they fill the catalog
//! - `transactions`: the transaction coordinator, with its timeouts
//! - `access`: changes of the stored ACL rules and users, and whether this server's copy of them is current
//! - `rollback`: whether the previous release can still read the logs
//! - `backend`, `log_copy`: what these need of a standalone server or of a node
//! - `broker_state`: notifies when a node begins or ceases to lead
//! - `handle`, `search`, `times`: one log
//! - `schema_topic`, `schemas`: follow the topic `_schemas`, and decode records with its schemas
//! - `registry`: finds a log by its name, and rejects calls while the logs are being opened

pub(super) mod access;
pub(super) mod backend;
pub(super) mod backlog;
pub(super) mod broker_state;
pub(super) mod bucket;
mod catalog_space;
mod cold_reads;
mod cut;
mod expiry;
pub(super) mod groups;
pub(super) mod handle;
pub(super) mod log_copy;
pub(super) mod packer;
pub(crate) mod read_permits;
pub(super) mod registry;
mod restore;
pub(super) mod retention;
mod rollback;
pub(super) mod schema_topic;
pub(super) mod schemas;
pub(super) mod scrub;
pub(super) mod search;
pub(super) mod service;
pub(super) mod stats;
pub(super) mod times;
mod topics;
pub(super) mod transactions;

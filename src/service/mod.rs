//! A commit log with an async interface. The servers call it, and know nothing of files.
//!
//! A program that uses the client needs only the types of records here. The rest is private.
//!
//! `Logs` has all logs of a server, with their cursors, and a `LogHandle` is one of them. Both serve two backends:
//! `standalone` and `cluster`.
//!
//! - `logs`, `retention`, `stats`: the calls about logs, topics, cursors and groups; retention and metrics
//! - `backend`, `log_copy`: what these need of a standalone server or of a node
//! - `registry`: finds a log by its name, and rejects calls while the logs are being opened
//! - `handle`, `search`, `times`: one log
//! - `appends`: the queue of appends, and the decision about each
//! - `read_permits`: limits concurrent reads, except while they wait for another machine
//! - `packer`, `backlog`: compression and compaction, and the records that wait for them
//! - `disk`: the watermarks for a full disk
//! - `scrub`, `health`: verify the records on the disk in the background, and keep what was found
//! - `bucket`, `cold_reads`: the backup in a bucket, eviction, and reads of evicted records
//! - `transactions`: the transaction coordinator, with its timeouts
//! - `audit`: logs who has removed what
//! - `rollback`: whether the previous release can still read the logs
//! - `broker_state`: notifies when a node begins or ceases to lead
//! - `schema_topic`, `schemas`: follow the topic `_schemas`, and decode records with its schemas
//!
//! Invariants
//! - An acknowledgement means that the batch has the durability that it names. An error before the batch reaches the
//!   storage thread means that nothing of it was appended.
//! - Backpressure: the queue of batches is bounded, in bytes and in number. A caller that gets no capacity in time gets
//!   `busy`.
//! - Callers that wait for a record are notified; nothing here polls.
//! - After a failed write or sync, appends are rejected until the log is reopened; while the disk is full or nearly
//!   full, they are rejected until there is free space. Callers can wait for either change.
//! - No async worker waits for a disk: writes have threads of their own, and reads run on the runtime's blocking
//!   threads.

pub(crate) mod appends;
pub(crate) mod audit;
mod backend;
mod backlog;
pub(crate) mod blocking;
mod broker_state;
mod bucket;
mod cold_reads;
pub(crate) mod disk;
mod error;
pub(crate) mod for_tests;
mod handle;
pub(crate) mod health;
pub(crate) mod kafka_settings;
mod log_copy;
mod log_set_config;
pub(crate) mod logs;
pub(crate) mod meter;
pub(crate) mod packer;
pub(crate) mod periodic;
mod producer;
pub(crate) mod read_permits;
mod registry;
mod retention;
mod rollback;
mod schema_topic;
mod schemas;
mod scrub;
pub(crate) mod search;
mod stats;
mod times;
pub(crate) mod transactions;
mod trust_lease;
mod types;

pub(crate) use crate::bucket::PendingDownload;
pub use crate::log::{Appended, Checksums, Durability, Ends, Header, Offset};
pub(crate) use crate::records::topic_rules::TopicRules;
pub(crate) use crate::retention::Retention;
pub(crate) use crate::retention::enforcer::{RetainedLog, timestamps_of_open};
pub(crate) use crate::text::bucket_status::BucketStatus;
pub(crate) use appends::decision::{Append, Decision, Records};
pub(crate) use appends::queue::{AppendSpan, LocalLogConfig, Queue, Ticket};
pub(crate) use backend::{Backend, Limits, LogRef, LogTable, ServedLog};
pub(crate) use backlog::Backlogs;
pub(crate) use broker_state::{BrokerState, BrokerWatch};
pub(crate) use bucket::evicted::{Attempt as ColdAttempt, Evicted};
pub(crate) use bucket::operator::{BucketTask, fencing_problem, serve_bucket_request};
pub(crate) use bucket::served::{BucketAction, BucketSettings, ServedBucket};
pub(crate) use disk::{
    DiskCheck, DiskLevel, DiskUse, DiskWatch, TemporaryBytes, Usage, Watermarks, disk_figures,
};
pub(crate) use error::{ErrorParts, ServiceError};
pub(crate) use handle::LogHandle;
pub(crate) use log_copy::{LogCopy, LogWork, Reply};
pub(crate) use log_set_config::LocalLogSetConfig;
pub(crate) use logs::{GroupAccess, Logs};
pub(crate) use meter::{AppendStats, Meter, observer};
pub(crate) use packer::{
    Packing, bytes_to_free_for_pack, free_bytes_for_pack, limit_of_compaction, start_packer,
};
pub(crate) use periodic::Background;
pub(crate) use producer::Producer;
pub(crate) use read_permits::{ReadPermits, allow_peer_copy, wait_for_barrier};
pub(crate) use registry::{LogRegistry, Queued, SubmitError};
pub(crate) use retention::start_retention;
pub(crate) use schema_topic::{Schemas, Snapshot};
pub(crate) use schemas::Decoder;
pub(crate) use scrub::ScrubThread;
pub(crate) use scrub::recheck::{check_again, disown_foreign_stores};
pub(crate) use search::{DecodedFields, FoundRecords, SEARCH_STEP_BYTES, search, search_decoded};
pub(crate) use stats::export as export_logs;
pub(crate) use times::{end_at_time, end_of_search, end_of_span, truncation_point};
pub(crate) use transactions::IdLock;
pub(crate) use transactions::coordinator::TransactionCoordinator;
pub(crate) use types::chunk::ScanLimits;
pub use types::chunk::{Chunk, Missing};
pub(crate) use types::cluster::{
    BrokerInfo, ClusterChange, ClusterInfo, KafkaAddresses, ServerInfo, ServerRole,
};
pub(crate) use types::info::{LogDetails, LogInfo};
pub(crate) use types::pending::{AppendAnswer, PendingAppend, Receipt};
pub(crate) use types::progress::ProgressNote;
pub(crate) use types::record::BatchSize;
pub use types::record::{Batch, NewRecord, Record};

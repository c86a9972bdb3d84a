//! A commit log with an async interface. The servers call it, and know nothing of files.
//!
//! A program that uses the client needs only the types of records here. The rest is private.
//!
//! `Logs` has all logs of a server, with their cursors, and a `LogHandle` is one of them. Both serve two backends:
//! the directory of a standalone server, which `LocalLogSet` starts, and a node of a cluster.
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

mod appends;
pub(crate) mod audit;
pub(crate) mod blocking;
mod disk;
mod error;
pub(crate) mod for_tests;
pub(crate) mod kafka_settings;
mod logs;
mod meter;
mod periodic;
mod producer;
mod standalone;
mod types;
pub(crate) mod vitals;

pub(crate) use appends::append_span::AppendSpan;
pub(crate) use appends::decision::{Append, Decision, Records};
pub(crate) use appends::queue::LocalLogConfig;
pub(crate) use appends::queue::{Queue, Ticket};
pub(crate) use disk::{DiskCheck, DiskLevel, TemporaryBytes, Usage, disk_figures};
pub(crate) use disk::{DiskUse, DiskWatch, Watermarks};
pub(crate) use error::{ErrorParts, ServiceError};
pub(crate) use logs::backend::{Backend, Limits, LogRef, LogTable, ServedLog};
pub(crate) use logs::backlog::Backlogs;
pub(crate) use logs::broker_state::{BrokerState, BrokerWatch};
pub(crate) use logs::bucket::evicted::{Attempt as ColdAttempt, Evicted};
pub(crate) use logs::bucket::operator::{fencing_problem, serve_bucket_request};
pub(crate) use logs::bucket::served::{BucketAction, BucketSettings, ServedBucket};
pub(crate) use logs::bucket::task::BucketTask;
pub(crate) use logs::groups::GroupAccess;
pub(crate) use logs::handle::LogHandle;
pub(crate) use logs::log_copy::{LogCopy, LogWork, Reply};
pub(crate) use logs::packer::Packing;
pub(crate) use logs::packer::{
    bytes_to_free_for_pack, free_bytes_for_pack, limit_of_compaction, start_packer,
};
pub(crate) use logs::read_permits::{ReadPermits, allow_peer_copy, wait_for_barrier};
pub(crate) use logs::registry::LogRegistry;
pub(crate) use logs::registry::{Queued, SubmitError};
pub(crate) use logs::retention::start_retention;
pub(crate) use logs::schema_topic::{Schemas, Snapshot};
pub(crate) use logs::schemas::Decoder;
pub(crate) use logs::scrub::ScrubThread;
pub(crate) use logs::scrub::recheck::{check_again, disown_foreign_stores};
pub(crate) use logs::search::{DecodedFields, Found, SEARCH_STEP_BYTES, search, search_decoded};
pub(crate) use logs::service::Logs;
pub(crate) use logs::stats::export as export_logs;
pub(crate) use logs::times::{end_at_time, end_of_search, end_of_span, truncation_point};
pub(crate) use logs::transactions::IdLock;
pub(crate) use logs::transactions::coordinator::TransactionCoordinator;
pub(crate) use meter::observer;
pub(crate) use meter::{AppendStats, Meter};
pub(crate) use periodic::Background;
pub(crate) use producer::Producer;
pub(crate) use standalone::local_set::{LocalLogSet, LocalLogSetConfig};
pub(crate) use types::chunk::ScanLimits;
pub use types::chunk::{Chunk, Missing};
pub(crate) use types::cluster::{BrokerInfo, KafkaAddresses};
pub(crate) use types::cluster::{ClusterChange, ClusterInfo, ServerInfo, ServerRole};
pub(crate) use types::info::{LogDetails, LogInfo};
pub(crate) use types::pending::{AppendAnswer, PendingAppend, Receipt};
pub(crate) use types::progress::ProgressNote;
pub(crate) use types::record::BatchSize;
pub use types::record::{Batch, NewRecord, Record};

pub use crate::log::{Appended, Checksums, Durability, Ends, Header, Offset};

pub(crate) use crate::bucket::Arrival;
pub(crate) use crate::records::topic_rules::TopicRules;
pub(crate) use crate::retention::Retention;
pub(crate) use crate::retention::enforcer::{RetainedLog, timestamps_of_open};
pub(crate) use crate::text::bucket_status::BucketStatus;

//! A commit log with an async interface. The servers call it, and know nothing of files.
//!
//! [`CommitLog`] is the interface, which a replicated log can have, too. [`LocalLog`] is a log of this machine, and
//! [`LocalLogSet`] all logs of a directory, with their cursors.
//!
//! Invariants
//! - An acknowledgement means that the batch has the durability that it names. An error before the batch reaches the
//!   storage thread means that nothing of it was appended.
//! - Backpressure: the queue of batches is bounded, in bytes and in number. A caller that gets no capacity in time gets
//!   [`ServiceError::Busy`].
//! - Callers that wait for a record are notified; nothing here polls.
//! - After a failed write or sync, appends are rejected until the log is reopened; while the disk is full or nearly
//!   full, they are rejected until there is free space. Callers can wait for either change.
//! - No async worker waits for a disk: writes have threads of their own, and reads run on the runtime's blocking
//!   threads.

mod append_span;
mod chunk;
mod cluster;
mod commit_log;
mod disk;
mod error;
mod handle;
mod info;
mod leader;
mod local;
mod local_set;
mod log_set;
mod message;
mod meter;
mod pending;
mod periodic;
mod producer;
mod queue;
mod record;
mod registry;
mod retention;
mod search;
mod starting;

pub(crate) use self::retention::enforcer::{
    RetainedLog, RetentionEnforcer, TICK as RETENTION_TICK, timestamps,
};
pub(crate) use append_span::AppendSpan;
pub(crate) use chunk::read as read_chunk;
pub use chunk::{Chunk, Missing, ScanLimits};
pub use cluster::{ClusterChange, ClusterInfo, ServerInfo, ServerRole};
pub use commit_log::CommitLog;
pub(crate) use disk::{DiskLevel, Usage, disk_figures};
pub use disk::{DiskUse, DiskWatch, WatermarkError, Watermarks};
pub use error::ServiceError;
pub(crate) use error::{ANSWER_LOST, NO_LEADER, TAKES_NO_PART, UPGRADE_NEEDED};
pub(crate) use handle::LogHandle;
pub use info::{LogDetails, LogInfo};
pub(crate) use leader::{BrokerInfo, KafkaAddresses, Leadership, SetReply};
pub use local::LocalLog;
pub use local_set::{LocalLogSet, LocalLogSetConfig};
pub(crate) use log_set::{
    AnyLogSet, IsVisible, any_log_set, check_record_limit, kept_for_hold, log_set_stats,
};
pub use meter::observer;
pub(crate) use meter::{AppendStats, Meter, figures};
pub use pending::{AppendAnswer, PendingAppend, Receipt};
pub(crate) use periodic::Background;
pub use producer::Producer;
pub(crate) use producer::rebuild::rebuild as rebuild_producers;
pub(crate) use producer::table::{Decision, ProducerTable};
pub(crate) use producer::{Content, SEQUENCE_MODULUS};
pub use queue::LocalLogConfig;
pub(crate) use queue::{Job, Queue};
pub use record::{Batch, BatchSize, NewRecord, Record};
pub(crate) use registry::LogRegistry;
pub use retention::Retention;
pub(crate) use search::{SEARCH_STEP_BYTES, search};
pub use starting::{ProgressNote, StartingLog};

pub use crate::log::{Appended, Checksums, Durability, Ends, Header, Offset, RecoveryProgress};

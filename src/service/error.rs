//! The errors of service calls, each with a stable code, a message and a hint.
//!
//! The codes are part of the interface: HTTP, gRPC and the command line show the same ones.

mod hints;
mod log_error;

use thiserror::Error;

use self::hints::failure_hint;
use crate::log::{Corruption, LogError, Offset, RecoveryProgress};
use crate::records::time_rules::TooFarAhead;
use crate::text::time::display_time;

/// The codes that a client acts on: an election, an unavailable node to fail over from, and an append whose outcome is
/// unknown.
pub(crate) const NO_LEADER: &str = "no_leader";
pub(crate) const TAKES_NO_PART: &str = "takes_no_part";
pub(crate) const ANSWER_LOST: &str = "answer_lost";

/// The code of a server without named logs, cursors and producers.
pub(crate) const UPGRADE_NEEDED: &str = "upgrade_needed";

/// Any failure of a call to a server's logs.
///
/// Variants that a [`LogError`] has, too, print that error's message.
#[derive(Clone, Debug, Error)]
pub enum ServiceError {
    /// The offset is not in the log.
    #[error("{}", self.message_of_log())]
    OutOfRange {
        /// The offset that was requested.
        offset: Offset,
        /// The first offset still kept.
        lowest: Offset,
        /// The offset that the next append gets.
        next: Offset,
    },
    /// The bytes of a record are not what was written.
    #[error(transparent)]
    Corrupt(Corruption),
    /// The record was damaged, and a repair discarded it.
    #[error("{}", self.message_of_log())]
    Lost {
        /// The offset that was requested.
        offset: Offset,
    },
    /// Another writer has the directory open.
    #[error(transparent)]
    InUse(LogError),
    /// The first record of the batch would not get the offset that the caller expects.
    #[error("{}", self.message_of_log())]
    OffsetMismatch {
        /// The offset that the caller expects.
        expected: Offset,
        /// The offset that the next append gets.
        next: Offset,
    },
    /// A record is over the limit.
    #[error("{}", self.message_of_log())]
    RecordTooLarge {
        /// The size of value, key and headers together.
        bytes: u64,
        /// The limit in force.
        max: u64,
    },
    /// A batch is larger than one write may be.
    #[error("{}", self.message_of_log())]
    BatchTooLarge {
        /// The size of the whole batch.
        bytes: u64,
        /// The limit in force.
        max: u64,
    },
    /// A record has the type that is reserved for the tombstones of a repair.
    #[error("{}", self.message_of_log())]
    ReservedType {
        /// The type of the record.
        record_type: u32,
    },
    /// The log is still being opened.
    #[error("the log is being recovered: {}", describe(progress))]
    Starting {
        /// How much of the recovery is done.
        progress: RecoveryProgress,
    },
    /// The timestamp of a record is too far in the future.
    #[error(
        "a record's time, {}, is too far in the future: the latest that is accepted now is {}; nothing was appended",
        display_time(*timestamp_us), display_time(*latest_us)
    )]
    TimestampAhead {
        /// The timestamp of the record, in Unix microseconds.
        timestamp_us: u64,
        /// The latest timestamp that is accepted now, in Unix microseconds.
        latest_us: u64,
    },
    /// The batch has no record, so there is no offset to return.
    #[error("{}", self.message_of_log())]
    EmptyBatch,
    /// Backpressure: the memory for requests was full, and stayed so until the request timed out.
    #[error("too much is in flight: {waiting_bytes} bytes are queued already; nothing was done")]
    Busy {
        /// The number of bytes that wait.
        waiting_bytes: u64,
    },
    /// An earlier write or sync failed, so appends are rejected; or the log is replicated, and there is no leader, or
    /// this node is catching up or unavailable; or a request about named logs, cursors or producers is rejected.
    #[error(transparent)]
    Failed(LogError),
    /// The log is closed, or is being closed.
    #[error("{}", self.message_of_log())]
    Closed,
    /// Damage was found when the log was opened, so appends are rejected.
    #[error(transparent)]
    Damaged(LogError),
    /// There is no space left on the disk, or there was none when an earlier append failed.
    #[error(transparent)]
    DiskFull(LogError),
    /// The disk is nearly full. Appends are rejected so that the space left can be used to free some.
    #[error(
        "the disk is {used_percent} % full: nothing was appended, and nothing will be until it is below {low_percent} %"
    )]
    DiskNearlyFull {
        /// The share of the disk that is in use.
        used_percent: u8,
        /// Appends are accepted again below this share.
        low_percent: u8,
    },
    /// A system call failed.
    #[error(transparent)]
    Io(LogError),
    /// The outcome of a change is unknown: the log ended, or the leader changed or didn't respond, before it was
    /// reported.
    #[error("the outcome is unknown: the request may have taken effect or not")]
    AnswerLost,
    /// A bug in this program.
    #[error("internal error: {message}")]
    Internal {
        /// The error message.
        message: String,
    },
}

impl ServiceError {
    /// The error of a task that has panicked.
    pub(crate) fn of_task(error: tokio::task::JoinError) -> ServiceError {
        ServiceError::Internal { message: error.to_string() }
    }

    /// Whether a stop or a change of the leader explains this error. It needs no warning then: the work is retried, and
    /// a node warns by itself if it has no leader for long.
    pub(crate) fn is_interruption(&self) -> bool {
        matches!(self.code(), NO_LEADER | ANSWER_LOST | "closed")
    }

    /// The name of this kind of failure, for programs. It never changes. A variant that a [`LogError`] has, too, has
    /// the same [code](LogError::code), which a test checks.
    #[must_use]
    pub const fn code(&self) -> &'static str {
        match self {
            ServiceError::OutOfRange { .. } => "offset_out_of_range",
            ServiceError::Corrupt(_) => "corrupt",
            ServiceError::Lost { .. } => "lost",
            ServiceError::InUse(_) => "in_use",
            ServiceError::OffsetMismatch { .. } => "offset_mismatch",
            ServiceError::RecordTooLarge { .. } => "record_too_large",
            ServiceError::BatchTooLarge { .. } => "batch_too_large",
            ServiceError::ReservedType { .. } => "reserved_type",
            ServiceError::Starting { .. } => "starting",
            ServiceError::TimestampAhead { .. } => "timestamp_ahead",
            ServiceError::EmptyBatch => "empty_batch",
            ServiceError::Busy { .. } => "busy",
            ServiceError::Failed(LogError::WaitsForCluster { .. }) => "starting",
            ServiceError::Failed(LogError::NoLeader) => NO_LEADER,
            ServiceError::Failed(LogError::CatchingUp) => "catching_up",
            ServiceError::Failed(
                LogError::TakesNoPart { .. } | LogError::DiskHangs { .. } | LogError::Removed,
            ) => TAKES_NO_PART,
            ServiceError::Failed(
                error @ (LogError::Catalog(_)
                | LogError::Producer(_)
                | LogError::KeyRequired { .. }
                | LogError::Compacted { .. }
                | LogError::BucketUnavailable { .. }
                | LogError::BucketDamaged { .. }
                | LogError::BucketRejected { .. }
                | LogError::Aborted { .. }
                | LogError::UpgradeNeeded),
            ) => error.code(),
            ServiceError::Failed(_) => "failed",
            ServiceError::Closed => "closed",
            ServiceError::Damaged(_) => "damaged",
            ServiceError::DiskFull(_) => "disk_full",
            ServiceError::DiskNearlyFull { .. } => "disk_nearly_full",
            ServiceError::Io(_) => "io",
            ServiceError::AnswerLost => ANSWER_LOST,
            ServiceError::Internal { .. } => "internal",
        }
    }

    /// A hint on what the caller or the operator can do next.
    #[must_use]
    pub const fn hint(&self) -> &'static str {
        match self {
            ServiceError::OutOfRange { .. } => {
                "ask for an offset from `lowest` on and below `next`; an open transaction may hold back later records"
            }
            ServiceError::Corrupt(_) => {
                "the other records can still be read; stop the server and run `proglog verify`, which says what to do, \
                 or for an object in a bucket `proglog bucket verify`"
            }
            ServiceError::Lost { .. } => "the records before and after it can be read",
            ServiceError::InUse(_) => "stop the other writer, or use another directory",
            ServiceError::OffsetMismatch { .. } => {
                "read what was appended in the meantime, then retry"
            }
            ServiceError::RecordTooLarge { .. } => {
                "split the record, or start the server with a greater --max-record-bytes"
            }
            ServiceError::BatchTooLarge { .. } => "append the batch in parts",
            ServiceError::ReservedType { .. } => "leave the type out, or use another one",
            ServiceError::Starting { .. }
            | ServiceError::Failed(LogError::WaitsForCluster { .. }) => "retry shortly",
            ServiceError::TimestampAhead { .. } => {
                "leave the timestamp out, correct the clock that it comes from, or raise the limit: the topic's \
                 message.timestamp.after.max.ms if it has one, or else the server's --max-timestamp-ahead"
            }
            ServiceError::EmptyBatch => "send at least one record",
            ServiceError::Busy { .. } => "retry shortly, with backoff",
            ServiceError::Failed(error) => failure_hint(error),
            ServiceError::Closed => "the server is stopping; retry once it runs again",
            ServiceError::Damaged(_) => {
                "records can still be read; `proglog verify` on the server's directory says what to do, and works while \
                 the server runs"
            }
            ServiceError::DiskFull(_) => {
                "records can still be read; free some space: the server then resumes by itself, or its log says why not"
            }
            ServiceError::DiskNearlyFull { .. } => {
                "records can still be read; free some space or inodes, or remove old records: the server then resumes by itself"
            }
            ServiceError::Io(_) => "look at the server's log and at its disk",
            ServiceError::AnswerLost => {
                "check before you repeat it; an append with an idempotency key or an expected offset is safe to repeat"
            }
            ServiceError::Internal { .. } => {
                "this is a bug in proglog: please report it with the server's log"
            }
        }
    }

    /// The numbers in the message, by name, for programs.
    #[must_use]
    pub fn numbers(&self) -> Vec<(&'static str, u64)> {
        match self {
            ServiceError::TimestampAhead { timestamp_us, latest_us } => {
                vec![("timestamp_us", *timestamp_us), ("latest_us", *latest_us)]
            }
            ServiceError::Busy { waiting_bytes } => vec![("waiting_bytes", *waiting_bytes)],
            ServiceError::Starting { progress } => vec![
                ("segments_done", progress.n_examined),
                ("segments", progress.n_segments),
                ("position", progress.position),
                ("store_bytes", progress.store_bytes),
            ],
            ServiceError::DiskNearlyFull { used_percent, low_percent } => vec![
                ("used_percent", u64::from(*used_percent)),
                ("low_percent", u64::from(*low_percent)),
            ],
            _ => self.to_log_error().map_or_else(Vec::new, |error| error.numbers()),
        }
    }
}

impl From<TooFarAhead> for ServiceError {
    fn from(TooFarAhead { timestamp_us, latest_us }: TooFarAhead) -> ServiceError {
        ServiceError::TimestampAhead { timestamp_us, latest_us }
    }
}

fn describe(progress: &RecoveryProgress) -> String {
    let RecoveryProgress { n_examined, n_segments, position, store_bytes } = progress;
    if n_examined >= n_segments {
        return "looking at its segments".to_owned();
    }
    format!("segment {} of {n_segments}, {position} of {store_bytes} bytes", n_examined + 1)
}

//! The one error of service calls: a stable code, a message, a hint, and the values in the message.
//!
//! It has the same parts on every wire, so a client can't tell whether its node or the leader has rejected a request.

use std::borrow::Cow;
use std::fmt::Display;
use std::sync::Arc;

use thiserror::Error;

use crate::error::StableCode;
use crate::log::{CatalogError, ConfigError, LogError, Offset, RecoveryProgress, TransactionError};
use crate::records::time_rules::TooFarAhead;
use crate::text::time::display_time;

/// Any failure of a call to a server's logs.
#[derive(Clone, Debug, Error)]
#[error("{}", .parts.message)]
pub struct ServiceError {
    /// The kind of failure. Callers decide by this, and not by the cause, which an error from the leader lacks.
    pub code: StableCode,
    parts: Arc<ErrorParts>,
}

/// What an error says besides its code.
#[derive(Clone, Debug)]
pub(crate) struct ErrorParts {
    pub(crate) message: String,
    pub(crate) hint: Cow<'static, str>,
    /// The numbers in the message, by name.
    pub(crate) numbers: Vec<(String, u64)>,
    /// The name of the log, topic, cursor or group that the error is about.
    pub(crate) resource: Option<String>,
    /// The seconds after which a retry may succeed; `None` if someone has to act first.
    pub(crate) retry_after: Option<u32>,
    /// The log's own error, if it has occurred in this process.
    pub(crate) cause: Option<LogError>,
}

impl ErrorParts {
    /// The parts that the table of codes gives an error.
    pub(crate) fn new(code: &StableCode, message: String, numbers: &[(&str, u64)]) -> ErrorParts {
        ErrorParts {
            message,
            hint: code.row().hint.into(),
            numbers: numbers.iter().map(|(name, number)| ((*name).to_owned(), *number)).collect(),
            resource: None,
            retry_after: code.row().retry_after,
            cause: None,
        }
    }
}

impl ServiceError {
    pub(crate) fn from_parts(code: StableCode, parts: ErrorParts) -> ServiceError {
        ServiceError { code, parts: Arc::new(parts) }
    }

    fn new(code: StableCode, message: String, numbers: &[(&str, u64)]) -> ServiceError {
        let parts = ErrorParts::new(&code, message, numbers);
        ServiceError::from_parts(code, parts)
    }

    /// The log is closed, or is being closed.
    pub fn closed() -> ServiceError {
        LogError::Closed.into()
    }

    /// The outcome of a change is unknown: the log ended, or the leader changed or didn't respond, before it was
    /// reported.
    pub fn answer_lost() -> ServiceError {
        let message = "the outcome is unknown: the request may have taken effect or not";
        ServiceError::new(StableCode::AnswerLost, message.to_owned(), &[])
    }

    /// A bug in this program, such as a task that has panicked.
    pub fn internal(cause: impl Display) -> ServiceError {
        ServiceError::new(StableCode::Internal, format!("internal error: {cause}"), &[])
    }

    /// Backpressure: the memory for requests was full, and stayed so until the request timed out.
    pub fn busy(waiting_bytes: u64) -> ServiceError {
        let message = format!(
            "too much is in flight: {waiting_bytes} bytes are queued already; nothing was done"
        );
        ServiceError::new(StableCode::Busy, message, &[("waiting_bytes", waiting_bytes)])
    }

    /// The disk is nearly full. Appends are rejected so that the space left can be used to free some.
    pub fn disk_nearly_full(used_percent: u8, low_percent: u8) -> ServiceError {
        let message = format!(
            "the disk is {used_percent} % full: nothing was appended, and nothing will be until it is below \
             {low_percent} %"
        );
        let numbers = [("used_percent", used_percent.into()), ("low_percent", low_percent.into())];
        ServiceError::new(StableCode::DiskNearlyFull, message, &numbers)
    }

    /// The timestamp of a record is later than the latest that is accepted now.
    pub fn timestamp_ahead(timestamp_us: u64, latest_us: u64) -> ServiceError {
        let message = format!(
            "a record's time, {}, is too far in the future: the latest that is accepted now is {}; nothing was appended",
            display_time(timestamp_us),
            display_time(latest_us)
        );
        let numbers = [("timestamp_us", timestamp_us), ("latest_us", latest_us)];
        ServiceError::new(StableCode::TimestampAhead, message, &numbers)
    }

    /// The log is still being opened.
    pub fn starting(progress: RecoveryProgress) -> ServiceError {
        let RecoveryProgress { n_examined, n_segments, position, store_bytes } = progress;
        let state = if n_examined >= n_segments {
            "looking at its segments".to_owned()
        } else {
            format!("segment {} of {n_segments}, {position} of {store_bytes} bytes", n_examined + 1)
        };
        let numbers = [
            ("segments_done", n_examined),
            ("segments", n_segments),
            ("position", position),
            ("store_bytes", store_bytes),
        ];
        let message = format!("the log is being recovered: {state}");
        ServiceError::new(StableCode::Starting, message, &numbers)
    }

    pub(crate) fn parts(&self) -> &ErrorParts {
        &self.parts
    }

    /// What the caller or the operator can do next.
    pub fn hint(&self) -> &str {
        &self.parts.hint
    }

    /// Returns the number of this name, if the message has one.
    pub fn number(&self, name: &str) -> Option<u64> {
        self.parts.numbers.iter().find(|(known, _)| known == name).map(|(_, number)| *number)
    }

    /// The log's own error, if it has occurred in this process.
    pub fn cause(&self) -> Option<&LogError> {
        self.parts.cause.as_ref()
    }

    /// The log's lowest offset, if the error is that the requested one lies below it.
    pub fn removed_before(&self) -> Option<Offset> {
        let lowest = self.number("lowest").filter(|_| self.code == StableCode::OffsetOutOfRange)?;
        (self.number("offset")? < lowest).then_some(Offset(lowest))
    }

    /// Why a request about a transaction was rejected, if that is this error. A follower gets this cause, too.
    pub(crate) fn transaction_error(&self) -> Option<&TransactionError> {
        match self.cause()? {
            LogError::Catalog(CatalogError::Transaction(error)) => Some(error),
            _ => None,
        }
    }

    /// Whether a stop or a change of the leader explains this error. It needs no warning then: the work is retried, and
    /// a node warns by itself if it has no leader for long.
    pub(crate) fn is_interruption(&self) -> bool {
        matches!(self.code, StableCode::NoLeader | StableCode::AnswerLost | StableCode::Closed)
    }
}

impl From<LogError> for ServiceError {
    fn from(error: LogError) -> ServiceError {
        let code = match error {
            // After the disk was full, the log rejects appends with `Failed`. Callers have to see the cause, because
            // this failure clears once there is free space, without reopening the log.
            LogError::Failed { cause } if cause.is_full_disk() => return (*cause).into(),
            // All of these stop appends until an operator has acted.
            LogError::NoOffsetsLeft { .. }
            | LogError::MemberDamaged { .. }
            | LogError::NodeDamaged { .. }
            | LogError::EntryMissing { .. }
            | LogError::ClusterMember { .. }
            | LogError::NewerFormat { .. } => StableCode::Failed,
            // These are about a directory, although a named log has errors of the same codes.
            LogError::NoSuchLog { .. } | LogError::Replaced { .. } => StableCode::Internal,
            _ => error.stable_code(),
        };
        // No call of the service should return an error that only commands have.
        if code == StableCode::Internal || code.row().http.is_none() {
            return ServiceError::internal(error);
        }

        // A client can't act on the numbers of a server's own failure.
        let numbers = match code {
            StableCode::Failed | StableCode::Damaged | StableCode::TakesNoPart => Vec::new(),
            _ => error.numbers(),
        };
        let mut parts = ErrorParts::new(&code, error.to_string(), &numbers);
        if let Some(hint) = special_hint(&error) {
            parts.hint = hint.into();
        }
        // Of the reasons why a node takes no part, only a stalled disk passes by itself.
        if matches!(error, LogError::DiskHangs { .. }) {
            parts.retry_after = Some(1);
        }
        parts.resource = error.resource().map(str::to_owned);
        parts.cause = Some(error);
        ServiceError::from_parts(code, parts)
    }
}

impl From<CatalogError> for ServiceError {
    fn from(error: CatalogError) -> ServiceError {
        LogError::from(error).into()
    }
}

impl From<TransactionError> for ServiceError {
    fn from(error: TransactionError) -> ServiceError {
        LogError::from(error).into()
    }
}

impl From<TooFarAhead> for ServiceError {
    fn from(TooFarAhead { timestamp_us, latest_us }: TooFarAhead) -> ServiceError {
        ServiceError::timestamp_ahead(timestamp_us, latest_us)
    }
}

/// The hint for an error that shares its code with others, but needs another remedy.
fn special_hint(error: &LogError) -> Option<&'static str> {
    Some(match error {
        LogError::Removed => "use another node",
        LogError::NodeDamaged { .. } | LogError::MemberDamaged { .. } => {
            StableCode::TakesNoPart.row().hint
        }
        LogError::DiskHangs { .. } => {
            "use another node; this one resumes once its disk accepts writes again: if it is full, free some space"
        }
        LogError::StoreLost { .. } => {
            "run `proglog backup --server ADDR DEST` after the last append to any log and before you stop the server, \
             which may have the only copy of these records; then `proglog restore` that backup into an empty directory"
        }
        LogError::Catalog(CatalogError::BadLogSettings(ConfigError::CompactedAndEvicted)) => {
            "copy the records to a new log that is compacted"
        }
        LogError::Catalog(CatalogError::GroupActive { n_members: 0, .. }) => {
            "wait until that transaction has ended, or abort it: `proglog transactions list` shows the open ones"
        }
        LogError::Catalog(CatalogError::Transaction(error)) => match error {
            TransactionError::BadTimeout { .. } => {
                "lower the producer's transaction.timeout.ms, or raise the server's --transaction-max-timeout"
            }
            TransactionError::UnknownProducer | TransactionError::Fenced => {
                "stop this instance of the producer; a new one can use the same transactional id"
            }
            TransactionError::NotOpen => "abort the transaction, and begin a new one",
            TransactionError::TooManyAborts { .. } => {
                "give the log a retention, or truncate it: it forgets the aborts of the records that are removed"
            }
            TransactionError::DefaultLog => "use a named log or a topic",
            _ => return None,
        },
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use std::io;

    use super::*;

    #[test]
    fn every_append_after_a_full_disk_says_so() {
        let source = Arc::new(io::Error::from(io::ErrorKind::StorageFull));
        let full = LogError::DiskFull { action: "write to", path: "0.store".into(), source };
        assert_eq!(ServiceError::from(full.clone()).code, "disk_full");
        let later = LogError::Failed { cause: Box::new(full) };
        assert_eq!(ServiceError::from(later).code, "disk_full");
        let other = LogError::Failed { cause: Box::new(LogError::Closed) };
        assert_eq!(ServiceError::from(other).code, "failed");
    }

    #[test]
    fn only_an_offset_below_the_log_counts_as_removed() {
        let out_of_range = |offset| {
            let error = LogError::OutOfRange { offset, lowest: Offset(2), next: Offset(5) };
            ServiceError::from(error).removed_before()
        };
        assert_eq!(out_of_range(Offset(1)), Some(Offset(2)));
        assert_eq!(out_of_range(Offset(9)), None);
    }

    #[test]
    fn an_error_of_commands_is_internal_to_a_server() {
        let missing = LogError::NoSuchLog { dir: "data".into() };
        for error in [missing, LogError::Panicked] {
            assert_eq!(ServiceError::from(error).code, "internal");
        }
    }
}

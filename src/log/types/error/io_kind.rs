//! Converts an error of a log for functions that return [`io::Result`].

use std::io::{self, ErrorKind};

use super::LogError;

/// The result has the nearest [`ErrorKind`], and [`io::Error::downcast`] returns the `LogError`.
impl From<LogError> for io::Error {
    fn from(error: LogError) -> io::Error {
        io::Error::new(kind_of(&error), error)
    }
}

fn kind_of(error: &LogError) -> ErrorKind {
    match error {
        LogError::Io { source, .. } | LogError::DiskFull { source, .. } => source.kind(),
        LogError::Failed { cause } => kind_of(cause),
        LogError::OutOfRange { .. }
        | LogError::Lost { .. }
        | LogError::Compacted { .. }
        | LogError::Aborted { .. }
        | LogError::Evicted { .. }
        | LogError::NoSuchLog { .. }
        | LogError::NoSuchSegment { .. } => ErrorKind::NotFound,
        LogError::Corrupt(_) | LogError::Damaged { .. } | LogError::OutcomesDamaged { .. } => {
            ErrorKind::InvalidData
        }
        LogError::RecordTooLarge { .. }
        | LogError::BatchTooLarge { .. }
        | LogError::ReservedType { .. }
        | LogError::KeyRequired { .. }
        | LogError::EmptyBatch
        | LogError::Config(_) => ErrorKind::InvalidInput,
        LogError::InUse { .. } => ErrorKind::ResourceBusy,
        LogError::NotADirectory { .. } => ErrorKind::NotADirectory,
        _ => ErrorKind::Other,
    }
}

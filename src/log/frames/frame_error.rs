//! Why a frame can't be read as the expected record.

use std::io;

use crate::log::types::CorruptReason;

/// The reason why a record can't be read from its frame.
#[derive(Debug)]
pub(in crate::log) enum FrameError {
    /// The bytes aren't the expected record.
    Corrupt(CorruptReason),
    /// The bytes couldn't be read for lack of memory or because of an I/O error, or a newer proglog has written them.
    Io(io::Error),
}

impl From<CorruptReason> for FrameError {
    /// A record of a newer proglog, or one for which there's no memory now, may be intact. It mustn't look like damage
    /// or a torn tail, which would be discarded.
    fn from(reason: CorruptReason) -> Self {
        match reason {
            CorruptReason::Newer => FrameError::Io(io::Error::other(reason)),
            CorruptReason::NoMemory { .. } => {
                FrameError::Io(io::Error::new(io::ErrorKind::OutOfMemory, reason))
            }
            reason => FrameError::Corrupt(reason),
        }
    }
}

impl From<io::Error> for FrameError {
    fn from(error: io::Error) -> Self {
        FrameError::Io(error)
    }
}

/// The result of a read for a caller that goes on after damage: `None` if the bytes aren't the expected record.
pub(in crate::log) fn if_intact<T>(read: Result<T, FrameError>) -> io::Result<Option<T>> {
    match read {
        Ok(found) => Ok(Some(found)),
        Err(FrameError::Corrupt(_)) => Ok(None),
        Err(FrameError::Io(error)) => Err(error),
    }
}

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

//! Damage in a log: where it is, and why the bytes there are invalid.

use std::path::PathBuf;

use thiserror::Error;

use super::offset::{Offset, Position};

/// One place in a log whose bytes are not what was written.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error(
    "segment {segment}, offset {offset}, position {position}: {reason}; the file is {}",
    path.display()
)]
pub struct Corruption {
    /// Base offset of the segment.
    pub segment: Offset,
    /// The offset of the record that should be there.
    pub offset: Offset,
    /// The position in the store.
    pub position: Position,
    /// The kind of corruption.
    pub reason: CorruptReason,
    /// The path of the store.
    pub path: PathBuf,
}

impl Corruption {
    /// At the first record of the segment whose store is at `path`.
    pub(in crate::log) fn at_start(base: Offset, reason: CorruptReason, path: PathBuf) -> Self {
        Corruption { segment: base, offset: base, position: Position(0), reason, path }
    }
}

/// Why bytes are not the expected record.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum CorruptReason {
    /// The length prefix of the frame is larger than any record can be.
    #[error("frame length {length} is impossible")]
    BadLength {
        /// The value of the prefix.
        length: u64,
    },
    /// The store ends before the frame does.
    #[error("the frame needs {needed} bytes, but only {available} are there")]
    Truncated {
        /// Length of the frame, or of its length prefix.
        needed: u64,
        /// The number of bytes up to the end of the store.
        available: u64,
    },
    /// There are zeros where a frame should be.
    #[error("there are only zeros")]
    Zeros,
    /// The CRC-32C of the frame does not match its bytes.
    #[error("checksum mismatch: stored {stored:08x}, computed {computed:08x}")]
    Checksum {
        /// The checksum in the frame.
        stored: u32,
        /// The checksum of the frame's bytes.
        computed: u32,
    },
    /// The frame has no checksum, though it has to have one.
    #[error("the checksum is missing")]
    NoChecksum,
    /// The payload of the frame is not a valid record.
    #[error("malformed record: {0}")]
    Malformed(&'static str),
    /// The record is intact, but has another offset than expected.
    #[error("the record there says offset {found}")]
    WrongOffset {
        /// The offset in the record.
        found: Offset,
    },
    /// The record is older than the one before it.
    #[error("timestamp {found} is before that of the record before it, {previous}")]
    TimeWentBack {
        /// The record's timestamp, in Unix microseconds.
        found: u64,
        /// The timestamp of the record before it, in Unix microseconds.
        previous: u64,
    },
    /// Records are missing between the end of the segment and the start of the next one.
    #[error("records up to, not including, {next} are missing")]
    Missing {
        /// The first offset of the next segment.
        next: Offset,
    },
    /// The segment holds offsets that the segment before it holds, too.
    #[error("offsets from here on are in the segment before, too")]
    Overlap,
    /// There is an index, but no store.
    #[error("the store is missing")]
    NoStore,
    /// The store isn't the one that a server has written or opened: it begins with another intact frame.
    #[error("the file was replaced by another segment")]
    #[non_exhaustive]
    Foreign {
        /// The checksum of the first frame that the store had.
        expected: u32,
        /// The checksum of the first frame that it has now.
        found: u32,
    },
    /// The checksum is right, but the record has a field that this version doesn't know.
    #[error("the record was written by a newer version of proglog")]
    Newer,
    /// The record is intact and belongs to a transaction, but the log's file `outcomes` can't say whether that was
    /// aborted.
    #[error(
        "the record belongs to a transaction whose outcome is unknown, since the file with the log's outcomes is \
         missing, damaged or doesn't fit the catalog"
    )]
    UnknownOutcome,
    /// The record needs more memory than the system has. That isn't damage: the log reports it as the
    /// cause of a failed read.
    #[error("a record of {bytes} bytes needs more memory than there is")]
    NoMemory {
        /// Length of the record's frame.
        bytes: u64,
    },
}

impl CorruptReason {
    /// Whether bytes are gone rather than changed, which usually affects many records.
    pub(crate) const fn is_loss(&self) -> bool {
        matches!(
            self,
            CorruptReason::Truncated { .. }
                | CorruptReason::Zeros
                | CorruptReason::Missing { .. }
                | CorruptReason::NoStore
        )
    }
}

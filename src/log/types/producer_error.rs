//! Why a batch of an idempotent producer is rejected.

use thiserror::Error;

use super::offset::Offset;
use crate::error::StableCode;

/// Why a batch of an idempotent producer is rejected. This attempt appended nothing.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum ProducerError {
    /// The id, the epoch or the sequence isn't valid.
    #[error("the producer or idempotency key isn't valid: {0}")]
    Invalid(&'static str),
    /// The same key, or the same producer and sequence, was used for other records.
    #[error(
        "this key or sequence was used for other records, which begin at offset {first_offset}"
    )]
    SequenceReused {
        /// Where those records begin.
        first_offset: Offset,
    },
    /// The log doesn't know the producer, so it can't tell whether it has the batch.
    #[error("the log doesn't know this producer, so it can't rule out a duplicate")]
    Unknown {
        /// The offset that the next append gets.
        next: Offset,
    },
    /// Fencing: the producer has appended with a higher epoch.
    #[error("the producer is fenced: it has appended with the higher epoch {epoch}")]
    Fenced {
        /// The producer's current epoch.
        epoch: u16,
    },
    /// The sequence is neither the next one nor a recent batch's.
    #[error("sequence {sequence} is out of order: the producer's next one is {expected}")]
    OutOfOrder {
        /// The sequence of the batch.
        sequence: u32,
        /// The sequence that would be appended.
        expected: u32,
    },
}

impl ProducerError {
    pub(crate) const fn stable_code(&self) -> StableCode {
        match self {
            ProducerError::Invalid(_) => StableCode::BadProducer,
            ProducerError::SequenceReused { .. } => StableCode::SequenceReused,
            ProducerError::Unknown { .. } => StableCode::ProducerUnknown,
            ProducerError::Fenced { .. } => StableCode::ProducerFenced,
            ProducerError::OutOfOrder { .. } => StableCode::SequenceOutOfOrder,
        }
    }

    pub(super) fn numbers(&self) -> Vec<(&'static str, u64)> {
        match *self {
            ProducerError::Invalid(_) => Vec::new(),
            ProducerError::SequenceReused { first_offset } => {
                vec![("first_offset", first_offset.0)]
            }
            ProducerError::Unknown { next } => vec![("next", next.0)],
            ProducerError::Fenced { epoch } => vec![("epoch", epoch.into())],
            ProducerError::OutOfOrder { sequence, expected } => {
                vec![("sequence", sequence.into()), ("expected", expected.into())]
            }
        }
    }
}

//! Why a request about a transaction is rejected.

use thiserror::Error;

use crate::error::StableCode;

/// Why a request about a transaction is rejected. Nothing was changed.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum TransactionError {
    /// The transactional id is empty or too long.
    #[error("a transactional id has 1 to 255 bytes")]
    BadId,
    /// The producer's timeout for its transactions is out of range.
    #[error("the timeout of a transaction must be from 1 to {max_ms} ms")]
    BadTimeout {
        /// The limit in force.
        max_ms: u32,
    },
    /// The transactional id is unknown, or belongs to another producer id.
    #[error("the transactional id is unknown, or belongs to another producer")]
    UnknownProducer,
    /// Fencing: the id has another epoch than the request.
    #[error(
        "the producer is fenced: a newer instance has its transactional id, or its transaction was aborted for it"
    )]
    Fenced,
    /// The request needs an open transaction, or one that its log has joined.
    #[error("the producer has no open transaction, or the log hasn't joined it")]
    NotOpen,
    /// An operator has named a transactional id that is unknown.
    #[error("there is no transactional id {id:?}")]
    NoSuchId {
        /// The id that was requested.
        id: String,
    },
    /// An operator has named a transactional id that has nothing to abort.
    #[error("transactional id {id:?} has no open transaction")]
    NothingOpen {
        /// The id that was requested.
        id: String,
    },
    /// The catalog's space for transactional ids is taken by ids that were used recently.
    #[error(
        "there are too many transactional ids, and none has been idle for long enough to be removed"
    )]
    TooManyIds,
    /// The log remembers as many aborted transactions as it can.
    #[error("log `{log}` has too many aborted transactions to join another one")]
    TooManyAborts {
        /// The log's name.
        log: String,
    },
    /// Only named logs and topics take part in transactions.
    #[error("the default log can't take part in a transaction")]
    DefaultLog,
    /// The request isn't possible while the log has an open transaction.
    #[error("log `{log}` has an open transaction")]
    Open {
        /// The log's name.
        log: String,
    },
}

impl TransactionError {
    pub(crate) const fn stable_code(&self) -> StableCode {
        match self {
            TransactionError::BadId
            | TransactionError::BadTimeout { .. }
            | TransactionError::DefaultLog => StableCode::BadTransaction,
            TransactionError::UnknownProducer | TransactionError::NoSuchId { .. } => {
                StableCode::NoSuchTransaction
            }
            TransactionError::Fenced => StableCode::ProducerFenced,
            TransactionError::NotOpen | TransactionError::NothingOpen { .. } => {
                StableCode::TransactionNotOpen
            }
            TransactionError::TooManyIds | TransactionError::TooManyAborts { .. } => {
                StableCode::TooManyTransactions
            }
            TransactionError::Open { .. } => StableCode::TransactionOpen,
        }
    }
}

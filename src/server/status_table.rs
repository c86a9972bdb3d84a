//! The one table of statuses, in HTTP and gRPC, for the errors of a log.

use hyper::StatusCode;
use tonic::Code;

use crate::log::{CatalogError, LogError, ProducerError, TransactionError};
use crate::service::ServiceError;

/// How an error is reported to a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct StatusRow {
    pub(super) http: StatusCode,
    pub(super) grpc: Code,
    /// The seconds after which a retry may succeed; `None` if an operator has to act first.
    pub(super) retry_after: Option<u32>,
}

const fn row(http: StatusCode, grpc: Code) -> StatusRow {
    StatusRow { http, grpc, retry_after: None }
}

const fn temporary(http: StatusCode, grpc: Code, seconds: u32) -> StatusRow {
    StatusRow { http, grpc, retry_after: Some(seconds) }
}

/// Finds the row of an error. An offset below the log is gone (410), one above it isn't there yet (416). gRPC's
/// `FAILED_PRECONDITION` tells clients not to retry until the cause is fixed.
pub(super) const fn status_row(error: &ServiceError) -> StatusRow {
    match error {
        ServiceError::OutOfRange { offset, lowest, .. } if offset.0 < lowest.0 => {
            row(StatusCode::GONE, Code::OutOfRange)
        }
        ServiceError::OutOfRange { .. } => row(StatusCode::RANGE_NOT_SATISFIABLE, Code::OutOfRange),
        ServiceError::Lost { .. } => row(StatusCode::GONE, Code::DataLoss),
        ServiceError::Failed(LogError::Compacted { .. } | LogError::Aborted { .. }) => {
            row(StatusCode::GONE, Code::NotFound)
        }
        ServiceError::Corrupt(_) => row(StatusCode::INTERNAL_SERVER_ERROR, Code::DataLoss),
        ServiceError::InUse(_) => row(StatusCode::CONFLICT, Code::FailedPrecondition),
        ServiceError::OffsetMismatch { .. } => {
            row(StatusCode::PRECONDITION_FAILED, Code::FailedPrecondition)
        }
        ServiceError::RecordTooLarge { .. } | ServiceError::BatchTooLarge { .. } => {
            row(StatusCode::PAYLOAD_TOO_LARGE, Code::InvalidArgument)
        }
        ServiceError::EmptyBatch
        | ServiceError::ReservedType { .. }
        | ServiceError::Failed(LogError::KeyRequired { .. })
        | ServiceError::TimestampAhead { .. } => {
            row(StatusCode::BAD_REQUEST, Code::InvalidArgument)
        }
        ServiceError::Busy { .. } => {
            temporary(StatusCode::SERVICE_UNAVAILABLE, Code::ResourceExhausted, 1)
        }
        ServiceError::Starting { .. } | ServiceError::Failed(LogError::WaitsForCluster { .. }) => {
            temporary(StatusCode::SERVICE_UNAVAILABLE, Code::Unavailable, 1)
        }
        ServiceError::Closed => temporary(StatusCode::SERVICE_UNAVAILABLE, Code::Unavailable, 10),
        ServiceError::Failed(
            LogError::NoLeader | LogError::CatchingUp | LogError::DiskHangs { .. },
        ) => temporary(StatusCode::SERVICE_UNAVAILABLE, Code::Unavailable, 1),
        // Other nodes are still available, and gRPC clients fail over only after this status.
        ServiceError::Failed(LogError::TakesNoPart { .. } | LogError::Removed) => {
            row(StatusCode::SERVICE_UNAVAILABLE, Code::Unavailable)
        }
        ServiceError::Failed(LogError::BucketUnavailable { .. }) => {
            temporary(StatusCode::SERVICE_UNAVAILABLE, Code::Unavailable, 5)
        }
        ServiceError::Failed(LogError::BucketRejected { .. }) => {
            row(StatusCode::CONFLICT, Code::FailedPrecondition)
        }
        ServiceError::Failed(LogError::Catalog(error)) => catalog_row(error),
        ServiceError::Failed(LogError::Producer(ProducerError::Invalid(_))) => {
            row(StatusCode::BAD_REQUEST, Code::InvalidArgument)
        }
        ServiceError::Failed(LogError::Producer(ProducerError::SequenceReused { .. })) => {
            row(StatusCode::UNPROCESSABLE_ENTITY, Code::FailedPrecondition)
        }
        ServiceError::Failed(LogError::Producer(_) | LogError::UpgradeNeeded) => {
            row(StatusCode::CONFLICT, Code::FailedPrecondition)
        }
        ServiceError::Failed(_) | ServiceError::Damaged(_) => {
            row(StatusCode::SERVICE_UNAVAILABLE, Code::FailedPrecondition)
        }
        ServiceError::DiskFull(_) => row(StatusCode::INSUFFICIENT_STORAGE, Code::ResourceExhausted),
        ServiceError::DiskNearlyFull { .. } => {
            temporary(StatusCode::INSUFFICIENT_STORAGE, Code::ResourceExhausted, 5)
        }
        ServiceError::Io(_) | ServiceError::Internal { .. } => {
            row(StatusCode::INTERNAL_SERVER_ERROR, Code::Internal)
        }
        ServiceError::AnswerLost => row(StatusCode::INTERNAL_SERVER_ERROR, Code::Unknown),
    }
}

const fn catalog_row(error: &CatalogError) -> StatusRow {
    match error {
        CatalogError::BadLogName { .. }
        | CatalogError::BadLogSettings(_)
        | CatalogError::BadTopicName { .. }
        | CatalogError::BadPartitions { .. }
        | CatalogError::BadGroup { .. }
        | CatalogError::BadRestore { .. }
        | CatalogError::Transaction(
            TransactionError::BadId
            | TransactionError::BadTimeout { .. }
            | TransactionError::DefaultLog,
        )
        | CatalogError::BadCursor { .. } => row(StatusCode::BAD_REQUEST, Code::InvalidArgument),
        CatalogError::NoSuchLog { .. }
        | CatalogError::NoSuchTopic { .. }
        | CatalogError::NoSuchPartition { .. }
        | CatalogError::NoSuchGroup { .. }
        | CatalogError::NoSuchOffset { .. }
        | CatalogError::Transaction(
            TransactionError::NoSuchId { .. } | TransactionError::UnknownProducer,
        )
        | CatalogError::NoSuchCursor { .. } => row(StatusCode::NOT_FOUND, Code::NotFound),
        CatalogError::LogExists { .. } | CatalogError::TopicExists { .. } => {
            row(StatusCode::CONFLICT, Code::AlreadyExists)
        }
        CatalogError::CursorMismatch { .. } => {
            row(StatusCode::PRECONDITION_FAILED, Code::FailedPrecondition)
        }
        CatalogError::LogReplaced { .. }
        | CatalogError::TooManyLogs { .. }
        | CatalogError::TooManyPartitions { .. }
        | CatalogError::TopicHasHole { .. }
        | CatalogError::TopicRestoring { .. }
        | CatalogError::BeyondRetention { .. }
        | CatalogError::PartitionerMismatch { .. }
        | CatalogError::GroupActive { .. }
        | CatalogError::Transaction(_)
        | CatalogError::Full { .. } => row(StatusCode::CONFLICT, Code::FailedPrecondition),
        CatalogError::Damaged { .. } | CatalogError::LogMissing { .. } => {
            row(StatusCode::SERVICE_UNAVAILABLE, Code::FailedPrecondition)
        }
    }
}

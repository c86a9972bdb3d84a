//! Maps the errors of a log to Kafka's error codes.

use crate::error::StableCode;
use crate::log::TransactionError;
use crate::service::ServiceError;
use crate::wire::kafka::error_code::{self as code, ErrorCode, Failure};

/// Maps an error to the codes of requests about a partition, such as Produce and Fetch.
impl From<ServiceError> for Failure {
    fn from(error: ServiceError) -> Failure {
        let mut failure = code_of(&error).because(format!("{error}; {}", error.hint()));
        // A damaged or failed log rejects the next batch as well. Any other storage error may go away, so the next
        // batch could succeed and overtake this one. So may the failure of a leader that is another node.
        let may_pass = match error.code {
            StableCode::Failed | StableCode::Damaged => error.cause().is_none(),
            StableCode::InUse
            | StableCode::DiskFull
            | StableCode::DiskNearlyFull
            | StableCode::Io
            | StableCode::Internal
            | StableCode::Other(_) => true,
            _ => false,
        };
        failure.is_transient |= failure.code == code::KAFKA_STORAGE_ERROR && may_pass;
        failure.is_interruption = error.is_interruption();
        failure
    }
}

fn code_of(error: &ServiceError) -> ErrorCode {
    if let Some(error) = error.transaction_error() {
        return code_of_rule(error);
    }
    match error.code {
        StableCode::OffsetOutOfRange => code::OFFSET_OUT_OF_RANGE,
        // Clients pass this code on to the application, whereas they would keep retrying after a storage error.
        StableCode::Corrupt | StableCode::Lost => code::CORRUPT_MESSAGE,
        StableCode::RecordTooLarge | StableCode::BatchTooLarge => code::MESSAGE_TOO_LARGE,
        StableCode::KeyRequired | StableCode::BadProducer => code::INVALID_RECORD,
        StableCode::TimestampAhead => code::INVALID_TIMESTAMP,
        StableCode::Busy | StableCode::AnswerLost => code::REQUEST_TIMED_OUT,
        StableCode::ProducerUnknown => code::UNKNOWN_PRODUCER_ID,
        StableCode::ProducerFenced => code::INVALID_PRODUCER_EPOCH,
        StableCode::SequenceReused | StableCode::SequenceOutOfOrder => {
            code::OUT_OF_ORDER_SEQUENCE_NUMBER
        }
        StableCode::NoSuchLog
        | StableCode::NoSuchTopic
        | StableCode::TopicRestoring
        | StableCode::LogReplaced => code::UNKNOWN_TOPIC_OR_PARTITION,
        StableCode::BadLogName | StableCode::BadTopicName | StableCode::TopicReserved => {
            code::INVALID_TOPIC_EXCEPTION
        }
        StableCode::BadLogSettings => code::INVALID_CONFIG,
        StableCode::LogExists | StableCode::TopicExists => code::TOPIC_ALREADY_EXISTS,
        StableCode::BadPartitions | StableCode::TopicHasHole => code::INVALID_PARTITIONS,
        StableCode::TooManyLogs
        | StableCode::TooManyPartitions
        | StableCode::TopicReplacing
        | StableCode::CatalogFull => code::POLICY_VIOLATION,
        // This failure is transient, so the connection ends before a later batch can overtake the rejected one.
        StableCode::TopicPaused => code::NOT_LEADER_OR_FOLLOWER,
        // These errors mean that the request had no effect, and that another node may be able to serve it.
        StableCode::NoLeader
        | StableCode::TakesNoPart
        | StableCode::UpgradeNeeded
        | StableCode::Starting
        | StableCode::Closed
        | StableCode::CatchingUp => code::NOT_LEADER_OR_FOLLOWER,
        _ => code::KAFKA_STORAGE_ERROR,
    }
}

const fn code_of_rule(error: &TransactionError) -> ErrorCode {
    match error {
        TransactionError::BadId => code::INVALID_REQUEST,
        TransactionError::BadTimeout { .. } => code::INVALID_TRANSACTION_TIMEOUT,
        TransactionError::UnknownProducer | TransactionError::NoSuchId { .. } => {
            code::INVALID_PRODUCER_ID_MAPPING
        }
        TransactionError::Fenced => code::PRODUCER_FENCED,
        TransactionError::NotOpen | TransactionError::NothingOpen { .. } => code::INVALID_TXN_STATE,
        // Clients retry this code, and an idle id makes room in time.
        TransactionError::TooManyIds => code::COORDINATOR_NOT_AVAILABLE,
        TransactionError::TooManyAborts { .. } | TransactionError::Open { .. } => {
            code::POLICY_VIOLATION
        }
        TransactionError::DefaultLog => code::INVALID_TOPIC_EXCEPTION,
    }
}

/// Maps an error to the codes of the requests that start, extend and end transactions. Only a rule's rejection is
/// final. After any other error the client has to retry, because the change may have been made.
pub(super) fn of_transaction(error: ServiceError) -> Failure {
    if error.transaction_error().is_some() {
        return error.into();
    }
    of_coordinator(error)
        .replacing(code::INVALID_COMMIT_OFFSET_SIZE, code::COORDINATOR_NOT_AVAILABLE)
}

/// Adapts a failure to an API, or to an old version of one, that tells a zombie `INVALID_PRODUCER_EPOCH`.
pub(super) fn without_producer_fenced(failure: Failure) -> Failure {
    failure.replacing(code::PRODUCER_FENCED, code::INVALID_PRODUCER_EPOCH)
}

/// Maps an error to the codes of group requests. Clients retry `NOT_COORDINATOR` and `COORDINATOR_NOT_AVAILABLE`.
pub(super) fn of_coordinator(error: ServiceError) -> Failure {
    if error.code == StableCode::NoSuchGroup {
        return code::UNKNOWN_MEMBER_ID
            .because("the group was reset or deleted by force, so its members have to join again");
    }
    let failure = Failure::from(error);
    let code = match failure.code {
        code::POLICY_VIOLATION | code::MESSAGE_TOO_LARGE => code::INVALID_COMMIT_OFFSET_SIZE,
        code::NOT_LEADER_OR_FOLLOWER => code::NOT_COORDINATOR,
        _ => code::COORDINATOR_NOT_AVAILABLE,
    };
    Failure { code, ..failure }
}

/// Maps the error of one partition in an offset commit. Clients retry a commit only after one of the coordinator's
/// codes, so a transient error is reported with those.
pub(super) fn of_committed_log(error: ServiceError) -> Failure {
    let failure = Failure::from(error.clone());
    if failure.is_transient { of_coordinator(error) } else { failure }
}

/// Maps an error to the codes of requests that manage topics. Clients send these to the controller, which is the
/// leader.
pub(super) fn of_controller(error: ServiceError) -> Failure {
    Failure::from(error).replacing(code::NOT_LEADER_OR_FOLLOWER, code::NOT_CONTROLLER)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::LogError;

    #[test]
    fn a_commit_is_retried_if_the_server_stops_during_its_sync() {
        assert_eq!(of_committed_log(ServiceError::closed()).code, code::NOT_COORDINATOR);
    }

    #[test]
    fn a_transaction_whose_outcome_is_unknown_is_ended_again() {
        let lost_disk = ServiceError::internal("the disk has failed");
        for (error, code) in [
            (ServiceError::answer_lost(), code::COORDINATOR_NOT_AVAILABLE),
            (lost_disk, code::COORDINATOR_NOT_AVAILABLE),
            (ServiceError::closed(), code::NOT_COORDINATOR),
            (LogError::NoLeader.into(), code::NOT_COORDINATOR),
            (LogError::UpgradeNeeded.into(), code::NOT_COORDINATOR),
        ] {
            assert_eq!(of_transaction(error).code, code);
        }
    }
}

//! The result of an append, and its encoding between the leader and the node that forwarded it.

use crate::cluster::raft::ProposeError;
use crate::log::{LogError, Offset};
use crate::service::ServiceError;
use crate::wire::peers::{self, Done, append_response};

#[derive(Clone, Debug)]
pub(crate) enum AppendResult {
    /// It is committed. Its first record has this offset.
    Appended(Offset),
    /// Any leader would reject it.
    Rejected(ServiceError),
    /// It is in no log, so it can be retried at the next leader.
    NotLeader,
    /// It may be committed, now or later.
    Unknown,
}

pub(crate) fn mismatch(expected: Offset, next: Offset) -> AppendResult {
    AppendResult::Rejected(ServiceError::OffsetMismatch { expected, next })
}

impl From<ProposeError> for AppendResult {
    fn from(error: ProposeError) -> AppendResult {
        match error {
            ProposeError::NotLeader => AppendResult::NotLeader,
            ProposeError::Unknown => AppendResult::Unknown,
        }
    }
}

impl From<AppendResult> for peers::AppendResponse {
    fn from(result: AppendResult) -> peers::AppendResponse {
        let outcome = match result {
            AppendResult::Appended(first) => append_response::Outcome::FirstOffset(first.0),
            AppendResult::NotLeader => append_response::Outcome::NotLeader(Done {}),
            AppendResult::Unknown => append_response::Outcome::Unknown(Done {}),
            AppendResult::Rejected(ServiceError::OffsetMismatch { next, .. }) => {
                append_response::Outcome::NextOffset(next.0)
            }
            AppendResult::Rejected(rejection) => {
                append_response::Outcome::Rejection(to_message(&rejection))
            }
        };
        peers::AppendResponse { outcome: Some(outcome) }
    }
}

fn to_message(rejection: &ServiceError) -> peers::Rejection {
    let (number, max) = match *rejection {
        ServiceError::RecordTooLarge { bytes, max }
        | ServiceError::BatchTooLarge { bytes, max } => (bytes, max),
        ServiceError::ReservedType { record_type } => (u64::from(record_type), 0),
        ServiceError::DiskNearlyFull { used_percent, low_percent } => {
            (u64::from(used_percent), u64::from(low_percent))
        }
        _ => (0, 0),
    };
    let (code, message) = (rejection.code().to_owned(), rejection.to_string());
    peers::Rejection { code, message, number, max }
}

/// Decodes the leader's response. `expected` is the batch's expected offset.
pub(crate) fn from_response(
    response: peers::AppendResponse,
    expected: Option<Offset>,
) -> AppendResult {
    match response.outcome {
        Some(append_response::Outcome::FirstOffset(first)) => AppendResult::Appended(Offset(first)),
        Some(append_response::Outcome::NotLeader(Done {})) => AppendResult::NotLeader,
        Some(append_response::Outcome::NextOffset(next)) => {
            mismatch(expected.unwrap_or_default(), Offset(next))
        }
        Some(append_response::Outcome::Rejection(rejection)) => {
            AppendResult::Rejected(from_rejection(rejection))
        }
        Some(append_response::Outcome::Unknown(Done {})) | None => AppendResult::Unknown,
    }
}

fn from_rejection(rejection: peers::Rejection) -> ServiceError {
    let peers::Rejection { code, message, number, max } = rejection;
    match &code[..] {
        "record_too_large" => ServiceError::RecordTooLarge { bytes: number, max },
        "batch_too_large" => ServiceError::BatchTooLarge { bytes: number, max },
        "reserved_type" => {
            ServiceError::ReservedType { record_type: u32::try_from(number).unwrap_or(u32::MAX) }
        }
        "empty_batch" => ServiceError::EmptyBatch,
        "disk_nearly_full" => {
            let percent = |number| u8::try_from(number).unwrap_or(100);
            ServiceError::DiskNearlyFull {
                used_percent: percent(number),
                low_percent: percent(max),
            }
        }
        _ => ServiceError::Internal { message },
    }
}

/// The error of a request that needs a leader while there is none.
pub(crate) fn no_leader() -> ServiceError {
    ServiceError::Failed(LogError::NoLeader)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_result_comes_through_whole() {
        let expected = Some(Offset(3));
        for result in [
            AppendResult::Appended(Offset(7)),
            AppendResult::NotLeader,
            AppendResult::Unknown,
            mismatch(Offset(3), Offset(9)),
            AppendResult::Rejected(ServiceError::RecordTooLarge { bytes: 7, max: 5 }),
            AppendResult::Rejected(ServiceError::BatchTooLarge { bytes: 7, max: 5 }),
            AppendResult::Rejected(ServiceError::ReservedType { record_type: 9 }),
            AppendResult::Rejected(ServiceError::EmptyBatch),
            AppendResult::Rejected(ServiceError::DiskNearlyFull {
                used_percent: 96,
                low_percent: 90,
            }),
        ] {
            let response = from_response(peers::AppendResponse::from(result.clone()), expected);
            assert_eq!(format!("{response:?}"), format!("{result:?}"));
        }
    }
}

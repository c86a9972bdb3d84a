//! The result of an append, and how it travels from the leader to the node that forwarded it.

use crate::cluster::raft::Undecided;
use crate::log::{LogError, Offset};
use crate::service::ServiceError;
use crate::wire::peers::{self, Done, appended};

/// What became of a batch.
#[derive(Clone, Debug)]
pub(crate) enum Verdict {
    /// A majority has it on its devices. Its first record got this offset.
    Appended(Offset),
    /// The log doesn't take it, whoever leads.
    Refused(ServiceError),
    /// It is in no log. Another server may take it.
    NotTaken,
    /// It may have been appended, or may still be.
    Unknown,
}

pub(crate) fn mismatch(expected: Offset, next: Offset) -> Verdict {
    Verdict::Refused(ServiceError::OffsetMismatch { expected, next })
}

impl From<Undecided> for Verdict {
    fn from(undecided: Undecided) -> Verdict {
        match undecided {
            Undecided::NotLeading => Verdict::NotTaken,
            Undecided::Unknown => Verdict::Unknown,
        }
    }
}

impl From<Verdict> for peers::Appended {
    fn from(verdict: Verdict) -> peers::Appended {
        let outcome = match verdict {
            Verdict::Appended(first) => appended::Outcome::FirstOffset(first.0),
            Verdict::NotTaken => appended::Outcome::NotLeading(Done {}),
            Verdict::Unknown => appended::Outcome::Unknown(Done {}),
            Verdict::Refused(ServiceError::OffsetMismatch { next, .. }) => {
                appended::Outcome::NextOffset(next.0)
            }
            Verdict::Refused(refusal) => appended::Outcome::Refusal(to_message(&refusal)),
        };
        peers::Appended { outcome: Some(outcome) }
    }
}

fn to_message(refusal: &ServiceError) -> peers::Refusal {
    let (number, max) = match *refusal {
        ServiceError::RecordTooLarge { bytes, max }
        | ServiceError::BatchTooLarge { bytes, max } => (bytes, max),
        ServiceError::ReservedType { record_type } => (u64::from(record_type), 0),
        ServiceError::DiskNearlyFull { used_percent, low_percent } => {
            (u64::from(used_percent), u64::from(low_percent))
        }
        _ => (0, 0),
    };
    let (code, message) = (refusal.code().to_owned(), refusal.to_string());
    peers::Refusal { code, message, number, max }
}

/// The verdict in a leader's answer to a batch that expects an offset, or none.
pub(crate) fn verdict(appended: peers::Appended, expected: Option<Offset>) -> Verdict {
    match appended.outcome {
        Some(appended::Outcome::FirstOffset(first)) => Verdict::Appended(Offset(first)),
        Some(appended::Outcome::NotLeading(Done {})) => Verdict::NotTaken,
        Some(appended::Outcome::NextOffset(next)) => {
            mismatch(expected.unwrap_or_default(), Offset(next))
        }
        Some(appended::Outcome::Refusal(refusal)) => Verdict::Refused(refused(refusal)),
        Some(appended::Outcome::Unknown(Done {})) | None => Verdict::Unknown,
    }
}

fn refused(refusal: peers::Refusal) -> ServiceError {
    let peers::Refusal { code, message, number, max } = refusal;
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
    fn every_verdict_comes_through_whole() {
        let expected = Some(Offset(3));
        for verdict in [
            Verdict::Appended(Offset(7)),
            Verdict::NotTaken,
            Verdict::Unknown,
            mismatch(Offset(3), Offset(9)),
            Verdict::Refused(ServiceError::RecordTooLarge { bytes: 7, max: 5 }),
            Verdict::Refused(ServiceError::BatchTooLarge { bytes: 7, max: 5 }),
            Verdict::Refused(ServiceError::ReservedType { record_type: 9 }),
            Verdict::Refused(ServiceError::EmptyBatch),
            Verdict::Refused(ServiceError::DiskNearlyFull { used_percent: 96, low_percent: 90 }),
        ] {
            let answer = super::verdict(peers::Appended::from(verdict.clone()), expected);
            assert_eq!(format!("{answer:?}"), format!("{verdict:?}"));
        }
    }
}

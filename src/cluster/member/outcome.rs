//! The outcome of a request, and its encoding between the leader and the node that forwarded it.

use crate::cluster::raft::ProposeError;
use crate::error::StableCode;
use crate::log::access::AccessOutcome;
use crate::log::{CatalogError, CursorStatus, LogError, Offset, ProducerEpoch, TransactionError};
use crate::service::{ErrorParts, ServiceError};
use crate::wire::peers::transaction_rejection::Reason;
use crate::wire::peers::{self, Done, proposal_response};

#[derive(Clone, Debug)]
pub(crate) enum Outcome {
    /// The batch is committed, from this offset on.
    Appended { first: Offset, is_duplicate: bool },
    /// The change is committed, and has set these cursors.
    Changed(Vec<CursorStatus>),
    /// The change of a transaction is committed, and its id has this producer, unless it was removed.
    Producer(Option<ProducerEpoch>),
    /// The change of rules or users is committed, with these outcomes of its entries.
    Access(Vec<AccessOutcome>),
    /// The log has this lowest offset now.
    Trimmed(Offset),
    /// Any leader would reject it.
    Rejected(ServiceError),
    /// The request is in no log, so it can be retried at the next leader.
    NotLeader,
    /// The request may be committed, now or later.
    Unknown,
}

impl Outcome {
    /// The error for a client whose request has no other result.
    pub(crate) fn into_error(self) -> ServiceError {
        match self {
            Outcome::Rejected(rejection) => rejection,
            Outcome::NotLeader => no_leader(),
            _ => ServiceError::answer_lost(),
        }
    }
}

impl From<ProposeError> for Outcome {
    fn from(error: ProposeError) -> Outcome {
        match error {
            ProposeError::NotLeader => Outcome::NotLeader,
            ProposeError::Unknown => Outcome::Unknown,
        }
    }
}

impl From<Outcome> for peers::ProposalResponse {
    fn from(outcome: Outcome) -> peers::ProposalResponse {
        use proposal_response::Outcome as Message;
        let message = match outcome {
            Outcome::Appended { first, is_duplicate: false } => Message::FirstOffset(first.0),
            Outcome::Appended { first, is_duplicate: true } => Message::DuplicateOffset(first.0),
            Outcome::Changed(cursors) => Message::Changed(peers::Cursors {
                cursors: cursors.into_iter().map(Into::into).collect(),
            }),
            Outcome::Producer(producer) => Message::Producer(peers::ProducerEpoch {
                id: producer.map(|producer| producer.id),
                epoch: producer.map_or(0, |producer| producer.epoch.into()),
            }),
            Outcome::Access(outcomes) => Message::Access(peers::AccessOutcomes {
                outcomes: outcomes.iter().map(|outcome| outcome.encode().into()).collect(),
            }),
            Outcome::NotLeader => Message::NotLeader(Done {}),
            Outcome::Unknown | Outcome::Trimmed(_) => Message::Unknown(Done {}),
            Outcome::Rejected(rejection) => match (&rejection.code, rejection.number("next")) {
                (StableCode::OffsetMismatch, Some(next)) => Message::NextOffset(next),
                _ => Message::Rejection(to_rejection(&rejection)),
            },
        };
        peers::ProposalResponse { outcome: Some(message) }
    }
}

/// Decodes the leader's response. `expected` is the batch's expected offset.
pub(crate) fn from_response(
    response: peers::ProposalResponse,
    expected: Option<Offset>,
) -> Outcome {
    use proposal_response::Outcome as Message;
    let appended = |first, is_duplicate| Outcome::Appended { first: Offset(first), is_duplicate };
    match response.outcome {
        Some(Message::FirstOffset(first)) => appended(first, false),
        Some(Message::DuplicateOffset(first)) => appended(first, true),
        Some(Message::Changed(changed)) => {
            Outcome::Changed(changed.cursors.into_iter().map(Into::into).collect())
        }
        Some(Message::Producer(peers::ProducerEpoch { id, epoch })) => {
            let epoch = epoch.try_into().unwrap_or(u16::MAX);
            Outcome::Producer(id.map(|id| ProducerEpoch { id, epoch }))
        }
        Some(Message::Access(peers::AccessOutcomes { outcomes })) => {
            let outcomes: Option<_> = outcomes.iter().map(|it| AccessOutcome::decode(it)).collect();
            outcomes.map_or(Outcome::Unknown, Outcome::Access)
        }
        Some(Message::NotLeader(Done {})) => Outcome::NotLeader,
        Some(Message::NextOffset(next)) => {
            let expected = expected.unwrap_or_default();
            Outcome::Rejected(LogError::OffsetMismatch { expected, next: Offset(next) }.into())
        }
        Some(Message::Rejection(rejection)) => Outcome::Rejected(from_rejection(rejection)),
        Some(Message::Unknown(Done {})) | None => Outcome::Unknown,
    }
}

pub(crate) fn to_rejection(error: &ServiceError) -> peers::Rejection {
    let parts = error.parts();
    let nth = |index: usize| parts.numbers.get(index).map_or(0, |(_, number)| *number);
    let name = match error.cause() {
        Some(
            LogError::Catalog(CatalogError::BadRestore { reason })
            | LogError::BucketUnavailable { reason }
            | LogError::BucketRejected { reason },
        ) => Some(reason),
        _ => parts.resource.as_ref(),
    };
    let reason = error.transaction_error().map(to_reason);
    peers::Rejection {
        code: error.code.to_string(),
        message: parts.message.clone(),
        numbers: parts.numbers.iter().cloned().collect(),
        transaction: reason.map(|reason| peers::TransactionRejection { reason: Some(reason) }),
        hint: Some(parts.hint.to_string()),
        resource: parts.resource.clone(),
        retry_after: parts.retry_after,
        number: nth(0),
        max: nth(1),
        name: name.cloned().unwrap_or_default(),
    }
}

pub(crate) fn from_rejection(rejection: peers::Rejection) -> ServiceError {
    // Kafka's clients tell more kinds of these errors apart than there are codes.
    if let Some(reason) = rejection.transaction.and_then(|transaction| transaction.reason) {
        return from_reason(reason).into();
    }
    let code = StableCode::named(&rejection.code);
    let parts = ErrorParts {
        message: rejection.message,
        hint: rejection.hint.map_or(code.row().hint.into(), Into::into),
        numbers: rejection.numbers.into_iter().collect(),
        resource: rejection.resource,
        retry_after: rejection.retry_after.or(code.row().retry_after),
        cause: None,
    };
    ServiceError::from_parts(code, parts)
}

fn to_reason(error: &TransactionError) -> Reason {
    match error.clone() {
        TransactionError::BadId => Reason::BadId(Done {}),
        TransactionError::BadTimeout { max_ms } => Reason::BadTimeout(max_ms),
        TransactionError::UnknownProducer => Reason::UnknownProducer(Done {}),
        TransactionError::Fenced => Reason::Fenced(Done {}),
        TransactionError::NotOpen => Reason::NotOpen(Done {}),
        TransactionError::NoSuchId { id } => Reason::NoSuchId(id),
        TransactionError::NothingOpen { id } => Reason::NothingOpen(id),
        TransactionError::TooManyIds => Reason::TooManyIds(Done {}),
        TransactionError::TooManyAborts { log } => Reason::TooManyAborts(log),
        TransactionError::DefaultLog => Reason::DefaultLog(Done {}),
        TransactionError::Open { log } => Reason::Open(log),
    }
}

fn from_reason(reason: Reason) -> TransactionError {
    match reason {
        Reason::BadId(_) => TransactionError::BadId,
        Reason::BadTimeout(max_ms) => TransactionError::BadTimeout { max_ms },
        Reason::UnknownProducer(_) => TransactionError::UnknownProducer,
        Reason::Fenced(_) => TransactionError::Fenced,
        Reason::NotOpen(_) => TransactionError::NotOpen,
        Reason::NoSuchId(id) => TransactionError::NoSuchId { id },
        Reason::NothingOpen(id) => TransactionError::NothingOpen { id },
        Reason::TooManyIds(_) => TransactionError::TooManyIds,
        Reason::TooManyAborts(log) => TransactionError::TooManyAborts { log },
        Reason::DefaultLog(_) => TransactionError::DefaultLog,
        Reason::Open(log) => TransactionError::Open { log },
    }
}

/// The error of a request that needs a leader while there is none.
pub(crate) fn no_leader() -> ServiceError {
    ServiceError::from(LogError::NoLeader)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use prost::Message;

    use super::*;
    use crate::testing::failures;

    /// What a follower makes of the bytes that its leader sends.
    fn forwarded(outcome: Outcome, expected: Option<Offset>) -> Outcome {
        let bytes = peers::ProposalResponse::from(outcome).encode_to_vec();
        from_response(peers::ProposalResponse::decode(&*bytes).expect("a response"), expected)
    }

    /// All that a client can learn of an error.
    fn seen(error: &ServiceError) -> String {
        let ErrorParts { message, hint, numbers, resource, retry_after, cause: _ } = error.parts();
        let numbers = BTreeMap::from_iter(numbers.clone());
        let transaction = error.transaction_error();
        format!("{:?}", (&error.code, message, hint, numbers, resource, retry_after, transaction))
    }

    #[test]
    fn every_error_reaches_a_follower_unchanged() {
        let code = StableCode::named("of_a_newer_leader");
        let parts = ErrorParts::new(&code, "a message".to_owned(), &[("max", 7)]);
        for error in failures::all().chain([ServiceError::from_parts(code, parts)]) {
            let expected = error.number("expected").map(Offset);
            let received = forwarded(Outcome::Rejected(error.clone()), expected).into_error();
            assert_eq!(seen(&received), seen(&error));
        }
    }

    #[test]
    fn the_last_release_gets_the_fields_from_which_it_rebuilds_an_error() {
        let sent = |error: LogError| {
            let peers::Rejection { number, max, name, .. } = to_rejection(&error.into());
            (number, max, name)
        };
        let text = || "a".to_owned();
        assert_eq!(sent(LogError::RecordTooLarge { bytes: 7, max: 5 }), (7, 5, String::new()));
        let hole = CatalogError::TopicHasHole { name: text(), partition: 2 };
        assert_eq!(sent(hole.into()), (2, 0, text()));
        assert_eq!(sent(LogError::BucketRejected { reason: text() }), (0, 0, text()));
    }

    #[test]
    fn an_error_of_the_last_release_gets_its_hint_and_its_retry_from_the_table() {
        let rejection = peers::Rejection { code: "topic_paused".to_owned(), ..<_>::default() };
        let error = from_rejection(rejection);
        assert_eq!((error.hint(), error.parts().retry_after), ("retry shortly", Some(1)));
    }

    #[test]
    fn every_other_outcome_comes_through_whole() {
        for outcome in [
            Outcome::Appended { first: Offset(7), is_duplicate: false },
            Outcome::Appended { first: Offset(0), is_duplicate: true },
            Outcome::Changed(vec![CursorStatus { lag: 2, ..CursorStatus::default() }]),
            Outcome::Producer(Some(ProducerEpoch { id: 0, epoch: 3 })),
            Outcome::Producer(None),
            Outcome::Access(vec![AccessOutcome::Deleted(Vec::new()), AccessOutcome::Changed]),
            Outcome::NotLeader,
            Outcome::Unknown,
        ] {
            assert_eq!(format!("{:?}", forwarded(outcome.clone(), None)), format!("{outcome:?}"));
        }
    }
}

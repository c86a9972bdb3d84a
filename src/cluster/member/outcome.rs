//! The outcome of a request, and its encoding between the leader and the node that forwarded it.

use crate::cluster::raft::ProposeError;
use crate::log::access::AccessOutcome;
use crate::log::{
    CatalogError, ConfigError, CursorStatus, LogError, Offset, ProducerEpoch, ProducerError,
    TransactionError,
};
use crate::service::ServiceError;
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
            _ => ServiceError::AnswerLost,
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
            Outcome::Rejected(ServiceError::OffsetMismatch { next, .. }) => {
                Message::NextOffset(next.0)
            }
            Outcome::Rejected(rejection) => Message::Rejection(to_rejection(&rejection)),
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
        Some(Message::NextOffset(next)) => Outcome::Rejected(ServiceError::OffsetMismatch {
            expected: expected.unwrap_or_default(),
            next: Offset(next),
        }),
        Some(Message::Rejection(rejection)) => Outcome::Rejected(from_rejection(rejection)),
        Some(Message::Unknown(Done {})) | None => Outcome::Unknown,
    }
}

pub(crate) fn to_rejection(rejection: &ServiceError) -> peers::Rejection {
    let name = match rejection {
        ServiceError::Failed(
            LogError::Catalog(
                CatalogError::NoSuchLog { name }
                | CatalogError::LogExists { name }
                | CatalogError::LogReplaced { name }
                | CatalogError::NoSuchTopic { name }
                | CatalogError::TopicExists { name }
                | CatalogError::TopicRestoring { name }
                | CatalogError::TopicReplacing { name }
                | CatalogError::TopicBusy { name }
                | CatalogError::TopicPaused { name }
                | CatalogError::BadRestore { reason: name }
                | CatalogError::TopicHasHole { name, .. }
                | CatalogError::NoSuchCursor { name }
                | CatalogError::NoSuchGroup { name }
                | CatalogError::GroupActive { name, .. }
                | CatalogError::CursorMismatch { name, .. },
            )
            | LogError::BucketUnavailable { reason: name }
            | LogError::BucketRejected { reason: name },
        ) => name.clone(),
        _ => String::new(),
    };

    let numbers = rejection.numbers();
    let nth = |number: usize| numbers.get(number).map_or(0, |(_, value)| *value);
    let code = rejection.code().to_owned();
    let number = nth(0);
    let max = nth(1);
    let numbers = numbers.into_iter().map(|(name, value)| (name.to_owned(), value)).collect();

    let message = rejection.to_string();
    let reason = rejection.transaction_error().map(to_reason);
    let transaction = reason.map(|reason| peers::TransactionRejection { reason: Some(reason) });
    peers::Rejection { code, message, number, max, numbers, name, transaction }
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

pub(crate) fn from_rejection(rejection: peers::Rejection) -> ServiceError {
    let peers::Rejection { code, message, number, max, numbers, name, transaction } = rejection;
    if let Some(reason) = transaction.and_then(|transaction| transaction.reason) {
        return LogError::from(from_reason(reason)).into();
    }

    let optional = |name| numbers.get(name).copied().map(Offset);
    let offset = Offset(number);
    let percent = |number| u8::try_from(number).unwrap_or(100);
    let small = |number| u32::try_from(number).unwrap_or(u32::MAX);
    ServiceError::from(match &code[..] {
        "disk_nearly_full" => {
            let used_percent = percent(number);
            return ServiceError::DiskNearlyFull { used_percent, low_percent: percent(max) };
        }
        "timestamp_ahead" => {
            return ServiceError::TimestampAhead { timestamp_us: number, latest_us: max };
        }
        "record_too_large" => LogError::RecordTooLarge { bytes: number, max },
        "batch_too_large" => LogError::BatchTooLarge { bytes: number, max },
        "reserved_type" => LogError::ReservedType { record_type: small(number) },
        "key_required" => LogError::KeyRequired { record: number },
        "empty_batch" => LogError::EmptyBatch,
        "offset_out_of_range" => LogError::OutOfRange {
            offset,
            lowest: Offset(max),
            next: optional("next").unwrap_or_default(),
        },
        "no_such_log" => CatalogError::NoSuchLog { name }.into(),
        "log_exists" => CatalogError::LogExists { name }.into(),
        "log_replaced" => CatalogError::LogReplaced { name }.into(),
        "too_many_logs" => CatalogError::TooManyLogs { max: number }.into(),
        "no_such_topic" => CatalogError::NoSuchTopic { name }.into(),
        "topic_exists" => CatalogError::TopicExists { name }.into(),
        "topic_restoring" => CatalogError::TopicRestoring { name }.into(),
        "topic_replacing" => CatalogError::TopicReplacing { name }.into(),
        "topic_busy" => CatalogError::TopicBusy { name }.into(),
        "topic_paused" => CatalogError::TopicPaused { name }.into(),
        "bad_restore" => CatalogError::BadRestore { reason: name }.into(),
        "topic_has_hole" => CatalogError::TopicHasHole { name, partition: small(number) }.into(),
        "bad_partitions" => {
            let named = |name| small(numbers.get(name).copied().unwrap_or_default());
            let requested = named("requested");
            CatalogError::BadPartitions { requested, min: named("min"), max: named("max") }.into()
        }
        "too_many_partitions" => {
            CatalogError::TooManyPartitions { requested: small(number), free: max }.into()
        }
        "catalog_full" => CatalogError::Full { max: number }.into(),
        "no_such_cursor" => CatalogError::NoSuchCursor { name }.into(),
        "no_such_group" => CatalogError::NoSuchGroup { name }.into(),
        "group_active" => CatalogError::GroupActive { name, n_members: number }.into(),
        "upgrade_needed" => LogError::UpgradeNeeded,
        // The other settings were checked before the request was forwarded.
        "bad_log_settings" => CatalogError::BadLogSettings(ConfigError::CompactedAndEvicted).into(),
        "bucket_unavailable" => LogError::BucketUnavailable { reason: name },
        "bucket_rejected" => LogError::BucketRejected { reason: name },
        "bucket_damaged" => LogError::BucketRejected { reason: message },
        "no_leader" => LogError::NoLeader,
        "cursor_mismatch" => {
            let expected = optional("expected");
            CatalogError::CursorMismatch { name, expected, actual: optional("actual") }.into()
        }
        "sequence_reused" => ProducerError::SequenceReused { first_offset: offset }.into(),
        "producer_unknown" => ProducerError::Unknown { next: offset }.into(),
        "producer_fenced" => {
            ProducerError::Fenced { epoch: number.try_into().unwrap_or(u16::MAX) }.into()
        }
        "sequence_out_of_order" => {
            ProducerError::OutOfOrder { sequence: small(number), expected: small(max) }.into()
        }
        _ => return ServiceError::Internal { message },
    })
}

/// The error of a request that needs a leader while there is none.
pub(crate) fn no_leader() -> ServiceError {
    ServiceError::Failed(LogError::NoLeader)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_outcome_comes_through_whole() {
        let name = || "a".to_owned();
        let expected = Offset(3);
        let errors: [LogError; _] = [
            LogError::OffsetMismatch { expected, next: Offset(9) },
            LogError::RecordTooLarge { bytes: 7, max: 5 },
            LogError::BatchTooLarge { bytes: 7, max: 5 },
            LogError::ReservedType { record_type: 9 },
            LogError::EmptyBatch,
            LogError::KeyRequired { record: 2 },
            LogError::OutOfRange { offset: Offset(9), lowest: Offset(1), next: Offset(5) },
            CatalogError::NoSuchLog { name: name() }.into(),
            CatalogError::LogExists { name: name() }.into(),
            CatalogError::LogReplaced { name: name() }.into(),
            CatalogError::TooManyLogs { max: 4 }.into(),
            CatalogError::NoSuchTopic { name: name() }.into(),
            CatalogError::TopicExists { name: name() }.into(),
            CatalogError::TopicRestoring { name: name() }.into(),
            CatalogError::TopicReplacing { name: name() }.into(),
            CatalogError::TopicBusy { name: name() }.into(),
            CatalogError::TopicPaused { name: name() }.into(),
            CatalogError::BadRestore { reason: name() }.into(),
            CatalogError::TopicHasHole { name: name(), partition: 2 }.into(),
            CatalogError::BadPartitions { requested: 1, min: 2, max: 3 }.into(),
            CatalogError::TooManyPartitions { requested: 3, free: 2 }.into(),
            CatalogError::Full { max: 4 }.into(),
            CatalogError::NoSuchCursor { name: name() }.into(),
            CatalogError::CursorMismatch { name: name(), expected: None, actual: Some(Offset(0)) }
                .into(),
            CatalogError::NoSuchGroup { name: name() }.into(),
            CatalogError::GroupActive { name: name(), n_members: 2 }.into(),
            LogError::UpgradeNeeded,
            ProducerError::SequenceReused { first_offset: Offset(2) }.into(),
            ProducerError::Unknown { next: Offset(2) }.into(),
            ProducerError::Fenced { epoch: 2 }.into(),
            ProducerError::OutOfOrder { sequence: 2, expected: 1 }.into(),
            TransactionError::BadId.into(),
            TransactionError::BadTimeout { max_ms: 7 }.into(),
            TransactionError::UnknownProducer.into(),
            TransactionError::Fenced.into(),
            TransactionError::NotOpen.into(),
            TransactionError::NoSuchId { id: name() }.into(),
            TransactionError::NothingOpen { id: name() }.into(),
            TransactionError::TooManyIds.into(),
            TransactionError::TooManyAborts { log: name() }.into(),
            TransactionError::DefaultLog.into(),
            TransactionError::Open { log: name() }.into(),
        ];
        let others = [
            Outcome::Appended { first: Offset(7), is_duplicate: false },
            Outcome::Appended { first: Offset(0), is_duplicate: true },
            Outcome::Changed(vec![CursorStatus { lag: 2, ..CursorStatus::default() }]),
            Outcome::Producer(Some(ProducerEpoch { id: 0, epoch: 3 })),
            Outcome::Producer(None),
            Outcome::Access(vec![AccessOutcome::Deleted(Vec::new()), AccessOutcome::Changed]),
            Outcome::NotLeader,
            Outcome::Unknown,
            Outcome::Rejected(ServiceError::DiskNearlyFull { used_percent: 96, low_percent: 90 }),
            Outcome::Rejected(ServiceError::TimestampAhead { timestamp_us: 2, latest_us: 1 }),
        ];
        for outcome in errors.map(|error| Outcome::Rejected(error.into())).into_iter().chain(others)
        {
            let decoded = from_response(outcome.clone().into(), Some(expected));
            assert_eq!(format!("{decoded:?}"), format!("{outcome:?}"));
        }
    }
}

//! What the catalog says about a transactional id, and the requests that change it.

use std::collections::BTreeMap;

use crate::log::transactions::TransactionOutcome;
use crate::log::types::{LogId, LogName, Offset, TransactionError};

const MAX_ID_BYTES: usize = 255;

/// The highest epoch. Kafka's clients expect a new producer id after it.
const MAX_EPOCH: u16 = i16::MAX as u16 - 1;

/// The epoch of an id that comes from a backup. No producer ever gets it. `backup/kept_ids.rs` says why.
const RETIRED_EPOCH: u16 = MAX_EPOCH + 1;

/// One instance of a transactional producer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ProducerEpoch {
    pub(crate) id: i64,
    pub(crate) epoch: u16,
}

/// The state of a transactional id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TransactionState {
    pub(crate) producer: ProducerEpoch,
    /// The instance that has asked for the current epoch. If it asks again, that is a retry. If none has asked, this
    /// may be the retired instance from before a restore, or the mark of a timeout.
    pub(crate) previous: Option<ProducerEpoch>,
    pub(crate) timeout_ms: u32,
    /// How the last transaction of this epoch has ended.
    pub(crate) last_outcome: Option<TransactionOutcome>,
    /// When this state last changed, in Unix microseconds.
    pub(crate) used_us: u64,
    pub(crate) open: Option<OpenTransaction>,
}

/// A transaction that has neither been committed nor aborted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct OpenTransaction {
    /// When it was opened, in Unix microseconds. No two transactions of an id have the same time.
    pub(crate) started_us: u64,
    /// The logs that have joined, each with its number for this transaction.
    pub(crate) logs: BTreeMap<LogName, (LogId, u64)>,
    /// The pending cursors, by their group and their log.
    pub(crate) cursors: BTreeMap<(String, LogName), PendingCursor>,
}

/// An offset of a consumer group that is set only if its transaction commits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PendingCursor {
    pub(crate) id: LogId,
    pub(crate) offset: Offset,
    pub(crate) note: String,
}

/// A request to change the state of a transactional id.
#[derive(Clone, Debug)]
pub(crate) enum TransactionChange {
    /// A producer starts, or asks for a new epoch in place of the `named` one.
    Init {
        timeout_ms: u32,
        named: Option<ProducerEpoch>,
        /// A random id, which is used if the transactional id is new or has no epochs left.
        new_producer_id: i64,
        max_timeout_ms: u32,
    },
    /// Opens a transaction unless one is open, and lets logs join it. The backend fills in the end of each log.
    Join {
        producer: ProducerEpoch,
        logs: Vec<(LogName, LogId, Offset)>,
    },
    /// Adds pending cursors to the open transaction.
    SetCursors {
        producer: ProducerEpoch,
        group: String,
        cursors: Vec<(LogName, PendingCursor)>,
        /// A member's request gets `NoSuchGroup` if a forced reset or deletion has overtaken it.
        needs_members: bool,
    },
    End {
        producer: ProducerEpoch,
        outcome: TransactionOutcome,
    },
    /// Aborts the open transaction and fences its producer. A timeout names the start of the transaction that it
    /// means, and does nothing to a later one. Its producer may go on once it has given that transaction up.
    Abort {
        started_us: Option<u64>,
        new_producer_id: i64,
    },
    /// Removes the id, if it has no open transaction and hasn't been used since this Unix time.
    Expire {
        before_us: u64,
    },
}

impl ProducerEpoch {
    /// A new producer id. It isn't negative, because Kafka's clients would take that to mean no id.
    pub(crate) fn random_id() -> i64 {
        (LogId::random().0 >> 1).cast_signed()
    }

    /// The instance that fences all epochs of a producer id.
    pub(in crate::log) const fn retired(id: i64) -> ProducerEpoch {
        ProducerEpoch { id, epoch: RETIRED_EPOCH }
    }

    pub(super) const fn is_retired(self) -> bool {
        self.epoch == RETIRED_EPOCH
    }

    /// The instance that fences this one.
    pub(super) const fn successor(self, new_producer_id: i64) -> ProducerEpoch {
        match self.epoch < MAX_EPOCH {
            true => ProducerEpoch { id: self.id, epoch: self.epoch + 1 },
            false => ProducerEpoch { id: new_producer_id, epoch: 0 },
        }
    }
}

impl TransactionState {
    /// The instance that stands for the id's producers from before a restore.
    pub(super) fn retired_producer(&self) -> Option<ProducerEpoch> {
        match self.mark() {
            Some(mark) => (mark.id != self.producer.id).then(|| ProducerEpoch::retired(mark.id)),
            None => [self.producer].into_iter().chain(self.previous).find(|it| it.is_retired()),
        }
    }

    /// The mark that timeouts leave in `previous`. Its epoch counts upwards from [`RETIRED_EPOCH`]: by one for each
    /// timeout, and by one for each abort with which the producer has resumed. No producer has such an epoch, so a
    /// release that doesn't know the mark ignores it.
    fn mark(&self) -> Option<ProducerEpoch> {
        self.previous.filter(|previous| previous.epoch > RETIRED_EPOCH)
    }

    /// The value of `previous` after a timeout or a resumption. It keeps the producer id that would otherwise be
    /// forgotten: the current one if that has no epochs left, or else the retired one.
    pub(super) fn next_mark(&self) -> ProducerEpoch {
        let id = match self.retired_producer() {
            Some(retired) if self.producer.epoch < MAX_EPOCH => retired.id,
            _ => self.producer.id,
        };
        // The highest count is even, so a producer that has reached it stays fenced after its next timeout.
        let epoch = self.mark().map_or(RETIRED_EPOCH, |mark| mark.epoch).saturating_add(1);
        ProducerEpoch { id, epoch }
    }

    /// How often the producer has resumed in its epoch after a timeout.
    pub(crate) fn n_resumptions(&self) -> u16 {
        self.mark().map_or(0, |mark| (mark.epoch - RETIRED_EPOCH) / 2)
    }

    /// Whether a timeout has fenced this instance, and no other one has started since.
    pub(crate) fn has_timed_out(&self, producer: ProducerEpoch) -> bool {
        let of_timeout = self.mark().filter(|mark| (mark.epoch - RETIRED_EPOCH) % 2 == 1);
        let Some(ProducerEpoch { id, .. }) = of_timeout else { return false };
        let fenced = match self.producer.epoch.checked_sub(1) {
            Some(epoch) => ProducerEpoch { epoch, ..self.producer },
            None => ProducerEpoch { id, epoch: MAX_EPOCH },
        };
        producer == fenced && self.open.is_none()
    }
}

impl TransactionChange {
    /// An operator's abort, of whichever transaction is open.
    pub(crate) fn abort_any() -> TransactionChange {
        TransactionChange::Abort { started_us: None, new_producer_id: ProducerEpoch::random_id() }
    }

    pub(crate) const fn check_id(id: &str) -> Result<(), TransactionError> {
        if id.is_empty() || id.len() > MAX_ID_BYTES { Err(TransactionError::BadId) } else { Ok(()) }
    }
}

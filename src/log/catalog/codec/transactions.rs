//! The bytes of transactional ids and of changes of a log's numbers, as `docs/internals/format-transactions.md`
//! specifies them.

use std::iter;
use std::sync::Arc;

use crate::log::catalog::cursor::Cursor;
use crate::log::catalog::transaction::{
    OpenTransaction, PendingCursor, ProducerEpoch, TransactionChange, TransactionState,
};
use crate::log::format::message::{DecodeError, MALFORMED, MessageReader, MessageWriter, sorted};
use crate::log::transactions::{NumberEdit, TransactionOutcome};
use crate::log::types::{LogId, Offset};

/// A transactional id, and its state unless it is removed.
type IdState = (String, Option<Arc<TransactionState>>);

pub(in crate::log) fn write_state(
    message: &mut MessageWriter,
    id: &str,
    state: Option<&TransactionState>,
) {
    message.bytes(1, id.as_bytes());
    let Some(state) = state else { return };
    message.message(2, |message| write_producer(message, state.producer));
    if let Some(previous) = state.previous {
        message.message(3, |message| write_producer(message, previous));
    }
    message.number(4, state.timeout_ms.into());
    message.optional_number(5, state.last_outcome.map(number_of));
    message.fixed_64(6, state.used_us);
    if let Some(open) = &state.open {
        message.message(7, |message| write_open(message, open));
    }
}

pub(in crate::log) fn read_state(message: &mut MessageReader<'_>) -> Result<IdState, DecodeError> {
    let id = message.text(1)?.to_owned();
    TransactionChange::check_id(&id).map_err(|_| MALFORMED)?;
    let Some(producer) = message.message(2, read_producer)? else { return Ok((id, None)) };
    let state = TransactionState {
        producer,
        previous: message.message(3, read_producer)?,
        timeout_ms: message.number(4)?.try_into().map_err(|_| MALFORMED)?,
        last_outcome: message.optional_number(5)?.map(outcome_of).transpose()?,
        used_us: message.fixed_64(6)?,
        open: message.message(7, read_open)?,
    };
    Ok((id, Some(Arc::new(state))))
}

fn write_producer(message: &mut MessageWriter, producer: ProducerEpoch) {
    message.fixed_64(1, producer.id.cast_unsigned());
    message.number(2, producer.epoch.into());
}

fn read_producer(message: &mut MessageReader<'_>) -> Result<ProducerEpoch, DecodeError> {
    let id = message.fixed_64(1)?.cast_signed();
    Ok(ProducerEpoch { id, epoch: message.number(2)?.try_into().map_err(|_| MALFORMED)? })
}

fn write_open(message: &mut MessageWriter, open: &OpenTransaction) {
    message.fixed_64(1, open.started_us);
    message.repeated(2, &open.logs, |message, (name, (id, number))| {
        message.fixed_64(1, id.0);
        message.bytes(2, name.as_str().as_bytes());
        message.number(3, *number);
    });
    message.repeated(3, &open.cursors, |message, ((group, log), cursor)| {
        message.fixed_64(1, cursor.id.0);
        message.bytes(2, log.as_str().as_bytes());
        message.bytes(3, group.as_bytes());
        message.number(4, cursor.offset.0);
        message.bytes(5, cursor.note.as_bytes());
    });
}

fn read_open(message: &mut MessageReader<'_>) -> Result<OpenTransaction, DecodeError> {
    let started_us = message.fixed_64(1)?;
    let logs = message.repeated(2, |message| {
        let id = LogId(message.fixed_64(1)?);
        Ok((message.log_name(2)?, (id, message.number(3)?)))
    })?;
    let cursors = message.repeated(3, |message| {
        let id = LogId(message.fixed_64(1)?);
        let log = message.log_name(2)?;
        let group = message.text(3)?.to_owned();
        Cursor::check_name(&group).map_err(|_| MALFORMED)?;
        let offset = Offset(message.number(4)?);
        Ok(((group, log), PendingCursor { id, offset, note: message.text(5)?.to_owned() }))
    })?;
    let logs = sorted(logs)?.into_iter().collect();
    Ok(OpenTransaction { started_us, logs, cursors: sorted(cursors)?.into_iter().collect() })
}

pub(in crate::log) fn write_number_edit(message: &mut MessageWriter, edit: &NumberEdit) {
    match edit {
        NumberEdit::Join { number, end } => {
            message.number(1, *number);
            message.optional_number(2, Some(end.0));
        }
        NumberEdit::Close { number, outcome } => {
            message.number(1, *number);
            message.number(3, number_of(*outcome));
        }
        NumberEdit::Forget(saved) => saved.iter().for_each(|number| message.number(4, *number)),
    }
}

pub(in crate::log) fn read_number_edit(
    message: &mut MessageReader<'_>,
) -> Result<NumberEdit, DecodeError> {
    let number = message.number(1)?;
    let end = message.optional_number(2)?.map(Offset);
    let outcome = message.optional_number(3)?.map(outcome_of).transpose()?;
    let saved: Vec<u64> =
        iter::from_fn(|| message.optional_number(4).transpose()).collect::<Result<_, _>>()?;
    match (number, end, outcome, saved.is_empty()) {
        (1..u64::MAX, Some(end), None, true) => Ok(NumberEdit::Join { number, end }),
        (1.., None, Some(outcome), true) => Ok(NumberEdit::Close { number, outcome }),
        (0, None, None, _) => Ok(NumberEdit::Forget(saved)),
        _ => Err(MALFORMED),
    }
}

const fn number_of(outcome: TransactionOutcome) -> u64 {
    match outcome {
        TransactionOutcome::Commit => 1,
        TransactionOutcome::Abort => 2,
    }
}

const fn outcome_of(number: u64) -> Result<TransactionOutcome, DecodeError> {
    match number {
        1 => Ok(TransactionOutcome::Commit),
        2 => Ok(TransactionOutcome::Abort),
        _ => Err(MALFORMED),
    }
}

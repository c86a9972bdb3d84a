//! Decides whether a request may act for a transactional id. It rejects zombies, and requests that were overtaken.
//!
//! A producer keeps its epoch from one transaction to the next, so a delayed request could end or join a later
//! transaction than the one that it was meant for. But a client retries on a new connection. So once a connection has
//! sent a kind of request for an id, any older connection that sends the same kind is closed. Each API counts by
//! itself, because some clients use several connections.
//!
//! A leader doesn't know which connections its predecessors have seen, so it closes those from before its term too.
//! That happens as soon as the term begins: clients reopen an idle connection, but kafkajs never repeats a commit. The
//! check of the term in this file is for the requests that arrive in that very moment, and for the connections of
//! Java's client that the leader spares.

use super::call::Call;
use crate::log::{LogError, LogName, ProducerEpoch, TransactionError, TransactionState};
use crate::service::{IdLock, LogHandle, ServiceError};
use crate::wire::kafka::api_key::ApiKey;
use crate::wire::kafka::error_code::{self as code, Failure};

pub(super) const TIMED_OUT: &str = "the transaction has timed out: abort it, and begin a new one";

/// Who a request says that its producer is.
#[derive(Clone, Copy)]
pub(super) enum Sender {
    /// A producer that has this epoch.
    Running(ProducerEpoch),
    /// Like `Running`, but the producer's transaction may have timed out. The handler deals with that case.
    MaybeTimedOut(ProducerEpoch),
    /// A producer that asks for a new epoch, with the one that it has had so far, if any.
    Starting(Option<ProducerEpoch>),
}

/// Converts the fields of a request. A negative epoch becomes a huge one, which no producer has.
pub(super) const fn producer_epoch(id: i64, epoch: i16) -> ProducerEpoch {
    ProducerEpoch { id, epoch: epoch.cast_unsigned() }
}

/// Locks an id for a request, whose permission has been checked. `to_failure` chooses the error codes of its API.
pub(super) async fn lock(
    call: &Call<'_>,
    api: ApiKey,
    id: &str,
    sender: Sender,
    to_failure: fn(ServiceError) -> Failure,
) -> Result<IdLock, Failure> {
    let mut lock = call.set.lock_transaction(id).await.map_err(to_failure)?;
    // This check comes first, so that a zombie can't make its connection the newest, and close its successor's.
    if check_epoch(&lock, id, sender).is_err() {
        // A rejection is final, so a read barrier has to confirm that this catalog isn't a deposed leader's.
        call.catalog().await.map_err(to_failure)?;
        check_epoch(&lock, id, sender).map_err(|error| to_failure(error.into()))?;
    }
    if call.connection.term != Some(lock.term()) {
        return Err(code::NETWORK_EXCEPTION.unlogged());
    }
    if !lock.admit(api.number(), call.connection.number) {
        return Err(code::NETWORK_EXCEPTION.because(
            "the connection is closed, because its producer has sent such a request on a newer one",
        ));
    }
    Ok(lock)
}

fn check_epoch(lock: &IdLock, id: &str, sender: Sender) -> Result<(), LogError> {
    let catalog = lock.catalog();
    match (sender, catalog.transaction(id)) {
        (Sender::MaybeTimedOut(producer) | Sender::Starting(Some(producer)), Some(state))
            if state.has_timed_out(producer) =>
        {
            Ok(())
        }
        (Sender::Running(producer) | Sender::MaybeTimedOut(producer), _) => {
            Ok(catalog.check_producer(id, producer).map(drop)?)
        }
        (Sender::Starting(Some(named)), Some(state))
            if named != state.producer && Some(named) != state.previous =>
        {
            Err(TransactionError::Fenced.into())
        }
        (Sender::Starting(_), _) => Ok(()),
    }
}

/// What a batch's log has to know about its transaction. The default stands for no transaction.
#[derive(Clone, Copy, Default)]
pub(super) struct BatchTransaction {
    /// The number that the transaction has in the log.
    pub(super) number: u64,
    /// How often the producer has resumed in its epoch after a timeout.
    pub(super) n_resumptions: u16,
}

/// Finds a producer's open transaction, for a batch. The id is locked only meanwhile, because the log checks again
/// during the append that the number is open.
pub(super) async fn transaction_of_batch(
    call: &Call<'_>,
    id: &str,
    producer: ProducerEpoch,
    name: &LogName,
    log: &LogHandle,
) -> Result<BatchTransaction, Failure> {
    let lock =
        lock(call, ApiKey::Produce, id, Sender::MaybeTimedOut(producer), Failure::from).await?;
    if lock.catalog().has_timed_out(id, producer) {
        // Kafka Streams recovers only from a fenced batch. But kafka-python would get a new epoch without telling its
        // application, report the lost transaction as committed, and put its unsent records into the next one.
        let code =
            if call.is_kafka_python { code::TRANSACTION_ABORTABLE } else { code::PRODUCER_FENCED };
        return Err(code.because(TIMED_OUT));
    }
    if lock.number_in(producer, name, log.id).is_err() {
        // The log may have joined at a newer leader.
        call.catalog().await?;
    }
    let number = lock.number_in(producer, name, log.id)?;
    let n_resumptions = lock.catalog().transaction(id).map_or(0, TransactionState::n_resumptions);
    Ok(BatchTransaction { number, n_resumptions })
}

//! InitProducerId, AddPartitionsToTxn, AddOffsetsToTxn, TxnOffsetCommit and EndTxn. Each is one change of the catalog,
//! which has the rules. The id stays locked from the check of a request until its change is durable.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, RandomState};

use super::offsets::{resolve_earliest, update_for, write_commits};
use crate::log::{
    Catalog, LogEntry, LogName, PendingCursor, ProducerEpoch, TransactionError, TransactionOutcome,
};
use crate::server::admission::Need;
use crate::server::kafka::call::{Call, Resource, partition_entry};
use crate::server::kafka::failure::{of_transaction, without_producer_fenced};
use crate::server::kafka::fencing::{self, Sender, producer_epoch};
use crate::server::kafka::groups::consumer::HeldTopics;
use crate::service::{IdLock, ServiceError};
use crate::wire::kafka::api_key::ApiKey;
use crate::wire::kafka::error_code::{self as code, Failure};
use crate::wire::kafka::reader::Topics;
use crate::wire::kafka::request::{Commit, Membership};
use crate::wire::kafka::transactions::{InitProducerId, ProducerClaim};
use crate::wire::kafka::writer::Writer;

/// The first version of InitProducerId that has the error `PRODUCER_FENCED`, and that of most other requests.
const INIT_FENCED_SINCE: i16 = 4;
const FENCED_SINCE: i16 = 2;

/// Gives a producer its id and epoch.
pub(super) async fn init(call: &Call<'_>, request: &InitProducerId, out: &mut Writer) {
    let id = request.transactional_id.as_deref();
    let started = match id {
        Some(id) => start(call, id, request).await,
        // The id is random, so that no counter has to be stored. The operating system seeds `RandomState`.
        None => Ok(producer_epoch((RandomState::new().hash_one(0) >> 1).cast_signed(), 0)),
    };
    let started = in_version(started, out.version >= INIT_FENCED_SINCE);
    out.throttle(0).outcome(Resource::TransactionalId(id.unwrap_or_default()), &started);
    let producer = started.unwrap_or(producer_epoch(-1, -1));
    out.i64(producer.id).i16(producer.epoch.cast_signed());
}

async fn start(
    call: &Call<'_>,
    id: &str,
    request: &InitProducerId,
) -> Result<ProducerEpoch, Failure> {
    call.check_transactional_id(id, Need::UseTransaction)?;
    let named = match request.current {
        (-1, -1) => None,
        (-1, _) | (_, -1) => {
            return Err(code::INVALID_REQUEST
                .because("the request must have both a producer id and an epoch, or neither"));
        }
        (producer_id, epoch) => Some(producer_epoch(producer_id, epoch)),
    };
    let sender = Sender::Starting(named);
    let lock = fencing::lock(call, ApiKey::InitProducerId, id, sender, of_transaction).await?;
    lock.init(request.timeout_ms, named).await.map_err(of_transaction)
}

/// Checks the epoch of a producer, and locks its id. As in Kafka, its permissions are checked before that.
async fn lock(
    call: &Call<'_>,
    api: ApiKey,
    claim: &ProducerClaim,
) -> Result<(IdLock, ProducerEpoch), Failure> {
    let producer = producer_epoch(claim.producer_id, claim.epoch);
    let sender = match api {
        ApiKey::AddPartitionsToTxn | ApiKey::EndTxn => Sender::MaybeTimedOut(producer),
        _ => Sender::Running(producer),
    };
    Ok((fencing::lock(call, api, &claim.id, sender, of_transaction).await?, producer))
}

/// Whether each partition's topic is denied. Kafka reports that even if it rejects the producer, too.
fn denials<T>(call: &Call<'_>, topics: &Topics<T>, need: Need) -> Vec<Result<(), Failure>> {
    let mut results = Vec::new();
    for (name, partitions) in topics {
        let result = match call.topic(name, need) {
            Err(denied) if denied.code == code::TOPIC_AUTHORIZATION_FAILED => Err(denied),
            _ => Ok(()),
        };
        results.extend(partitions.iter().map(|_| result.clone()));
    }
    results
}

fn in_version<T>(result: Result<T, Failure>, has_producer_fenced: bool) -> Result<T, Failure> {
    if has_producer_fenced { result } else { result.map_err(without_producer_fenced) }
}

/// Finds the log of a partition that is to take part in a transaction.
fn log_of<'a>(
    catalog: &'a Catalog,
    topic: &Result<LogName, Failure>,
    index: i32,
) -> Result<&'a LogEntry, Failure> {
    let topic = topic.as_ref().map_err(Failure::clone)?;
    if topic.is_default() {
        return Err(ServiceError::from(TransactionError::DefaultLog).into());
    }
    Ok(partition_entry(catalog, topic, index).ok_or(code::UNKNOWN_TOPIC_OR_PARTITION)?)
}

/// Serves AddPartitionsToTxn. If one partition is rejected, none is added.
pub(super) async fn add_partitions(
    call: &Call<'_>,
    claim: &ProducerClaim,
    topics: &Topics<i32>,
    out: &mut Writer,
) {
    let mut checked = Vec::new();
    let added = async {
        call.check_transactional_id(&claim.id, Need::UseTransaction)?;
        let locked = lock(call, ApiKey::AddPartitionsToTxn, claim).await;
        let (lock, producer) =
            locked.inspect_err(|_| checked = denials(call, topics, Need::Append))?;
        let catalog = lock.catalog();
        // After this code, clients abort and ask for a new epoch. A commit or its offsets must not get it, because
        // Kafka Streams would stop, whereas it replaces a producer that is fenced.
        if catalog.has_timed_out(&claim.id, producer) {
            return Err(code::UNKNOWN_PRODUCER_ID.because(fencing::TIMED_OUT));
        }

        let mut logs = BTreeSet::new();
        for (name, indexes) in topics {
            let topic = call.existing_topic(name, Need::Append);
            for index in indexes {
                let log = log_of(&catalog, &topic, *index);
                logs.extend(log.as_ref().ok().map(|log| (log.name.clone(), log.id)));
                checked.push(log.map(drop));
            }
        }
        if checked.iter().any(Result::is_err) {
            return Err(code::OPERATION_NOT_ATTEMPTED.into());
        }

        lock.join(producer, Vec::from_iter(logs)).await.map_err(of_transaction)
    };
    let added = in_version(added.await, out.version >= FENCED_SINCE);

    let mut checked = checked.into_iter();
    out.throttle(0).array(topics, |out, (name, indexes)| {
        out.string(name).array(indexes, |out, index| match checked.next() {
            Some(own @ Err(_)) => out.i32(*index).outcome(Resource::Partition(name, *index), &own),
            _ => out.i32(*index).outcome(Resource::TransactionalId(&claim.id), &added),
        })
    });
}

/// Serves AddOffsetsToTxn. It only opens the transaction, because TxnOffsetCommit names the group again.
pub(super) async fn add_offsets(
    call: &Call<'_>,
    claim: &ProducerClaim,
    group: &str,
    out: &mut Writer,
) {
    let added = async {
        call.check_transactional_id(&claim.id, Need::UseTransaction)?;
        call.check_group(group, Need::UseGroup)?;
        let (lock, producer) = lock(call, ApiKey::AddOffsetsToTxn, claim).await?;
        lock.join(producer, Vec::new()).await.map_err(of_transaction)
    };
    let added = in_version(added.await, out.version >= FENCED_SINCE);
    out.throttle(0).outcome(Resource::TransactionalId(&claim.id), &added);
}

/// Serves TxnOffsetCommit. Each partition is checked by itself, and all that pass get a pending cursor.
pub(super) async fn commit_offsets(
    call: &Call<'_>,
    claim: &ProducerClaim,
    membership: &Membership,
    topics: &Topics<Commit>,
    out: &mut Writer,
) {
    let Membership { group, generation, .. } = membership;
    let mut checked = Vec::new();
    let committed = async {
        call.check_transactional_id(&claim.id, Need::UseTransaction)?;
        call.check_group(group, Need::UseGroup)?;
        let locked = lock(call, ApiKey::TxnOffsetCommit, claim).await;
        let (lock, producer) =
            locked.inspect_err(|_| checked = denials(call, topics, Need::Read))?;
        let coordinator = &call.broker.groups;
        let (held, _writing) = coordinator.begin_transactional_commit(membership, topics).await?;
        let cursors =
            pending_cursors(call, &lock.catalog(), group, topics, &held, &mut checked).await;
        let stored = lock.set_cursors(producer, group.clone(), cursors, *generation >= 0);
        stored.await.map_err(of_transaction)?;
        if checked.iter().any(Result::is_ok) {
            coordinator.note_use(group);
        }
        Ok(())
    };
    let committed = in_version(committed.await, false);
    write_commits(out.throttle(0), group, topics, checked, &committed);
}

/// Returns the cursors that a request sets, and adds the result of each partition's checks to `checked`.
async fn pending_cursors(
    call: &Call<'_>,
    catalog: &Catalog,
    group: &str,
    topics: &Topics<Commit>,
    held: &HeldTopics,
    checked: &mut Vec<Result<(), Failure>>,
) -> Vec<(LogName, PendingCursor)> {
    let mut cursors = BTreeMap::new();
    for (name, commits) in topics {
        let topic = call.existing_topic(name, Need::Read);
        let topic = topic.and_then(|topic| held.check(name, catalog).map(|()| topic));
        for commit in commits {
            let prepared = async {
                let log = log_of(catalog, &topic, commit.index)?;
                call.check_cursor(group, log)?;
                let commit = &resolve_earliest(call, log, commit).await?;
                let offset = update_for(group, commit)?.ok_or(code::OFFSET_OUT_OF_RANGE)?.offset;
                let cursor = PendingCursor { id: log.id, offset, note: commit.note.clone() };
                cursors.insert(log.name.clone(), cursor);
                Ok(())
            };
            checked.push(prepared.await);
        }
    }
    Vec::from_iter(cursors)
}

/// Serves EndTxn.
pub(super) async fn end(call: &Call<'_>, claim: &ProducerClaim, is_commit: bool, out: &mut Writer) {
    let outcome = if is_commit { TransactionOutcome::Commit } else { TransactionOutcome::Abort };
    let ended = async {
        call.check_transactional_id(&claim.id, Need::UseTransaction)?;
        let (lock, producer) = lock(call, ApiKey::EndTxn, claim).await?;
        lock.end(producer, outcome).await.map_err(of_transaction)
    };
    let ended = in_version(ended.await, out.version >= FENCED_SINCE);
    out.throttle(0).outcome(Resource::TransactionalId(&claim.id), &ended);
}

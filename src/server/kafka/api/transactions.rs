//! InitProducerId, AddPartitionsToTxn, AddOffsetsToTxn, TxnOffsetCommit and EndTxn. Each is one change of the catalog,
//! which has the rules. The id stays locked from the check of a request until its change is durable.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, RandomState};

use super::offsets::{resolve_earliest, update_for, write_commits};
use crate::log::{
    Catalog, LogEntry, LogName, Offset, PendingCursor, ProducerEpoch, TransactionError,
    TransactionOutcome, TransactionState,
};
use crate::server::admission::Need;
use crate::server::kafka::call::{Call, FailedResource, partition_entry};
use crate::server::kafka::failure::{of_coordinator, of_transaction, without_producer_fenced};
use crate::server::kafka::fencing::{self, Sender, producer_epoch};
use crate::server::kafka::groups::consumer::HeldTopics;
use crate::service::{IdLock, ServiceError};
use crate::text::time::now_us;
use crate::wire::kafka::api_key::ApiKey;
use crate::wire::kafka::error_code::{self as code, Failure};
use crate::wire::kafka::reader::{Topics, merged};
use crate::wire::kafka::request::{Commit, Membership};
use crate::wire::kafka::transactions::{InitProducerId, ProducerClaim, TransactionFilter};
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
    out.throttle(0).outcome(FailedResource::TransactionalId(id.unwrap_or_default()), &started);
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
            Some(own @ Err(_)) => {
                out.i32(*index).outcome(FailedResource::Partition(name, *index), &own)
            }
            _ => out.i32(*index).outcome(FailedResource::TransactionalId(&claim.id), &added),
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
    out.throttle(0).outcome(FailedResource::TransactionalId(&claim.id), &added);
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
    out.throttle(0).outcome(FailedResource::TransactionalId(&claim.id), &ended);
}

// ListTransactions, DescribeTransactions and DescribeProducers. They show only the ids that the caller may use.

/// The states that a filter may name. A transaction ends in one step here, so no id ever has the last four.
const STATES: [&str; 8] = [
    "Empty",
    "Ongoing",
    "CompleteCommit",
    "CompleteAbort",
    "PrepareCommit",
    "PrepareAbort",
    "PrepareEpochFence",
    "Dead",
];

const fn state_name(state: &TransactionState) -> &'static str {
    match (&state.open, state.last_outcome) {
        (Some(_), _) => "Ongoing",
        (None, None) => "Empty",
        (None, Some(TransactionOutcome::Commit)) => "CompleteCommit",
        (None, Some(TransactionOutcome::Abort)) => "CompleteAbort",
    }
}

const fn to_ms(timestamp_us: u64) -> i64 {
    (timestamp_us / 1000).cast_signed()
}

/// Serves ListTransactions. Returns `None` if an empty list would mislead the client, which closes the connection.
pub(super) async fn list(
    call: &Call<'_>,
    filter: &TransactionFilter,
    out: &mut Writer,
) -> Option<()> {
    let catalog = match call.set.backend.leading_term() {
        Some(_) => call.catalog().await.map(Some).map_err(of_coordinator),
        None if call.may_leave_listing_to_leader() => Ok(None),
        None => return None,
    };
    let now_us = now_us();
    let ids = catalog.iter().flatten().flat_map(|catalog| catalog.transactions_after(""));
    let listed = ids.filter(|(id, state)| {
        is_wanted(filter, state, now_us) && call.caller.may_see_transaction(id)
    });
    let unknown_states = filter.states.iter().filter(|state| !STATES.contains(&state.as_str()));
    out.throttle(0).outcome("all transactional ids", &catalog);
    out.values(Vec::from_iter(unknown_states), |out, state| out.string(state));
    out.array(Vec::from_iter(listed), |out, (id, state)| {
        out.string(id).i64(state.producer.id).string(state_name(state))
    });
    Some(())
}

fn is_wanted(filter: &TransactionFilter, state: &TransactionState, now_us: u64) -> bool {
    let age_ms = state.open.as_ref().map(|open| now_us.saturating_sub(open.started_us) / 1000);
    (filter.states.is_empty() || filter.states.contains(state_name(state)))
        && (filter.producer_ids.is_empty() || filter.producer_ids.contains(&state.producer.id))
        && filter.min_age_ms.is_none_or(|min_ms| age_ms.is_some_and(|age_ms| age_ms > min_ms))
}

pub(super) async fn describe(call: &Call<'_>, ids: BTreeSet<String>, out: &mut Writer) {
    out.throttle(0).count(ids.len());
    for id in ids {
        let state = state_of(call, &id).await;
        out.outcome(FailedResource::TransactionalId(&id), &state).string(&id);
        match state {
            Ok(state) => write_state(call, &state, out),
            Err(_) => out.string("").i32(0).i64(-1).i64(-1).i16(-1).count(0),
        };
        out.end();
    }
}

async fn state_of(call: &Call<'_>, id: &str) -> Result<TransactionState, Failure> {
    call.check_transactional_id(id, Need::SeeTransaction)?;
    call.set.backend.leading_term().ok_or(code::NOT_COORDINATOR)?;
    let catalog = call.catalog().await.map_err(of_coordinator)?;
    Ok(catalog.transaction(id).ok_or(code::TRANSACTIONAL_ID_NOT_FOUND)?.clone())
}

fn write_state<'a>(
    call: &Call<'_>,
    state: &TransactionState,
    out: &'a mut Writer,
) -> &'a mut Writer {
    let mut topics: BTreeMap<&str, BTreeSet<i32>> = BTreeMap::new();
    let logs = state.open.iter().flat_map(|open| open.logs.keys());
    for log in logs.filter(|log| call.caller.may_see(log)) {
        topics.entry(log.topic()).or_default().insert(log.partition_number().cast_signed());
    }
    out.string(state_name(state)).i32(state.timeout_ms.cast_signed());
    out.i64(state.open.as_ref().map_or(-1, |open| to_ms(open.started_us)));
    out.i64(state.producer.id).i16(state.producer.epoch.cast_signed());
    out.array(topics, |out, (topic, indexes)| out.string(topic).values(indexes, Writer::i32))
}

/// The open transactions of each log, each with the offset at which the log has joined it.
type Producers<'a> = BTreeMap<&'a LogName, Vec<(&'a TransactionState, Offset)>>;

/// Serves DescribeProducers. It shows only the producers with an open transaction in a partition, because a log knows
/// the others just by a hash of their id.
pub(super) async fn producers(call: &Call<'_>, topics: Topics<i32>, out: &mut Writer) {
    let catalog = match call.set.backend.leading_term() {
        Some(_) => call.catalog().await.map_err(Failure::from),
        None => Err(code::NOT_LEADER_OR_FOLLOWER.into()),
    };
    let producers = catalog.as_ref().map(|catalog| by_log(call, catalog)).unwrap_or_default();
    out.throttle(0).array(merged(topics), |out, (name, indexes)| {
        let topic = call.topic(&name, Need::SeeProducers);
        out.string(&name).array(indexes, |out, index| {
            let log = topic.as_ref().map_err(Failure::clone).and_then(|topic| {
                let log = partition_entry(catalog.as_ref().map_err(Failure::clone)?, topic, index);
                Ok(log.ok_or(code::UNKNOWN_TOPIC_OR_PARTITION)?)
            });
            out.i32(index).outcome(FailedResource::Partition(&name, index), &log).message(&log);
            let found = log.ok().and_then(|log| producers.get(&log.name));
            out.array(found.map_or(&[][..], Vec::as_slice), |out, (state, start)| {
                // The catalog knows no sequences, and there is no coordinator's epoch.
                out.i64(state.producer.id).i32(state.producer.epoch.into()).i32(-1);
                out.i64(to_ms(state.used_us)).i32(-1).i64(start.0.cast_signed())
            })
        })
    });
}

fn by_log<'a>(call: &Call<'_>, catalog: &'a Catalog) -> Producers<'a> {
    let mut producers = Producers::new();
    let visible = catalog.open_transactions().filter(|(id, _)| call.caller.may_see_transaction(id));
    for (_, state) in visible {
        for (name, (_, number)) in state.open.iter().flat_map(|open| &open.logs) {
            let start = catalog.get(name).ok().and_then(|log| log.numbers.joined_at(*number));
            producers.entry(name).or_default().extend(start.map(|start| (state, start)));
        }
    }
    producers
}

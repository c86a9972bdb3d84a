//! ListTransactions, DescribeTransactions and DescribeProducers. They show only the ids that the caller may use.

use std::collections::{BTreeMap, BTreeSet};

use crate::log::{Catalog, LogName, Offset, TransactionOutcome, TransactionState};
use crate::server::admission::Need;
use crate::server::kafka::call::{Call, Resource, partition_entry};
use crate::server::kafka::failure::of_coordinator;
use crate::text::time::now_us;
use crate::wire::kafka::error_code::{self as code, Failure};
use crate::wire::kafka::reader::{Topics, merged};
use crate::wire::kafka::transactions::TransactionFilter;
use crate::wire::kafka::writer::Writer;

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
        out.outcome(Resource::TransactionalId(&id), &state).string(&id);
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
            out.i32(index).outcome(Resource::Partition(&name, index), &log).message(&log);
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

//! OffsetCommit and OffsetFetch. A group's offset in a partition is the cursor of its name in that log.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::log::{Catalog, Change, CursorUpdate, Expected, LogId, LogName, Offset};
use crate::server::admission::Action;
use crate::server::kafka::call::{Call, Resource, partition_entry, partitions};
use crate::server::kafka::failure::{of_committed_log, of_coordinator};
use crate::server::kafka::protocol::error_code::{self as code, Failure};
use crate::server::kafka::protocol::reader::Topics;
use crate::server::kafka::protocol::request::{Commit, Membership};
use crate::server::kafka::protocol::writer::Writer;

/// The catalog, if the caller may use the group, and this server is its coordinator.
pub(super) async fn catalog_for(call: &Call<'_>, group: &str) -> Result<Arc<Catalog>, Failure> {
    call.check_group(group)?;
    call.broker.groups.term().await?;
    call.set.backend.read_barrier().await.map_err(of_coordinator)
}

/// A cursor's new state; `None` drops it.
type Update = Option<CursorUpdate>;

/// The partitions without a failure of their own are committed together.
pub(super) async fn commit(
    call: &Call<'_>,
    claim: &Membership,
    topics: Topics<Commit>,
    out: &mut Writer,
) {
    let mut checked = Vec::new();
    let committed = async {
        call.check_group(&claim.group)?;
        let changes = changes_for(call, &claim.group, &topics, &mut checked);
        call.broker.groups.commit(claim, changes).await
    };
    let committed = committed.await;
    let group = Resource::Group(&claim.group);
    let mut checked = checked.into_iter();
    out.throttle(3).array(&topics, |out, (name, commits)| {
        out.string(name).array(commits, |out, commit| {
            let partition = Resource::Partition(name, commit.index);
            out.i32(commit.index);
            match checked.next() {
                Some(own @ Err(_)) => out.outcome(format_args!("{group}, {partition}"), &own),
                _ => out.outcome(group, &committed),
            }
        })
    });
}

/// Adds the result of each partition's own checks to `checked`.
async fn changes_for(
    call: &Call<'_>,
    group: &str,
    topics: &Topics<Commit>,
    checked: &mut Vec<Result<(), Failure>>,
) -> Result<Vec<Change>, Failure> {
    let catalog = call.set.backend.read_barrier().await.map_err(of_coordinator)?;
    let mut updates = BTreeMap::new();
    for (name, commits) in topics {
        let topic = call.existing_topic(name, Action::Consume);
        for commit in commits {
            let prepared = async {
                let log = partition_entry(
                    &catalog,
                    topic.as_ref().map_err(Failure::clone)?,
                    commit.index,
                );
                let log = log.ok_or(code::UNKNOWN_TOPIC_OR_PARTITION)?;
                let update = update_for(group, commit)?;
                let old = log.cursor(group).map(|old| (old.offset, Some(&old.note)));
                // Idle consumers repeat their commits.
                let is_repeated = old == update.as_ref().map(|new| (new.offset, new.note.as_ref()));
                // Without a cursor, a write would have nothing to delete.
                if is_repeated && (old.is_none() || call.set.backend.is_catalog_durable()) {
                    updates.remove(&log.id);
                    return Ok(());
                }
                if let Some(update) = &update {
                    call.set
                        .backend
                        .sync_before(&log.name, log.id, update.offset)
                        .await
                        .map_err(of_committed_log)?;
                }
                updates.insert(log.id, (log.name.clone(), update));
                Ok(())
            };
            checked.push(prepared.await);
        }
    }
    Ok(to_changes(group, updates))
}

/// A negative offset means "no position". kafkajs commits one to have `auto.offset.reset` applied.
fn update_for(group: &str, commit: &Commit) -> Result<Update, Failure> {
    let Ok(offset) = u64::try_from(commit.offset) else { return Ok(None) };
    let update = CursorUpdate {
        note: Some(commit.note.clone()),
        ..CursorUpdate::new(group, Offset(offset))
    };
    update
        .validate()
        .map_err(|error| code::OFFSET_METADATA_TOO_LARGE.because(error.to_string()))?;
    Ok(Some(update))
}

fn to_changes(group: &str, updates: BTreeMap<LogId, (LogName, Update)>) -> Vec<Change> {
    let mut changes = Vec::new();
    let mut moves = Vec::new();
    for (id, (name, update)) in updates {
        match update {
            Some(update) => moves.push((name, id, update)),
            None => changes.push(Change::DeleteCursor {
                name,
                id,
                cursor: group.to_owned(),
                expected: Expected::Any,
            }),
        }
    }
    changes.extend((!moves.is_empty()).then_some(Change::SetCursors(moves)));
    changes
}

pub(super) async fn fetch(
    call: &Call<'_>,
    group: &str,
    asked: Option<Topics<i32>>,
    out: &mut Writer,
) {
    let catalog = catalog_for(call, group).await;
    let mut wanted: BTreeMap<String, BTreeSet<i32>> = BTreeMap::new();
    let asked = asked.or_else(|| Some(committed(call, catalog.as_ref().ok()?, group)));
    // From version 2 on, a failure of the group is reported once, without partitions.
    let asked = asked.filter(|_| catalog.is_ok() || out.version < 2);
    for (name, indexes) in asked.unwrap_or_default() {
        wanted.entry(name).or_default().extend(indexes);
    }
    let group_resource = Resource::Group(group);
    out.throttle(3).array(wanted, |out, (name, indexes)| {
        let topic = catalog.as_ref().map_err(Failure::clone).and_then(|catalog| {
            match call.topic(&name, Action::Consume) {
                // As in Kafka, a topic that doesn't exist has no offsets, whatever its name is.
                Err(failure) if failure.code == code::INVALID_TOPIC_EXCEPTION => Ok(None),
                topic => Ok(Some((catalog, topic?))),
            }
        });
        out.string(&name).array(indexes, |out, index| {
            let found = topic.as_ref().ok().and_then(Option::as_ref);
            let log = found.and_then(|(catalog, topic)| partition_entry(catalog, topic, index));
            let cursor = log.and_then(|log| log.cursor(group));
            let (offset, note) =
                cursor.map_or((-1, ""), |cursor| (cursor.offset.0.cast_signed(), &cursor.note));
            out.i32(index).i64(offset).since(5, |epoch| epoch.i32(-1)).string(note);
            out.outcome(format_args!("{group_resource}, {}", Resource::Topic(&name)), &topic)
        })
    });
    out.since(2, |out| out.outcome(group_resource, &catalog));
}

/// The partitions in which the group has an offset that the caller may see.
fn committed(call: &Call<'_>, catalog: &Catalog, group: &str) -> Topics<i32> {
    let topics = BTreeSet::from_iter(catalog.logs_with_cursor(group).map(|log| log.name.topic()));
    let with_cursors = topics.into_iter().filter_map(|topic| {
        // The default log's name is none that Kafka allows.
        let topic = &LogName::new(topic).ok().filter(|topic| !topic.is_default())?;
        let logs = (0..).zip(partitions(catalog, topic));
        let indexes = Vec::from_iter(
            logs.filter(|(_, log)| log.cursor(group).is_some()).map(|(index, _)| index),
        );
        (!indexes.is_empty() && call.caller.may(topic, Action::Consume))
            .then(|| (topic.to_string(), indexes))
    });
    with_cursors.collect()
}

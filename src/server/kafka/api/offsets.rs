//! OffsetCommit and OffsetFetch. A group's offset in a partition is the cursor of its name in that log.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::log::{Catalog, Change, CursorUpdate, LogEntry, LogName, Offset};
use crate::server::admission::Action;
use crate::server::kafka::call::{Call, partition_entry, partitions, topics};
use crate::server::kafka::failure::of_coordinator;
use crate::server::kafka::protocol::error_code::{self as code, ErrorCode};
use crate::server::kafka::protocol::reader::Topics;
use crate::server::kafka::protocol::request::{Commit, Membership};
use crate::server::kafka::protocol::writer::Writer;

/// The catalog, if the caller may use the group, and this server is its coordinator.
pub(super) async fn catalog_for(call: &Call<'_>, group: &str) -> Result<Arc<Catalog>, ErrorCode> {
    call.check_group(group)?;
    call.broker.groups.term().await?;
    call.set.latest_catalog().await.map_err(of_coordinator)
}

/// The partitions without an error of their own are committed together.
pub(super) async fn commit(
    call: &Call<'_>,
    claim: &Membership,
    topics: Topics<Commit>,
    out: &mut Writer,
) {
    let mut errors = Vec::new();
    let committed = async {
        call.check_group(&claim.group)?;
        let change = async || {
            let catalog = call.set.latest_catalog().await.map_err(of_coordinator)?;
            Ok(change_for(call, &catalog, &claim.group, &topics, &mut errors))
        };
        call.broker.groups.commit(claim, change).await
    };
    let committed = committed.await;
    let mut errors = errors.into_iter();
    out.throttle(3).array(&topics, |out, (name, commits)| {
        out.string(name).array(commits, |out, commit| {
            out.i32(commit.index).outcome(&errors.next().flatten().map_or(committed, Err))
        })
    });
}

/// Adds the error of each partition to `errors`. `None` if no cursor moves: idle consumers repeat their commits.
fn change_for(
    call: &Call<'_>,
    catalog: &Catalog,
    group: &str,
    topics: &Topics<Commit>,
    errors: &mut Vec<Option<ErrorCode>>,
) -> Option<Change> {
    let mut updates = BTreeMap::new();
    for (name, commits) in topics {
        let topic = call.topic(name, Action::Consume).map_err(ErrorCode::from);
        for commit in commits {
            let update = topic.clone().and_then(|topic| update_for(catalog, &topic, group, commit));
            errors.push(update.as_ref().err().copied());
            updates.extend(update.map(|(log, update)| (log.id, (log, update))));
        }
    }
    let moves = |(log, update): &(&LogEntry, CursorUpdate)| {
        log.cursor(group).is_none_or(|old| {
            old.offset != update.offset || Some(&old.note) != update.note.as_ref()
        })
    };
    let updates =
        updates.into_values().filter(moves).map(|(log, update)| (log.name.clone(), log.id, update));
    Some(Vec::from_iter(updates)).filter(|updates| !updates.is_empty()).map(Change::SetCursors)
}

fn update_for<'a>(
    catalog: &'a Catalog,
    topic: &LogName,
    group: &str,
    commit: &Commit,
) -> Result<(&'a LogEntry, CursorUpdate), ErrorCode> {
    let log =
        partition_entry(catalog, topic, commit.index).ok_or(code::UNKNOWN_TOPIC_OR_PARTITION)?;
    let offset = u64::try_from(commit.offset).map_err(|_| code::OFFSET_OUT_OF_RANGE)?;
    let update = CursorUpdate {
        note: Some(commit.note.clone()),
        ..CursorUpdate::new(group, Offset(offset))
    };
    update.validate().map_err(|_| code::OFFSET_METADATA_TOO_LARGE)?;
    Ok((log, update))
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
    for (name, indexes) in asked.unwrap_or_default() {
        wanted.entry(name).or_default().extend(indexes);
    }
    out.throttle(3).array(wanted, |out, (name, indexes)| {
        let catalog = catalog.as_ref().map_err(|error| *error);
        let topic = catalog.and_then(|catalog| Ok((catalog, call.topic(&name, Action::Consume)?)));
        out.string(&name).array(indexes, |out, index| {
            let log = topic
                .as_ref()
                .ok()
                .and_then(|(catalog, topic)| partition_entry(catalog, topic, index));
            let cursor = log.and_then(|log| log.cursor(group));
            let (offset, note) =
                cursor.map_or((-1, ""), |cursor| (cursor.offset.0.cast_signed(), &cursor.note));
            out.i32(index).i64(offset).since(5, |epoch| epoch.i32(-1)).string(note).outcome(&topic)
        })
    });
    out.since(2, |out| out.outcome(&catalog));
}

/// The partitions in which the group has an offset that the caller may see.
fn committed(call: &Call<'_>, catalog: &Catalog, group: &str) -> Topics<i32> {
    let with_cursors = topics(catalog).filter_map(|topic| {
        let logs = (0..).zip(partitions(catalog, topic));
        let indexes = Vec::from_iter(
            logs.filter(|(_, log)| log.cursor(group).is_some()).map(|(index, _)| index),
        );
        (!indexes.is_empty() && call.caller.may(topic, Action::Consume))
            .then(|| (topic.to_string(), indexes))
    });
    with_cursors.collect()
}

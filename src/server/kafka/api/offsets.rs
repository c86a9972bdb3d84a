//! OffsetCommit, OffsetFetch and OffsetDelete. A group's offset in a partition is stored as a cursor of that
//! partition's log. The cursor has the same name as the group.

use std::collections::{BTreeMap, BTreeSet};

use crate::log::{
    CONSUMER, Catalog, Cursor, CursorUpdate, LogEntry, LogName, Offset, OffsetUpdate,
};
use crate::server::admission::{Action, Need};
use crate::server::kafka::call::{Call, FailedResource, partition_entry, partitions};
use crate::server::kafka::failure::{of_committed_log, of_coordinator};
use crate::server::kafka::groups::consumer::HeldTopics;
use crate::service::audit::Event;
use crate::wire::kafka::error_code::{self as code, Failure};
use crate::wire::kafka::reader::{Topics, merged};
use crate::wire::kafka::request::{Commit, Membership, OffsetFetch};
use crate::wire::kafka::writer::Writer;

/// The offset that kafkajs commits to move a group to the start of a partition.
const EARLIEST: i64 = -2;

/// The offset that goes with `UNSTABLE_OFFSET_COMMIT`: librdkafka's value for "ask for the committed offset". That
/// client continues from this offset in spite of the error, if its assignment has changed meanwhile. With Kafka's -1, it
/// would apply `auto.offset.reset`, and so repeat or skip records.
const ASK_AGAIN: i64 = -1000;

/// A cursor's new state. `None` deletes the cursor.
pub(super) type Update = Option<CursorUpdate>;

/// Serves OffsetCommit. Each partition is checked by itself, and all that pass are committed in one write.
pub(super) async fn commit(
    call: &Call<'_>,
    claim: &Membership,
    topics: Topics<Commit>,
    out: &mut Writer,
) {
    let mut checked = Vec::new();
    let committed = async {
        call.check_group(&claim.group, Need::UseGroup)?;
        let group = &claim.group;
        let claim = Some((claim, &topics));
        let groups = &call.broker.groups;
        groups
            .commit(group, claim, |held| change_for(call, group, &topics, held, &mut checked))
            .await
    };
    let committed = committed.await;
    if committed.is_ok() && claim.generation < 0 {
        trace_commits(call, &claim.group, &topics, &checked);
    }
    write_commits(out.throttle(3), &claim.group, &topics, checked, &committed);
}

/// Leaves a trace of a commit from outside the group, since that is how Kafka's tools reset one.
fn trace_commits(
    call: &Call<'_>,
    group: &str,
    topics: &Topics<Commit>,
    checked: &[Result<(), Failure>],
) {
    let mut checked = checked.iter();
    for (topic, commits) in topics {
        let n_offsets = checked.by_ref().take(commits.len()).flatten().count();
        call.summarize(Event::offsets_set(group, topic), n_offsets as u64);
    }
}

/// Writes the result of each partition of a commit: the failure of its own checks, or else that of the whole commit.
pub(super) fn write_commits(
    out: &mut Writer,
    group: &str,
    topics: &Topics<Commit>,
    checked: Vec<Result<(), Failure>>,
    committed: &Result<(), Failure>,
) {
    let group = FailedResource::Group(group);
    let mut checked = checked.into_iter();
    out.array(topics, |out, (name, commits)| {
        out.string(name).array(commits, |out, commit| {
            let partition = FailedResource::Partition(name, commit.index);
            out.i32(commit.index);
            match checked.next() {
                Some(own @ Err(_)) => out.outcome(format_args!("{group}, {partition}"), &own),
                _ => out.outcome(group, committed),
            }
        })
    });
}

/// Returns the cursor updates that a commit needs, and adds the result of each partition's checks to `checked`.
async fn change_for(
    call: &Call<'_>,
    group: &str,
    topics: &Topics<Commit>,
    held: HeldTopics,
    checked: &mut Vec<Result<(), Failure>>,
) -> Result<Vec<OffsetUpdate>, Failure> {
    let catalog = call.catalog().await.map_err(of_coordinator)?;
    let mut updates = BTreeMap::new();
    for (name, commits) in topics {
        let topic = call.existing_topic(name, Need::Read);
        let topic = topic.and_then(|topic| held.check(name, &*catalog).map(|()| topic));
        for commit in commits {
            let prepared = async {
                let topic = topic.as_ref().map_err(Failure::clone)?;
                let log = partition_entry(&catalog, topic, commit.index);
                let log = log.ok_or(code::UNKNOWN_TOPIC_OR_PARTITION)?;
                call.check_cursor(group, log)?;
                let commit = &resolve_earliest(call, log, commit).await?;
                let update = update_for(group, commit)?;

                let keeps_hold = update.is_none() && log.is_held_by(group);
                let changes_nothing = is_redundant(call, log.cursor(group), &update)
                    && !catalog.has_pending_cursor(group, &log.name);
                if keeps_hold || changes_nothing {
                    updates.remove(&log.id);
                    return Ok(());
                }

                if let Some(update) = &update {
                    let synced = call.set.backend.sync_before(&log.name, log.id, update.offset);
                    synced.await.map_err(of_committed_log)?;
                }
                updates.insert(log.id, (log.name.clone(), log.id, update));
                Ok(())
            };
            checked.push(prepared.await);
        }
    }
    Ok(updates.into_values().collect())
}

/// Replaces [`EARLIEST`] in a commit by the offset at which the log starts, since a cursor can't be negative.
pub(super) async fn resolve_earliest(
    call: &Call<'_>,
    log: &LogEntry,
    commit: &Commit,
) -> Result<Commit, Failure> {
    let mut commit = commit.clone();
    if commit.offset == EARLIEST {
        let log = call.set.get(&log.name, Some(log.id)).await.map_err(of_committed_log)?;
        commit.offset = log.info().lowest.0.cast_signed();
    }
    Ok(commit)
}

/// True if a commit would change nothing, and so needs no write. Idle consumers keep committing the same offsets.
fn is_redundant(call: &Call<'_>, old: Option<&Cursor>, update: &Update) -> bool {
    let Some(old) = old else { return update.is_none() };
    update
        .as_ref()
        .is_some_and(|new| new.offset == old.offset && new.note.as_ref() == Some(&old.note))
        && old.is_group
        && !call.broker.groups.needs_renewal(old)
        && call.set.backend.is_catalog_durable()
}

/// Converts a commit to a cursor update. A negative offset means "no position", and deletes the cursor. kafkajs commits
/// such an offset to have `auto.offset.reset` applied.
pub(super) fn update_for(group: &str, commit: &Commit) -> Result<Update, Failure> {
    let Ok(offset) = u64::try_from(commit.offset) else { return Ok(None) };
    let note = Some(commit.note.clone());
    let update = CursorUpdate { note, ..CursorUpdate::new(group, Offset(offset)) };
    update.validate().map_err(|it| code::OFFSET_METADATA_TOO_LARGE.because(it.to_string()))?;
    Ok(Some(update))
}

/// Serves OffsetFetch, on any node. Before version 8, a request has exactly one group.
///
/// Returns `None` if this node can't confirm its catalog, which closes the connection. The admin client of librdkafka
/// keeps asking a former coordinator, and crashes if it gets `NOT_COORDINATOR` or `COORDINATOR_NOT_AVAILABLE`.
pub(super) async fn fetch(call: &Call<'_>, request: OffsetFetch, out: &mut Writer) -> Option<()> {
    let catalog = call.catalog().await.ok()?;
    out.throttle(3).since(8, |out| out.count(request.groups.len()));
    for (group, asked) in request.groups {
        out.since(8, |out| out.string(&group));
        fetch_group(call, &catalog, (&group, asked), request.requires_stable, out);
        out.since(8, Writer::end);
    }
    Some(())
}

fn fetch_group(
    call: &Call<'_>,
    catalog: &Catalog,
    (group, asked): (&str, Option<Topics<i32>>),
    requires_stable: bool,
    out: &mut Writer,
) {
    let allowed = call.check_group(group, Need::SeeGroup);
    let asked = asked.or_else(|| allowed.is_ok().then(|| committed(call, catalog, group)));
    // From version 2 on, a failure of the group is reported once, without partitions.
    let asked = asked.filter(|_| allowed.is_ok() || out.version < 2);
    let group_resource = FailedResource::Group(group);

    out.array(merged(asked.unwrap_or_default()), |out, (name, indexes)| {
        let topic = allowed.clone().and_then(|()| {
            match call.topic(&name, Need::SeeOffsets) {
                // As in Kafka, a topic that doesn't exist has no offsets, whatever its name is.
                Err(failure) if failure.code == code::INVALID_TOPIC_EXCEPTION => Ok(None),
                topic => topic.map(Some),
            }
        });
        out.string(&name).array(indexes, |out, index| {
            let found = topic.as_ref().map_err(Failure::clone).and_then(|found| match found {
                Some(topic) => offset_of(catalog, group, (topic, index), requires_stable),
                None => Ok(None),
            });
            let (offset, note) = match &found {
                Ok(Some(cursor)) => (cursor.offset.0.cast_signed(), cursor.note.as_str()),
                Err(failure) if failure.code == code::UNSTABLE_OFFSET_COMMIT => (ASK_AGAIN, ""),
                Ok(None) | Err(_) => (-1, ""),
            };
            out.i32(index).i64(offset).since(5, |epoch| epoch.i32(-1)).string(note);
            out.outcome(format_args!("{group_resource}, {}", FailedResource::Topic(&name)), &found)
        })
    });

    out.since(2, |out| out.outcome(group_resource, &allowed));
}

/// Finds a group's offset in a partition. Consumers retry `UNSTABLE_OFFSET_COMMIT`, so the partition's new owner waits
/// for the outcome of its predecessor's transaction, and doesn't process the same records again.
fn offset_of<'a>(
    catalog: &'a Catalog,
    group: &str,
    (topic, index): (&LogName, i32),
    requires_stable: bool,
) -> Result<Option<&'a Cursor>, Failure> {
    let Some(log) = partition_entry(catalog, topic, index) else { return Ok(None) };
    if requires_stable && catalog.has_pending_cursor(group, &log.name) {
        return Err(code::UNSTABLE_OFFSET_COMMIT.into());
    }
    Ok(log.group_offset(group))
}

/// Rejects deleting offsets of a group while the commit of a transaction could bring them back.
pub(super) fn check_none_pending(catalog: &Catalog, group: &str) -> Result<(), Failure> {
    if catalog.has_pending_cursors(group) {
        return Err(code::NON_EMPTY_GROUP
            .because("an open transaction has offsets of the group: wait until it has ended"));
    }
    Ok(())
}

/// The partitions in which the group has an offset that the caller may see.
fn committed(call: &Call<'_>, catalog: &Catalog, group: &str) -> Topics<i32> {
    let topics = BTreeSet::from_iter(catalog.logs_with_cursor(group).map(|log| log.name.topic()));
    let with_cursors = topics.into_iter().filter_map(|topic| {
        // The default log is left out, because its name isn't a valid topic name in Kafka.
        let topic = &LogName::new(topic).ok().filter(|topic| !topic.is_default())?;
        let logs = (0..).zip(partitions(catalog, topic));
        let indexes = Vec::from_iter(
            logs.filter(|(_, log)| log.group_offset(group).is_some()).map(|(index, _)| index),
        );
        (!indexes.is_empty() && call.caller.may(topic, Need::SeeOffsets))
            .then(|| (topic.to_string(), indexes))
    });
    with_cursors.collect()
}

/// Serves OffsetDelete. Each partition is checked by itself, and the offsets of all that pass are deleted in one write.
pub(super) async fn delete(call: &Call<'_>, group: &str, topics: &Topics<i32>, out: &mut Writer) {
    let mut checked = Vec::new();
    let deleted = async {
        call.check_group(group, Need::DeleteGroup)?;
        let groups = &call.broker.groups;
        groups.commit(group, None, |_| deletions(call, group, topics, &mut checked)).await
    };
    let deleted = deleted.await.map(|()| checked);
    for ((topic, _), results) in topics.iter().zip(deleted.iter().flatten()) {
        if results.iter().any(Result::is_ok) {
            call.actor().log(&Event::offsets_deleted(group, topic));
        }
    }
    let group = FailedResource::Group(group);
    out.outcome(group, &deleted).throttle(0);
    let results = topics.iter().zip(deleted.unwrap_or_default());
    out.array(results, |out, ((name, indexes), results)| {
        out.string(name).array(indexes.iter().zip(results), |out, (index, result)| {
            let partition = FailedResource::Partition(name, *index);
            out.i32(*index).outcome(format_args!("{group}, {partition}"), &result)
        })
    });
}

/// Returns the cursor deletions that a request needs, and adds the results of each topic's partitions to `checked`.
async fn deletions(
    call: &Call<'_>,
    group: &str,
    topics: &Topics<i32>,
    checked: &mut Vec<Vec<Result<(), Failure>>>,
) -> Result<Vec<OffsetUpdate>, Failure> {
    let catalog = call.catalog().await.map_err(of_coordinator)?;
    check_none_pending(&catalog, group)?;
    let stored = catalog.members(group);
    let is_recent = call.broker.groups.is_recent(group, &catalog);
    match stored.members.is_empty() {
        true if catalog.logs_with_cursor(group).next().is_none() && !is_recent => {
            return Err(code::GROUP_ID_NOT_FOUND.into());
        }
        // Only the subscriptions of consumers can be decoded. Other members might be using any topic.
        false if stored.protocol_type != CONSUMER => return Err(code::NON_EMPTY_GROUP.into()),
        _ => {}
    }

    let consumed = stored.topics();
    let mut deletions = BTreeMap::new();
    for (name, indexes) in topics {
        let topic = call.existing_topic(name, Need::Read);
        let delete = |index: &i32| {
            let log = partition_entry(&catalog, topic.as_ref().map_err(Failure::clone)?, *index);
            let log = log.ok_or(code::UNKNOWN_TOPIC_OR_PARTITION)?;
            call.check_cursor(group, log)?;
            if consumed.contains(&**name) {
                return Err(code::GROUP_SUBSCRIBED_TO_TOPIC.into());
            }
            if log.is_held_by(group)
                && call.caller.require(&log.name, Need::InFile(Action::Admin)).is_err()
            {
                return Err(code::TOPIC_AUTHORIZATION_FAILED
                    .because("deleting an offset with a hold needs the permission `admin`"));
            }
            deletions.insert(log.id, (log.name.clone(), log.id, None));
            Ok(())
        };
        checked.push(indexes.iter().map(delete).collect());
    }
    Ok(deletions.into_values().collect())
}

//! Chooses the manifest to restore. It has to be one that has finished a cut, since all others mix two moments.

use std::cmp::Reverse;

use futures_util::{StreamExt, stream};

use super::client::Bucket;
use crate::log::copies::bucket::{Committed, Manifest, ObjectKey, Root};
use crate::log::{LogError, LogId, LogName, ObjectId};
use crate::text::time::display_time;

/// How many manifests are read at a time, if each of many has to be.
const N_CONCURRENT: usize = 8;

/// What a state is chosen for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Purpose {
    Reading,
    /// The backup continues from the state, so a doubt about it is an error and not only a warning.
    TakeOver,
}

/// The manifest of the newest state, or of the newest one up to a time.
pub(super) async fn choose(
    bucket: &Bucket,
    root: &Root,
    at_us: Option<u64>,
    purpose: Purpose,
) -> Result<ObjectId, LogError> {
    let chosen = match at_us {
        Some(at_us) => root.at(at_us).ok_or_else(|| none_as_old(root, at_us))?,
        None => root.newest_state().ok_or_else(|| unfinished(bucket, root.current.id))?,
    };
    if root.is_certain_state(chosen) {
        return Ok(chosen.id);
    }
    first_of_cut(bucket, root, chosen, purpose).await
}

/// The manifest that has finished the cut of `chosen`. In the roots of version 0.1.3, the manifests of an unfinished cut
/// have the time of the previous one. So this goes back through the cycles for as long as that time stays the same.
async fn first_of_cut(
    bucket: &Bucket,
    root: &Root,
    chosen: &Committed,
    purpose: Purpose,
) -> Result<ObjectId, LogError> {
    let mut older = bucket.manifest_ids().await?;
    older.retain(|id| id.cycle < chosen.id.cycle);
    older.sort_by_key(|id| Reverse(*id));

    let mut first = chosen.id;
    for id in older {
        // The mark also holds for the manifests that failed commits have left in the same cycle.
        let is_marked_unfinished =
            root.manifests().any(|it| it.id.cycle == id.cycle && it.cut_us == 0);
        if id.cycle + 1 < first.cycle || is_marked_unfinished {
            break;
        }

        match bucket.cut_time(id).await {
            Ok(Some(cut_us)) if cut_us == chosen.cut_us => first = id,
            Ok(_) => {}
            Err(error) if purpose == Purpose::TakeOver => {
                let reason = format!(
                    "the takeover needs {}/{} to tell whether the state of {} is that of one moment, but can't read \
                     it ({error}): make it readable, or go on without that state by choosing another one with --at",
                    bucket.url,
                    ObjectKey::Manifest(id),
                    display_time(chosen.cut_us)
                );
                return Err(LogError::BucketRejected { reason });
            }
            Err(error) => {
                tracing::warn!(%error, "if version 0.1.3 wrote this state, it may have later changes")
            }
        }
    }
    Ok(first)
}

/// The times of the states, the oldest first.
pub(super) fn times(root: &Root) -> Vec<u64> {
    let mut times = Vec::from_iter(root.manifests().map(|it| it.cut_us).filter(|time| *time > 0));
    times.sort_unstable();
    times.dedup();
    times
}

/// The time of a later state in which a deleted topic has more records than in `chosen`. `live` is the id of the topic
/// that has its name now.
pub(super) async fn last_with_more(
    bucket: &Bucket,
    root: &Root,
    chosen: &Manifest,
    topic: &LogName,
    live: Option<LogId>,
) -> Result<Option<u64>, LogError> {
    let Some((id, n_offsets)) = extent_of(chosen, topic) else { return Ok(None) };
    let mut later = Vec::from_iter(root.manifests().filter(|it| it.cut_us > chosen.cut_us));
    later.sort_by_key(|state| state.cut_us);

    // An id never returns once it is gone, so a binary search does. There may be thousands of states.
    let mut unknown = &later[..];
    let mut found = None;
    let mut last_with_id_us = chosen.cut_us;
    while let Some(state) = unknown.get(unknown.len() / 2) {
        match extent_of(&bucket.manifest(state.id).await?, topic) {
            Some((later_id, n_later)) if later_id == id => {
                found = (n_later > n_offsets).then_some(state.cut_us);
                last_with_id_us = state.cut_us;
                unknown = &unknown[unknown.len() / 2 + 1..];
            }
            _ => unknown = &unknown[..unknown.len() / 2],
        }
    }
    if found.is_some() {
        return Ok(found);
    }

    // An earlier restore has given the topic another id, under which it may have grown, and been deleted again.
    let newest_first = later.iter().rev().take_while(|state| state.cut_us > last_with_id_us);
    let reads = Vec::from_iter(newest_first.map(|state| bucket.manifest(state.id)));
    let mut manifests = stream::iter(reads).buffered(N_CONCURRENT);
    while let Some(manifest) = manifests.next().await.transpose()? {
        let extent = extent_of(&manifest, topic);
        if extent.is_some_and(|(later_id, n_later)| Some(later_id) != live && n_later > n_offsets) {
            return Ok(Some(manifest.cut_us));
        }
    }
    Ok(None)
}

/// The id of a topic's first log, and the sum of the ends of its logs.
fn extent_of(manifest: &Manifest, topic: &LogName) -> Option<(LogId, u128)> {
    let catalog = manifest.catalog.as_ref()?;
    let logs = catalog.logs_of_topic(topic).filter_map(|log| manifest.logs.get(&log.id));
    Some((catalog.get(topic).ok()?.id, logs.map(|log| u128::from(log.copy.end.0)).sum()))
}

/// The error for a backup that has no state yet.
pub(super) fn unfinished(bucket: &Bucket, manifest: ObjectId) -> LogError {
    LogError::BucketDamaged {
        path: ObjectKey::Manifest(manifest).path(&bucket.url),
        reason: "the first upload of all logs hasn't finished",
    }
}

fn none_as_old(root: &Root, at_us: u64) -> LogError {
    let oldest = times(root).first().copied();
    let oldest = oldest
        .map_or_else(String::new, |time| format!(": the oldest is of {}", display_time(time)));
    LogError::BucketRejected {
        reason: format!("the bucket has no backup as old as {}{oldest}", display_time(at_us)),
    }
}

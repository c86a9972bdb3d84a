//! What a takeover finds out before it fences the old writer: which objects are lost, and which records it would drop.

use std::collections::HashMap;

use super::client::Bucket;
use super::{download, states};
use crate::log::copies::bucket::{Manifest, ObjectKey};
use crate::log::{LogEntry, LogError, ObjectId};
use crate::text::time::display_time;

/// The most logs that a preview names.
const MAX_NAMED_LOGS: usize = 20;

/// The sizes of a bucket's objects. A listing takes long, so it is made before the root is read for the last time.
pub(super) struct Inventory {
    sizes: HashMap<ObjectKey, u64>,
    /// This cycle was committed before the listing began.
    cycle: u64,
}

/// An object that is missing, or has another size than it should.
#[derive(Debug)]
pub(crate) struct LostObject {
    pub(super) key: ObjectKey,
    /// Whether this is a pack that the takeover leaves in the bucket, so that it can finish without it.
    pub(crate) is_evicted: bool,
    /// What is lost, as a sentence for an operator.
    pub(crate) problem: String,
}

impl Inventory {
    pub(super) async fn list(bucket: &Bucket, cycle: u64) -> Result<Inventory, LogError> {
        Ok(Inventory { sizes: HashMap::from_iter(bucket.list().await?), cycle })
    }

    /// The lost objects among those that the restored `logs` rely on.
    pub(super) async fn lost(
        &self,
        bucket: &Bucket,
        manifest: &Manifest,
        logs: &[LogEntry],
    ) -> Result<Vec<LostObject>, LogError> {
        let mut lost = Vec::new();
        for log in logs {
            for pack in &manifest.logs[&log.id].copy.packs {
                let key = pack.key(log.id);
                if !self.has(bucket, key, pack.info.n_bytes).await? {
                    let problem = format!(
                        "the bucket has lost the offsets {} to {} of {}, in {}/{key}",
                        pack.info.base,
                        pack.info.end.0 - 1,
                        log.name,
                        bucket.url
                    );
                    let is_evicted = pack.info.end <= log.eviction.end;
                    lost.push(LostObject { key, is_evicted, problem });
                }
            }
        }

        for increment in &manifest.increments {
            let key = ObjectKey::Increment(increment.id);
            if !self.has(bucket, key, increment.n_bytes).await? {
                let problem =
                    format!("the bucket has lost recent records, in {}/{key}", bucket.url);
                lost.push(LostObject { key, is_evicted: false, problem });
            }
        }
        Ok(lost)
    }

    async fn has(&self, bucket: &Bucket, key: ObjectKey, n_bytes: u64) -> Result<bool, LogError> {
        if key.cycle() > Some(self.cycle) && !self.sizes.contains_key(&key) {
            return bucket.has_object(key, n_bytes).await;
        }
        Ok(self.sizes.get(&key) == Some(&n_bytes))
    }
}

/// Says which records the backup loses if it continues from the manifest `kept` in place of the `current` one.
/// `has_copy` says whether the new writer has a log on its own disk, as a standby does that has never uploaded it.
pub(crate) async fn preview_takeover(
    bucket: &Bucket,
    current: ObjectId,
    kept: Option<ObjectId>,
    has_copy: impl Fn(&LogEntry) -> bool,
) -> Result<Vec<String>, LogError> {
    let current = bucket.manifest(current).await?;
    let Some(catalog) = &current.catalog else {
        return Ok(vec!["a takeover drops another server's unfinished first upload".to_owned()]);
    };
    let kept = match kept {
        Some(id) => match bucket.manifest(id).await {
            Err(LogError::BucketDamaged { .. }) => Manifest::default(),
            manifest => manifest?,
        },
        None => Manifest::default(),
    };

    let mut dropped = Vec::new();
    let mut replaced = Vec::new();
    for log in catalog.logs() {
        let copy = &current.logs[&log.id].copy;
        let uploaded = kept.logs.get(&log.id);
        let from = uploaded.map_or(copy.start, |it| it.copy.end.max(copy.start));
        if from < copy.end {
            let is_replaced = uploaded.is_none() && has_copy(log);
            let ranges = if is_replaced { &mut replaced } else { &mut dropped };
            ranges.push(format!("offsets {from} to {} of {}", copy.end.0 - 1, log.name));
        }
    }

    let mut lines =
        vec![format!("a takeover replaces the backup of {}", display_time(current.cut_us))];
    for (verb, ranges) in [("drops", &dropped), ("replaces", &replaced)] {
        let named = ranges.iter().take(MAX_NAMED_LOGS);
        lines.extend(named.map(|range| format!("it {verb} that backup's {range}")));
        if ranges.len() > MAX_NAMED_LOGS {
            lines.push(format!("it {verb} records of further logs, {} in all", ranges.len()));
        }
    }
    if !replaced.is_empty() {
        lines.push(
            "this server's own copies take the place of the replaced offsets, so the records among them that it lacks \
             are lost"
                .to_owned(),
        );
    }
    Ok(lines)
}

/// The same for a takeover that goes back to the state of a time.
pub(crate) async fn preview_going_back(
    bucket: &Bucket,
    at_us: u64,
) -> Result<Vec<String>, LogError> {
    let root = download::root(bucket).await?.root;
    let chosen = states::choose(bucket, &root, Some(at_us), states::Purpose::TakeOver).await?;
    preview_takeover(bucket, root.current.id, Some(chosen), |_| false).await
}

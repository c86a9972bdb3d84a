//! The sweep deletes the objects that no manifest needs: expired records, deleted logs, and uploads that were never
//! committed. It looks at all objects each time, so one that a failure has skipped is deleted by the next sweep.
//!
//! An object is deleted if the current and the saved manifests don't need it, and its cycle is at most that of the
//! oldest of them. So the unsaved manifests in between stay whole, too, and so do the uploads of a later writer.

use std::collections::{HashMap, HashSet};

use super::client::Bucket;
use crate::log::LogError;
use crate::log::copies::bucket::{Manifest, ObjectKey, Root};

/// Sweeps after `root` was committed with the `current` manifest. Deletes nothing if a manifest can't be read.
/// Returns the number of deleted objects.
pub(crate) async fn sweep(
    bucket: &Bucket,
    root: &Root,
    current: &Manifest,
) -> Result<usize, LogError> {
    let mut needed = HashSet::<ObjectKey>::from_iter(current.objects().map(|(key, _)| key));
    needed.extend(root.manifests().map(|manifest| ObjectKey::Manifest(manifest.id)));
    for saved in root.saved_with_oldest_objects() {
        needed.extend(bucket.manifest(saved.id).await?.objects().map(|(key, _)| key));
    }
    let listed = bucket.list().await?;
    let is_old = |key: &ObjectKey| key.cycle().is_some_and(|cycle| cycle <= root.oldest_cycle());
    let keys = listed.iter().map(|(key, _)| *key);
    let unneeded = Vec::from_iter(keys.filter(|key| is_old(key) && !needed.contains(key)));

    bucket.delete(&unneeded).await?;
    Ok(unneeded.len())
}

/// The objects of a manifest that are missing, or have another size.
pub(crate) async fn find_missing(
    bucket: &Bucket,
    manifest: &Manifest,
) -> Result<Vec<ObjectKey>, LogError> {
    let listed = HashMap::<ObjectKey, u64>::from_iter(bucket.list().await?);
    let missing = manifest.objects().filter(|(key, n_bytes)| listed.get(key) != Some(n_bytes));
    Ok(missing.map(|(key, _)| key).collect())
}

//! Finds a backup in a bucket, and downloads its objects in order, a few at a time.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::{Stream, StreamExt, stream};

use super::client::{Bucket, VersionedRoot};
use super::states;
use crate::log::copies::bucket::{
    Manifest, ObjectKey, PackInfo, PackReader, StoredIncrement, StoredPack,
};
use crate::log::{Catalog, LogError, LogId, Offset};

/// How many packs, and how many increments, are downloaded at a time. Each may have 64 MiB.
const N_CONCURRENT: usize = 4;

/// Reads the root, which has to be there.
pub(super) async fn root(bucket: &Bucket) -> Result<VersionedRoot, LogError> {
    if let Some(root) = bucket.root().await? {
        return Ok(root);
    }
    bucket.check_no_records().await?;
    let reason = format!("{} has no backup: check the prefix, and AWS_ENDPOINT_URL", bucket.url);
    Err(LogError::BucketRejected { reason })
}

/// The times of the bucket's states, the oldest first.
pub(crate) async fn state_times(bucket: &Bucket) -> Result<Vec<u64>, LogError> {
    Ok(states::times(&root(bucket).await?.root))
}

/// The catalog of a manifest. There is none before the first upload of all logs has finished.
pub(super) fn catalog(bucket: &Bucket, manifest: &Manifest) -> Result<Arc<Catalog>, LogError> {
    manifest.catalog.clone().ok_or_else(|| states::unfinished(bucket, manifest.id))
}

/// Runs downloads as tasks, so that they go on while the caller works on the previous one.
fn in_order<T: Send + 'static>(
    downloads: Vec<impl Future<Output = Result<T, LogError>> + Send + 'static>,
) -> impl Stream<Item = Result<T, LogError>> + Unpin {
    let tasks = stream::iter(downloads).map(tokio::spawn).buffered(N_CONCURRENT);
    tasks.map(|joined| joined.unwrap_or(Err(LogError::Panicked)))
}

pub(super) fn packs(
    bucket: &Arc<Bucket>,
    log: LogId,
    packs: &[StoredPack],
) -> impl Stream<Item = Result<PackReader, LogError>> + Unpin + use<> {
    let download =
        |bucket: Arc<Bucket>, pack: StoredPack| async move { bucket.pack(log, &pack).await };
    in_order(packs.iter().map(|pack| download(Arc::clone(bucket), *pack)).collect())
}

/// One log's pack in an increment.
#[derive(Debug)]
pub(super) struct IncrementPack {
    pub(super) log: LogId,
    pub(super) info: PackInfo,
    pub(super) reader: PackReader,
}

/// The packs of each of a manifest's increments: all, or those of the `wanted` logs from their offsets on.
pub(super) fn increments(
    bucket: &Arc<Bucket>,
    manifest: &Manifest,
    wanted: Option<BTreeMap<LogId, Offset>>,
) -> impl Stream<Item = Result<Vec<IncrementPack>, LogError>> + Unpin + use<> {
    let wanted = wanted.map(Arc::new);
    let download =
        |stored: &StoredIncrement| increment(Arc::clone(bucket), *stored, wanted.clone());
    in_order(manifest.increments.iter().map(download).collect())
}

async fn increment(
    bucket: Arc<Bucket>,
    stored: StoredIncrement,
    wanted: Option<Arc<BTreeMap<LogId, Offset>>>,
) -> Result<Vec<IncrementPack>, LogError> {
    let increment = match wanted {
        Some(wanted) => bucket.increment_part(stored, &wanted).await?,
        None => bucket.increment(stored.id).await?,
    };
    let path = ObjectKey::Increment(stored.id).path(&bucket.url);
    let mut packs = Vec::new();
    for (log, info, bytes) in increment.packs {
        let reader = PackReader::open(path.clone(), &info, Arc::new(bytes))?;
        packs.push(IncrementPack { log, info, reader });
    }
    Ok(packs)
}

/// The error if the increments of a manifest lack records that it lists.
pub(super) fn lacks_records(bucket: &Bucket, manifest: &Manifest) -> LogError {
    let path = ObjectKey::Manifest(manifest.id).path(&bucket.url);
    let reason = "its increments lack some of the records that it lists";
    LogError::BucketDamaged { path, reason }
}

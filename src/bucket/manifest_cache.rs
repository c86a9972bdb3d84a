//! Keeps the newest manifest that a server has confirmed and loaded. Evicted records are found through it, and never
//! through the root: after a takeover, the root's offsets may have other records.

use std::sync::Arc;

use tokio::time::Instant;

use super::client::Bucket;
use super::pending_download::{FAILURE_TIME, PendingDownload};
use crate::locks::Mutex;
use crate::log::copies::bucket::Manifest;
use crate::log::{LogError, ObjectId};

#[derive(Debug)]
pub(crate) struct ManifestCache {
    bucket: Arc<Bucket>,
    state: Mutex<ManifestCacheState>,
}

#[derive(Debug, Default)]
struct ManifestCacheState {
    loaded: Option<Arc<Manifest>>,
    loading: Option<PendingDownload>,
    failure: Option<(LogError, Instant)>,
}

impl ManifestCache {
    pub(crate) fn new(bucket: Arc<Bucket>) -> Arc<ManifestCache> {
        Arc::new(ManifestCache { bucket, state: Mutex::default() })
    }

    /// The manifest in memory, which may be older than the confirmed one.
    pub(crate) fn loaded(&self) -> Option<Arc<Manifest>> {
        self.state.lock().loaded.clone()
    }

    /// Keeps a confirmed manifest, unless a newer one is in memory.
    pub(crate) fn put(&self, manifest: Arc<Manifest>) {
        let loaded = &mut self.state.lock().loaded;
        if loaded.as_ref().is_none_or(|loaded| loaded.id.cycle <= manifest.id.cycle) {
            *loaded = Some(manifest);
        }
    }

    /// Begins to load a confirmed manifest, unless one is being loaded. Fails if a download has just failed.
    pub(crate) fn load(self: &Arc<Self>, id: ObjectId) -> Result<PendingDownload, LogError> {
        let mut state = self.state.lock();
        if let Some((failure, at)) = &state.failure
            && at.elapsed() < FAILURE_TIME
        {
            return Err(failure.clone());
        }
        if let Some(pending) = &state.loading {
            return Ok(pending.clone());
        }
        let (pending, guard) = PendingDownload::new();
        let cache = Arc::clone(self);
        tokio::spawn(async move {
            let loaded =
                cache.bucket.manifest(id).await.map(|manifest| cache.put(Arc::new(manifest)));
            let mut state = cache.state.lock();
            state.failure = loaded.err().map(|error| (as_unavailable(error), Instant::now()));
            state.loading = None;
            drop(guard);
        });
        Ok(state.loading.insert(pending).clone())
    }
}

/// The next cycle writes a new manifest, so a reader may retry whatever was wrong with this one.
fn as_unavailable(error: LogError) -> LogError {
    match error {
        LogError::BucketUnavailable { .. } => error,
        _ => LogError::BucketUnavailable { reason: error.to_string() },
    }
}

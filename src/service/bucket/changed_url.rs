//! A start with another `--bucket`, or without one, may be a mistake. So it is a problem until an operator confirms it.
//!
//! Meanwhile the server uploads to the new URL, but evicts nothing. The former backup thus still has all evicted
//! records, and the server can go back to it.

use std::sync::Arc;

use super::served::Goal;
use crate::log::{BucketState, Change, LogError};
use crate::service::{Backend, ServiceError};

/// The unconfirmed change, as a sentence for an operator. Never waits.
pub(super) fn problem(backend: &dyn Backend) -> Option<String> {
    let catalog = backend.cached_catalog()?;
    let table = backend.table();
    let url = table.bucket().map_or("", |served| &served.bucket.url);
    let former = catalog.bucket.as_ref()?.at(url).former?.url;
    let change = if !url.is_empty() {
        format!("its --bucket is now {url} (eviction is paused)")
    } else if catalog.has_evicted_records() {
        return Some(format!(
            "this server runs without --bucket, so it has no backup and can't read its evicted records: start it with \
             --bucket {former}"
        ));
    } else {
        "it now runs without --bucket".to_owned()
    };
    Some(format!(
        "this server's backup in {former} is no longer updated, since {change}: start it with --bucket {former}, or \
         run `proglog bucket confirm` if the change is intended"
    ))
}

/// Makes the leader's catalog forget the former bucket.
pub(super) async fn confirm(backend: &dyn Backend) -> Result<(), ServiceError> {
    let term = backend.leading_term().ok_or(LogError::NoLeader)?;
    let Some(served) = backend.table().bucket().cloned() else {
        if backend.read_barrier().await?.has_evicted_records()
            && let Some(reason) = problem(backend)
        {
            return Err(LogError::BucketRejected { reason }.into());
        }
        return forget_former(backend, term, "").await;
    };
    // The way back stays open until the new bucket has a whole backup.
    served.reach(Goal::Backup).await?;
    let _between_cycles = served.cycling.lock().await;
    forget_former(backend, term, &served.bucket.url).await
}

async fn forget_former(backend: &dyn Backend, term: u64, url: &str) -> Result<(), ServiceError> {
    let catalog = backend.read_barrier().await?;
    let mut state = catalog.bucket.as_ref().map_or_else(BucketState::default, |it| it.at(url));
    if let Some(former) = state.former.take() {
        backend.commit_as_leader(term, Change::SetBucket(Arc::new(state))).await?;
        tracing::warn!("an operator has confirmed that the backup in {} has ended", former.url);
    }
    Ok(())
}

//! Serves an operator's requests about the bucket, and exports its metrics. A server without a bucket needs both, too, if
//! it has had one.

use std::sync::Arc;

use super::changed_url;
use super::served::{BucketAction, Goal};
use crate::bucket::preview_takeover;
use crate::log::{LogEntry, LogError, Offset};
use crate::service::{Backend, BucketStatus, Logs, ServiceError};
use crate::telemetry::{BucketRequests, BucketStats, Metrics, WriterStats};

/// Serves a request on the server that leads, and returns the status after it.
pub(crate) async fn serve_bucket_request(
    backend: &dyn Backend,
    action: BucketAction,
) -> Result<BucketStatus, ServiceError> {
    let Some(served) = backend.table().bucket().cloned() else {
        if action != BucketAction::Confirm {
            return Err(no_bucket(backend));
        }
        return changed_url::confirm(backend).await.map(|()| BucketStatus::default());
    };
    match action {
        BucketAction::Status => {}
        BucketAction::Flush => served.reach(Goal::Flush).await?,
        BucketAction::TakeOver => served.reach(Goal::TakeOver).await?,
        BucketAction::Confirm => changed_url::confirm(backend).await?,
    }
    let mut status = served.status().ok_or(LogError::NoLeader)?;
    status.problems.extend(changed_url::problem(backend));
    status.omits_stored_access = backend.cached_catalog().is_some_and(|it| !it.access().is_empty());
    Ok(status)
}

/// The problem of a server that knows that it is fenced. A bucket that can't be reached is none. Never waits.
pub(crate) fn fencing_problem(backend: &dyn Backend) -> Option<String> {
    let status = backend.table().bucket()?.status()?;
    status.fenced.then(|| {
        format!(
            "it is fenced from {}, so new records get no backup, and another site may have replaced this one: \
             `proglog bucket status` says what to do",
            status.url
        )
    })
}

fn no_bucket(backend: &dyn Backend) -> ServiceError {
    let reason = changed_url::problem(backend).unwrap_or_else(|| {
        "this server, or the leader of its cluster, runs without --bucket".to_owned()
    });
    LogError::BucketRejected { reason }.into()
}

impl Logs {
    /// Says what a takeover would drop. Any node can tell, since this only reads.
    pub(crate) async fn preview_takeover(&self) -> Result<Vec<String>, ServiceError> {
        let served = self.backend.table().bucket().cloned();
        let served = served.ok_or_else(|| no_bucket(&*self.backend))?;
        let bucket = &served.bucket;
        let current = match bucket.root().await {
            Ok(Some(found)) => found.root.current.id,
            Ok(None) | Err(LogError::BucketDamaged { .. }) => {
                return Ok(vec![format!(
                    "{} has no usable root, and a takeover that writes one drops the earlier states for `restore --at`",
                    bucket.url
                )]);
            }
            Err(error) => return Err(error.into()),
        };

        let catalog = self.backend.read_barrier().await?;
        let own = catalog.bucket.as_ref().map(|it| it.at(&bucket.url)).unwrap_or_default();
        if own.names(current) {
            return Ok(vec![
                "the backup is this server's own, so a takeover drops nothing".to_owned(),
            ]);
        }

        // Every server has a default log, and all have the same id.
        let default_end = self.backend.table().log(&LogEntry::default())?.offsets().end;
        let has_copy = |log: &LogEntry| match log.name.is_default() {
            true => default_end > Offset(0),
            false => catalog.find(&log.name, Some(log.id)).is_ok(),
        };
        let mut lines = preview_takeover(bucket, current, own.confirmed, has_copy).await?;
        if own.confirmed.is_some() {
            // Manifests don't show where two histories part, so only their ends were compared.
            let caveat = "if the other server has continued from an older state than this one's last backup, the \
                          records that it has written at the same offsets are dropped, too";
            lines.push(caveat.to_owned());
        }
        Ok(lines)
    }

    /// Exports the metrics of the bucket, and logs a change of it that no operator has confirmed.
    pub(crate) fn watch_bucket(&self, metrics: &Metrics) {
        if let Some(problem) = changed_url::problem(&*self.backend) {
            tracing::warn!("{problem}");
        }
        let backend = Arc::downgrade(&self.backend);
        metrics.watch_bucket(move || backend.upgrade().map(|it| stats(&*it)).unwrap_or_default());
    }
}

fn stats(backend: &dyn Backend) -> BucketStats {
    let n_problems = changed_url::problem(backend).is_some().into();
    let mut stats = BucketStats { n_problems, ..BucketStats::default() };
    let Some(served) = backend.table().bucket().cloned() else { return stats };
    let (by_method, n_failed) = served.bucket.counts();
    stats.requests = Some(BucketRequests { by_method: by_method.to_vec(), n_failed });
    if let Some(status) = served.status() {
        stats.n_problems += status.problems.len() as u64;
        stats.writer = Some(WriterStats {
            age_seconds: status.known_age_seconds(),
            waiting_bytes: status.waiting_bytes,
            stored_bytes: status.stored_bytes,
            is_fenced: status.fenced,
        });
    }
    stats
}

//! Serves an operator's requests about the bucket, and exports its metrics. A server without a bucket needs both, too,
//! if it has had one.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep_until, timeout};

use super::served::{BucketAction, Goal, Request, ServedBucket};
use super::upload::Work;
use super::writer::BucketWriter;
use crate::bucket::preview_takeover;
use crate::error::StableCode;
use crate::log::{BucketState, Change, LogEntry, LogError, LogId, Offset};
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
        return confirm(backend).await.map(|()| BucketStatus::default());
    };
    match action {
        BucketAction::Status => {}
        BucketAction::Flush => served.reach(Goal::Flush).await?,
        BucketAction::TakeOver => served.reach(Goal::TakeOver).await?,
        BucketAction::Confirm => confirm(backend).await?,
    }
    let mut status = served.status().ok_or(LogError::NoLeader)?;
    status.problems.extend(problem(backend));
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
    let reason = problem(backend).unwrap_or_else(|| {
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
        if let Some(problem) = problem(&*self.backend) {
            tracing::warn!("{problem}");
        }
        let backend = Arc::downgrade(&self.backend);
        metrics.watch_bucket(move || backend.upgrade().map(|it| stats(&*it)).unwrap_or_default());
    }
}

fn stats(backend: &dyn Backend) -> BucketStats {
    let n_problems = problem(backend).is_some().into();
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

// A start with another `--bucket`, or without one, may be a mistake. So it is a problem until an operator confirms it.
//
// Meanwhile the server uploads to the new URL, but evicts nothing. The former backup thus still has all evicted
// records, and the server can go back to it.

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

/// How often the task looks whether this server leads, and at the disks.
const TICK: Duration = Duration::from_millis(250);

/// The least time from the end of a cut to the next regular one, unless the interval is shorter.
const MIN_PAUSE: Duration = Duration::from_secs(2);

/// The pause after a first failure. It doubles with each further one, up to the interval.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// How long a server that stops may take to upload its last records.
const LAST_CYCLE_TIME: Duration = Duration::from_secs(10);

/// The running task. Dropping this stops it as a crash would.
#[derive(Debug)]
pub(crate) struct BucketTask {
    served: Arc<ServedBucket>,
    task: JoinHandle<()>,
}

// The task that runs a server's cycles: at each interval, early if a disk is filling up, and when an operator asks.

impl Logs {
    /// The last offset of a log that the bucket has in a pack, as far as this server knows. Never waits.
    pub(crate) fn last_packed(&self, log: LogId) -> Option<Offset> {
        let manifest = self.backend.table().bucket()?.manifests.loaded()?;
        Some(Offset(manifest.logs.get(&log)?.copy.packs.last()?.info.end.0 - 1))
    }

    /// Starts the task, if the server has a bucket.
    pub(crate) fn start_bucket(&self) -> Option<BucketTask> {
        let served = Arc::clone(self.backend.table().bucket()?);
        let (sender, requests) = mpsc::channel(1);
        served.requests.set(sender).ok()?;
        let task = tokio::spawn(run(self.clone(), Arc::clone(&served), requests));
        Some(BucketTask { served, task })
    }
}

impl BucketTask {
    /// Uploads what has changed since the last cycle, if this server still leads, and stops the task.
    pub(crate) async fn finish(self) {
        match timeout(LAST_CYCLE_TIME, self.served.reach(Goal::Backup)).await {
            Ok(Ok(()) | Err(ServiceError { code: StableCode::NoLeader, .. })) => {}
            Ok(Err(error)) => tracing::warn!(%error, "the bucket lacks the newest changes"),
            Err(_) => tracing::warn!(
                "the bucket lacks the newest changes, since their upload has taken too long"
            ),
        }
    }
}

impl Drop for BucketTask {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn run(logs: Logs, served: Arc<ServedBucket>, mut requests: mpsc::Receiver<Request>) {
    let mut writer: Option<BucketWriter<'_>> = None;
    let mut due = Instant::now();
    let mut n_failures = 0;
    let mut request: Option<Request> = None;
    loop {
        let term = logs.backend.leading_term();
        if writer.as_ref().map(|writer| writer.context.term) != term {
            // The old writer has to go first, since it resets the shared state when it does.
            drop(writer.take());
            writer = term.map(|term| BucketWriter::new(&logs, &served, term));
            due = Instant::now();
        }

        let goal = request.as_ref().map(|(goal, _)| *goal);
        let mut reached = Err(LogError::NoLeader.into());
        if let Some(writer) = &mut writer
            && (goal.is_some()
                || Instant::now() >= due
                || n_failures == 0 && writer.is_urgent().await)
        {
            let _cycling = served.cycling.lock().await;
            let began = Instant::now();
            let cycled = writer.run(goal).await;

            let interval = served.settings.interval;
            n_failures = if cycled.is_ok() { 0 } else { n_failures + 1 };
            due = match cycled {
                Ok(Work::Remains) => Instant::now(),
                // The pause lets the packer begin a compaction between two cuts, even if a cycle takes its whole
                // interval.
                Ok(Work::Done) => (began + interval).max(Instant::now() + interval.min(MIN_PAUSE)),
                Err(_) => {
                    Instant::now() + interval.min(RETRY_PAUSE * (1 << (n_failures - 1).min(16)))
                }
            };
            reached = cycled.map(drop);
        }

        if let Some((_, sender)) = request {
            // The caller may have gone.
            let _ = sender.send(reached);
        }

        let wake = Instant::now() + TICK;
        request = tokio::select! {
            biased;
            request = requests.recv() => request,
            () = sleep_until(if writer.is_some() { wake.min(due) } else { wake }) => None,
        };
    }
}

//! The task that runs a server's cycles: at each interval, early if a disk is filling up, and when an operator asks.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep_until, timeout};

use super::served::{Goal, Request, ServedBucket};
use super::upload::Work;
use super::writer::Writer;
use crate::error::StableCode;
use crate::log::{LogError, LogId, Offset};
use crate::service::{Logs, ServiceError};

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
        Some(BucketTask {
            task: tokio::spawn(run(self.clone(), Arc::clone(&served), requests)),
            served,
        })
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
    let mut writer: Option<Writer<'_>> = None;
    let mut due = Instant::now();
    let mut n_failures = 0;
    let mut request: Option<Request> = None;
    loop {
        let term = logs.backend.leading_term();
        if writer.as_ref().map(|writer| writer.context.term) != term {
            // The old writer has to go first, since it resets the shared state when it does.
            drop(writer.take());
            writer = term.map(|term| Writer::new(&logs, &served, term));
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
                // The pause lets the packer begin a compaction between two cuts, even if a cycle takes its whole interval.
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

//! Lets a read wait for a download that runs by itself. The read is repeated afterwards, and then finds either the
//! bytes or the failure.

use std::time::Duration;

use tokio::sync::watch;
use tokio::time::sleep;

/// How long a failed download is reported instead of being repeated.
pub(super) const FAILURE_TIME: Duration = Duration::from_secs(1);

/// How long a read waits if the cache has no room for its download.
const ROOM_WAIT: Duration = Duration::from_millis(50);

/// The end of a download.
#[derive(Clone, Debug)]
pub(crate) struct PendingDownload(Option<watch::Receiver<()>>);

impl PendingDownload {
    /// For a download that couldn't begin yet.
    pub(super) const LATER: PendingDownload = PendingDownload(None);

    /// The arrival, and a guard that the download drops when it has stored its result.
    pub(super) fn new() -> (PendingDownload, watch::Sender<()>) {
        let (guard, pending) = watch::channel(());
        (PendingDownload(Some(pending)), guard)
    }

    pub(crate) async fn wait(self) {
        match self.0 {
            // Nothing is ever sent, so this returns when the guard is dropped.
            Some(mut pending) => drop(pending.changed().await),
            None => sleep(ROOM_WAIT).await,
        }
    }
}

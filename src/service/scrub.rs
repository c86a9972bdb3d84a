//! The scrub: a thread that reads all local records in passes, so that damage is found while other copies are sound.
//!
//! The scrub opens the files itself. The server's list of segments says what each file has to hold.
//!
//! Invariants
//! - Retention, eviction and the packer hide a segment before they remove its file. So a check counts only if its segment
//!   is still listed afterwards.
//! - A finding is removed only if its file was read again and is sound, or if the log no longer has its records.

mod check;
mod listing;
mod pacer;
mod pass;
pub(crate) mod recheck;

use std::sync::Arc;
use std::time::Duration;
use std::{io, thread};

use tokio::sync::oneshot;
use tokio::time::timeout;

use super::logs::Logs;
use crate::platform;
use crate::service::health::ScrubState;

/// Checking small records takes CPU time, for which no request should wait.
const NICENESS: i32 = 10;

/// How long a stop waits for the thread, which may hang on a bad sector.
const STOP_TIMEOUT: Duration = Duration::from_secs(10);

/// The running scrub.
pub(crate) struct ScrubThread {
    state: Arc<ScrubState>,
    ended: oneshot::Receiver<()>,
}

impl ScrubThread {
    /// Starts the thread. Without an interval, it only looks after the findings of reads and of earlier runs.
    pub(crate) fn start(logs: &Logs, state: Arc<ScrubState>) -> io::Result<ScrubThread> {
        let table = logs.backend.table();
        let (end, ended) = oneshot::channel();
        let scrub = ScrubThread { state: Arc::clone(&state), ended };
        thread::Builder::new().name("proglog-scrub".to_owned()).spawn(move || {
            let _ = platform::lower_thread_priority(NICENESS);
            pass::run(&*table, &state);
            let _ = end.send(());
        })?;
        Ok(scrub)
    }

    /// Stops the thread, which saves its progress.
    pub(crate) async fn stop(self) {
        self.state.stop();
        let _ = timeout(STOP_TIMEOUT, self.ended).await;
    }
}

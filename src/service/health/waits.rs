//! Measures how long clients have been waiting for a server. Long polls and slow uploads don't count, since their
//! clients decide how long they take.
//!
//! Raft has a thread of its own, so a node can keep leading while it serves no client. That thread reports these waits.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep};

use crate::locks::Mutex;

/// A longer wait is a problem.
const MAX_WAIT: Duration = Duration::from_secs(30);

const PROBE_INTERVAL: Duration = Duration::from_millis(500);

#[derive(Debug, Default)]
pub(crate) struct Waits {
    /// The waits in progress, the oldest first. Each has its start, and a clause that gives its cause and advice.
    open: Mutex<BTreeMap<u64, (Instant, &'static str)>>,
    /// The wait that all requests of the current probe interval share. So a request needs no clock and no allocation.
    shared: Mutex<Weak<Wait>>,
}

/// A request, which counts as waiting until this is dropped.
#[derive(Debug, Default)]
pub(crate) struct RequestWait {
    _shared: Option<Arc<Wait>>,
}

/// A wait, which ends when this is dropped.
#[derive(Debug)]
pub(crate) struct Wait {
    waits: Arc<Waits>,
    number: u64,
}

/// Counts a standalone server's work on its disk as waits. Its logs are opened before they are served, and maybe never
/// are, so this counts nothing until it is connected.
#[derive(Clone, Debug, Default)]
pub(crate) struct DiskWaits(Arc<OnceLock<Arc<Waits>>>);

impl DiskWaits {
    pub(crate) fn connect(&self, waits: &Arc<Waits>) {
        let _ = self.0.set(Arc::clone(waits));
    }

    /// The thread that does the work has to keep the result, so that the wait goes on if the client gives up.
    pub(crate) fn begin(&self) -> Option<Wait> {
        Some(self.0.get()?.begin("a read or a write hangs: check its disk"))
    }
}

impl Waits {
    pub(crate) fn begin(self: &Arc<Self>, cause: &'static str) -> Wait {
        let mut waits = self.open.lock();
        let number = waits.last_key_value().map_or(0, |(last, _)| last + 1);
        waits.insert(number, (Instant::now(), cause));
        Wait { waits: Arc::clone(self), number }
    }

    /// Counts a request as waiting, so that the status shows it if it hangs. This needs [`Waits::probe_runtime`].
    pub(crate) fn begin_request(&self) -> RequestWait {
        RequestWait { _shared: self.shared.lock().upgrade() }
    }

    /// Runs forever on the runtime that serves clients. Like a request, it needs the runtime's driver, a worker and a
    /// blocking thread, so it waits whatever has blocked those.
    pub(crate) async fn probe_runtime(self: Arc<Self>) {
        let mut _current = None;
        loop {
            let _wait = self.begin("the threads that serve them are blocked: restart it");
            let shared = Arc::new(self.begin("a request hangs: see its log, and restart it"));
            *self.shared.lock() = Arc::downgrade(&shared);
            // The previous wait is dropped only now, so that every request finds one.
            _current = Some(shared);
            sleep(PROBE_INTERVAL).await;
            let _ = spawn_blocking(|| {}).await;
        }
    }

    /// Runs forever, and logs when clients begin to wait for too long. It needs no blocking thread, since all may hang.
    pub(crate) async fn log_problems(self: Arc<Self>) {
        let mut has_warned = false;
        loop {
            sleep(MAX_WAIT / 6).await;
            let problem = self.problem();
            if !has_warned && let Some(problem) = &problem {
                tracing::warn!("this server has a problem: {problem}");
            }
            has_warned = problem.is_some();
        }
    }

    pub(super) fn longest(&self) -> Option<(Duration, &'static str)> {
        self.open.lock().values().next().map(|(since, cause)| (since.elapsed(), *cause))
    }

    pub(crate) fn problem(&self) -> Option<String> {
        let (waited, cause) = self.longest().filter(|(waited, _)| *waited >= MAX_WAIT)?;
        Some(format!("it has kept clients waiting for {} s, because {cause}", waited.as_secs()))
    }
}

impl Drop for Wait {
    fn drop(&mut self) {
        self.waits.open.lock().remove(&self.number);
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use tokio::time::timeout;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn one_request_that_hangs_is_a_problem_although_others_are_served() {
        let waits = Arc::<Waits>::default();
        tokio::spawn(Arc::clone(&waits).probe_runtime());
        let serve_others = async |seconds| {
            for _ in 0..seconds {
                let _other = waits.begin_request();
                sleep(Duration::from_secs(1)).await;
            }
        };
        serve_others(60).await;
        let hanging = waits.begin_request();
        serve_others(29).await;
        assert_eq!(waits.problem(), None);
        serve_others(1).await;
        assert!(waits.problem().unwrap().contains("a request hangs"));
        drop(hanging);
        assert_eq!(waits.problem(), None);
    }

    #[tokio::test(start_paused = true)]
    async fn a_runtime_that_runs_no_task_for_30_seconds_is_a_problem_until_it_goes_on() {
        let waits = Arc::<Waits>::default();
        let mut probe = pin!(Arc::clone(&waits).probe_runtime());
        let _ = timeout(Duration::from_secs(60), &mut probe).await;
        sleep(Duration::from_secs(28)).await;
        assert_eq!(waits.problem(), None);

        let _younger = waits.begin("another cause");
        sleep(Duration::from_secs(2)).await;
        assert!(waits.problem().unwrap().contains("for 30 s, because the threads"));

        let _ = timeout(Duration::from_secs(1), &mut probe).await;
        assert_eq!(waits.problem(), None);
    }
}

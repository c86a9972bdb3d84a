//! Measures how long clients have been waiting for a server, at the places where their requests have no deadline.
//!
//! Raft has a thread of its own, so a node can keep leading while it serves no client. That thread reports these waits.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep};

use crate::locks::Mutex;

/// A longer wait is a problem.
const MAX_WAIT: Duration = Duration::from_secs(30);

const PROBE_INTERVAL: Duration = Duration::from_millis(500);

/// The waits in progress, the oldest first. Each has its start, and a clause that gives its cause and advice.
#[derive(Debug, Default)]
pub(crate) struct Waits(Mutex<BTreeMap<u64, (Instant, &'static str)>>);

/// A wait, which ends when this is dropped.
#[derive(Debug)]
pub(crate) struct Wait {
    waits: Arc<Waits>,
    number: u64,
}

impl Waits {
    pub(crate) fn begin(self: &Arc<Self>, cause: &'static str) -> Wait {
        let mut waits = self.0.lock();
        let number = waits.last_key_value().map_or(0, |(last, _)| last + 1);
        waits.insert(number, (Instant::now(), cause));
        Wait { waits: Arc::clone(self), number }
    }

    /// Runs forever on the runtime that serves clients. Like a request, it needs the runtime's driver, a worker and a
    /// blocking thread, so it waits whatever has blocked those.
    pub(crate) async fn probe_runtime(self: Arc<Self>) {
        loop {
            let _wait = self.begin("the threads that serve them are blocked: restart it");
            sleep(PROBE_INTERVAL).await;
            let _ = spawn_blocking(|| {}).await;
        }
    }

    pub(super) fn longest(&self) -> Option<(Duration, &'static str)> {
        self.0.lock().values().next().map(|(since, cause)| (since.elapsed(), *cause))
    }

    pub(crate) fn problem(&self) -> Option<String> {
        let (waited, cause) = self.longest().filter(|(waited, _)| *waited >= MAX_WAIT)?;
        Some(format!("it has kept clients waiting for {} s, because {cause}", waited.as_secs()))
    }
}

impl Drop for Wait {
    fn drop(&mut self) {
        self.waits.0.lock().remove(&self.number);
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use tokio::time::timeout;

    use super::*;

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

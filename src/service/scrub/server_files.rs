//! Decides when the scrub checks the files that the next start needs, apart from the segments of the logs.
//!
//! That happens at the end of each pass, and also every hour, because most of those files don't last for a week.

use std::mem;
use std::ops::ControlFlow;
use std::time::{Duration, Instant};

use super::pacer::{MAX_RATE, Pacer};

const INTERVAL: Duration = Duration::from_secs(3600);

/// An operator waits for the end of a fault to restart the server.
const INTERVAL_WITH_FAULTS: Duration = Duration::from_secs(10);

pub(super) struct ServerFiles {
    /// `None` if the scrub is off.
    due_at: Option<Instant>,
}

impl ServerFiles {
    pub(super) fn due_after(delay: Option<Duration>) -> ServerFiles {
        ServerFiles { due_at: delay.map(|delay| Instant::now() + delay) }
    }

    /// Breaks if the server stops.
    pub(super) fn check_if_due(&mut self, pacer: &mut Pacer<'_>) -> ControlFlow<()> {
        if self.due_at.is_some_and(|due_at| due_at <= Instant::now()) {
            self.check(pacer)?;
        }
        ControlFlow::Continue(())
    }

    /// Continues with whether the check has had a result.
    pub(super) fn check(&mut self, pacer: &mut Pacer<'_>) -> ControlFlow<(), bool> {
        let state = pacer.state;
        let table = pacer.table;
        let rate = mem::replace(&mut pacer.rate, MAX_RATE);
        let checked = table.scrub_files(&mut |n_bytes| {
            state.count_read(n_bytes);
            pacer.pay(n_bytes)
        });
        pacer.rate = rate;
        // A stop may have cancelled the check.
        pacer.pay(0)?;
        let has_result = checked.is_ok();
        match checked {
            Ok(faults) => state.file_faults.replace(faults),
            Err(error) => tracing::warn!(%error, "the scrub can't check the server's own files"),
        }
        let pause =
            if state.file_faults.all().is_empty() { INTERVAL } else { INTERVAL_WITH_FAULTS };
        self.due_at = state.interval.map(|interval| Instant::now() + pause.min(interval));
        ControlFlow::Continue(has_result)
    }
}

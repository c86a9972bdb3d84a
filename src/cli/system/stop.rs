//! Ends a backup at a signal, between two writes.

use std::sync::Arc;
use std::sync::atomic::{AtomicI32, Ordering};
use std::thread;
use std::time::Duration;

use super::signals::on_stop;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::error::StableCode;

/// How often a wait looks for a signal.
pub(super) const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// The signal that has asked the program to stop, or 0.
#[derive(Clone, Debug, Default)]
pub(crate) struct Stop(Arc<AtomicI32>);

impl Stop {
    pub(crate) fn watch() -> Result<Stop, Failure> {
        let stop = Stop::default();
        let seen = Arc::clone(&stop.0);
        on_stop(move |signal| seen.store(signal, Ordering::SeqCst)).map(|()| stop)
    }

    /// Fails after a signal.
    pub(crate) fn check(&self) -> Result<(), Failure> {
        match self.0.load(Ordering::SeqCst) {
            0 => Ok(()),
            signal => {
                let message = "the copy was stopped by a signal";
                Err(Failure::new(StableCode::Interrupted, message)
                    .exit(Exit::by_signal(signal))
                    .hint("the same command continues it"))
            }
        }
    }

    pub(crate) fn sleep(&self, time: Duration) -> Result<(), Failure> {
        (0..time.as_millis().div_ceil(CHECK_INTERVAL.as_millis())).try_for_each(|_| {
            thread::sleep(CHECK_INTERVAL);
            self.check()
        })
    }
}

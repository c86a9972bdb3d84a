//! Ends a backup or a read at a signal, between two writes.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::Duration;

use super::signals::store_stop_signal;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::error::StableCode;

/// How often a wait looks for a signal.
pub(super) const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// The signal that has asked the program to stop, or 0.
#[derive(Clone, Debug, Default)]
pub(crate) struct Stop(Arc<AtomicUsize>);

impl Stop {
    pub(crate) fn watch() -> Result<Stop, Failure> {
        let stop = Stop::default();
        stop.start_watching().map(|()| stop)
    }

    /// Until this is called, signals have their default effect.
    pub(crate) fn start_watching(&self) -> Result<(), Failure> {
        store_stop_signal(&self.0)
    }

    /// Fails after a signal.
    pub(crate) fn check(&self) -> Result<(), Failure> {
        match self.0.load(Ordering::SeqCst) {
            0 => Ok(()),
            signal => {
                let message = "the copy was stopped by a signal";
                Err(Failure::new(StableCode::Interrupted, message)
                    .exit(Exit::by_signal(signal as i32))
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

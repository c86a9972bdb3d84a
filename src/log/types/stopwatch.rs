//! The log's instrumentation: the target of its spans, and a stopwatch for its observer.

use std::time::{Duration, Instant};

use super::observer::ObserverHandle;

/// The `tracing` target of this layer's spans. The layers above use it as well, so that a
/// subscriber selects all spans by one name.
pub(in crate::log) const SPANS: &str = "proglog::spans";

/// Measures the steps of an operation, if there is an observer to report them to.
pub(in crate::log) struct Stopwatch(Option<Instant>);

impl Stopwatch {
    pub(in crate::log) fn start(observer: Option<&ObserverHandle>) -> Stopwatch {
        Stopwatch(observer.map(|_| Instant::now()))
    }

    /// Time since the last lap; zero without an observer.
    pub(in crate::log) fn lap(&mut self) -> Duration {
        let Some(last) = self.0 else { return Duration::ZERO };
        let now = Instant::now();
        self.0 = Some(now);
        now - last
    }
}

//! Lets a lookup of schemas wait for the network while a record is printed.

use std::panic::resume_unwind;
use std::thread;

/// Runs `work` on another thread. A server's records are printed inside a runtime, which can't wait for another one.
pub(super) fn outside_runtime<T: Send>(work: impl FnOnce() -> T + Send) -> T {
    thread::scope(|scope| scope.spawn(work).join()).unwrap_or_else(|panic| resume_unwind(panic))
}

//! Wakes tailing readers: threads that wait for new records.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use crate::log::system::threading::{AtomicU64, Condvar, Mutex, fence};

/// The threads that wait for new records.
#[derive(Debug, Default)]
pub(super) struct TailingReaders {
    /// How many threads wait. While there are none, an append only loads this number.
    n_waiting: AtomicU64,
    closed: Mutex<bool>,
    arrived: Condvar,
}

impl TailingReaders {
    pub(super) fn wake_all(&self) {
        // Pairs with the fence in `wait`: either this thread sees the waiting one, or that one sees
        // the new records.
        fence(Ordering::SeqCst);
        if self.n_waiting.load(Ordering::SeqCst) > 0 {
            drop(self.closed.lock());
            self.arrived.notify_all();
        }
    }

    pub(super) fn close(&self) {
        *self.closed.lock() = true;
        self.arrived.notify_all();
    }

    pub(super) fn wait(&self, timeout: Duration, is_there: impl Fn() -> bool) -> bool {
        let deadline = Instant::now().checked_add(timeout);
        self.n_waiting.fetch_add(1, Ordering::SeqCst);
        fence(Ordering::SeqCst);
        let mut closed = self.closed.lock();
        let arrived = loop {
            if is_there() {
                break true;
            }
            let left =
                deadline.map_or(Duration::MAX, |at| at.saturating_duration_since(Instant::now()));
            if *closed || left.is_zero() {
                break false;
            }
            closed = self.arrived.wait_timeout(closed, left);
        };
        drop(closed);
        self.n_waiting.fetch_sub(1, Ordering::SeqCst);
        arrived
    }
}

//! The pace of the clients. Their requests take most of a simulation's CPU time, and most of its simulated time is spent
//! waiting for timeouts. So the clients are fast only while something changes or the test waits for them.
//!
//! The paces are static, since each simulation has a process of its own.

use std::sync::Mutex;
use std::time::{Duration, Instant};

use tokio::sync::Notify;
use tokio::time::{sleep, timeout};

/// The appends to the default log.
pub(crate) static APPENDS: Pace = Pace::new(Duration::from_secs(4));
pub(crate) static TRANSACTIONS: Pace = Pace::new(Duration::from_secs(10));
/// The reads, and the calls about named logs.
pub(crate) static OTHERS: Pace = Pace::new(Duration::from_secs(5));

/// How long all clients are fast after a change.
pub(crate) const RUSH: Duration = Duration::from_millis(300);

pub(crate) struct Pace {
    /// What a slow client adds to each pause.
    rest: Duration,
    fast_until: Mutex<Option<Instant>>,
    is_fast: Notify,
}

impl Pace {
    const fn new(rest: Duration) -> Pace {
        Pace { rest, fast_until: Mutex::new(None), is_fast: Notify::const_new() }
    }

    /// Makes these clients fast for at least this time.
    pub(crate) fn hurry(&self, time: Duration) {
        let mut fast_until = self.fast_until.lock().expect("no panic");
        *fast_until = (*fast_until).max(Some(Instant::now() + time));
        self.is_fast.notify_waiters();
    }

    /// Waits between two requests of a client. A fast client waits for this time.
    pub(crate) async fn pause(&self, time: Duration) {
        if *self.fast_until.lock().expect("no panic") < Some(Instant::now()) {
            let _ = timeout(self.rest, self.is_fast.notified()).await;
        }
        sleep(time).await;
    }
}

/// Makes all clients fast for a moment.
pub(crate) fn rush() {
    for pace in [&APPENDS, &TRANSACTIONS, &OTHERS] {
        pace.hurry(RUSH);
    }
}

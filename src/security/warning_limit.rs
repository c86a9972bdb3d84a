//! Limits the rate of the warnings that clients can cause.

use std::collections::HashMap;
use std::time::Duration;

use tokio::time::Instant;

use crate::locks::Mutex;

/// The rate limit: warnings per kind and interval. A flood of one kind hides no other kind.
const MAX_WARNINGS: u32 = 10;
const INTERVAL: Duration = Duration::from_secs(60);

#[derive(Debug, Default)]
pub(crate) struct WarningLimit {
    /// One window for each kind of warning. None is ever removed, so clients must not be able to make kinds up.
    windows: Mutex<HashMap<String, Window>>,
}

#[derive(Debug)]
struct Window {
    start: Instant,
    n_written: u32,
    /// The number of rejections that weren't logged since the last warning.
    n_suppressed: u64,
}

impl WarningLimit {
    /// If a warning may be written, returns how many were suppressed since the last one.
    pub(crate) fn admit(&self, kind: &str) -> Option<u64> {
        let now = Instant::now();
        let mut windows = self.windows.lock();
        let first = Window { start: now, n_written: 0, n_suppressed: 0 };
        let window = windows.entry(kind.to_owned()).or_insert(first);
        if now - window.start >= INTERVAL {
            window.start = now;
            window.n_written = 0;
        }
        if window.n_written == MAX_WARNINGS {
            window.n_suppressed += 1;
            return None;
        }
        window.n_written += 1;
        Some(std::mem::take(&mut window.n_suppressed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn each_kind_has_its_own_limit_and_what_is_suppressed_is_counted() {
        let limit = WarningLimit::default();
        let admitted = (0..MAX_WARNINGS + 3).filter_map(|_| limit.admit("busy"));
        assert_eq!(admitted.collect::<Vec<_>>(), [0; MAX_WARNINGS as usize]);
        assert_eq!(limit.admit("malformed_body"), Some(0));
        tokio::time::advance(INTERVAL).await;
        assert_eq!([limit.admit("busy"), limit.admit("busy")], [Some(3), Some(0)]);
    }
}

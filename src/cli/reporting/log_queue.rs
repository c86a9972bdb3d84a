//! A server's queue for standard error, so that a reader who stalls never blocks the server's work.
//!
//! One thread writes the lines, in order. The queue is bounded: lines that don't fit are dropped and counted, and the
//! thread announces their number once it can write again.

use std::io::Write;
use std::time::Duration;

use crate::locks::{Condvar, Mutex};

/// How many bytes may wait of each priority. One request can change 10,000 ACL rules, each with its audit line.
const ROOM_BYTES: [usize; 3] = [1 << 20, 8 << 20, 1 << 20];

/// How long a flush waits for the reader.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(2);

/// Each priority has its own room, so that a flood of other lines displaces no error and no audit line.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Priority {
    Normal,
    Audit,
    Error,
}

#[derive(Debug, Default)]
pub(super) struct LogQueue {
    state: Mutex<LogQueueState>,
    filled: Condvar,
    written: Condvar,
}

#[derive(Debug, Default)]
struct LogQueueState {
    lines: Vec<Vec<u8>>,
    /// The bytes of `lines`, by priority.
    n_bytes: [usize; 3],
    /// The numbers of lines since the start.
    n_accepted: u64,
    n_written: u64,
    n_dropped: u64,
    /// The value of `n_dropped` in the last announcement.
    n_announced: u64,
}

impl LogQueue {
    /// Queues or drops a line. Never waits for the reader.
    pub(super) fn push(&self, priority: Priority, line: &[u8]) {
        let mut state = self.state.lock();
        if state.n_bytes[priority as usize] >= ROOM_BYTES[priority as usize] {
            state.n_dropped += 1;
            return;
        }
        state.n_bytes[priority as usize] += line.len();
        state.n_accepted += 1;
        state.lines.push(line.to_vec());
        drop(state);
        self.filled.notify_one();
    }

    /// Waits for lines, and writes all that are queued. If some were dropped, `announce` gets their number, at a moment
    /// when the queue has room for its line.
    pub(super) fn write_next(&self, out: &mut impl Write, announce: impl FnOnce(u64)) {
        let mut state = self.filled.wait_while(self.state.lock(), |state| state.lines.is_empty());
        let lines = std::mem::take(&mut state.lines);
        let n_unannounced = state.n_dropped - state.n_announced;
        state.n_bytes = [0; 3];
        state.n_announced = state.n_dropped;
        drop(state);
        if n_unannounced > 0 {
            announce(n_unannounced);
        }
        for line in &lines {
            // If standard error is closed, there is no way to report that.
            let _ = out.write_all(line);
        }
        self.state.lock().n_written += lines.len() as u64;
        self.written.notify_all();
    }

    /// Waits for a limited time until all lines are written.
    pub(super) fn flush(&self) {
        let is_behind = |state: &mut LogQueueState| state.n_written < state.n_accepted;
        drop(self.written.wait_timeout_while(self.state.lock(), FLUSH_TIMEOUT, is_behind));
    }

    pub(super) fn n_dropped(&self) -> u64 {
        self.state.lock().n_dropped
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flood_is_dropped_and_counted_but_displaces_no_error_and_no_audit_line() {
        let queue = LogQueue::default();
        let flood = format!("{:999}\n", "request");
        for _ in 0..10_000 {
            queue.push(Priority::Normal, flood.as_bytes());
        }
        queue.push(Priority::Error, b"error\n");
        queue.push(Priority::Audit, b"audit\n");

        let mut out = Vec::new();
        let mut n_announced = 0;
        queue.write_next(&mut out, |n_dropped| n_announced = n_dropped);
        let text = String::from_utf8(out).unwrap();
        assert!(text.len() < 2 << 20 && text.ends_with("error\naudit\n"));
        assert_eq!(text.matches("request").count() as u64 + n_announced, 10_000);
        assert_eq!(queue.n_dropped(), n_announced);

        let mut out = Vec::new();
        queue.push(Priority::Normal, b"later\n");
        queue.write_next(&mut out, |_| panic!("a loss is announced twice"));
        assert_eq!(out, b"later\n");
    }
}

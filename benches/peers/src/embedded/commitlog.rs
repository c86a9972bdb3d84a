//! commitlog: segments with an index each, as here, for one thread at a time. It never syncs its records.

use std::path::Path;
use std::sync::{Mutex, MutexGuard};

use commitlog::message::{MessageBuf, MessageSet};
use commitlog::{CommitLog, LogOptions, ReadLimit};

use super::Store;

/// As many bytes as a scan of proglog reads at once.
const READ_BYTES: usize = 256 << 10;

/// Bytes of a message before its value, and one: with an exact limit, the last message of a segment isn't found.
const HEADER_BYTES: usize = 20 + 1;

struct Shared(Mutex<CommitLog>);

pub(super) fn open(dir: &Path, is_durable: bool) -> Option<Box<dyn Store>> {
    if is_durable {
        return None;
    }
    Some(Box::new(Shared(Mutex::new(CommitLog::new(LogOptions::new(dir)).expect("a log")))))
}

impl Shared {
    fn log(&self) -> MutexGuard<'_, CommitLog> {
        self.0.lock().expect("no panic")
    }
}

impl Store for Shared {
    fn append(&self, values: &[&[u8]]) {
        let mut messages: MessageBuf = values.iter().collect();
        self.log().append(&mut messages).expect("appended");
    }

    fn read_all(&self) -> Option<u64> {
        let log = self.log();
        let mut next = 0;
        while next < log.next_offset() {
            let messages = log.read(next, ReadLimit::max_bytes(READ_BYTES)).expect("messages");
            for message in messages.iter() {
                std::hint::black_box(message.payload());
                next = message.offset() + 1;
            }
        }
        Some(next)
    }

    fn read(&self, number: u64, value_bytes: usize) -> bool {
        let limit = ReadLimit::max_bytes(HEADER_BYTES + value_bytes);
        let messages = self.log().read(number, limit).expect("messages");
        let found = messages.iter().next().is_some_and(|message| message.offset() == number);
        assert!(found, "message {number}");
        true
    }
}

//! proglog's own log.

use std::path::Path;

use proglog::log::{Append, Log, LogConfig, NewRecord, Offset, SyncPolicy};

use super::Store;

pub(super) fn open(dir: &Path, is_durable: bool) -> Option<Box<dyn Store>> {
    let sync = if is_durable { SyncPolicy::Always } else { SyncPolicy::Never };
    Some(Box::new(Log::open(dir, LogConfig { sync, ..LogConfig::default() }).expect("a log")))
}

impl Store for Log {
    fn append(&self, values: &[&[u8]]) {
        let records: Vec<_> = values.iter().map(|value| NewRecord::new(value)).collect();
        self.append(&Append::new(&records)).expect("appended");
    }

    fn read_all(&self) -> Option<u64> {
        let mut scan = self.scan(Offset(0)).expect("a scan");
        while let Some(record) = scan.next_record() {
            std::hint::black_box(record.expect("an intact record").value);
        }
        Some(scan.position().0)
    }

    fn read(&self, number: u64, _: usize) -> bool {
        std::hint::black_box(self.read(Offset(number)).expect("a record"));
        true
    }
}

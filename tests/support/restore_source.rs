//! A topic to restore, on any file system, that has each kind of chunk.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use proglog::log::{
    Append, CatalogReader, CursorUpdate, LogConfig, LogName, LogSet, LogSettings, NewRecord,
    Offset, PackOptions,
};
use proglog::testing::log::fs::FileSystem;
#[allow(unused_imports, reason = "unit tests include this file, too")]
use proglog::testing::private_methods::*;

pub(crate) const CURSOR: &str = "reader";

/// The offsets of a log, and its values.
pub(crate) type Content = (Range<u64>, BTreeMap<u64, Vec<u8>>);

/// The first log begins after offset 0, and has a compacted pack before a plain segment. The second is only plain.
pub(crate) fn names() -> [LogName; 2] {
    ["restored", "restored~1"].map(|name| LogName::new(name).expect("a name"))
}

/// Creates the topic, with the cursor [`CURSOR`] at offset 7 of each log.
#[allow(
    clippy::field_reassign_with_default,
    reason = "other crates can't build `PackOptions` otherwise"
)]
pub(crate) fn create(files: Arc<dyn FileSystem>) -> CatalogReader {
    let dir = Path::new("/source");
    let logs = LogSet::open_on(Arc::clone(&files), dir, LogConfig::default()).expect("opened");
    for name in names() {
        logs.create(&name, LogSettings::default()).expect("created");
        let log = logs.get(&name).expect("opened");
        for number in 0..12 {
            let record = NewRecord {
                key: Some(&[number % 2]),
                value: &[number; 100],
                ..NewRecord::default()
            };
            log.append(&Append::new(&[record])).expect("appended");
            if name.partition_number() == 0 && [2, 8].contains(&number) {
                log.seal().expect("sealed");
                log.truncate_before(Offset(3)).expect("truncated");
                let mut options = PackOptions::default();
                options.compact = true;
                options.compress = true;
                log.pack(&options).expect("packed");
            }
        }
        log.close().expect("closed");
        let entry = logs.list().expect("a catalog").get(&name).expect("a log").clone();
        logs.catalog().set_cursor(&entry, CursorUpdate::new(CURSOR, Offset(7))).expect("set");
    }
    CatalogReader::open_on(files, dir).expect("opened")
}

/// What a partition has once it is restored with `n_skipped` offsets after its end.
pub(crate) fn content(partition: u32, n_skipped: u64) -> Content {
    let (start, first_kept) = if partition == 0 { (3, 7) } else { (0, 0) };
    (
        start..12 + n_skipped,
        (first_kept..12).map(|number| (number.into(), vec![number; 100])).collect(),
    )
}

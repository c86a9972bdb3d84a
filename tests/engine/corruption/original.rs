//! The log that the tests damage: 16 KiB in several segments, in memory.

use std::path::Path;
use std::sync::Arc;

use proglog::log::{
    Append, Header, Log, LogConfig, LogReader, NewRecord, Offset, Record, SyncPolicy,
};
use proglog::testing::private_methods::*;

use crate::memory::{Files, Memory};
use crate::support::{Frame, records, walk};

pub(crate) const DIR: &str = "/log";

/// The size of all stores together.
const STORE_BYTES: u64 = 16 << 10;

/// The length of the index that is still open. It means that the records with an entry are durable.
const OPEN_INDEX_BYTES: usize = 4097;

pub(crate) fn config() -> LogConfig {
    LogConfig { sync: SyncPolicy::Always, segment_bytes: 4 << 10, ..LogConfig::default() }
}

/// A log with its records and frames.
pub(crate) struct Original {
    pub(crate) files: Files,
    pub(crate) records: Vec<Record>,
    /// The base offset and the frames of each store.
    pub(crate) frames: Vec<(u64, Vec<Frame>)>,
    pub(crate) is_closed: bool,
}

impl Original {
    /// A log that was closed cleanly.
    pub(crate) fn closed() -> Original {
        let memory = Memory::default();
        // The value of the last record holds newer frames of another log. The index shows that this
        // log ends before them.
        let log = write(&memory, u64::MAX >> 12);
        log.close().expect("a clean close");
        drop(log);
        Original::of(&memory, true)
    }

    /// A log whose writer was killed. Most of the zeros that were preallocated are cut off.
    pub(crate) fn killed() -> Original {
        let memory = Memory::default();
        let log = write(&memory, 1);
        let active = log.segments().pop().expect("a segment");
        let mut files = memory.files(Path::new(DIR));
        drop(log);
        let base = active.base_offset;
        let mut cut = |name: String, len: usize| {
            Arc::make_mut(files.get_mut(&name).expect("a file")).truncate(len);
        };
        cut(format!("{base}.store"), active.store_bytes as usize + 1000);
        cut(format!("{base}.index"), OPEN_INDEX_BYTES);
        Original::of(&Memory::holding(Path::new(DIR), &files), false)
    }

    fn of(memory: &Memory, is_closed: bool) -> Original {
        let files = memory.files(Path::new(DIR));
        let reader = LogReader::open_on(Arc::new(memory.clone()), Path::new(DIR));
        let reader = reader.expect("a reader");
        let records = records(reader.scan(Offset(0)).expect("a scan")).expect("all records");
        let store = |name: &String| name.strip_suffix(".store")?.parse().ok();
        let stores = files.iter().filter_map(|(name, bytes)| Some((store(name)?, walk(bytes))));
        let mut frames: Vec<(u64, Vec<Frame>)> = stores.collect();
        frames.sort_by_key(|(base, _)| *base);
        assert!(frames.len() >= 4, "{} segments", frames.len());
        assert_eq!(frames.iter().map(|(_, frames)| frames.len()).sum::<usize>(), records.len());
        Original { files, records, frames, is_closed }
    }
}

/// Writes records of all sizes and with all fields, alone and in batches, with the same bytes each
/// time. The value of the last one holds records of another log with the timestamp `inner_us`.
fn write(memory: &Memory, inner_us: u64) -> Log {
    let log = Log::open_on(Arc::new(memory.clone()), Path::new(DIR), config()).expect("a log");
    for number in 0.. {
        let stored: u64 = log.segments().iter().map(|segment| segment.store_bytes).sum();
        if stored >= STORE_BYTES {
            break;
        }
        append(&log, number, STORE_BYTES - stored);
    }
    let inner = frames_behind(log.next_offset(), inner_us);
    log.append(&Append::new(&[NewRecord::new(&inner)])).expect("an append");
    log
}

/// Frames of another log that could follow the record at `offset`, and that claim it was durable.
fn frames_behind(offset: Offset, timestamp_us: u64) -> Vec<u8> {
    let memory = Memory::default();
    let log = Log::open_on(Arc::new(memory.clone()), Path::new(DIR), config()).expect("a log");
    let record = NewRecord { timestamp_us: Some(timestamp_us), ..NewRecord::new(b"") };
    let append = |n_records| log.append(&Append::new(&vec![record; n_records]));
    append(offset.0 as usize + 1).expect("an append");
    append(1).expect("an append");
    append(1).expect("an append");
    log.close().expect("a clean close");
    let store = &memory.files(Path::new(DIR))["0.store"];
    store[walk(store)[offset.0 as usize + 1].position..].to_vec()
}

/// Appends batch number `number`, of at most `most_bytes`.
fn append(log: &Log, number: u64, most_bytes: u64) {
    let n_records = if most_bytes > 2000 { 1 + number % 4 * (number % 3) } else { 1 };
    let sizes =
        (0..n_records).map(|place| [0, 9, 40, 130, 300, 700][((number + place) % 6) as usize]);
    let values: Vec<Vec<u8>> = sizes.map(|size| filler(number, size)).collect();
    let headers = [Header { name: "name".into(), value: filler(number, 5) }];
    let records = (number..).zip(&values).map(|(place, value)| NewRecord {
        key: (place % 3 == 1).then_some(b"key"),
        headers: if place % 4 == 2 { &headers } else { &[] },
        timestamp_us: Some(1_700_000_000_000_000 + number),
        record_type: (place % 2) as u32,
        ..NewRecord::new(value)
    });
    let records: Vec<NewRecord<'_>> = records.collect();
    let batch = Append { records: &records, term: number / 10, ..Append::default() };
    log.append(&batch).expect("an append");
}

/// Pseudo-random bytes, among them zeros.
fn filler(number: u64, size: u64) -> Vec<u8> {
    (0..size).map(|at| (number * 31 + at * at * 7) as u8).collect()
}

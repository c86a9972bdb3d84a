//! Compression and compaction, compared with a model: each key's newest record stays, at its offset.

mod crashes;
mod damage;
mod readers;

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;
use std::{env, fs};

use proglog::log::{
    Append, CommitPolicy, Header, Log, LogConfig, LogError, NewRecord, Offset, PackOptions, Record,
    SyncPolicy,
};
use proglog::testing::private_methods::*;

use crate::support::{LogDir, records, seed, snapshot, verify};

const RETAIN_US: u64 = 1000;

fn config() -> LogConfig {
    LogConfig { segment_bytes: 2048, sync: SyncPolicy::Never, ..LogConfig::default() }
}

fn compaction(now_us: u64) -> PackOptions {
    let mut options = PackOptions::default();
    options.compact = true;
    options.compress = true;
    options.retain_deletes = Some(Duration::from_micros(RETAIN_US));
    options.now_us = Some(now_us);
    options
}

/// Appends a value that names its offset, or a delete marker. The timestamp is the offset plus 1.
fn put(log: &Log, key: u64, is_delete: bool) -> Record {
    let offset = log.next_offset();
    let value = format!("the value at offset {offset}, which is long enough to be compressed");
    let null = [Header { name: "proglog-null-value".to_owned(), value: Vec::new() }];
    let key = key.to_string();
    let record = NewRecord {
        key: Some(key.as_bytes()),
        headers: if is_delete { &null } else { &[] },
        timestamp_us: Some(offset.0 + 1),
        ..NewRecord::new(if is_delete { b"" } else { value.as_bytes() })
    };
    log.append(&Append::new(&[record])).expect("an append");
    log.read(offset).expect("the record")
}

/// 100 records, of which every fifth deletes. Keys from 7 on have one record each.
fn fill(log: &Log) -> Vec<Record> {
    let history = (0..100).map(|n| put(log, if n % 4 == 1 { 7 + n } else { n % 7 }, n % 5 == 0));
    let history = history.collect();
    log.seal().expect("a seal");
    history
}

fn all(log: &Log) -> Vec<Record> {
    records(log.scan(log.lowest_offset()).expect("a scan")).expect("records")
}

fn table(records: &[Record]) -> BTreeMap<Option<Vec<u8>>, &Record> {
    let mut table = BTreeMap::from_iter(records.iter().map(|record| (record.key.clone(), record)));
    table.retain(|_, record| !record.value.is_empty());
    table
}

fn assert_follows(found: &[Record], history: &[Record], what: &str) {
    assert!(found.is_sorted_by(|a, b| a.offset < b.offset), "{what}");
    assert!(found.iter().all(|it| *it == history[it.offset.0 as usize]), "{what}");
    assert_eq!(table(found), table(history), "{what}");
    assert_eq!(found.last(), history.last(), "{what}: the last record stays");
}

fn pack_fully(log: &Log, options: &PackOptions) {
    assert!((0..200).any(|_| log.pack(options).expect("a pass").n_segments == 0), "passes end");
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn any_passes_keep_each_keys_newest_record() {
    let seed = seed();
    for seed in (0..20).map(|number| seed.wrapping_add(number)) {
        let mut random = fastrand::Rng::with_seed(seed);
        let dir = LogDir::quick();
        let mut log = Log::open(&dir.path(), config()).expect("a log");
        let mut history = Vec::new();
        for step in 1..60 {
            history
                .extend((0..random.u64(..12)).map(|_| put(&log, random.u64(..9), random.bool())));
            match random.u8(..6) {
                0 | 1 => log.seal().expect("a seal"),
                2 => {
                    drop(log);
                    log = Log::open(&dir.path(), config()).expect("a log");
                }
                _ => {}
            }
            let mut options = compaction(step * RETAIN_US / 2);
            options.compress = random.bool();
            options.compact = random.u8(..5) > 0;
            options.memory_bytes = random.choice([0, 150, 1 << 20]).expect("a size");
            options.keep_from = Offset(random.u64(..=2 * log.next_offset().0));
            let before = all(&log);
            log.pack(&options).expect("a pass");
            let after = all(&log);
            assert_follows(&after, &history, &format!("seed {seed}, step {step}"));
            let mut held = before.iter().filter(|record| record.offset >= options.keep_from);
            assert!(held.all(|record| after.contains(record)), "seed {seed}");
        }
        assert_eq!(verify(&dir.path()).findings, [], "seed {seed}");
        log.seal().expect("a seal");
        // Older markers may be aging, so the newest ones wait twice.
        (100..103).for_each(|n| pack_fully(&log, &compaction(n * RETAIN_US)));
        assert!(all(&log).len() <= table(&history).len() + 1, "seed {seed}");
    }
}

#[test]
fn a_delete_marker_stays_for_its_time_after_the_values_are_gone() {
    let dir = LogDir::quick();
    let log = Log::open(&dir.path(), config()).expect("a log");
    let history = [put(&log, 1, false), put(&log, 1, true), put(&log, 2, true)];
    log.seal().expect("a seal");
    pack_fully(&log, &compaction(5000));
    pack_fully(&log, &compaction(5000 + RETAIN_US - 1));
    assert_eq!(all(&log), history[1..]);
    pack_fully(&log, &compaction(5000 + RETAIN_US));
    assert_eq!(all(&log), history[2..]);
    put(&log, 3, false);
    log.seal().expect("a seal");
    pack_fully(&log, &compaction(5000 + RETAIN_US));
    assert_eq!(log.pack_status().n_packs, 1);
    assert_eq!(log.pack_status().purged_to, Offset(2), "a merge keeps it");
}

#[test]
fn a_record_of_the_active_segment_supersedes_none() {
    let dir = LogDir::quick();
    let log = Log::open(&dir.path(), config()).expect("a log");
    let durable = put(&log, 1, false);
    log.seal().expect("a seal");
    let unsynced = put(&log, 1, false);
    pack_fully(&log, &compaction(1));
    assert_eq!(all(&log), [durable, unsynced], "a power cut could take both");
}

#[test]
#[cfg(feature = "zstd")]
fn a_pack_never_gets_a_lower_compacted_to() {
    let dir = LogDir::quick();
    let log = Log::open(&dir.path(), LogConfig { segment_bytes: 1 << 20, ..config() });
    let log = log.expect("a log");
    fill(&log);
    let mut options = compaction(1);
    options.compress = false;
    pack_fully(&log, &options);
    options.compress = true;
    options.keep_from = Offset(50);
    assert_eq!(log.pack(&options).expect("a pass").n_packs, 1);
    assert_eq!(log.pack_status().compacted_to, Offset(100), "a copy could end early");
}

#[test]
#[cfg(feature = "zstd")]
fn a_compressed_pack_stays_compressed_and_later_records_stay_plain() {
    let dir = LogDir::quick();
    let log = Log::open(&dir.path(), LogConfig { segment_bytes: 1 << 20, ..config() });
    let log = log.expect("a log");
    let mut options = compaction(1);
    let sizes = [true, false].map(|compress| {
        (0..200).for_each(|_| drop(put(&log, log.next_offset().0, false)));
        log.seal().expect("a seal");
        options.compress = compress;
        pack_fully(&log, &options);
        Vec::from_iter(log.segments().iter().map(|segment| segment.store_bytes))
    });
    assert_eq!(sizes[1][0], sizes[0][0]);
    assert!(sizes[1][1] > 3 * sizes[1][0], "{sizes:?}");
}

#[test]
fn a_removed_offset_is_named_and_a_time_leads_to_a_record() {
    let dir = LogDir::quick();
    let log = Log::open(&dir.path(), config()).expect("a log");
    fill(&log);
    pack_fully(&log, &compaction(1));
    let kept = all(&log);
    assert_eq!(kept.len(), 25 + 7);
    for offset in (0..100).map(Offset) {
        let next = kept.iter().find(|record| record.offset >= offset).expect("a record");
        match log.read(offset) {
            Err(LogError::Compacted { .. }) => assert_ne!(next.offset, offset),
            read => assert_eq!(read.expect("a record"), *next),
        }
        assert_eq!(log.offset_at_time(offset.0 + 1).expect("an offset"), next.offset);
    }
}

#[test]
fn a_pack_is_never_truncated_or_appended_to() {
    let dir = LogDir::quick();
    let log = Log::open(&dir.path(), config()).expect("a log");
    let mut history = fill(&log);
    pack_fully(&log, &compaction(1));
    drop(log);
    fs::remove_file(dir.file("100.store")).expect("removed");
    fs::remove_file(dir.file("100.index")).expect("removed");
    let explicit = LogConfig { commit: CommitPolicy::Explicit, ..config() };
    let log = Log::open(&dir.path(), explicit).expect("a log");
    put(&log, 1, false);
    assert!(matches!(log.truncate_after(Offset(99)), Err(LogError::Committed { .. })));
    log.truncate_after(Offset(100)).expect("a truncation");
    history.push(put(&log, 2, false));
    assert_follows(&all(&log), &history, "after the truncation");
    assert_eq!(verify(&dir.path()).findings, []);
}

#[test]
fn a_pass_without_space_changes_nothing() {
    let dir = LogDir::quick();
    let log = Log::open(&dir.path(), config()).expect("a log");
    fill(&log);
    let before = snapshot(&dir.path());
    let mut options = compaction(1);
    options.free_bytes = 100;
    assert!(matches!(log.pack(&options), Err(LogError::DiskFull { .. })));
    assert_eq!(snapshot(&dir.path()), before);
}

#[test]
fn a_pass_needs_space_only_for_its_output() {
    for compress in [false, true] {
        let dir = LogDir::quick();
        let log = Log::open(&dir.path(), LogConfig::default()).expect("a log");
        let history = Vec::from_iter((0..100).map(|n| put(&log, n % 2, false)));
        log.seal().expect("a seal");
        let mut options = compaction(1);
        options.compress = compress;
        options.free_bytes = 600;
        assert_eq!(log.pack(&options).expect("a pass").n_removed, 98);
        assert_follows(&all(&log), &history, "after the pass");
    }
}

#[test]
fn a_pack_that_does_not_fit_waits_for_the_space_that_later_ones_free() {
    let dir = LogDir::quick();
    let log = Log::open(&dir.path(), config()).expect("a log");
    let history = Vec::from_iter((0..120).map(|n| put(&log, n.min(15), false)));
    log.seal().expect("a seal");
    let mut options = compaction(1);
    options.compress = false;
    options.free_bytes = 600;
    assert_eq!(log.pack(&options).expect("a pass").n_removed, 104);
    assert_follows(&all(&log), &history, "after the pass");
    assert_eq!(verify(&dir.path()).findings, []);
}

#[test]
fn segments_of_the_go_original_stay_as_they_are() {
    let data = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/go-log");
    let dir = LogDir::copy_of(&data);
    let log = Log::open(&dir.path(), config()).expect("a log");
    log.seal().expect("a seal");
    assert_eq!(log.pack(&compaction(1)).expect("a pass").n_segments, 0);
}

/// `PROGLOG_BLESS=1` writes the golden directories. Only raw blocks are compared, since zstd's output may change.
#[test]
#[cfg(feature = "zstd")]
fn packs_have_the_bytes_of_their_golden_files() {
    use crate::support::{bases, copy_dir};
    use proglog::log::{LogReader, Verdict};

    const HEAD_BYTES: usize = 134;

    for (name, compress) in [("packs-raw", false), ("packs-zstd", true)] {
        let golden = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data").join(name);
        let dir = LogDir::quick();
        let log = Log::open(&dir.path(), config()).expect("a log");
        let history = fill(&log);
        let mut options = compaction(1);
        options.compress = compress;
        pack_fully(&log, &options);
        drop(log);
        if env::var_os("PROGLOG_BLESS").is_some() {
            copy_dir(&dir.path(), &golden);
        }
        let reader = LogReader::open(&golden).expect("a reader");
        assert_follows(
            &records(reader.scan(Offset(0)).expect("a scan")).expect("all"),
            &history,
            name,
        );
        assert_eq!(verify(&golden).verdict(), Verdict::Sound);
        for file in bases(&golden).iter().map(|base| format!("{base}.store")).filter(|_| !compress)
        {
            // The golden packs have heads without a count. `pack-heads-with-counts` has today's.
            let without_heads = |store: Vec<u8>| {
                store.get(HEAD_BYTES..store.len().saturating_sub(HEAD_BYTES)).map(<[u8]>::to_vec)
            };
            let [written, expected] = [dir.file(&file), golden.join(&file)]
                .map(|path| without_heads(fs::read(path).expect("a store")));
            assert_eq!(written, expected, "{file}");
        }
    }
}

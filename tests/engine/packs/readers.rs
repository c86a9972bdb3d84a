//! Readers that listed the segments before packs took their place.

use std::fs::{self, File};
use std::io::Read;
use std::ops::ControlFlow;
use std::os::unix::fs::symlink;
use std::sync::Arc;
use std::thread;

use proglog::testing::log::{
    EntryState, Log, LogConfig, LogError, LogReader, Offset, dump_blocks, dump_index,
};
use proglog::testing::private_methods::*;

use super::{assert_follows, compaction, config, fill, pack_fully, put};
use crate::disk::{Call, Disk};
use crate::support::{LogDir, bases, records, verify};

#[test]
fn a_reader_finds_merged_segments_in_their_pack() {
    let dir = LogDir::quick();
    let history = fill(&Log::open(&dir.path(), config()).expect("a log"));
    let readers = [(); 2].map(|()| LogReader::open(&dir.path()).expect("a reader"));
    let mut scan = readers[0].scan(Offset(0)).expect("a scan");
    let first = scan.next_record().expect("a record").expect("intact").to_record();
    let log = Log::open(&dir.path(), LogConfig { segment_bytes: 5000, ..config() }).expect("a log");
    assert!(log.pack(&compaction(1)).expect("a pass").n_segments > 3);
    assert_follows(&[vec![first], records(scan).expect("all")].concat(), &history, "a scan");

    let second = Offset(bases(&dir.path())[1]);
    log.truncate_before(second).expect("a truncation");
    let trimmed = readers[1].read(Offset(0));
    assert!(matches!(trimmed, Err(LogError::OutOfRange { lowest, .. }) if lowest == second));
    assert_eq!(readers[1].read(Offset(99)).expect("a record"), history[99]);
}

#[test]
fn a_reader_finds_the_pack_while_only_some_inputs_are_removed() {
    let full = LogDir::quick();
    let history = fill(&Log::open(&full.path(), config()).expect("a log"));
    for n_removals in 0.. {
        let dir = LogDir::copy_of(&full.path());
        let reader = LogReader::open(&dir.path()).expect("a reader");
        let disk = Disk::default().holding(&dir.path());
        let merging = LogConfig { segment_bytes: 1 << 20, ..config() };
        let log = Log::open_on(Arc::new(disk.clone()), &dir.path(), merging).expect("a log");
        disk.fail_after(n_removals, Call::Remove, 5);
        // A pass that compresses would first write the catalog, and do without it after a failure.
        let mut options = compaction(1);
        options.compress = false;
        let is_done = log.pack(&options).is_ok();
        // These records are the only ones of their keys.
        for record in history.iter().skip(1).step_by(4) {
            assert_eq!(reader.read(record.offset).expect("a record that stays"), *record);
        }
        if is_done {
            return assert!(n_removals > 4, "nothing was merged");
        }
    }
}

#[test]
fn an_index_stays_as_it_is_for_those_who_have_it_open() {
    let dir = LogDir::quick();
    let log = Log::open(&dir.path(), config()).expect("a log");
    fill(&log);
    let before = fs::read(dir.file("0.index")).expect("an index");
    let mut open = File::open(dir.file("0.index")).expect("an index");
    pack_fully(&log, &compaction(1));
    let mut after = Vec::new();
    open.read_to_end(&mut after).expect("its entries");
    assert!(after == before, "a reader of the mapped index would get SIGBUS");
    assert_eq!(fs::read(dir.file("0.index")).expect("an index"), [0; 12]);
}

#[test]
fn readers_beside_the_packer_miss_nothing() {
    let dir = LogDir::quick();
    let log = Log::open(&dir.path(), config()).expect("a log");
    let mut options = compaction(1);
    options.retain_deletes = None;
    thread::scope(|scope| {
        let packer = scope.spawn(|| {
            for n in 0..1500 {
                put(&log, if n % 10 == 0 { n } else { 1 }, false);
                if n % 100 == 99 {
                    pack_fully(&log, &options);
                }
            }
        });
        while !packer.is_finished() {
            let reader = LogReader::open(&dir.path()).expect("a reader");
            // The reader may see a segment's first record before the log does, so each has its own end.
            let by_reader = (reader.next_offset(), reader.scan(Offset(0)));
            let by_log = (log.next_offset(), log.scan(Offset(0)));
            for (end, scan) in [by_reader, by_log] {
                let found = records(scan.expect("a scan")).expect("records");
                let offsets = found.iter().map(|record| record.offset.0);
                let unique = offsets.filter(|offset| offset % 10 == 0 && *offset < end.0);
                assert!(unique.eq((0..end.0).step_by(10)));
            }
            let findings = verify(&dir.path()).findings;
            assert!(findings.iter().all(|finding| !finding.kind.is_damage()), "{findings:?}");
        }
    });
}

#[test]
fn a_dump_of_entries_leaves_out_segments_that_are_merged_meanwhile() {
    let dir = LogDir::quick();
    let log = Log::open(&dir.path(), config()).expect("a log");
    fill(&log);
    let second = Offset(bases(&dir.path())[1]);
    let mut offsets = Vec::new();
    let dumped = dump_index(&dir.path(), None, &mut |entry| {
        pack_fully(&log, &compaction(1));
        assert_eq!(entry.state, EntryState::Ok);
        offsets.push(entry.offset.0);
        ControlFlow::Continue(())
    });
    dumped.expect("a dump");
    assert!(!bases(&dir.path()).contains(&second.0), "a merge");
    assert_eq!(offsets, Vec::from_iter(0..second.0));
}

#[test]
fn a_dump_reports_a_store_that_is_listed_but_cannot_be_found() {
    let dir = LogDir::quick();
    let log = Log::open(&dir.path(), config()).expect("a log");
    fill(&log);
    let store = dir.path().join("0.store");
    fs::remove_file(&store).expect("a store");
    symlink("unmounted/0.store", &store).expect("a link");
    let entries = dump_index(&dir.path(), None, &mut |_| ControlFlow::Continue(()));
    let blocks = dump_blocks(&dir.path(), None, &mut |_| ControlFlow::Continue(()));
    for dumped in [entries, blocks] {
        let error = dumped.expect_err("an error").to_string();
        assert!(error.contains("0.store"), "{error}");
    }
}

#[test]
fn a_dump_of_blocks_leaves_out_packs_that_are_merged_meanwhile() {
    let dir = LogDir::quick();
    let log = Log::open(&dir.path(), config()).expect("a log");
    fill(&log);
    let mut unmerged = compaction(1);
    unmerged.merge_bytes = 0;
    pack_fully(&log, &unmerged);
    let listed = bases(&dir.path());
    let dumped = dump_blocks(&dir.path(), None, &mut |block| {
        pack_fully(&log, &compaction(1));
        assert_eq!(block.damage, None);
        ControlFlow::Continue(())
    });
    dumped.expect("a dump");
    assert!(!bases(&dir.path()).contains(&listed[1]), "a merge");
}

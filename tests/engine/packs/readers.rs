//! Readers that listed the segments before packs took their place.

use std::thread;

use proglog::log::{Log, LogConfig, LogError, LogReader, Offset};

use super::{assert_follows, compaction, config, fill, pack_fully, put};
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
            let end = reader.next_offset();
            for scan in [reader.scan(Offset(0)), log.scan(Offset(0))] {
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

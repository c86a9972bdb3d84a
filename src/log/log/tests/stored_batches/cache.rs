//! Readers that start anew for each page share what was decompressed, and still see what the disk has.

use super::*;
use crate::log::PackOptions;
use crate::log::for_tests::with_small_blocks;
use crate::log::format::compression;
use crate::log::format::frame::{self, Stamp};
use crate::log::format::pack::{BlockHeader, BlockKind, HEAD_BYTES, PackHead};
use crate::log::frames::expansion_cache::with_table;
use crate::log::reading::view::View;
use crate::log::segment::Segment;
use crate::log::segment::pack::Pack;
use crate::log::system::dir::LogDir;
use crate::log::system::fs::OsFileSystem;
use crate::log::system::fs::testing::file_of;

/// The offsets of a batch or block, which takes about `UNIT_BYTES` if all have a record.
const N_OFFSETS: u64 = 125;
const UNIT_BYTES: usize = 256 << 10;

fn value(log: usize, offset: u64) -> Vec<u8> {
    let mut random = Random::new(log as u64 * N_OFFSETS + offset);
    Vec::from_iter((0..12).flat_map(|_| random.number().to_le_bytes())).repeat(20)
}

fn misses_of(work: impl FnOnce()) -> usize {
    with_table(|table| table.n_misses = 0);
    work();
    with_table(|table| table.n_misses)
}

fn log_of_batch(disk: &MemoryDisk, path: &str, number: usize) -> Log {
    let log = Log::open_on(Arc::new(disk.clone()), Path::new(path), LogConfig::default()).unwrap();
    let records = Vec::from_iter((0..N_OFFSETS).map(|offset| Produced {
        key: Some(offset.to_string().into_bytes()),
        value: Some(value(number, offset)),
        timestamp_ms: FIRST_TIME_MS,
        ..Produced::default()
    }));
    let sample = Sample::of(&records, Some(BatchCodec::Zstd), None);
    assert!(sample.compressed.is_some());
    sample.append_to(&log).unwrap();
    log
}

fn block(number: usize, offsets: &[u64]) -> Vec<u8> {
    let mut frames = Vec::new();
    for &offset in offsets {
        let stamp = Stamp { offset: Offset(offset), timestamp_us: Some(1), ..Stamp::default() };
        frame::encode(&mut frames, &NewRecord::new(&value(number, offset)), &stamp);
    }
    let header = BlockHeader {
        kind: BlockKind::Zstd,
        position: HEAD_BYTES,
        offsets: Offset(0)..Offset(N_OFFSETS),
        n_records: offsets.len() as u64,
        decoded_bytes: frames.len() as u64,
        timestamp_us: 1,
    };
    header.encode(&compression::compress(&frames).unwrap())
}

fn dense_block(number: usize) -> Vec<u8> {
    block(number, &Vec::from_iter(0..N_OFFSETS))
}

fn view_of_block(path: &str, block: &[u8]) -> Arc<View> {
    let store = file_of(&[&[0; HEAD_BYTES as usize], block].concat());
    let len = store.len().unwrap();
    let head = PackHead { end: Offset(N_OFFSETS), table_position: len, ..PackHead::default() };
    let dir = Arc::new(LogDir { fs: Arc::new(OsFileSystem), path: path.into() });
    let segment = Arc::new(Segment::detached(dir, Pack { store, head, len }));
    Arc::new(View::new(Path::new(path), vec![segment], Offset(0), head.end))
}

/// Reads the logs in turns, in 25 pages each. Returns how often each was decompressed.
fn read_in_turns(views: &[Arc<View>]) -> usize {
    let n_misses = misses_of(|| {
        for from in (0..N_OFFSETS).step_by(5) {
            for (number, view) in views.iter().enumerate() {
                let mut scan = Scan::new(view, Offset(from)).unwrap();
                for offset in from..from + 5 {
                    assert_eq!(scan.next_record().unwrap().unwrap().value, value(number, offset));
                }
            }
        }
    });
    n_misses.div_ceil(views.len())
}

#[test]
fn a_reader_of_more_partitions_than_fit_decompresses_each_batch_or_block_a_few_times() {
    with_table(|table| table.max_bytes = 8 * UNIT_BYTES);
    for (n_logs, expected) in [(2, 1..=1), (24, 2..=6)] {
        let disk = MemoryDisk::new(true);
        let logs = (0..n_logs).map(|it| log_of_batch(&disk, &format!("/{n_logs}-{it}"), it));
        let logs = Vec::from_iter(logs);
        let batches = Vec::from_iter(logs.iter().map(|log| Arc::clone(log.view())));
        let blocks =
            (0..n_logs).map(|it| view_of_block(&format!("/{n_logs}-{it}"), &dense_block(it)));
        for views in [batches, blocks.collect()] {
            let n_times = read_in_turns(&views);
            assert!(expected.contains(&n_times), "{n_times} times with {n_logs} logs");
        }
    }
}

#[test]
fn a_large_block_with_removed_records_is_decompressed_once_for_all_reads() {
    let kept = Vec::from_iter((3..N_OFFSETS - 3).filter(|offset| offset % 7 > 1));
    let view = view_of_block(DIR, &block(0, &kept));
    let n_misses = misses_of(|| {
        for offset in (0..N_OFFSETS).rev() {
            match view.with_record(Offset(offset), |record| record.value.to_vec()) {
                Err(LogError::Compacted { .. }) => assert!(!kept.contains(&offset)),
                read => assert_eq!(read.unwrap(), value(0, offset)),
            }
            let (records, _) = drain(Scan::new(&view, Offset(offset)).unwrap());
            let found = records.iter().map(|record| &record.offset.0);
            assert!(found.eq(kept.iter().filter(|kept| **kept >= offset)), "from {offset}");
        }
    });
    assert_eq!(n_misses, 1);
}

#[test]
fn a_cached_block_hides_neither_damage_nor_other_records_in_its_place() {
    let read =
        |block: &[u8]| view_of_block(DIR, block).with_record(Offset(9), |it| it.value.to_vec());
    for number in 0..20 {
        let mut block = dense_block(number);
        assert_eq!(read(&block).unwrap(), value(number, 9));
        block[5000] ^= 1;
        assert!(matches!(read(&block), Err(LogError::Corrupt(_))));
    }
}

#[test]
fn small_blocks_verify_and_passes_leave_the_cache_to_readers() {
    let disk = MemoryDisk::new(true);
    (1..4).for_each(|number| log_of_batch(&disk, DIR, number).close().unwrap());
    let log = log_of_batch(&disk, DIR, 0);
    let n_misses = misses_of(|| {
        view_of_block(DIR, &block(0, &[1, 2, 3])).with_record(Offset(2), |_| ()).unwrap();
        verdict(&disk);
        log.seal().unwrap();
        let options = PackOptions { compress: true, compact: true, ..PackOptions::default() };
        assert!(log.pack(&with_small_blocks(options)).unwrap().n_packs > 0);
        verdict(&disk);
    });
    assert_eq!(n_misses, 2, "a pass looks up only the times of the first and the last record");
}

//! The last store is truncated at every byte, as a crash during a write leaves it.

use std::fs;
use std::path::Path;

use proglog::log::{FindingKind, Log, LogConfig, LogError, LogReader, Offset, SyncPolicy, Verdict};
use proglog::testing::private_methods::*;
use rustix::time::{ClockId, clock_gettime};

use super::overwrite;
use crate::support::{
    Frame, LogDir, append, bases, build, build_and_kill, killed_copy_of, read_all, records,
    small_segments, values, verify, walk,
};

/// The log of a killed process, and the content of its last store.
struct KilledLog {
    dir: LogDir,
    base: u64,
    store: Vec<u8>,
    frames: Vec<Frame>,
    values: Vec<Vec<u8>>,
}

impl KilledLog {
    fn new(dir: LogDir) -> KilledLog {
        let base = *bases(&dir.path()).last().expect("a segment");
        let store = fs::read(dir.file(&format!("{base}.store"))).expect("a store");
        let frames = walk(&store);
        let all = read_all(&dir.path()).expect("all records");
        let values = values(&all).into_iter().map(<[u8]>::to_vec).collect();
        KilledLog { dir, base, store, frames, values }
    }

    fn content_len(&self) -> usize {
        self.frames.last().expect("a frame").end()
    }

    /// Opens a copy whose last store is `store`, of which the first `kept` bytes are unchanged.
    fn assert_recovers(&self, store: &[u8], kept: usize) {
        let copy = LogDir::copy_of(&self.dir.path());
        fs::write(copy.file(&format!("{}.store", self.base)), store).expect("a torn store");
        let whole = self.frames.iter().take_while(|frame| frame.end() <= kept);
        // A batch without its end was never acknowledged.
        let whole = (1..).zip(whole).filter(|(_, frame)| !frame.has_more()).last();
        let (n_whole, end) = whole.map_or((0, 0), |(n_whole, frame)| (n_whole, frame.end()));
        let next = self.base + n_whole;
        let wanted = &self.values[..next as usize];
        self.assert_seen_from_outside(&copy.path(), wanted, kept);
        let log = Log::open(&copy.path(), small_segments()).expect("a log");
        assert!(log.refusal().is_none(), "kept {kept}: {:?}", log.recovery());
        assert_eq!(log.next_offset(), Offset(next), "kept {kept}: {:?}", log.recovery());
        let torn = &log.recovery().torn_tails;
        if store[end..].iter().any(|byte| *byte != 0) {
            assert_eq!(torn.len(), 1, "kept {kept}");
        }
        for torn in torn {
            assert_eq!((torn.segment.0, torn.offset.0), (self.base, next), "kept {kept}");
            assert_eq!(torn.position.0, end as u64, "kept {kept}");
            assert!(torn.bytes > 0, "kept {kept}");
        }
        assert_eq!(append(&log, &[b"goes on"]).expect("an append").first_offset, Offset(next));
        // Closed first: while there is a writer, frames after the last index entry don't count.
        log.close().expect("a clean close");
        drop(log);
        let all = read_all(&copy.path()).expect("all records");
        assert_eq!(values(&all), [wanted, &[b"goes on".to_vec()]].concat(), "kept {kept}");
        assert_eq!(verify(&copy.path()).verdict(), Verdict::Sound, "kept {kept}");
    }

    fn assert_seen_from_outside(&self, dir: &Path, wanted: &[Vec<u8>], kept: usize) {
        let report = verify(dir);
        assert_ne!(report.verdict(), Verdict::Damaged, "kept {kept}: {:?}", report.findings);
        let reader = LogReader::open(dir).expect("a reader");
        let all = records(reader.scan(Offset(0)).expect("a scan")).expect("records");
        assert_eq!(values(&all), wanted, "kept {kept}");
    }

    /// Truncates the store after `kept` bytes.
    fn assert_cut_recovers(&self, kept: usize) {
        self.assert_recovers(&self.store[..kept], kept);
    }

    /// Fills the store with zeros after `kept` bytes: its length has reached the disk, but not the data.
    fn assert_zeroed_recovers(&self, kept: usize) {
        let mut store = self.store.clone();
        store[kept..].fill(0);
        // A checksum may itself end in zeros.
        let n_same = self.store.iter().zip(&store).take_while(|(now, then)| now == then).count();
        self.assert_recovers(&store, n_same);
    }
}

fn always() -> LogConfig {
    LogConfig { sync: SyncPolicy::Always, ..small_segments() }
}

#[test]
fn a_store_cut_at_any_byte_keeps_every_whole_frame() {
    let killed = KilledLog::new(build_and_kill(&small_segments(), 40));
    assert!(killed.base > 0 && killed.frames.len() > 2, "{} {}", killed.base, killed.frames.len());
    for kept in 0..=killed.content_len() {
        killed.assert_cut_recovers(kept);
    }
}

#[test]
fn a_store_zeroed_from_any_byte_on_keeps_every_whole_frame() {
    let killed = KilledLog::new(build_and_kill(&always(), 40));
    let last_two = killed.frames[killed.frames.len() - 2].position;
    for kept in last_two..=killed.content_len() {
        killed.assert_zeroed_recovers(kept);
    }
}

#[test]
fn a_batch_torn_anywhere_is_given_up_as_a_whole() {
    let dir = LogDir::quick();
    let log = Log::open(&dir.path(), always()).expect("a new log");
    append(&log, &[b"before"]).expect("an append");
    append(&log, &[b"one", b"", b"three", &[b'4'; 50], b"five"]).expect("an append");
    let killed = KilledLog::new(killed_copy_of(&dir.path()));
    for kept in killed.frames[0].end()..=killed.content_len() {
        killed.assert_cut_recovers(kept);
        killed.assert_zeroed_recovers(kept);
    }
}

#[test]
fn a_batch_whose_first_frame_never_reached_the_disk_is_cut_whole() {
    let dir = LogDir::quick();
    let log = Log::open(&dir.path(), always()).expect("a new log");
    append(&log, &[b"before"]).expect("an append");
    append(&log, &[b"one", b"two", b"three"]).expect("an append");
    let killed = KilledLog::new(killed_copy_of(&dir.path()));
    // Entries are written after the sync, and the process was killed before this batch was synced.
    overwrite(&killed.dir.file("0.index"), 12, &[0; 36]);
    let mut store = killed.store.clone();
    store[killed.frames[1].position..killed.frames[1].end()].fill(0);
    killed.assert_recovers(&store, killed.frames[0].end());
}

/// A value that holds a whole log. None of its frames may be taken for frames of the outer log.
fn value_with_a_log_in_it() -> Vec<u8> {
    let inner = LogDir::quick();
    let log = Log::open(&inner.path(), LogConfig::default()).expect("a new log");
    for offset in 0..12 {
        append(&log, &[format!("inner {offset}").as_bytes()]).expect("an append");
    }
    log.close().expect("a clean close");
    fs::read(inner.file("0.store")).expect("a store")
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_torn_record_that_holds_a_log_is_a_torn_tail() {
    let value = value_with_a_log_in_it();
    let dir = LogDir::quick();
    let log = Log::open(&dir.path(), always()).expect("a new log");
    append(&log, &[b"before"]).expect("an append");
    append(&log, &[b"also before"]).expect("an append");
    append(&log, &[&value]).expect("an append");
    let killed = KilledLog::new(killed_copy_of(&dir.path()));
    assert_eq!(killed.frames.len(), 3);
    for kept in killed.frames[1].end()..=killed.content_len() {
        killed.assert_cut_recovers(kept);
        killed.assert_zeroed_recovers(kept);
    }
}

/// The later sectors of a record have reached the disk, but not the first one.
#[test]
fn a_log_in_a_record_that_lost_its_head_is_no_part_of_the_log_around_it() {
    let value = value_with_a_log_in_it();
    let dir = LogDir::quick();
    let log = Log::open(&dir.path(), always()).expect("a new log");
    append(&log, &[b"before"]).expect("an append");
    append(&log, &[b"also before"]).expect("an append");
    append(&log, &[&value]).expect("an append");
    let killed = KilledLog::new(killed_copy_of(&dir.path()));
    let start = killed.frames[2].position;
    for end in start + 1..killed.content_len() {
        let mut store = killed.store.clone();
        store[start..end].fill(0);
        if store != killed.store {
            killed.assert_recovers(&store, start);
        }
    }
}

#[test]
fn a_killed_log_whose_last_store_is_gone_has_lost_something() {
    let dir = build_and_kill(&always(), 40);
    let last = *bases(&dir.path()).last().expect("a segment");
    assert!(last > 0);
    fs::remove_file(dir.file(&format!("{last}.store"))).expect("no store");
    assert_eq!(verify(&dir.path()).verdict(), Verdict::Damaged);
    let log = Log::open(&dir.path(), always()).expect("a log for reading");
    let rejected = append(&log, &[b"in the place of what was acknowledged"]);
    assert!(matches!(rejected, Err(LogError::Damaged { .. })), "{rejected:?}");
    drop(log);
    assert!(dir.file(&format!("{last}.index")).exists(), "the only witness is gone");
}

/// The end of the segment before it is intact, so nothing there is to be called damaged.
#[test]
fn a_segment_in_the_middle_whose_files_are_gone_is_missing() {
    for dir in [build(&always(), 40), build_and_kill(&always(), 40)] {
        let [_, gone, next, ..] = bases(&dir.path())[..] else { panic!("few segments") };
        for kind in ["store", "index"] {
            fs::remove_file(dir.file(&format!("{gone}.{kind}"))).expect("a file");
        }
        let report = verify(&dir.path());
        let found: Vec<_> = report.findings.iter().filter(|it| it.kind.is_damage()).collect();
        assert_eq!(found.len(), 1, "{found:?}");
        assert_eq!((found[0].kind, found[0].offset), (FindingKind::MissingRecords, Offset(gone)));
        assert!(found[0].message.contains(&format!("up to, not including, {next}")));
    }
}

#[test]
fn bytes_made_to_look_like_frames_are_searched_in_bounded_time() {
    let dir = build_and_kill(&always(), 3);
    let mut store = fs::read(dir.file("0.store")).expect("a store");
    store.truncate(walk(&store).last().expect("a frame").end());
    // Bytes that look like the prefix of a long frame, the tag of a value and the tag of a
    // checksum, again and again over 4 MiB.
    let pattern = [&(2_u64 << 20).to_be_bytes(), b"\x0A\x01\0\x7D\0\0\0\0".as_slice()].concat();
    store.push(0xFF);
    store.extend(pattern.repeat((4 << 20) / pattern.len()));
    fs::write(dir.file("0.store"), store).expect("a torn store");
    // The CPU time of this thread doesn't grow while other tests have the cores.
    let cpu_seconds = || clock_gettime(ClockId::ThreadCPUTime).tv_sec;
    let before = cpu_seconds();
    let log = Log::open(&dir.path(), always()).expect("a log");
    assert!(log.next_offset() >= Offset(3), "{:?}", log.recovery());
    let seconds = cpu_seconds() - before;
    assert!(seconds < 15, "the search took {seconds} s");
}

/// The scan has looked only at the records that there were when it met the damage.
#[test]
fn skipping_damage_leaves_out_no_record_that_was_appended_since() {
    let dir = LogDir::quick();
    let log = Log::open(&dir.path(), LogConfig::default()).expect("a new log");
    append(&log, &[b"to be damaged"]).expect("an append");
    overwrite(&dir.file("0.store"), 12, b"?");
    let mut scan = log.scan(Offset(0)).expect("a scan");
    assert!(matches!(scan.next_record(), Some(Err(LogError::Corrupt(_)))));
    append(&log, &[b"sound"]).expect("an append");
    append(&log, &[b"as well"]).expect("an append");
    assert_eq!(scan.skip_corrupt().expect("a way on"), Offset(0)..Offset(1));
    assert_eq!(values(&records(scan).expect("records")), [b"sound".as_slice(), b"as well"]);
}

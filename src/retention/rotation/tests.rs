//! Rounds on a simulated disk that loses power, and readers that a round overtakes.

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use super::*;
use crate::locks::Mutex;
use crate::log::for_tests::verify_on;
use crate::log::system::simulated::memory_disk::{End, MemoryDisk};
use crate::log::system::simulated::random::Random;
use crate::log::{Append, FindingKind, LogConfig, NewRecord, Verdict, verify};

const DIR: &str = "/log";
const LIMIT_BYTES: u64 = 4096;
const VALUE_BYTES: usize = 300;

#[derive(Default)]
struct Warnings(Mutex<Vec<String>>);

impl Appender for Warnings {
    fn is_stopping(&self) -> bool {
        false
    }

    fn lacks_space(&self) -> bool {
        false
    }

    fn warn(&self, text: &str) {
        self.0.lock().push(text.to_owned());
    }
}

fn log_config() -> LogConfig {
    LogConfig { segment_bytes: 1024, ..LogConfig::default() }
}

fn config(compresses: bool) -> RotationConfig {
    let limits = Retention { max_age: None, max_bytes: Some(LIMIT_BYTES) };
    RotationConfig { limits, compresses, hold_bytes: 0, segment_bytes: 1024 }
}

/// Bytes that don't compress, so that a record counts at least their number.
fn value(offset: u64) -> Vec<u8> {
    let mut random = Random::new(offset);
    Vec::from_iter((0..VALUE_BYTES).map(|_| random.number() as u8))
}

fn append(log: &Log) -> Result<(), LogError> {
    log.append(&Append::new(&[NewRecord::new(&value(log.next_offset().0))])).map(drop)
}

/// Two runs of a pipe, with a round after every third record. Counts the acknowledged records.
fn run_pipes(
    disk: &MemoryDisk,
    compresses: bool,
    n_acknowledged: &mut u64,
) -> Result<(), LogError> {
    for _ in 0..2 {
        let log = Log::open_on(Arc::new(disk.clone()), Path::new(DIR), log_config())?;
        log.keep_bounds();
        let reader = CatalogReader::open_on(Arc::new(disk.clone()), Path::new(DIR))?;
        let warnings = Warnings::default();
        let mut rotation =
            Rotation::new(&log, LogName::default(), reader, config(compresses), &warnings);
        for _ in 0..4 {
            for _ in 0..3 {
                append(&log)?;
                *n_acknowledged += 1;
            }
            rotation.run_round();
        }
        log.close()?;
    }
    Ok(())
}

/// Returns the log's lowest offset.
fn check_after_crash(disk: &MemoryDisk, n_acknowledged: u64, what: &str) -> Offset {
    let fs = || Arc::new(disk.clone());
    if n_acknowledged > 0 {
        let report = verify_on(fs(), Path::new(DIR), &|_| {}).unwrap();
        assert_ne!(report.verdict(), Verdict::Damaged, "FALSE ALARM {what}: {:?}", report.findings);
    }

    let log = Log::open_on(fs(), Path::new(DIR), log_config()).unwrap();
    let lowest = log.lowest_offset();
    assert!(log.next_offset().0 >= n_acknowledged, "LOST the end {what}");
    for offset in lowest.0..log.next_offset().0 {
        assert_eq!(log.read(Offset(offset)).unwrap().value, value(offset), "{what}");
    }
    let is_whole = lowest == Offset(0) || log.size_bytes() >= LIMIT_BYTES / 8 * 7;
    assert!(is_whole, "LOST records within the limit {what}");
    append(&log).unwrap_or_else(|error| panic!("{what}: {error}"));
    log.close().unwrap();

    // A power cut may lose entries of an index, which are only hints.
    let mut findings = verify_on(fs(), Path::new(DIR), &|_| {}).unwrap().findings;
    findings.retain(|finding| finding.kind != FindingKind::StaleIndex);
    assert_eq!(findings, [], "{what}");
    lowest
}

fn crash_at_each_call(compresses: bool) {
    let random = &mut Random::new(1);
    for n_calls in 0.. {
        let disk = MemoryDisk::new(n_calls % 2 == 0);
        disk.end_after(n_calls);
        let mut n_acknowledged = 0;
        let is_complete =
            run_pipes(&disk, compresses, &mut n_acknowledged).is_ok() && !disk.has_ended();
        for end in [End::Killed, End::PowerCut] {
            let what = format!("at {end:?} after {n_calls} calls");
            let lowest = check_after_crash(&disk.after(end, random), n_acknowledged, &what);
            assert!(!is_complete || lowest > Offset(0), "the rounds remove nothing");
        }
        if is_complete {
            return;
        }
    }
}

#[test]
fn a_crash_in_a_round_loses_nothing_within_the_limit_and_raises_no_alarm() {
    crash_at_each_call(false);
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn nor_does_one_in_a_round_that_compresses() {
    crash_at_each_call(true);
}

#[test]
fn a_round_amid_a_check_leaves_no_gap() {
    let dir = tempfile::tempdir().unwrap();
    let log = Log::open(dir.path(), log_config()).unwrap();
    log.keep_bounds();
    (0..600).for_each(|_| append(&log).unwrap());

    let has_run = AtomicBool::new(false);
    let run_round = |_| {
        if !has_run.swap(true, Ordering::SeqCst) {
            let reader = CatalogReader::open(dir.path()).unwrap();
            let warnings = Warnings::default();
            Rotation::new(&log, LogName::default(), reader, config(false), &warnings).run_round();
        }
    };
    // The other threads of the check wait for the round, too.
    let one_at_a_time = Mutex::new(());
    let report = verify(dir.path(), &|n_bytes| {
        let _turn = one_at_a_time.lock();
        run_round(n_bytes);
    });

    let report = report.unwrap();
    assert_eq!(report.findings, []);
    assert!(log.lowest_offset() > Offset(500));
    assert_eq!((report.lowest_offset, report.next_offset), (log.lowest_offset(), Offset(600)));
}

//! Each call that changes something fails once, or the disk is full from there on. Acknowledged
//! records are still there, both before and after the log is opened again.

use std::path::Path;
use std::sync::Arc;

use proglog::log::{Durability, Log, LogConfig, LogError, Offset, SyncPolicy, Verdict};
use proglog::testing::log::fs::FileSystem;
use proglog::testing::private_methods::*;

use crate::after_power_cut::Survivors;
use crate::disk::{Call, Disk, Fault};
use crate::support::{LogDir, append, records, small_segments, verify};

/// What a program has tried to append, and which results it got.
#[derive(Debug, Default)]
pub(crate) struct Transcript {
    /// The value that was tried for each offset.
    pub(crate) tried: Vec<Vec<u8>>,
    /// The offset after each batch.
    ends: Vec<u64>,
    /// How many records were acknowledged, and how many of them as synced.
    pub(crate) n_acknowledged: usize,
    pub(crate) n_durable: usize,
    /// Records below this offset may have been removed, as the program asked for.
    truncated_before: u64,
    /// Whether every call worked.
    pub(crate) is_done: bool,
}

impl Transcript {
    /// Checks the content of a log. Fails with the error of a record that can't be read.
    fn assert_is(&self, log: &Log, n_promised: usize, what: &str) -> Result<(), LogError> {
        let lowest = log.lowest_offset().0;
        let next = log.next_offset().0;
        assert!(lowest <= self.truncated_before, "{what}: {lowest} is the lowest");
        assert!(next >= n_promised as u64, "{what}: {next} of {n_promised} are left");
        assert!(next == 0 || self.ends.contains(&next), "{what}: {next} isn't the end of a batch");
        let seen = records(log.scan(Offset(lowest))?)?;
        assert_eq!(seen.len() as u64, next - lowest, "{what}");
        for record in seen {
            assert!(record.value == self.tried[record.offset.0 as usize], "{what}: {record:?}");
        }
        Ok(())
    }

    /// Checks the content of the open log. A read may fail once, with the injected error.
    fn assert_is_now(&self, log: &Log) {
        const WHAT: &str = "while it is open";
        if let Err(error) = self.assert_is(log, self.n_acknowledged, WHAT) {
            assert!(matches!(error, LogError::Io { .. }), "not a failed call: {error}");
            self.assert_is(log, self.n_acknowledged, WHAT).expect("the next read works");
        }
    }

    fn append(&mut self, log: &Log, sizes: &[usize]) -> Result<(), LogError> {
        let value = |size: &usize| {
            let text = format!("{} of {size}.", self.tried.len()).into_bytes();
            text.into_iter().cycle().take(*size).collect::<Vec<u8>>()
        };
        let values: Vec<Vec<u8>> = sizes.iter().map(value).collect();
        let slices: Vec<&[u8]> = values.iter().map(Vec::as_slice).collect();
        let result = append(log, &slices);
        if result.is_err() && log.refusal().is_none() {
            // The batch was rejected before anything was written, so the next one gets its offsets.
            return Ok(());
        }
        self.tried.extend(values.iter().cloned());
        self.ends.push(self.tried.len() as u64);
        if let Ok(appended) = result {
            self.n_acknowledged = self.tried.len();
            if appended.durability == Durability::Fsync {
                self.n_durable = self.tried.len();
            }
        }
        log.refusal().map_or(Ok(()), Err)
    }
}

/// Batches by the lengths of their values. They fill several segments.
const BATCHES: [&[usize]; 9] =
    [&[5], &[40, 0, 300], &[700], &[2000], &[1, 2, 3, 4], &[600, 600], &[9], &[1100], &[30]];

/// Appends, rolls, truncates, closes and opens a log, until a call fails.
pub(crate) fn run(disk: &Disk, dir: &Path, config: &LogConfig) -> Transcript {
    let mut transcript = Transcript::default();
    transcript.is_done = run_until_failure(disk, dir, config, &mut transcript).is_ok();
    transcript
}

fn run_until_failure(
    disk: &Disk,
    dir: &Path,
    config: &LogConfig,
    transcript: &mut Transcript,
) -> Result<(), LogError> {
    for _ in 0..2 {
        let log = Log::open_on(Arc::new(disk.clone()), dir, config.clone())?;
        for sizes in BATCHES {
            let appended = transcript.append(&log, sizes);
            transcript.assert_is_now(&log);
            appended?;
        }
        transcript.truncated_before = transcript.tried.len().saturating_sub(8) as u64;
        log.truncate_before(Offset(transcript.truncated_before))?;
        log.close()?;
        transcript.n_durable = transcript.n_acknowledged;
    }
    Ok(())
}

pub(crate) fn config(sync: SyncPolicy) -> LogConfig {
    LogConfig { sync, ..small_segments() }
}

/// Opens the log on a disk that works. All promised records are there, and appends continue.
pub(crate) fn assert_goes_on(dir: &Path, transcript: &Transcript, n_promised: usize, what: &str) {
    if dir.exists() {
        let report = verify(dir);
        assert_ne!(report.verdict(), Verdict::Damaged, "{what}: {:?}", report.findings);
    }
    let log = Log::open(dir, config(SyncPolicy::Never)).unwrap_or_else(|e| panic!("{what}: {e}"));
    assert!(log.refusal().is_none(), "{what}: {:?}", log.recovery());
    transcript.assert_is(&log, n_promised, what).expect(what);
    let next = log.next_offset();
    assert_eq!(append(&log, &[b"goes on"]).expect(what).first_offset, next, "{what}");
    log.close().expect(what);
    drop(log);
    let report = verify(dir);
    assert_eq!(report.verdict(), Verdict::Sound, "{what}: {:?}", report.findings);
}

/// Runs the program with the fault at one call after another, until the program ends before the
/// fault.
pub(crate) fn at_each_call(
    fault: Fault,
    sync: SyncPolicy,
    check: impl Fn(&LogDir, &Disk, &Transcript, &str),
) {
    for at in 0.. {
        let dir = LogDir::quick();
        let disk = Disk::with_fault(at, fault);
        let transcript = run(&disk, &dir.path(), &config(sync));
        let what = format!("{fault:?} at {:?} {at} with {sync:?}", disk.hit());
        check(&dir, &disk, &transcript, &what);
        if disk.hit().is_none() {
            assert!(
                transcript.is_done && at > 10,
                "{what}: {} acknowledged",
                transcript.n_acknowledged
            );
            println!("{at} calls met {fault:?} with {sync:?}: 0 lost, 0 wrong");
            return;
        }
    }
}

const EIO: i32 = 5;

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_failed_call_costs_nothing_that_was_acknowledged() {
    for sync in [SyncPolicy::Always, SyncPolicy::Never] {
        at_each_call(Fault::Once(EIO), sync, |dir, _, transcript, what| {
            assert_goes_on(&dir.path(), transcript, transcript.n_acknowledged, what);
        });
    }
}

/// Opens a log after an I/O error, appends, and cuts the power. All records that were visible are still there.
fn assert_is_durable(disk: &Disk, dir: &LogDir, config: &LogConfig, what: &str) {
    let log = Log::open_on(Arc::new(disk.clone()), &dir.path(), config.clone()).expect(what);
    append(&log, &[b"behind it"]).expect(what);
    let seen = records(log.scan(log.lowest_offset()).expect(what)).expect(what);
    let after = LogDir::quick();
    disk.content().lay_out(dir.parent(), after.parent(), Survivors::Synced);
    let log = Log::open(&after.path(), config.clone()).expect(what);
    assert!(log.refusal().is_none(), "{what}: {:?}", log.recovery());
    let left = records(log.scan(log.lowest_offset()).expect(what)).expect(what);
    // Segments may come back if their removal wasn't synced.
    assert!(left.ends_with(&seen), "{what}: {} are left of {}", left.len(), seen.len());
}

/// The system treats pages as clean that a failed sync couldn't write.
#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_failed_sync_is_not_believed_since_the_next_one_works() {
    at_each_call(Fault::Once(EIO), SyncPolicy::Always, |dir, disk, _, what| {
        if disk.hit().is_some() {
            assert_is_durable(disk, dir, &config(SyncPolicy::Always), what);
        }
    });
}

#[test]
fn what_a_failed_sync_left_is_found_without_the_index() {
    let dir = LogDir::quick();
    let disk = Disk::default();
    let config = LogConfig::default();
    let log = Log::open_on(Arc::new(disk.clone()), &dir.path(), config.clone()).expect("a log");
    let value: &[u8] = &[7; 30_000];
    for _ in 0..20 {
        append(&log, &[value]).expect("an append");
    }
    disk.fail_next(Call::Sync, EIO);
    append(&log, &[value; 9]).expect_err("a failed sync");
    drop(log);
    disk.remove_file(&dir.path().join("0.index")).expect("an index");
    assert_is_durable(&disk, &dir, &config, "a batch of 270 kB");
}

/// Without syncs the system writes pages when it likes. Nobody who opens the log later learns that
/// this has failed.
#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_failed_writeback_is_not_believed_since_a_sync_works() {
    const N_RECORDS: u64 = 130;
    let dir = LogDir::quick();
    let disk = Disk::default();
    let config = LogConfig { sync: SyncPolicy::Never, ..LogConfig::default() };
    let log = Log::open_on(Arc::new(disk.clone()), &dir.path(), config.clone()).expect("a log");
    for number in 0..N_RECORDS {
        append(&log, &[&vec![number as u8; 1 << 20]]).expect("an append");
    }
    disk.fail_next(Call::Sync, EIO);
    drop(log);
    let log = Log::open_on(Arc::new(disk.clone()), &dir.path(), config.clone()).expect("a log");
    assert_eq!(log.next_offset(), Offset(N_RECORDS));
    let after = LogDir::quick();
    disk.content().lay_out(dir.parent(), after.parent(), Survivors::Synced);
    let left = Log::open(&after.path(), config).expect("a log");
    assert!(left.refusal().is_none(), "{:?}", left.refusal());
    assert!(left.next_offset() >= log.durable_offset(), "{} are left", left.next_offset());
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_full_disk_costs_nothing_that_was_acknowledged() {
    for sync in [SyncPolicy::Always, SyncPolicy::Never] {
        at_each_call(Fault::Full, sync, |dir, _, transcript, what| {
            assert_goes_on(&dir.path(), transcript, transcript.n_acknowledged, what);
        });
    }
}

#[test]
fn after_a_failed_write_or_sync_nothing_is_appended_until_a_new_open() {
    let mut n_latched = 0;
    for at in 0..40 {
        let dir = LogDir::quick();
        let disk = Disk::with_fault(at, Fault::Once(EIO));
        let opened = Log::open_on(Arc::new(disk.clone()), &dir.path(), config(SyncPolicy::Always));
        let Ok(log) = opened else { continue };
        let appended = (0..20).try_for_each(|_| {
            append(&log, &[&[7; 100]])?;
            assert_ne!(disk.hit(), Some(Call::Sync), "a failed sync was passed over");
            Ok(())
        });
        let Err(first) = appended else { continue };
        if !matches!(disk.hit(), Some(Call::Write | Call::Sync)) {
            continue;
        }
        assert!(matches!(first, LogError::Io { .. }), "{first}");
        let second = append(&log, &[b"again"]);
        assert!(matches!(second, Err(LogError::Failed { .. })), "{second:?}");
        let grown = log.next_offset();
        // A caller that ignored the failed appends learns of them at the end.
        let closed = log.close();
        assert!(matches!(closed, Err(LogError::Failed { .. })), "{closed:?}");
        log.close().expect("reported once");
        assert_eq!(log.next_offset(), grown);
        n_latched += 1;
    }
    assert!(n_latched > 5, "only {n_latched} were latched");
}

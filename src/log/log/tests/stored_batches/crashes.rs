//! The process ends, or the power fails, before each call to the file system in turn.

use super::memory_disk::End;
use super::*;
use crate::log::{FindingKind, PackOptions, SyncPolicy};

/// Appends the samples, with rolls and a pass among them. Counts the records that are durable for certain.
fn work(
    disk: &MemoryDisk,
    config: &LogConfig,
    samples: &[Sample],
    n_durable: &mut u64,
) -> Result<(), LogError> {
    let log = open(disk, config.clone())?;
    for (number, sample) in samples.iter().enumerate() {
        sample.append_to(&log)?;
        if number % 3 == 2 {
            log.sync()?;
        }
        if number % 3 == 2 || config.sync == SyncPolicy::Always {
            *n_durable = log.next_offset().0;
        }
        if number == samples.len() / 2 {
            log.pack(&PackOptions { compress: true, ..PackOptions::default() })?;
        }
    }
    log.close()
}

fn crash_at_each_call(seed: u64, sync: SyncPolicy) {
    let random = &mut Random::new(seed);
    let mut samples = samples(random, 7);
    samples[0] = Sample::random(random, 0, 110, Some(BatchCodec::Zstd));
    samples[3] = Sample::random_plain(random, 3, 20);
    samples[5] = Sample::random_plain(random, 5, 200);
    let config = LogConfig { sync, segment_bytes: 6 << 10, ..LogConfig::default() };
    let complete = MemoryDisk::new(true);
    work(&complete, &config, &samples, &mut 0).unwrap();
    let all = all_records(&open(&complete, config.clone()).unwrap());
    let ends = Vec::from_iter(
        (0..=samples.len()).map(|n| samples[..n].iter().map(|it| it.records.len()).sum::<usize>()),
    );
    for n_calls in 0.. {
        let disk = MemoryDisk::new(n_calls % 2 == 0);
        disk.end_after(n_calls);
        let mut n_durable = 0;
        let is_complete = work(&disk, &config, &samples, &mut n_durable).is_ok();
        for end in [End::Killed, End::PowerCut] {
            let what = format!("seed {seed}, {sync:?}, {end:?} after {n_calls} calls");
            let disk = disk.after(end, random);
            let log = open(&disk, config.clone()).unwrap_or_else(|error| panic!("{what}: {error}"));
            let records = all_records(&log);
            assert!(
                records.len() as u64 >= n_durable && all.starts_with(&records),
                "LOST or wrong: {what}"
            );
            let n_batches = ends.iter().position(|end| *end == records.len());
            let n_batches = n_batches.unwrap_or_else(|| panic!("HALF a batch: {what}"));
            if let Some(next) = samples.get(n_batches) {
                let offset = next
                    .append_to(&log)
                    .unwrap_or_else(|error| panic!("{what}: {error}"))
                    .first_offset;
                assert_eq!(log.read(offset).unwrap(), all[records.len()], "ANOTHER TIME: {what}");
            }
            log.close().unwrap();
            let report = verify_on(Arc::new(disk.clone()), Path::new(DIR), &|_| {}).unwrap();
            // A power cut may keep the final length of an index, and lose sectors before its end. Entries are only hints.
            let has_only_stale_entries = end == End::PowerCut
                && report.findings.iter().all(|finding| finding.kind == FindingKind::StaleIndex);
            assert!(
                report.verdict() == Verdict::Sound || has_only_stale_entries,
                "{what}: {:?}",
                report.findings
            );
        }
        if is_complete {
            assert!(n_calls > 30, "the work does nothing");
            return;
        }
    }
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_crash_leaves_whole_batches_and_all_that_were_durable() {
    let n_histories =
        std::env::var("PROGLOG_HISTORIES").map_or(1, |number| number.parse().expect("a number"));
    for seed in 0..n_histories {
        crash_at_each_call(seed, SyncPolicy::Always);
        crash_at_each_call(seed, SyncPolicy::Never);
    }
}

#[test]
fn after_a_restart_the_time_continues_from_the_last_record_of_a_batch() {
    let random = &mut Random::new(1);
    let at =
        |timestamp_ms| Produced { timestamp_ms, ..record(&mut Random::new(timestamp_ms), 0, 20) };
    let batch = Sample::of(&Vec::from_iter((100..120).map(at)), Some(BatchCodec::Zstd), None);
    assert!(batch.compressed.is_some());
    for is_closed in [true, false] {
        let disk = MemoryDisk::new(true);
        let log = open(&disk, LogConfig::default()).unwrap();
        batch.append_to(&log).unwrap();
        if is_closed {
            log.close().unwrap();
        }
        let disk = disk.after(End::Killed, random);
        let log = open(&disk, LogConfig::default()).unwrap();
        let offset = Sample::of(&[at(1)], None, None).append_to(&log).unwrap().first_offset;
        assert_eq!(log.read(offset).unwrap().timestamp_us, Some(119_000), "ANOTHER TIME");
    }
}

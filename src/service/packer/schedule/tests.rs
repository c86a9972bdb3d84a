//! When compaction is due, with holds, failures and a full disk, and when a compressed log is sealed.

use super::*;

const MINUTE: Duration = Duration::from_secs(60);
const HOUR: Duration = Duration::from_secs(3600);
const COMPACT: Policy = Policy {
    compress: false,
    compress_to: Offset(0),
    compact: true,
    purges: false,
    max_lag: HOUR,
    delay: MINUTE,
    size_limit: None,
    segment_bytes: 1 << 30,
};
const NO_HOLD: u64 = u64::MAX;

/// The step for a log that ends at `next`, with a hold at `hold`.
fn step(schedule: &Schedule, next: u64, hold: u64, now: Instant) -> PackerStep {
    step_in(schedule, Situation { next: Offset(next), lacks_space: false, now }, hold)
}

fn step_in(schedule: &Schedule, situation: Situation, hold: u64) -> PackerStep {
    let lower_limit = &mut |limit: Offset| Ok(limit.min(Offset(hold)));
    schedule.next_step(COMPACT, situation, lower_limit).expect("a step")
}

fn pass(limit: u64) -> PackerStep {
    PackerStep::Pass { compact_before: Some(Offset(limit)) }
}

/// A log with `dirty_bytes` from `clean_to` on, after a pass that was to compact it up to `limit`.
fn after_pass(limit: u64, clean_to: u64, dirty_bytes: u64, now: Instant) -> Schedule {
    let mut schedule = Schedule::default();
    schedule.status.clean_to = Offset(clean_to);
    schedule.status.dirty_bytes = dirty_bytes;
    let packed = Packed { n_segments: 1, ..Packed::default() };
    schedule.passed(Some(Offset(limit)), Offset(clean_to), &packed, now);
    schedule
}

#[test]
fn compaction_waits_for_its_delay_and_then_for_bytes_or_the_maximum_lag() {
    let start = Instant::now();
    let mut schedule = Schedule::default();
    assert_eq!(step(&schedule, 0, NO_HOLD, start), PackerStep::Wait);
    assert_eq!(step(&schedule, 5, NO_HOLD, start), PackerStep::SealForCompaction);
    schedule.sealed(Offset(5), start);
    assert_eq!(step(&schedule, 9, NO_HOLD, start), PackerStep::Wait);
    let now = start + MINUTE;
    assert_eq!(step(&schedule, 9, NO_HOLD, now), pass(5));
    schedule.passed(Some(Offset(5)), Offset(5), &Packed::default(), now);
    assert_eq!(step(&schedule, 9, NO_HOLD, now + MINUTE), PackerStep::Wait);
    assert_eq!(step(&schedule, 9, NO_HOLD, now + HOUR), PackerStep::SealForCompaction);
    schedule.status.dirty_bytes = MIN_DIRTY_BYTES + 1;
    assert_eq!(step(&schedule, 9, NO_HOLD, now), PackerStep::Wait);
    assert_eq!(step(&schedule, 9, NO_HOLD, now + MINUTE), PackerStep::SealForCompaction);
}

#[test]
fn what_a_pass_had_to_leave_is_compacted_once_it_is_released() {
    let now = Instant::now();
    for dirty_bytes in [1000, 2 * MIN_DIRTY_BYTES] {
        let schedule = after_pass(100, 2, dirty_bytes, now);
        assert_eq!(step(&schedule, 101, 2, now), PackerStep::Wait);
        assert_eq!(step(&schedule, 101, 10, now), PackerStep::Wait);
        assert_eq!(step(&schedule, 101, 100, now), pass(100));
    }
}

#[test]
fn a_large_log_is_compacted_once_a_quarter_of_its_new_records_is_released() {
    let now = Instant::now();
    let schedule = after_pass(100, 0, 2 * MIN_DIRTY_BYTES, now);
    assert_eq!(step(&schedule, 100, 25, now), PackerStep::Wait);
    assert_eq!(step(&schedule, 100, 26, now), PackerStep::SealForCompaction);
}

#[test]
fn the_maximum_lag_stays_due_while_a_hold_keeps_all_new_records() {
    let now = Instant::now();
    let schedule = after_pass(5, 5, 1000, now);
    assert_eq!(step(&schedule, 9, 5, now + HOUR), PackerStep::Wait);
    assert_eq!(step(&schedule, 9, 6, now + HOUR), PackerStep::SealForCompaction);
}

#[test]
fn a_full_disk_makes_any_new_record_due_without_the_delay_unless_it_is_held() {
    let now = Instant::now();
    let full = Situation { next: Offset(9), lacks_space: true, now };
    let mut schedule = after_pass(5, 5, 1000, now);
    assert_eq!(step_in(&schedule, full, 5), PackerStep::Wait);
    assert_eq!(step_in(&schedule, full, 6), PackerStep::Wait);
    assert_eq!(
        step_in(&schedule, Situation { now: now + MINUTE, ..full }, 6),
        PackerStep::SealForCompaction
    );
    assert_eq!(step_in(&schedule, full, NO_HOLD), PackerStep::SealForCompaction);
    schedule.sealed(Offset(9), now);
    assert_eq!(step_in(&schedule, full, NO_HOLD), pass(9));
}

#[test]
fn keys_that_did_not_fit_are_compacted_at_once() {
    let now = Instant::now();
    let mut schedule = Schedule::default();
    schedule.sealed(Offset(5), now);
    let packed = Packed { n_segments: 1, has_more_keys: true, ..Packed::default() };
    schedule.passed(Some(Offset(5)), Offset(5), &packed, now + MINUTE);
    assert_eq!(step(&schedule, 9, NO_HOLD, now + MINUTE), pass(5));
}

#[test]
fn failures_back_off_until_a_pass_succeeds() {
    let now = Instant::now();
    let mut schedule = Schedule::default();
    let pauses = [schedule.failed(false, now), schedule.failed(false, now)];
    assert_eq!(pauses, [FIRST_RETRY, 2 * FIRST_RETRY]);
    assert!(schedule.is_paused(now + FIRST_RETRY));
    assert!(!schedule.is_paused(now + 2 * FIRST_RETRY));
    schedule.passed(None, Offset(u64::MAX), &Packed::default(), now);
    assert_eq!((schedule.failed(false, now), schedule.n_failures), (FIRST_RETRY, 3));
}

#[test]
fn a_pass_that_did_not_fit_is_tried_again_with_a_new_seal_once_the_disk_is_full() {
    let now = Instant::now();
    let paused_after = |schedule: &mut Schedule, lacks_space| {
        schedule.note_space(lacks_space);
        schedule.is_paused(now)
    };
    let mut schedule = after_pass(5, 5, 1000, now);
    schedule.sealed(Offset(7), now);
    schedule.failed(true, now);
    assert!(paused_after(&mut schedule, false) && !paused_after(&mut schedule, true));
    assert_eq!(step(&schedule, 9, NO_HOLD, now), PackerStep::SealForCompaction);
    schedule.failed(true, now);
    assert!(paused_after(&mut schedule, true) && !paused_after(&mut schedule, false));
}

/// Whether a compressed log that ends at `next` is sealed.
fn is_sealed(schedule: &mut Schedule, next: u64, now: Instant) -> bool {
    let policy = Policy { compress: true, compact: false, ..COMPACT };
    let situation = Situation { next: Offset(next), lacks_space: false, now };
    schedule.note_active_size(now);
    schedule.next_step(policy, situation, &mut |limit| Ok(limit)).expect("a step")
        == PackerStep::Seal
}

#[test]
fn a_compressed_log_is_sealed_early_even_if_its_appends_never_pause() {
    let start = Instant::now();
    let mut schedule = Schedule::default();
    schedule.status.active_bytes = MAX_ACTIVE_BYTES - 1;
    assert!(!is_sealed(&mut schedule, 5, start));
    assert!(!is_sealed(&mut schedule, 6, start + EARLY_SEAL_DELAY / 2));
    assert!(is_sealed(&mut schedule, 7, start + EARLY_SEAL_DELAY));
    schedule.status.active_bytes = (1 << 20) - 1;
    assert!(!is_sealed(&mut schedule, 6, start + HOUR));
    schedule.status.active_bytes = MAX_ACTIVE_BYTES;
    assert!(is_sealed(&mut schedule, 7, start + HOUR));
}

#[test]
fn many_bursts_leave_few_packs_and_little_that_is_uncompressed() {
    let mut now = Instant::now();
    let mut schedule = Schedule::default();
    let mut n_packs = 0;
    // Each burst has 1 MiB, which compresses to a sixth.
    for burst in 0..10_000 {
        schedule.status.active_bytes += 1 << 20;
        is_sealed(&mut schedule, burst, now);
        now += MINUTE;
        if is_sealed(&mut schedule, burst, now) {
            schedule.status.packed_bytes += std::mem::take(&mut schedule.status.active_bytes) / 6;
            n_packs += 1;
        }
        assert!(schedule.status.active_bytes <= schedule.status.packed_bytes / 8);
    }
    assert!(n_packs < 400, "{n_packs}");
}

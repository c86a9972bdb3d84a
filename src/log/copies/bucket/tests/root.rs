//! Which manifests a root saves, and which one it picks for a time.

use std::time::Duration;

use crate::log::copies::bucket::{Committed, Root, Save};
use crate::log::{LogError, ObjectId};

const MINUTE_US: u64 = 60_000_000;
const KEEP: Duration = Duration::from_secs(3 * 3600);

/// The manifest of a server that commits once a minute.
fn of_minute(minute: u64) -> Committed {
    Committed { id: ObjectId { cycle: minute, random: 1 }, cut_us: minute * MINUTE_US, saved_us: 0 }
}

fn after_minutes(n_minutes: u64) -> Root {
    let first = Root { current: of_minute(1), saved: Vec::new() };
    (2..=n_minutes).fold(first, |root, minute| {
        root.followed_by(of_minute(minute), Save::Hourly, KEEP, minute * MINUTE_US)
    })
}

fn cycles(root: &Root) -> Vec<u64> {
    root.manifests().map(|manifest| manifest.id.cycle).collect()
}

#[test]
fn a_manifest_is_saved_each_hour_and_dropped_after_the_time_to_keep() {
    assert_eq!(cycles(&after_minutes(61)), [1, 61]);
    assert_eq!(cycles(&after_minutes(62)), [1, 61, 62]);
    assert_eq!(cycles(&after_minutes(181)), [1, 61, 121, 181]);
    assert_eq!(cycles(&after_minutes(182)), [61, 121, 181, 182]);
    assert_eq!([1, 181, 182].map(|n_minutes| after_minutes(n_minutes).oldest_cycle()), [1, 1, 61]);
}

#[test]
fn a_manifest_that_must_be_saved_is_saved_within_the_hour() {
    let root = after_minutes(5).followed_by(of_minute(6), Save::Always, KEEP, 6 * MINUTE_US);
    assert_eq!(cycles(&root), [1, 5, 6]);
    assert_eq!(root.saved[1], Committed { saved_us: 6 * MINUTE_US, ..of_minute(5) });
}

#[test]
fn the_time_to_keep_counts_from_when_a_manifest_is_replaced() {
    let root = after_minutes(5).followed_by(of_minute(9000), Save::Hourly, KEEP, 9000 * MINUTE_US);
    assert_eq!(cycles(&root), [5, 9000]);
}

#[test]
fn nothing_is_saved_without_a_time_to_keep() {
    let root =
        after_minutes(5).followed_by(of_minute(6), Save::Always, Duration::ZERO, 6 * MINUTE_US);
    assert_eq!(cycles(&root), [6]);
}

#[test]
fn a_clock_that_is_set_back_drops_no_manifest() {
    let root = after_minutes(181).followed_by(of_minute(182), Save::Hourly, KEEP, 1);
    assert_eq!(cycles(&root), [1, 61, 121, 182]);
}

#[test]
fn a_time_picks_the_newest_cut_up_to_it() {
    let mut root = after_minutes(130);
    let at = |root: &Root, time_us| root.at(time_us).map(|manifest| manifest.id.cycle);
    let times = [MINUTE_US - 1, MINUTE_US, 61 * MINUTE_US - 1, 61 * MINUTE_US, u64::MAX];
    assert_eq!(times.map(|it| at(&root, it)), [None, Some(1), Some(1), Some(61), Some(130)]);

    // A takeover may commit an older cut, and the first manifest may have none.
    root.current.cut_us = 30 * MINUTE_US;
    root.saved[0].cut_us = 0;
    assert_eq!(times.map(|it| at(&root, it)), [None, None, Some(130), Some(61), Some(121)]);
}

#[test]
fn a_root_whose_cycles_cannot_go_on_ascending_is_damaged() {
    let last = Committed { id: ObjectId { cycle: u64::MAX, random: 1 }, ..of_minute(1) };
    for (saved, current) in [(2, of_minute(2)), (3, of_minute(2)), (1, last)] {
        let bytes = Root { current, saved: vec![of_minute(saved)] }.encode().unwrap();
        assert!(matches!(Root::decode("", &bytes), Err(LogError::BucketDamaged { .. })));
    }
}

#[test]
fn a_burst_of_extra_states_keeps_its_first_and_its_newest_and_displaces_no_other() {
    let mut root = after_minutes(5).followed_by(of_minute(6), Save::Always, KEEP, 6 * MINUTE_US);
    for cycle in 7..=300 {
        let now_us = 6 * MINUTE_US + cycle * 1_000_000;
        root = root.followed_by(of_minute(cycle), Save::Extra, KEEP, now_us);
        root = Root::decode("", &root.encode().unwrap()).unwrap();
    }
    assert_eq!(
        cycles(&root),
        Vec::from_iter([1, 5].into_iter().chain(6..66).chain([119, 179, 239]).chain(276..=300))
    );
}

#[test]
fn the_sweep_reads_the_first_extra_state_after_a_takeover() {
    let mut root = after_minutes(5).followed_by(of_minute(6), Save::Always, KEEP, 6 * MINUTE_US);
    for minute in 7..=10 {
        root = root.followed_by(of_minute(minute), Save::Extra, KEEP, minute * MINUTE_US);
    }
    assert_eq!(Vec::from_iter(root.saved_with_oldest_objects().map(|it| it.id.cycle)), [1, 5, 6]);
}

#[test]
fn a_server_that_commits_once_a_minute_drops_no_extra_state_before_its_time() {
    let root = (2..=180).fold(after_minutes(1), |root, minute| {
        root.followed_by(of_minute(minute), Save::Extra, KEEP, minute * MINUTE_US)
    });
    assert_eq!(cycles(&root), Vec::from_iter(1..=180));
}

#[test]
fn the_newest_state_stays_exactly_as_long_as_the_next_cut_is_unfinished() {
    for (keep, last) in [(KEEP, vec![1, 9]), (Duration::ZERO, vec![9])] {
        let mut root = after_minutes(5);
        for minute in 6..9 {
            let unfinished = Committed { cut_us: 0, ..of_minute(minute) };
            root = root.followed_by(unfinished, Save::Hourly, keep, minute * MINUTE_US);
            assert_eq!(root.newest_state().unwrap().id.cycle, 5);
        }
        assert_eq!(
            cycles(&root.followed_by(of_minute(9), Save::Hourly, keep, 9 * MINUTE_US)),
            last
        );
    }
}

#[test]
fn saved_states_age_by_the_measured_time_however_the_clock_jumps() {
    let mut jumping = after_minutes(130);
    let mut steady = jumping.clone();
    // Version 0.1.3 didn't store the time of a commit.
    jumping.current.saved_us = 0;
    for minute in 131..400 {
        let save = if minute % 7 == 0 { Save::Extra } else { Save::Hourly };
        let now_us = (minute + minute / 10 * 100_000) * MINUTE_US;
        jumping = jumping.without_clock_jump(Duration::from_secs(60), now_us);
        jumping = jumping.followed_by(of_minute(minute), save, KEEP, now_us);
        steady = steady.followed_by(of_minute(minute), save, KEEP, minute * MINUTE_US);
        assert_eq!(cycles(&jumping), cycles(&steady), "minute {minute}");
    }
    assert_eq!(jumping.without_clock_jump(Duration::ZERO, 399 * MINUTE_US).saved, steady.saved);
}

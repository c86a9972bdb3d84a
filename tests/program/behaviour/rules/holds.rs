//! Holds: truncation and retention keep what a holding cursor hasn't read.

use proglog::log::{CursorUpdate, Offset};

use super::logs::settings;
use crate::behaviour::case::{Case, Log};
use crate::behaviour::deployments::MAX_HELD_SEGMENTS;

fn set_hold(log: &Log<'_>, name: &str, offset: u64, hold: bool) {
    let mut update = CursorUpdate::new(name, Offset(offset));
    update.hold = Some(hold);
    assert_eq!(log.update_cursor(update).map(|cursor| cursor.hold), Ok(hold));
}

pub(super) fn truncation_stops_at_the_oldest_hold(case: &Case<'_>) {
    let log = case.log();
    log.fill(3);
    set_hold(&case.elsewhere(&log), "slow", 1, true);
    set_hold(&case.elsewhere(&log), "fast", 2, true);
    assert_eq!(log.truncate(3), Ok(1));
    log.set_cursor("slow", 3).expect("moved");
    assert_eq!(log.truncate(3), Ok(2));
    log.set_cursor("fast", 3).expect("moved");
    assert_eq!(log.truncate(3), Ok(3), "a hold at the end keeps nothing");
    log.fill(1);
    assert_eq!(log.truncate(4), Ok(3), "the holds have moved with their cursors");
}

pub(super) fn a_hold_ends_with_its_release_or_its_cursor(case: &Case<'_>) {
    let log = case.log();
    let elsewhere = case.elsewhere(&log);
    log.fill(2);
    set_hold(&log, "released", 0, true);
    set_hold(&log, "deleted", 1, true);
    assert_eq!(elsewhere.truncate(2), Ok(0));
    set_hold(&log, "released", 0, false);
    assert_eq!(elsewhere.truncate(2), Ok(1));
    log.delete_cursor("deleted", None).expect("deleted");
    assert_eq!(elsewhere.truncate(2), Ok(2));
}

pub(super) fn a_hold_keeps_no_more_than_its_limit(case: &Case<'_>) {
    let log = case.log();
    set_hold(&case.elsewhere(&log), "dead", 0, true);
    log.fill(MAX_HELD_SEGMENTS + 1);
    assert_eq!(log.truncate(MAX_HELD_SEGMENTS + 1), Ok(1));
}

/// Each step ends with a new segment, because retention checks a log at once when it has one.
pub(super) fn retention_by_size_stops_at_a_hold(case: &Case<'_>) {
    let two_segments = Some(1800);
    let log = case.new_log(settings(|settings| settings.retain_bytes = two_segments));
    set_hold(&case.elsewhere(&log), "c", 0, true);
    log.fill(5);
    log.set_cursor("c", 1).expect("moved");
    log.fill(1);
    assert_eq!(log.wait_for_lowest(1), 1);
    log.delete_cursor("c", None).expect("deleted");
    log.fill(1);
    assert_eq!(log.wait_for_lowest(5), 5);
}

//! Which segments are removed.

mod sizes;

use super::*;

/// The limit of size removes nothing.
const FITS: Offset = Offset(0);

fn segments(sizes_and_times: &[(u64, Option<u64>)]) -> Vec<SegmentFacts> {
    let segment =
        |(number, (bytes, last_timestamp_us)): (usize, &(u64, Option<u64>))| SegmentFacts {
            next: Offset(10 * (number as u64 + 1)),
            bytes: *bytes,
            last_timestamp_us: *last_timestamp_us,
        };
    sizes_and_times.iter().enumerate().map(segment).collect()
}

fn by_age(age_us: u64) -> Retention {
    Retention { max_age: Some(Duration::from_micros(age_us)), max_bytes: None }
}

fn by_bytes(max_bytes: u64) -> Retention {
    Retention { max_age: None, max_bytes: Some(max_bytes) }
}

#[test]
fn everything_is_kept_unless_something_is_limited() {
    let segments = segments(&[(u64::MAX, Some(0)), (u64::MAX, Some(0)), (1, Some(0))]);
    assert_eq!(Retention::default().new_start(&segments, Some(u64::MAX), FITS), None);
    assert!(Retention::default().keeps_all());
    assert!(!by_age(0).keeps_all() && !by_bytes(0).keeps_all());
}

#[test]
fn a_compacted_log_has_only_its_own_retention() {
    let compacted = LogSettings { compact: true, ..LogSettings::default() };
    for of_server in [by_age(1), by_bytes(1)] {
        assert!(of_server.with(&compacted).keeps_all(), "the newest values would be trimmed");
        let own = LogSettings { retain_bytes: Some(7), ..compacted };
        assert_eq!(of_server.with(&own), by_bytes(7));
    }
}

#[test]
fn a_segment_goes_when_its_newest_record_is_too_old() {
    let segments = segments(&[(1, Some(100)), (1, Some(200)), (1, Some(300))]);
    for (now, new_start) in [
        (0, None),
        (150, None),
        (151, Some(10)),
        (250, Some(10)),
        (251, Some(20)),
        // The active segment stays, however old it is.
        (u64::MAX, Some(20)),
    ] {
        assert_eq!(
            by_age(50).new_start(&segments, Some(now), FITS),
            new_start.map(Offset),
            "{now}"
        );
    }
    assert_eq!(by_age(50).new_start(&segments, None, FITS), None, "nobody knows what time it is");
}

#[test]
fn a_segment_without_a_time_goes_with_one_after_it() {
    let segments = segments(&[(1, None), (1, None), (1, Some(100)), (1, None), (1, None)]);
    assert_eq!(by_age(50).new_start(&segments, Some(150), FITS), None);
    assert_eq!(by_age(50).new_start(&segments, Some(151), FITS), Some(Offset(30)));
}

#[test]
fn the_limit_that_removes_more_decides() {
    let segments = segments(&[(1, Some(0)), (1, Some(0)), (1, Some(100)), (1, Some(100))]);
    for (keep_from, new_start) in [(0, 20), (10, 20), (30, 30), (40, 30)] {
        assert_eq!(
            by_age(1).new_start(&segments, Some(100), Offset(keep_from)),
            Some(Offset(new_start))
        );
    }
}

#[test]
fn a_log_of_one_segment_keeps_it() {
    let both = Retention { max_age: Some(Duration::ZERO), max_bytes: Some(0) };
    assert_eq!(both.new_start(&segments(&[(1000, Some(0))]), Some(u64::MAX), Offset(10)), None);
    assert_eq!(both.new_start(&[], Some(u64::MAX), FITS), None);
}

#[test]
fn it_looks_more_often_for_a_short_age() {
    let age = |seconds| Retention { max_age: Some(Duration::from_secs(seconds)), max_bytes: None };
    for (retention, seconds) in [
        (age(0), 1),
        (age(5), 1),
        (age(100), 10),
        (age(86_400), 60),
        (by_bytes(1), 10),
        (Retention { max_bytes: Some(1), ..age(86_400) }, 10),
        (Retention { max_bytes: Some(1), ..age(20) }, 2),
    ] {
        assert_eq!(retention.pause(), Duration::from_secs(seconds), "{retention:?}");
    }
}

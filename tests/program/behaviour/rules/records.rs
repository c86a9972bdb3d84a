//! Appending, reading and truncating one log.

use std::thread;

use crate::behaviour::case::{Case, SEGMENT_FILLER};
use crate::behaviour::deployments::MAX_RECORD_BYTES;

pub(super) fn offsets_are_dense(case: &Case<'_>) {
    let log = case.log();
    for offset in 0..3 {
        assert_eq!(log.append(&[b"x"]), Ok((offset, offset)));
    }
    assert_eq!(log.bounds(), Ok((0, 3)));
}

pub(super) fn a_batch_gets_offsets_in_a_row(case: &Case<'_>) {
    let log = case.log();
    assert_eq!(log.append(&[b"a", b"b", b"c"]), Ok((0, 2)));
    assert_eq!(log.append(&[b"d", b"e"]), Ok((3, 4)));
    assert_eq!(log.read(3), Ok(b"d".to_vec()));
}

pub(super) fn a_value_comes_back_byte_for_byte(case: &Case<'_>) {
    let log = case.log();
    let all: Vec<u8> = (0..=255).cycle().take(10_000).collect();
    log.append(&[&all]).expect("appended");
    assert_eq!(log.read(0), Ok(all));
}

pub(super) fn an_empty_value_is_a_record(case: &Case<'_>) {
    let log = case.log();
    assert_eq!(log.append(&[b"", b""]), Ok((0, 1)));
    assert_eq!(log.read(1), Ok(Vec::new()));
    assert_eq!(log.range(0, 2), Ok(vec![(0, Vec::new()), (1, Vec::new())]));
}

pub(super) fn an_expected_offset_that_holds_appends(case: &Case<'_>) {
    let log = case.log();
    assert_eq!(log.append_at(0, &[b"a"]), Ok((0, 0)));
    assert_eq!(log.append_at(1, &[b"b", b"c"]), Ok((1, 2)));
}

pub(super) fn an_expected_offset_that_does_not_hold_appends_nothing(case: &Case<'_>) {
    let log = case.log();
    log.append(&[b"a"]).expect("appended");
    for expected in [0, 2, u64::MAX] {
        case.rejects(log.append_at(expected, &[b"b"]), "offset_mismatch");
    }
    assert_eq!(log.bounds(), Ok((0, 1)));
}

pub(super) fn a_batch_of_nothing_is_rejected(case: &Case<'_>) {
    let log = case.log();
    case.rejects(log.append(&[]), "empty_batch");
    assert_eq!(log.bounds(), Ok((0, 0)));
}

pub(super) fn a_record_over_the_limit_is_rejected_with_its_batch(case: &Case<'_>) {
    let log = case.log();
    case.rejects(log.append(&[b"a", &vec![7; MAX_RECORD_BYTES + 1]]), "record_too_large");
    let largest = vec![7; MAX_RECORD_BYTES - case.via.overhead_bytes()];
    assert_eq!(log.append(&[b"a", &largest]), Ok((0, 1)));
}

pub(super) fn the_next_offset_has_no_record(case: &Case<'_>) {
    let log = case.log();
    case.rejects(log.read(0), "offset_out_of_range");
    log.append(&[b"a"]).expect("appended");
    case.rejects(log.read(1), "offset_out_of_range");
}

pub(super) fn an_offset_past_the_end_is_out_of_range(case: &Case<'_>) {
    let log = case.log();
    log.append(&[b"a"]).expect("appended");
    case.rejects(log.read(2), "offset_out_of_range");
    case.rejects(log.read(u64::MAX), "offset_out_of_range");
    case.rejects(log.range(2, 3), "offset_out_of_range");
}

pub(super) fn a_range_is_read_in_order(case: &Case<'_>) {
    let log = case.log();
    let values: Vec<Vec<u8>> = (0..300_u32).map(|n| n.to_be_bytes().to_vec()).collect();
    for batch in values.chunks(150) {
        log.append(&Vec::from_iter(batch.iter().map(Vec::as_slice))).expect("appended");
    }
    let wanted: Vec<_> = (0..).zip(values).collect();
    assert_eq!(log.range(0, 300).as_deref(), Ok(&wanted[..]));
    assert_eq!(log.range(17, 42).as_deref(), Ok(&wanted[17..42]));
}

pub(super) fn the_end_of_the_log_is_an_empty_range(case: &Case<'_>) {
    let log = case.log();
    log.append(&[b"a"]).expect("appended");
    assert_eq!(log.range(1, 9), Ok(Vec::new()));
    assert_eq!(log.range(0, 9), Ok(vec![(0, b"a".to_vec())]));
}

pub(super) fn an_acknowledged_record_is_read_everywhere(case: &Case<'_>) {
    let log = case.log();
    let elsewhere = case.elsewhere(&log);
    elsewhere.append(&[b"a"]).expect("appended");
    assert_eq!(log.read(0), Ok(b"a".to_vec()));
    elsewhere.append(&[b"b"]).expect("appended");
    assert_eq!(log.range(1, 9), Ok(vec![(1, b"b".to_vec())]));
    elsewhere.append(&[b"c"]).expect("appended");
    assert_eq!(log.bounds(), Ok((0, 3)));
    log.append(&[b"d"]).expect("appended");
    assert_eq!(elsewhere.read(3), Ok(b"d".to_vec()));
}

pub(super) fn a_record_that_is_not_there_yet_is_waited_for(case: &Case<'_>) {
    let log = case.log();
    log.append(&[b"a"]).expect("appended");
    thread::scope(|scope| {
        scope.spawn(|| log.append(&[b"b"]).expect("appended"));
        assert_eq!(log.wait_for(1), Ok(b"b".to_vec()));
    });
}

pub(super) fn a_tailing_reader_gets_each_record_once(case: &Case<'_>) {
    let log = case.log();
    log.append(&[b"a", b"b"]).expect("appended");
    let mut next = log.tail(1);
    assert_eq!(next(), Ok(b"b".to_vec()));
    for value in [SEGMENT_FILLER, b"c"] {
        case.elsewhere(&log).append(&[value]).expect("appended");
        assert_eq!(next(), Ok(value.to_vec()));
    }
}

pub(super) fn removed_records_are_out_of_range_and_the_rest_is_there(case: &Case<'_>) {
    let log = case.log();
    log.fill(3);
    assert_eq!(case.elsewhere(&log).truncate(2), Ok(2));
    assert_eq!(log.bounds(), Ok((2, 3)));
    case.rejects(log.read(1), "offset_out_of_range");
    case.rejects(log.range(0, 3), "offset_out_of_range");
    assert_eq!(log.read(2), Ok(SEGMENT_FILLER.to_vec()));
}

pub(super) fn truncation_removes_whole_segments_up_to_the_end(case: &Case<'_>) {
    let log = case.log();
    log.fill(1);
    log.append(&[&[7; 300], b"b"]).expect("appended");
    case.rejects(log.truncate(4), "offset_out_of_range");
    assert_eq!(log.truncate(2), Ok(1), "the second segment has a record that stays");
    assert_eq!(log.truncate(0), Ok(1), "nothing comes back");
    assert_eq!(log.truncate(3), Ok(3), "the next offset empties the log");
    assert_eq!(log.bounds(), Ok((3, 3)));
    assert_eq!(log.append(&[b"c"]), Ok((3, 3)), "no offset is used twice");
}

//! Idempotent appends: producers and idempotency keys.

use std::thread;

use super::logs::replace;
use crate::behaviour::case::{Case, unique};
use crate::behaviour::deployments::MAX_RECORD_BYTES;
use crate::behaviour::interfaces::{Ack, Conditions, Sender};

/// Creates a producer. The function returns the sender of a batch with an epoch and a sequence.
pub(super) fn new_producer() -> impl Fn(u16, u32) -> Sender + Sync {
    let id = unique();
    move |epoch, sequence| Sender::Producer { id, epoch, sequence }
}

pub(super) fn the_last_five_batches_are_recognized(case: &Case<'_>) {
    let log = case.log();
    let producer = new_producer();
    let send = |sequence: u64| log.append_as(producer(0, sequence as u32), &[b"a", b"b"]);
    for sequence in [0, 2, 4, 6, 8, 10, 2, 6, 10] {
        assert_eq!(send(sequence), Ok((sequence, sequence + 1)));
    }
    case.rejects(send(0), "sequence_out_of_order");
    assert_eq!(log.bounds(), Ok((0, 12)));
}

pub(super) fn concurrent_retries_are_stored_once(case: &Case<'_>) {
    let log = case.log();
    let producer = new_producer();
    let send = || log.append_as(producer(0, 0), &[b"a", b"b"]);
    thread::scope(|scope| {
        for attempt in [(); 4].map(|()| scope.spawn(send)) {
            assert_eq!(attempt.join().expect("no panic"), Ok((0, 1)));
        }
    });
    assert_eq!(log.bounds(), Ok((0, 2)));
}

pub(super) fn a_sequence_with_other_records_is_rejected(case: &Case<'_>) {
    let log = case.log();
    let producer = new_producer();
    log.append_as(producer(0, 0), &[b"a"]).expect("appended");
    case.rejects(log.append_as(producer(0, 0), &[b"b"]), "sequence_reused");
    case.rejects(log.append_as(producer(0, 0), &[b"a", b"a"]), "sequence_reused");
    assert_eq!(log.append_as(new_producer()(0, 0), &[b"b"]), Ok((1, 1)), "of another producer");
}

pub(super) fn a_gap_is_rejected_until_it_is_filled(case: &Case<'_>) {
    let log = case.log();
    let producer = new_producer();
    log.append_as(producer(0, 0), &[b"a", b"b"]).expect("appended");
    for sequence in [1, 3] {
        case.rejects(log.append_as(producer(0, sequence), &[b"d"]), "sequence_out_of_order");
    }
    assert_eq!(log.append_as(producer(0, 2), &[b"c"]), Ok((2, 2)));
    assert_eq!(log.append_as(producer(0, 3), &[b"d"]), Ok((3, 3)));
}

pub(super) fn a_higher_epoch_fences_the_lower(case: &Case<'_>) {
    let log = case.log();
    let producer = new_producer();
    log.append_as(producer(0, 0), &[b"a"]).expect("appended");
    case.rejects(log.append_as(producer(1, 1), &[b"b"]), "sequence_out_of_order");
    assert_eq!(log.append_as(producer(1, 0), &[b"b"]), Ok((1, 1)));
    case.rejects(log.append_as(producer(0, 1), &[b"c"]), "producer_fenced");
    case.rejects(log.append_as(producer(0, 0), &[b"a"]), "producer_fenced");
}

pub(super) fn a_rejected_batch_keeps_its_sequence(case: &Case<'_>) {
    let log = case.log();
    let producer = new_producer();
    let too_large = vec![7; MAX_RECORD_BYTES + 1];
    case.rejects(log.append_as(producer(0, 0), &[&too_large]), "record_too_large");
    assert_eq!(log.append_as(producer(0, 0), &[b"a"]), Ok((0, 0)));
}

pub(super) fn a_retry_gets_its_offsets_under_stricter_settings(case: &Case<'_>) {
    for (setting, value, code) in [
        ("cleanup.policy", "compact", "key_required"),
        ("max.message.bytes", "100", "record_too_large"),
    ] {
        let log = case.log();
        let producer = new_producer();
        let send = |sequence| log.append_as(producer(0, sequence), &[b"a", &[7; 200]]);
        assert_eq!([send(0), send(2)], [Ok((0, 1)), Ok((2, 3))]);
        case.coordinator().set_config(log.name(), setting, value).expect("changed");
        case.rejects(send(4), code);
        assert_eq!([send(0), send(2)], [Ok((0, 1)), Ok((2, 3))], "{setting}");
        assert_eq!(log.bounds(), Ok((0, 4)));
    }
}

pub(super) fn an_epoch_out_of_range_is_rejected(case: &Case<'_>) {
    let log = case.log();
    let producer = new_producer();
    case.rejects(log.append_as(producer(32_768, 0), &[b"a"]), "bad_producer");
    assert_eq!(log.append_as(producer(32_767, 0), &[b"a"]), Ok((0, 0)));
}

pub(super) fn a_duplicate_is_recognized_before_its_expected_offset(case: &Case<'_>) {
    let log = case.log();
    let producer = new_producer();
    let send = |sequence, expected| {
        let expected_offset = Some(log.absolute(expected));
        log.append_with(&[b"a"], Conditions { expected_offset, ..producer(0, sequence).into() })
    };
    assert_eq!(send(0, 0), Ok(Ack { offsets: (0, 0), is_duplicate: false }));
    assert_eq!(send(0, 0), Ok(Ack { offsets: (0, 0), is_duplicate: true }));
    case.rejects(send(1, 0), "offset_mismatch");
    assert_eq!(send(1, 1), Ok(Ack { offsets: (1, 1), is_duplicate: false }));
}

pub(super) fn an_idempotency_key_stores_one_batch(case: &Case<'_>) {
    let log = case.log();
    let key = Sender::Key(unique());
    let send = || log.append_with(&[b"a", b"b"], key.into());
    assert_eq!(send(), Ok(Ack { offsets: (0, 1), is_duplicate: false }));
    assert_eq!(log.append_as(Sender::Key(unique()), &[b"a", b"b"]), Ok((2, 3)));
    assert_eq!(send(), Ok(Ack { offsets: (0, 1), is_duplicate: true }));
    case.rejects(log.append_as(key, &[b"c"]), "sequence_reused");
    assert_eq!(log.bounds(), Ok((0, 4)));
}

pub(super) fn an_unknown_producer_starts_at_0(case: &Case<'_>) {
    let log = case.log();
    let producer = new_producer();
    case.rejects(log.append_as(producer(0, 1), &[b"b"]), "producer_unknown");
    log.append(&[b"a"]).expect("appended");
    case.rejects(log.append_as(producer(0, 1), &[b"b"]), "producer_unknown");
    assert_eq!(log.append_as(producer(0, 0), &[b"b"]), Ok((1, 1)));
}

pub(super) fn each_log_has_its_own_producers(case: &Case<'_>) {
    let one = case.log();
    let two = case.log();
    let producer = new_producer();
    assert_eq!(one.append_as(producer(0, 0), &[b"a"]), Ok((0, 0)));
    assert_eq!(two.append_as(producer(0, 0), &[b"b"]), Ok((0, 0)));
    replace(case, &one);
    assert_eq!(one.append_as(producer(0, 0), &[b"a"]), Ok((0, 0)));
    assert_eq!(one.bounds(), Ok((0, 1)), "the batch is no duplicate in the new log");
}

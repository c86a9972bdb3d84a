//! A broker that returns no records of a compacted partition, although it has some.

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::SeqCst;

use rustix::process::Signal;

use super::support::{Move, assert_says, command, produce};
use crate::broker::support::until;
use crate::cli::support::{signal, wait};
use crate::kafka::{Fields, Record, api};

/// The response to Fetch 12 for a partition that ends at offset 3. Lengths are stored plus one.
fn empty_response() -> Fields {
    let head = Fields::default().i8(0).i32(0).i16(0).i32(0);
    let partition = head.i8(2).compact("prices").i8(2).i32(0).i16(0).i64(3).i64(3).i64(0);
    // There are no aborted transactions, no preferred replica, no records and no tagged fields.
    partition.i8(1).i32(-1).i8(1).raw(&[0; 3])
}

fn keyed(key: u8) -> Record {
    Record { key: Some(vec![key]), ..Record::of(b"price") }
}

/// A source with three keys, and the number of empty responses that it has yet to send.
fn withholding(n_empty: usize) -> (Move, Arc<AtomicUsize>) {
    let n_empty = Arc::new(AtomicUsize::new(n_empty));
    let n_left = Arc::clone(&n_empty);
    let moving = Move::behind_proxy(move |request| {
        if request.api != api::FETCH || n_left.load(SeqCst) == 0 {
            return None;
        }
        n_left.fetch_sub(1, SeqCst);
        Some(empty_response())
    });
    let mut kafka = moving.create("prices", &[("cleanup.policy", "compact")]);
    produce(&mut kafka, "prices", &[1, 2, 3].map(keyed));
    (moving, n_empty)
}

#[test]
fn a_run_keeps_asking_even_if_it_may_accept_a_loss() {
    let (moving, n_empty) = withholding(3);
    moving.backup("--final --accept-loss").success();
    assert_eq!(n_empty.load(SeqCst), 0);
    assert_eq!(moving.copied_offsets("prices"), [0, 1, 2]);
}

#[test]
fn records_that_never_come_fail_the_run_until_their_loss_is_accepted() {
    let (moving, n_empty) = withholding(usize::MAX);
    let error = moving.backup_fails("--final --retry-for 100ms", 1, "unavailable");
    assert_says(&error["hint"].to_string(), "--accept-loss");
    assert!(moving.is_incomplete());
    assert_says(&moving.backup("--retry-for 100ms --accept-loss").success(), "3 marked as lost");
    // A later run doesn't ask for the same offsets again and again.
    n_empty.store(2, SeqCst);
    moving.backup("--final").success();
    assert_eq!(n_empty.swap(0, SeqCst), 1);
    produce(&mut moving.kafka(), "prices", &[keyed(4)]);
    // Kafka's newest record among the common offsets is one that the copy has marked as lost.
    let continued = moving.backup("--final");
    assert_says(&continued.stderr, "log prices: the backup can't be compared");
    continued.success();
    assert_eq!(moving.copied_offsets("prices"), [3]);
    moving.in_copy("verify --all");
}

#[test]
fn following_that_is_stopped_before_its_first_copy_is_whole_does_not_succeed() {
    let (moving, n_empty) = withholding(usize::MAX);
    let words = moving.backup_words("--follow --quiet --retry-for 1h");
    let mut standby = command(&words).spawn().expect("proglog starts");
    until("a fetch", || (n_empty.load(SeqCst) < usize::MAX).then_some(()));
    signal(&standby, Signal::TERM);
    assert_eq!(wait(&mut standby).code(), Some(143));
}

//! The rule for a record's outcome, as aborts move from the catalog to the file and are dropped there.

use super::*;
use crate::log::types::Offset;

/// Numbers after transactions that have joined at the offset of their number, and have ended as given.
fn numbers(outcomes: &[Option<TransactionOutcome>]) -> Numbers {
    let mut numbers = Numbers::default();
    for (number, outcome) in (1..).zip(outcomes) {
        numbers.apply(&NumberEdit::Join { number, end: Offset(number) });
        outcome.inspect(|outcome| numbers.apply(&NumberEdit::Close { number, outcome: *outcome }));
    }
    numbers
}

const COMMIT: Option<TransactionOutcome> = Some(TransactionOutcome::Commit);
const ABORT: Option<TransactionOutcome> = Some(TransactionOutcome::Abort);

fn record_outcomes(outcomes: &Outcomes) -> [RecordOutcome; 5] {
    [0, 1, 2, 3, 4].map(|number| outcomes.record_outcome(number))
}

#[test]
fn a_record_has_the_same_fate_before_and_after_its_abort_moves_from_the_catalog_to_the_file() {
    let mut catalog = numbers(&[COMMIT, ABORT, None]);
    let expected = [
        RecordOutcome::Committed,
        RecordOutcome::Committed,
        RecordOutcome::Aborted,
        RecordOutcome::Undecided,
        RecordOutcome::Undecided,
    ];
    let known = Outcomes::default().following(&catalog);
    assert_eq!((record_outcomes(&known), known.stable_limit()), (expected, Some(Offset(3))));

    let file = Outcomes::decode(&known.folded(Offset(0)..Offset(6)).encode().unwrap()).unwrap();
    catalog.apply(&NumberEdit::Forget(vec![2]));
    assert_eq!(record_outcomes(&file), expected);
    assert_eq!(record_outcomes(&file.following(&catalog)), expected);
    assert_eq!(record_outcomes(&known.following(&catalog)), expected);
}

#[test]
fn a_missing_or_outdated_file_does_not_cover_a_catalog_that_has_forgotten_its_aborts() {
    let old = Outcomes::default().following(&numbers(&[ABORT])).folded(Offset(0)..Offset(2));
    let mut catalog = numbers(&[ABORT, ABORT]);
    assert!(Outcomes::default().covers(&catalog));
    catalog.apply(&NumberEdit::Forget(vec![1]));
    assert!(old.covers(&catalog) && !Outcomes::default().covers(&catalog));
    catalog.apply(&NumberEdit::Forget(vec![2]));
    assert!(!old.covers(&catalog));
}

#[test]
fn a_file_is_newer_than_a_catalog_that_lacks_a_join_or_an_outcome() {
    let file = Outcomes::default().following(&numbers(&[COMMIT, None]));
    assert!(file.is_newer_than(&numbers(&[COMMIT])));
    assert!(file.is_newer_than(&numbers(&[None, None])));
    assert!(!file.is_newer_than(&numbers(&[COMMIT, None])));
    assert!(!file.is_newer_than(&numbers(&[COMMIT, ABORT, None])));
}

#[test]
fn an_abort_is_dropped_only_once_the_log_starts_beyond_the_end_at_which_it_was_first_saved() {
    let catalog = numbers(&[ABORT, ABORT]);
    let saved = Outcomes::default().following(&catalog).folded(Offset(0)..Offset(10));
    assert_eq!(*saved.saved, [AbortedRange { first: 1, last: 2, end: Offset(10) }]);
    assert_eq!(saved.following(&catalog).folded(Offset(10)..Offset(20)), saved);

    let dropped = saved.folded(Offset(11)..Offset(20));
    assert!(dropped.saved.is_empty());
    assert_eq!((dropped.complete_from(), dropped.complete_from_number), (Offset(11), 3));
    assert_eq!(dropped.numbers().n_aborts(), 2);
}

#[test]
fn a_long_transaction_that_is_aborted_late_keeps_its_own_end_in_the_file() {
    let early = Outcomes::default().following(&numbers(&[None, ABORT]));
    let early = early.folded(Offset(0)..Offset(5));
    let late = early.following(&numbers(&[ABORT, ABORT])).folded(Offset(0)..Offset(900));
    let ends = Vec::from_iter(late.saved.iter().map(|range| (range.first, range.end.0)));
    assert_eq!(ends, [(1, 900), (2, 5)]);
    assert_eq!(Outcomes::decode(&late.encode().unwrap()), Some(late));
}

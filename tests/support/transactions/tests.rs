//! The checker notices each kind of fault.

use super::ledger::value_of;
use super::{Ledger, Output, Reading};

/// Transactions 1 to 4 have one record each in both outputs, at the offsets 0 to 3 and with one key. They are
/// committed, aborted, in doubt and open.
fn history() -> Ledger {
    let mut ledger = Ledger::default();
    for (offset, worker) in [(0, 0), (1, 0), (2, 1), (3, 2)] {
        let consumed = ledger.positions()[worker];
        let number = ledger.begin(worker, consumed..consumed + 5);
        Output::BOTH.into_iter().for_each(|it| ledger.acknowledge(it, offset, number, "key"));
        if number % 2 == 1 {
            ledger.ask_for_commit(number);
        }
        if number <= 2 {
            ledger.decide(number, number == 1, String::new);
        }
    }
    ledger
}

/// Reads the first offsets, and finds the records of these transactions. `None` is an offset that was skipped.
fn read(mut ledger: Ledger, output: Output, found: &[Option<u64>]) -> Ledger {
    let values = (0..).zip(found).filter_map(|(offset, it)| Some((offset, value_of((*it)?))));
    let offsets = 0..found.len() as u64;
    let reader = String::new();
    ledger.see(&Reading { reader, output, since: u64::MAX, offsets, values: values.collect() });
    ledger
}

fn verdict(ledger: &Ledger) -> String {
    ledger.check().err().and_then(|it| Some(it.split_once(':')?.0.to_owned())).unwrap_or_default()
}

#[test]
fn only_committed_records_may_be_read_and_none_may_be_skipped() {
    for (found, expected) in [
        (&[Some(1), None, Some(3)][..], ""),
        (&[Some(1), None, None], ""),
        (&[Some(1), Some(2)], "ABORTED"),
        (&[Some(1), None, None, Some(4)], "UNDECIDED"),
        (&[None], "LOST"),
        (&[Some(1), None, None, None, Some(1)], "MISPLACED"),
    ] {
        assert_eq!(verdict(&read(history(), Output::Results, found)), expected, "{found:?}");
    }
}

#[test]
fn only_a_commit_lets_compaction_remove_an_older_record() {
    let mut ledger = history();
    assert_eq!(verdict(&read(ledger.clone(), Output::Totals, &[None])), "");
    ledger.see_offset(1, 0, true);
    assert_eq!(verdict(&read(ledger, Output::Totals, &[None])), "LOST");
}

#[test]
fn an_offset_has_to_move_with_its_records() {
    for (record, offset, expected) in [
        (Some(3), 5, ""),
        (None, 0, ""),
        (Some(3), 0, "LOST"),
        (None, 5, "ABORTED"),
        (None, 4, "OFFSET"),
    ] {
        let mut ledger = read(history(), Output::Results, &[Some(1), None, record]);
        ledger.see_offset(1, offset, true);
        assert_eq!(verdict(&ledger), expected, "{record:?} {offset}");
    }
}

#[test]
fn a_backup_has_exactly_the_transactions_that_led_to_its_offsets() {
    for (offsets, found, expected) in [
        ([5, 5, 0], [Some(1), None, Some(3)], ""),
        ([0, 5, 0], [None, None, Some(3)], ""),
        ([0, 5, 0], [Some(1), None, Some(3)], "ABORTED"),
        ([5, 5, 0], [Some(1), None, None], "LOST"),
        ([3, 0, 0], [None; 3], "OFFSET"),
    ] {
        let ledger = read(history().rewound(offsets), Output::Results, &found);
        assert_eq!(verdict(&ledger), expected, "{offsets:?} {found:?}");
    }
}

//! Each kind of wrong response is found.

use super::*;

fn span(begun: u64, ended: u64) -> Span {
    Span { begun: Duration::from_secs(begun), ended: Duration::from_secs(ended) }
}

fn batch(name: &str, n_records: u64, expected_offset: Option<u64>) -> Batch {
    Batch { name: name.to_owned(), n_records, expected_offset }
}

/// Two batches, one after the other, and what the log holds then: offsets 0 and 1 of `a`, 2 of `b`.
fn two_batches() -> (History, Records) {
    let a = batch("a", 2, None);
    let b = batch("b", 1, Some(2));
    let values = a.values(10).into_iter().chain(b.values(10));
    let records = (0..).zip(values).collect();
    let mut history = History::default();
    history.append(a, span(10, 20), Response::Appended(0));
    history.append(b, span(30, 40), Response::Appended(2));
    (history, records)
}

/// Adds something to the history or the log, which is then wrong in this way.
fn assert_found(kind: &str, spoil: impl FnOnce(&mut History, &mut Records)) {
    let (mut history, mut records) = two_batches();
    history.check(&records).expect("a history that the log explains");
    spoil(&mut history, &mut records);
    let error = history.check(&records).expect_err(kind);
    assert!(error.starts_with(kind), "{error}");
}

#[test]
fn a_lost_batch_is_found() {
    assert_found("LOST", |_, records| drop(records.remove(&2)));
    assert_found("LOST", |history, _| {
        history.append(batch("c", 1, None), span(50, 60), Response::Appended(3));
    });
}

#[test]
fn half_a_batch_and_a_missing_record_are_found() {
    assert_found("HALF A BATCH", |_, records| {
        records.remove(&2);
        records.remove(&1);
    });
    assert_found("MISSING", |_, records| drop(records.remove(&1)));
}

#[test]
fn a_batch_that_is_there_twice_or_against_the_word_of_the_cluster_is_found() {
    assert_found("TWICE", |_, records| {
        records.extend((3..).zip(batch("a", 2, None).values(10)));
    });
    assert_found("FOREIGN", |_, records| {
        records.extend((3..).zip(batch("c", 1, None).values(10)));
    });
    assert_found("REFUSED", |history, records| {
        records.extend((3..).zip(batch("c", 1, None).values(10)));
        history.append(batch("c", 1, None), span(50, 60), Response::Rejected);
    });
    assert_found("MISPLACED", |history, records| {
        records.extend((3..).zip(batch("c", 1, None).values(10)));
        history.append(batch("c", 1, Some(2)), span(50, 60), Response::Appended(3));
    });
    assert_found("MISPLACED", |history, records| {
        records.extend((3..).zip(batch("c", 1, None).values(10)));
        history.append(batch("c", 1, Some(4)), span(50, 60), Response::Unknown);
    });
}

#[test]
fn a_batch_before_one_that_was_acknowledged_earlier_is_found() {
    let late = batch("late", 1, None);
    let early = batch("early", 1, None);
    let values = late.values(10).into_iter().chain(early.values(10));
    let mut history = History::default();
    history.append(early, span(10, 20), Response::Appended(1));
    history.append(late, span(30, 40), Response::Appended(0));
    let error = history.check(&(0..).zip(values).collect()).expect_err("a wrong order");
    assert!(error.starts_with("OUT OF ORDER"), "{error}");
}

#[test]
fn a_wrong_end_is_found() {
    let ends = |next, begun, ended| {
        move |history: &mut History, _: &mut Records| {
            let rejected = batch("c", 1, Some(9));
            history.append(rejected, span(begun, ended), Response::Mismatch(next));
        }
    };
    assert_found("WRONG END", ends(2, 50, 60));
    assert_found("WRONG END", ends(1, 5, 60));
    // The second batch wasn't sent then.
    assert_found("OUT OF ORDER", ends(3, 10, 25));
    assert_found("WRONG END", ends(9, 50, 60));
    let (mut history, records) = two_batches();
    ends(3, 50, 60)(&mut history, &mut Records::new());
    ends(2, 35, 60)(&mut history, &mut Records::new());
    ends(0, 5, 15)(&mut history, &mut Records::new());
    history.check(&records).expect("ends that the log had");
}

#[test]
fn a_stale_read_and_a_changed_record_are_found() {
    assert_found("STALE", |history, _| history.read(2, span(50, 60), Found::Nothing));
    assert_found("STALE", |history, _| {
        // Who has seen a record has seen all before it, and nobody may find less later.
        history.read(2, span(31, 32), Found::Record(batch("b", 1, None).values(10).remove(0)));
        history.read(2, span(33, 34), Found::Nothing);
    });
    assert_found("CHANGED", |history, _| {
        history.read(1, span(50, 60), Found::Record(b"a 1 3 ....".to_vec()));
    });
    // The batch wasn't sent then.
    assert_found("OUT OF ORDER", |history, _| {
        history.read(2, span(21, 22), Found::Record(batch("b", 1, None).values(10).remove(0)));
    });
    let (mut history, records) = two_batches();
    history.read(2, span(35, 60), Found::Nothing);
    history.read(3, span(50, 60), Found::Nothing);
    history.check(&records).expect("reads that the log explains");
}

#[test]
fn what_was_removed_is_not_judged() {
    let (history, mut records) = two_batches();
    records.remove(&0);
    history.check(&records).expect("a log that begins in the middle of a batch");
    let foreign = records.insert(1, batch("x", 2, None).values(10).remove(1));
    history.check(&records).expect_err("the rest of another batch");
    records.insert(1, foreign.expect("a record"));
    records.remove(&1);
    history.check(&records).expect("a log that begins with the second batch");
}

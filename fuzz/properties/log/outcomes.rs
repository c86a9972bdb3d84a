//! The file `outcomes`: whatever decodes survives being written again, and saving it changes no record's outcome.
//!
//! The library compiles this file as a module of its log, since the codec is private to that.

use crate::log::fuzzing::catalog::as_item;
use crate::log::transactions::Outcomes;
use crate::log::types::Offset;

/// Takes `bytes` as a whole file, and as the message in one with a valid checksum.
///
/// # Panics
/// A property doesn't hold.
pub fn outcomes(bytes: &[u8]) {
    check(bytes);
    check(&as_item(bytes));
}

fn check(bytes: &[u8]) {
    let Some(read) = Outcomes::decode(bytes) else { return };
    assert_eq!(Outcomes::decode(&bytes[..bytes.len() - 4]), None, "a truncated file is accepted");
    assert!(read.saved.is_sorted_by(|one, next| one.last < next.first), "ranges overlap");
    check_written(&read);
    let folded = read.folded(Offset(0)..Offset(u64::MAX));
    check_written(&folded);
    let ends = read.saved.iter().flat_map(|range| [range.first, range.last]);
    for number in ends.chain(read.numbers().unsaved_aborts()) {
        assert!(folded.is_aborted(number), "the abort of {number} is lost");
        for near in [number - 1, number, number.saturating_add(1)] {
            assert_eq!(
                folded.record_outcome(near),
                read.record_outcome(near),
                "the fate of {near}"
            );
        }
    }
    if let Some(middle) = read.saved.get(read.saved.len() / 2) {
        check_trimmed(&read, middle.end);
    }
}

fn check_written(outcomes: &Outcomes) {
    let written = outcomes.encode().expect("what was read can be written");
    assert_eq!(Outcomes::decode(&written).as_ref(), Some(outcomes));
}

/// An abort is dropped only if none of its records can be read any more.
fn check_trimmed(read: &Outcomes, log_start: Offset) {
    let trimmed = read.folded(log_start..Offset(u64::MAX));
    for range in read.saved.iter().filter(|range| !trimmed.is_aborted(range.first)) {
        assert!(range.end < trimmed.complete_from(), "{range:?} is dropped too early");
    }
}

//! Cursors: setting, comparing, listing and deleting them.

use std::thread;

use proglog::log::{CursorUpdate, Expected, Offset};

use crate::behaviour::case::{Case, Log, unused_name};
use crate::behaviour::interfaces::Cursor;

fn to(name: &str, offset: u64) -> CursorUpdate {
    CursorUpdate::new(name, Offset(offset))
}

fn at(offset: u64) -> Expected {
    Expected::At(Offset(offset))
}

fn log_of_three<'a>(case: &Case<'a>) -> Log<'a> {
    let log = case.log();
    log.append(&[b"a", b"b", b"c"]).expect("appended");
    log
}

pub(super) fn a_cursor_is_set_moved_and_listed(case: &Case<'_>) {
    let log = log_of_three(case);
    assert_eq!(log.cursors().as_deref(), Ok(""));
    let mut update = to("b/ü", 2);
    update.note = Some("replay".to_owned());
    let wanted =
        Cursor { name: "b/ü".into(), offset: 2, lag: 1, note: "replay".into(), hold: false };
    assert_eq!(log.update_cursor(update).as_ref(), Ok(&wanted));
    assert_eq!(case.elsewhere(&log).cursor("b/ü"), Ok(wanted));
    log.set_cursor("b/ü", 1).expect("a cursor may move back");
    case.elsewhere(&log).set_cursor("a", 3).expect("a cursor may be at the end");
    assert_eq!(log.cursors().as_deref(), Ok("a=3 b/ü=1"));
}

pub(super) fn the_lag_is_the_distance_to_the_end(case: &Case<'_>) {
    let log = log_of_three(case);
    assert_eq!(log.set_cursor("c", 3).map(|cursor| cursor.lag), Ok(0));
    case.elsewhere(&log).append(&[b"d", b"e"]).expect("appended");
    assert_eq!(log.cursor("c").map(|cursor| cursor.lag), Ok(2));
    assert_eq!(log.set_cursor("c", 0).map(|cursor| cursor.lag), Ok(5));
}

pub(super) fn a_deleted_cursor_is_gone(case: &Case<'_>) {
    let log = case.log();
    for name in ["a", "b"] {
        log.set_cursor(name, 0).expect("set");
    }
    assert_eq!(log.delete_cursor("a", None), Ok(()));
    assert_eq!(case.elsewhere(&log).cursors().as_deref(), Ok("b=0"));
    case.rejects(log.cursor("a"), "no_such_cursor");
}

pub(super) fn a_bad_name_is_rejected(case: &Case<'_>) {
    let log = case.log();
    for name in ["a\nb", &"x".repeat(256)] {
        case.rejects(log.set_cursor(name, 0), "bad_cursor");
    }
    assert_eq!(log.cursors().as_deref(), Ok(""));
}

pub(super) fn a_move_keeps_the_note_and_the_hold(case: &Case<'_>) {
    let log = log_of_three(case);
    let mut update = to("c", 0);
    update.note = Some("x".repeat(4097));
    update.hold = Some(true);
    case.rejects(log.update_cursor(update.clone()), "bad_cursor");
    update.note = Some("x".repeat(4096));
    log.update_cursor(update).expect("set");
    let wanted = Cursor { name: "c".into(), offset: 1, lag: 2, note: "x".repeat(4096), hold: true };
    assert_eq!(log.set_cursor("c", 1).as_ref(), Ok(&wanted));
    assert_eq!(log.cursor("c"), Ok(wanted));
}

pub(super) fn an_expected_offset_guards_each_change(case: &Case<'_>) {
    let log = log_of_three(case);
    case.rejects(log.delete_cursor("c", None), "no_such_cursor");
    case.rejects(log.update_cursor(to("c", 1).expecting(at(0))), "cursor_mismatch");
    log.update_cursor(to("c", 1).expecting(Expected::Absent)).expect("created");
    for stale in [Expected::Absent, at(0), at(2)] {
        case.rejects(log.update_cursor(to("c", 3).expecting(stale)), "cursor_mismatch");
    }
    case.rejects(log.delete_cursor("c", Some(2)), "cursor_mismatch");
    assert_eq!(log.cursors().as_deref(), Ok("c=1"));
    log.update_cursor(to("c", 2).expecting(at(1))).expect("moved");
    assert_eq!(log.delete_cursor("c", Some(2)), Ok(()));
}

pub(super) fn of_concurrent_moves_from_one_offset_one_wins(case: &Case<'_>) {
    let log = log_of_three(case);
    let elsewhere = case.elsewhere(&log);
    log.set_cursor("c", 0).expect("set");
    let results = thread::scope(|scope| {
        let moves = [(&log, 1), (&elsewhere, 2), (&log, 3)].map(|(log, offset)| {
            scope.spawn(move || log.update_cursor(to("c", offset).expecting(at(0))))
        });
        moves.map(|thread| thread.join().expect("no panic"))
    });
    let (won, lost): (Vec<_>, Vec<_>) = results.into_iter().partition(Result::is_ok);
    assert_eq!(won, [log.cursor("c")]);
    lost.into_iter().for_each(|result| case.rejects(result, "cursor_mismatch"));
}

pub(super) fn a_cursor_beyond_the_end_is_rejected(case: &Case<'_>) {
    let log = log_of_three(case);
    for beyond in [4, u64::MAX] {
        case.rejects(log.set_cursor("c", beyond), "offset_out_of_range");
    }
    assert_eq!(log.cursors().as_deref(), Ok(""));
    case.elsewhere(&log).append(&[b"d"]).expect("appended");
    log.set_cursor("c", 4).expect("the end has moved");
}

pub(super) fn a_cursor_stays_when_its_records_are_removed(case: &Case<'_>) {
    let log = log_of_three(case);
    log.set_cursor("a", 1).expect("set");
    assert_eq!(case.elsewhere(&log).truncate(3), Ok(3), "a plain cursor holds nothing");
    assert_eq!(log.cursor("a").map(|cursor| (cursor.offset, cursor.lag)), Ok((1, 2)));
    log.set_cursor("b", 0).expect("a cursor may be below the lowest offset");
}

pub(super) fn cursors_of_several_logs_move_all_or_none(case: &Case<'_>) {
    let one = log_of_three(case);
    let two = case.log();
    let good = one.update(to("c", 2));
    for (bad, code) in [
        (two.update(to("c", 0).expecting(at(0))), "cursor_mismatch"),
        (two.update(to("c", 1)), "offset_out_of_range"),
        (two.update(to("", 0)), "bad_cursor"),
        (two.with_id("0123456789abcdef").update(to("c", 0)), "log_replaced"),
        (case.named(&unused_name()).update(to("c", 0)), "no_such_log"),
    ] {
        case.rejects(case.via.set_cursors(&[good.clone(), bad]), code);
        assert_eq!(one.cursors().as_deref(), Ok(""), "after {code}");
    }
    assert_eq!(case.via.set_cursors(&[]), Ok(Vec::new()));
    let set = case.via.set_cursors(&[two.update(to("d", 0)), good]);
    assert_eq!(set, Ok(vec![two.cursor("d").expect("set"), one.cursor("c").expect("set")]));
    assert_eq!(case.elsewhere(&one).cursors().as_deref(), Ok("c=2"));
}

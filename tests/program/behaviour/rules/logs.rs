//! Named logs: their creation, settings, deletion and ids.

use std::thread;
use std::time::Duration;

use proglog::log::LogSettings;

use crate::behaviour::case::{Case, Log, unused_name};
use crate::behaviour::deployments::MAX_RECORD_BYTES;
use crate::behaviour::interfaces::{Setting, Target};

pub(super) fn settings(change: impl FnOnce(&mut LogSettings)) -> LogSettings {
    let mut settings = LogSettings::default();
    change(&mut settings);
    settings
}

/// Deletes a log and creates it again, through the other interface. Returns the new id.
pub(super) fn replace(case: &Case<'_>, log: &Log<'_>) -> String {
    case.other.delete(&Target::named(log.name())).expect("deleted");
    case.other.create(log.name(), LogSettings::default()).expect("created").id
}

/// Asserts that each call about records and cursors is rejected with this code.
#[track_caller]
fn rejects_all_calls(case: &Case<'_>, log: &Log<'_>, code: &str) {
    let results = [
        ("append", log.append(&[b"x"]).map(drop)),
        ("read", log.read(0).map(drop)),
        ("range", log.range(0, 1).map(drop)),
        ("bounds", log.bounds().map(drop)),
        ("cursors", log.cursors().map(drop)),
        ("set_cursor", log.set_cursor("c", 0).map(drop)),
        ("delete_cursor", log.delete_cursor("c", None)),
        ("delete", case.via.delete(&log.target)),
    ];
    for (call, result) in results {
        assert_eq!(result, Err(case.via.spelling(code)), "{call}");
    }
}

pub(super) fn a_new_log_is_empty_and_has_its_settings(case: &Case<'_>) {
    let name = unused_name();
    let wanted = settings(|settings| {
        settings.retain_age = Some(Duration::from_millis(3_600_001));
        settings.retain_bytes = Some(1 << 30);
        settings.segment_bytes = Some(1 << 20);
        settings.max_record_bytes = Some(5000);
    });
    let created = case.via.create(&name, wanted).expect("created");
    assert_eq!((&created.name, created.settings, created.bounds), (&name, wanted, (0, 0)));
    assert_eq!(case.via.describe(&name), Ok(created));
    assert_eq!(case.other.describe(&name).map(|log| log.settings), Ok(wanted));
    assert_eq!(case.named(&name).append(&[b"a", b"b"]), Ok((0, 1)));
    assert_eq!(case.via.describe(&name).map(|log| log.bounds), Ok((0, 2)));
}

pub(super) fn a_name_is_taken_once(case: &Case<'_>) {
    let log = case.log();
    log.append(&[b"a"]).expect("appended");
    let before = case.via.describe(log.name()).expect("the log");
    let other_settings = settings(|settings| settings.segment_bytes = Some(4096));
    case.rejects(case.via.create(log.name(), other_settings), "log_exists");
    assert_eq!(case.via.describe(log.name()), Ok(before));
    case.via.create(&log.name().to_uppercase(), other_settings).expect("names are case-sensitive");
}

pub(super) fn of_concurrent_creations_one_wins(case: &Case<'_>) {
    let name = unused_name();
    let create = || case.via.create(&name, LogSettings::default());
    let results = thread::scope(|scope| {
        [(); 4].map(|()| scope.spawn(create)).map(|thread| thread.join().expect("no panic"))
    });
    let (won, lost): (Vec<_>, Vec<_>) = results.into_iter().partition(Result::is_ok);
    assert_eq!(won, [case.via.describe(&name)]);
    lost.into_iter().for_each(|result| case.rejects(result, "log_exists"));
}

pub(super) fn a_bad_name_is_rejected(case: &Case<'_>) {
    let longest = format!("{:x<249}", unused_name());
    for name in ["a b", "a/b", "ä", "@other", "..", &format!("{longest}x")] {
        let created = case.via.create(name, LogSettings::default());
        assert_eq!(created, Err(case.via.spelling("bad_log_name")), "{name}");
    }
}

pub(super) fn bad_settings_create_nothing(case: &Case<'_>) {
    let name = unused_name();
    let bad = settings(|settings| settings.segment_bytes = Some(1023));
    case.rejects(case.via.create(&name, bad), "bad_log_settings");
    case.rejects(case.via.describe(&name), "no_such_log");
}

pub(super) fn a_limit_above_the_servers_creates_nothing(case: &Case<'_>) {
    let name = unused_name();
    let bad = settings(|settings| settings.max_record_bytes = Some(MAX_RECORD_BYTES as u64 + 1));
    case.rejects(case.via.create(&name, bad), "bad_log_settings");
    case.rejects(case.via.describe(&name), "no_such_log");
}

pub(super) fn no_call_creates_a_log(case: &Case<'_>) {
    let log = case.named(&unused_name());
    rejects_all_calls(case, &log, "no_such_log");
    case.rejects(case.via.describe(log.name()), "no_such_log");
}

pub(super) fn each_log_has_its_own_records_and_cursors(case: &Case<'_>) {
    let one = case.log();
    let two = case.log();
    assert_eq!(one.append(&[b"a", b"b"]), Ok((0, 1)));
    assert_eq!(two.append(&[b"c"]), Ok((0, 0)));
    one.set_cursor("c", 2).expect("set");
    two.set_cursor("c", 1).expect("set");
    assert_eq!(one.read(0), Ok(b"a".to_vec()));
    assert_eq!(one.cursors().as_deref(), Ok("c=2"));
    case.via.delete(&one.target).expect("deleted");
    assert_eq!(two.read(0), Ok(b"c".to_vec()));
    assert_eq!(two.cursors().as_deref(), Ok("c=1"));
}

pub(super) fn a_log_has_its_own_limits(case: &Case<'_>) {
    let log = case.new_log(settings(|settings| {
        settings.segment_bytes = Some(1 << 20);
        settings.max_record_bytes = Some(1000);
    }));
    case.rejects(log.append(&[&[7; 1001]]), "record_too_large");
    log.fill(3);
    assert_eq!(case.elsewhere(&log).truncate(2), Ok(0), "all records are in one segment");
}

pub(super) fn a_setting_changes_at_once_and_alone(case: &Case<'_>) {
    let mut wanted = settings(|settings| settings.retain_bytes = Some(1 << 30));
    let log = case.new_log(wanted);
    let elsewhere = case.elsewhere(&log);
    let configure = |setting| case.via.configure(&log.target, setting).map(|log| log.settings);
    log.fill(1);

    wanted.max_record_bytes = Some(10);
    assert_eq!(configure(Setting("max_record_bytes", Some(10))), Ok(wanted));
    assert_eq!(case.other.describe(log.name()).map(|log| log.settings), Ok(wanted));
    case.rejects(log.append(&[&[7; 11]]), "record_too_large");
    assert_eq!(elsewhere.append(&[&[7; 11]]), Err("record_too_large".to_owned()));
    assert_eq!(log.read(0).map(|value| value.len()), Ok(900), "older records stay readable");

    wanted.max_record_bytes = None;
    assert_eq!(configure(Setting("max_record_bytes", None)), Ok(wanted));
    elsewhere.fill(1);

    wanted.segment_bytes = Some(1 << 20);
    assert_eq!(configure(Setting("segment_bytes", Some(1 << 20))), Ok(wanted));
    log.fill(2);
    assert_eq!(log.truncate(3), Ok(1), "the active segment has grown");
}

pub(super) fn a_bad_setting_changes_nothing(case: &Case<'_>) {
    let log = case.log();
    let before = case.via.describe(log.name()).expect("the log");
    let too_large = Some(MAX_RECORD_BYTES as u64 + 1);
    for bad in [Setting("segment_bytes", Some(1023)), Setting("max_record_bytes", too_large)] {
        case.rejects(case.via.configure(&log.target, bad), "bad_log_settings");
    }
    assert_eq!(case.via.describe(log.name()), Ok(before));
    let good = Setting("segment_bytes", Some(4096));
    case.rejects(case.via.configure(&Target::named(&unused_name()), good), "no_such_log");
    case.rejects(case.via.configure(&Target::default_log(), good), "bad_log_name");
}

pub(super) fn retention_by_age_empties_a_quiet_log(case: &Case<'_>) {
    let log =
        case.new_log(settings(|settings| settings.retain_age = Some(Duration::from_millis(1))));
    log.append(&[b"a", b"b"]).expect("appended");
    assert_eq!(log.wait_for_lowest(2), 2);
    assert_eq!(log.append(&[b"c"]), Ok((2, 2)));
}

pub(super) fn a_deleted_log_is_gone_everywhere(case: &Case<'_>) {
    let log = case.log();
    log.append(&[b"a"]).expect("appended");
    log.set_cursor("c", 1).expect("set");
    assert_eq!(case.elsewhere(&log).read(0), Ok(b"a".to_vec()));
    assert_eq!(case.via.delete(&log.target), Ok(()));
    assert_eq!(case.elsewhere(&log).read(0), Err("no_such_log".to_owned()));
    rejects_all_calls(case, &log, "no_such_log");
}

pub(super) fn a_log_that_is_created_again_starts_anew(case: &Case<'_>) {
    let log = case.new_log(settings(|settings| settings.max_record_bytes = Some(100)));
    log.append(&[b"old", b"old"]).expect("appended");
    log.set_cursor("c", 1).expect("set");
    replace(case, &log);
    let described = case.via.describe(log.name()).expect("the log");
    assert_eq!((described.settings, described.bounds), (LogSettings::default(), (0, 0)));
    assert_eq!(log.cursors().as_deref(), Ok(""));
    assert_eq!(log.append(&[&[7; 101]]), Ok((0, 0)));
    assert_eq!(log.range(0, 9), Ok(vec![(0, vec![7; 101])]));
}

pub(super) fn an_old_id_reaches_nothing_of_a_new_log(case: &Case<'_>) {
    let log = case.log();
    let old = log.with_id(&case.via.describe(log.name()).expect("the log").id);
    assert_eq!(old.append(&[b"old"]), Ok((0, 0)));
    let new = log.with_id(&replace(case, &log));
    assert_ne!(new.target.id, old.target.id);
    assert_eq!(new.append(&[b"new"]), Ok((0, 0)));
    new.set_cursor("c", 1).expect("set");
    rejects_all_calls(case, &old, "log_replaced");
    case.rejects(old.truncate(1), "log_replaced");
    assert_eq!(new.range(0, 9), Ok(vec![(0, b"new".to_vec())]));
    assert_eq!(new.cursors().as_deref(), Ok("c=1"));
    assert_eq!(case.via.delete(&new.target), Ok(()));
    rejects_all_calls(case, &new, "no_such_log");
}

pub(super) fn an_old_id_changes_no_setting(case: &Case<'_>) {
    let log = case.log();
    let old = log.with_id(&case.via.describe(log.name()).expect("the log").id);
    replace(case, &log);
    let setting = Setting("segment_bytes", Some(4096));
    case.rejects(case.via.configure(&old.target, setting), "log_replaced");
    assert_eq!(case.via.describe(log.name()).map(|log| log.settings), Ok(LogSettings::default()));
}

pub(super) fn a_tailing_reader_learns_of_a_deletion(case: &Case<'_>) {
    let log = case.log();
    log.append(&[b"a"]).expect("appended");
    let mut next = log.tail(0);
    assert_eq!(next(), Ok(b"a".to_vec()));
    thread::scope(|scope| {
        scope.spawn(|| case.other.delete(&log.target).expect("deleted"));
        case.rejects(next(), "no_such_log");
    });
}

pub(super) fn a_tailing_reader_gets_nothing_of_a_new_log(case: &Case<'_>) {
    let log = case.log();
    log.append(&[b"old"]).expect("appended");
    let mut next = log.with_id(&case.via.describe(log.name()).expect("the log").id).tail(0);
    assert_eq!(next(), Ok(b"old".to_vec()));
    replace(case, &log);
    log.append(&[b"new", b"new"]).expect("appended");
    // A stream ends with the deletion. A reader that connects again finds the new log.
    let code = next().expect_err("no record");
    assert!(["no_such_log", "log_replaced"].contains(&&*code), "{code}");
}

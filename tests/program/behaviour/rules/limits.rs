//! All logs of a server: listing them, the limits on their number and on those that are open, and the default log.

use proglog::log::LogSettings;

use super::logs::settings;
use super::producers::new_producer;
use crate::behaviour::case::{Case, unique};
use crate::behaviour::deployments::TIGHT;
use crate::behaviour::interfaces::{Ack, Conditions, Sender, Target};

fn create(case: &Case<'_>, names: [&str; 3]) {
    for name in names {
        case.other.create(name, LogSettings::default()).expect("created");
    }
}

/// Uses another log, which closes all others: only one may be open.
fn close_logs(case: &Case<'_>) {
    case.new_log(LogSettings::default()).append(&[b"x"]).expect("appended");
}

pub(super) fn logs_are_listed_by_name(case: &Case<'_>) {
    // Kafka's clients don't see the default log in lists.
    let named = || Vec::from_iter(case.via.list().into_iter().filter(|name| name != "@default"));
    assert!(named().is_empty());
    create(case, ["b", "a.1", "B"]);
    assert_eq!(named(), ["B", "a.1", "b"]);
    case.other.delete(&Target::named("a.1")).expect("deleted");
    assert_eq!(named(), ["B", "b"]);
}

pub(super) fn pages_have_each_log_once(case: &Case<'_>) {
    create(case, ["e", "a", "c"]);
    for (after, limit, names, next_after) in [
        (None, 2, "@default a", Some("a")),
        (Some("a"), 1, "c", Some("c")),
        (Some("a"), 2, "c e", None),
        (Some("b"), 9, "c e", None),
        (Some("@default"), 1, "a", Some("a")),
        (Some("e"), 1, "", None),
    ] {
        let page = case.via.page(after, limit);
        assert_eq!((&*page.0.join(" "), page.1.as_deref()), (names, next_after), "after {after:?}");
    }
}

pub(super) fn the_number_of_logs_is_limited(case: &Case<'_>) {
    let logs = Vec::from_iter((0..TIGHT.max_logs).map(|_| case.new_log(LogSettings::default())));
    case.rejects(case.via.create("more", LogSettings::default()), "too_many_logs");
    case.rejects(case.via.create(logs[0].name(), LogSettings::default()), "log_exists");
    case.via.delete(&logs[0].target).expect("deleted");
    case.via.create("more", LogSettings::default()).expect("there is room again");
}

pub(super) fn a_closed_log_keeps_its_records_settings_and_readers(case: &Case<'_>) {
    let log = case.new_log(settings(|settings| settings.max_record_bytes = Some(100)));
    log.append(&[b"a"]).expect("appended");
    let mut next = log.tail(0);
    assert_eq!(next(), Ok(b"a".to_vec()));
    close_logs(case);
    assert_eq!(case.via.describe(log.name()).map(|log| log.bounds), Ok((0, 1)));
    case.rejects(log.append(&[&[7; 101]]), "record_too_large");
    assert_eq!(log.append(&[b"b"]), Ok((1, 1)));
    assert_eq!(next(), Ok(b"b".to_vec()));
    close_logs(case);
    assert_eq!(log.range(0, 9), Ok(vec![(0, b"a".to_vec()), (1, b"b".to_vec())]));
}

pub(super) fn a_closed_log_keeps_its_producers(case: &Case<'_>) {
    let log = case.new_log(LogSettings::default());
    let producer = new_producer();
    log.append_as(producer(0, 0), &[b"a"]).expect("appended");
    close_logs(case);
    assert_eq!(log.append_as(producer(0, 0), &[b"a"]), Ok((0, 0)));
    close_logs(case);
    case.rejects(log.append_as(producer(0, 2), &[b"c"]), "sequence_out_of_order");
    assert_eq!(log.append_as(producer(0, 1), &[b"b"]), Ok((1, 1)));
}

pub(super) fn a_retry_of_removed_records_is_not_appended_again(case: &Case<'_>) {
    let log = case.new_log(LogSettings::default());
    let first_attempt = Conditions { not_before: Some(0), ..new_producer()(0, 0).into() };
    log.append_with(&[b"a"], first_attempt).expect("appended");
    assert_eq!(case.elsewhere(&log).truncate(1), Ok(1));
    close_logs(case);
    let retry = log.append_with(&[b"a"], first_attempt);
    assert_eq!(retry, Ok(Ack { offsets: (0, 0), is_duplicate: true }));
    assert_eq!(log.append_as(Sender::Key(unique()), &[b"b"]), Ok((1, 1)));
}

pub(super) fn the_default_log_is_neither_created_nor_deleted(case: &Case<'_>) {
    let log = case.log();
    log.append(&[b"a"]).expect("appended");
    case.rejects(case.via.create(log.name(), LogSettings::default()), "log_exists");
    case.rejects(case.via.delete(&log.target), "bad_log_name");
    assert_eq!(log.read(0), Ok(b"a".to_vec()));
}

pub(super) fn the_default_log_has_its_own_id(case: &Case<'_>) {
    let log = case.log();
    let id = case.via.describe(log.name()).expect("the default log").id;
    assert_eq!(log.with_id(&id).append(&[b"a"]), Ok((0, 0)));
    let other = log.with_id("0123456789abcdef");
    case.rejects(other.append(&[b"b"]), "log_replaced");
    case.rejects(other.read(0), "log_replaced");
    case.rejects(other.set_cursor("c", 0), "log_replaced");
}

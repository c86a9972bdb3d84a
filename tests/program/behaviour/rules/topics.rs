//! Topics: each change applies to all of their logs, or to none.

use std::thread;

use proglog::log::LogSettings;

use super::logs::settings;
use crate::behaviour::case::{Case, unused_name};
use crate::behaviour::deployments::TIGHT;
use crate::behaviour::interfaces::{Setting, Target};

fn partition(topic: &str, number: u32) -> String {
    if number == 0 { topic.to_owned() } else { format!("{topic}~{number}") }
}

fn segments_of(n_bytes: u64) -> LogSettings {
    settings(|settings| settings.segment_bytes = Some(n_bytes))
}

fn new_topic(case: &Case<'_>, n_partitions: u32, settings: LogSettings) -> String {
    let name = unused_name();
    case.via.topics().create_topic(&name, n_partitions, settings).expect("created");
    name
}

/// The settings of each log of a topic by partition, up to the last log. `None` is a hole.
fn logs(case: &Case<'_>, topic: &str) -> Vec<Option<LogSettings>> {
    let of_partition = |number| match case.other.describe(&partition(topic, number)) {
        Ok(log) => Some(log.settings),
        Err(code) => {
            assert_eq!(code, "no_such_log");
            None
        }
    };
    // No topic of these rules has more.
    let mut logs = Vec::from_iter((0..6).map(of_partition));
    while logs.pop_if(|log| log.is_none()).is_some() {}
    logs
}

pub(super) fn each_partition_is_a_log_with_the_settings(case: &Case<'_>) {
    let name = new_topic(case, 3, segments_of(4096));
    assert_eq!(logs(case, &name), [Some(segments_of(4096)); 3]);
    assert_eq!(case.via.topics().n_partitions(&name), Ok(3));
    let listed = case.via.topics().topic_names().into_iter();
    let listed = listed.filter(|listed| listed.split('~').next() == Some(&name));
    assert_eq!(Vec::from_iter(listed), [&*name]);
    case.rejects(case.via.topics().create_topic(&name, 4, segments_of(8192)), "topic_exists");
    assert_eq!(logs(case, &name), [Some(segments_of(4096)); 3]);
}

pub(super) fn of_concurrent_creations_one_wins_entirely(case: &Case<'_>) {
    let name = &unused_name();
    let settings_for = |n_partitions: u32| segments_of(4096 * u64::from(n_partitions));
    let create = |n_partitions| {
        let created =
            case.via.topics().create_topic(name, n_partitions, settings_for(n_partitions));
        created.map(|()| n_partitions)
    };
    let results = thread::scope(|scope| {
        let threads = [4, 1, 3, 2].map(|n_partitions| scope.spawn(move || create(n_partitions)));
        threads.map(|thread| thread.join().expect("no panic"))
    });
    let (won, lost): (Vec<_>, Vec<_>) = results.into_iter().partition(Result::is_ok);
    let [Ok(n_partitions)] = won[..] else { panic!("the winners are {won:?}") };
    assert_eq!(logs(case, name), vec![Some(settings_for(n_partitions)); n_partitions as usize]);
    lost.into_iter().for_each(|result| case.rejects(result, "topic_exists"));
}

pub(super) fn a_rejected_creation_leaves_no_log(case: &Case<'_>) {
    let name = unused_name();
    let topics = case.via.topics();
    let plain = LogSettings::default();
    case.rejects(topics.create_topic(&name, 0, plain), "bad_partitions");
    case.rejects(topics.create_topic(&name, 10_001, plain), "bad_partitions");
    case.rejects(topics.create_topic(&name, 2, segments_of(1023)), "bad_log_settings");
    case.rejects(topics.create_topic(&partition(&name, 1), 2, plain), "bad_topic_name");
    case.rejects(topics.create_topic("a b", 2, plain), "bad_log_name");
    case.rejects(topics.n_partitions(&name), "no_such_topic");
    case.rejects(topics.grow_topic(&name, 2), "no_such_topic");
    case.rejects(topics.delete_topic(&name), "no_such_topic");
    assert_eq!(logs(case, &name), []);
}

pub(super) fn a_topic_grows_with_its_settings_and_never_shrinks(case: &Case<'_>) {
    let name = new_topic(case, 2, segments_of(4096));
    let second = case.elsewhere(&case.named(&partition(&name, 1)));
    second.append(&[b"kept"]).expect("appended");
    case.via.topics().grow_topic(&name, 4).expect("grown");
    case.rejects(case.via.topics().grow_topic(&name, 3), "bad_partitions");
    assert_eq!(logs(case, &name), [Some(segments_of(4096)); 4]);
    assert_eq!(second.read(0).as_deref(), Ok(&b"kept"[..]));
}

pub(super) fn a_setting_changes_in_all_partitions_at_once(case: &Case<'_>) {
    let name = new_topic(case, 3, segments_of(4096));
    let last = case.named(&partition(&name, 2));
    last.append(&[&[0; 2000]]).expect("appended");
    let configure = |setting| case.via.topics().configure_topic(&name, setting);
    configure(Setting("max_record_bytes", Some(1000))).expect("changed");
    case.rejects(last.append(&[&[0; 2000]]), "record_too_large");
    case.rejects(configure(Setting("segment_bytes", Some(1023))), "bad_log_settings");
    let mut wanted = segments_of(4096);
    wanted.max_record_bytes = Some(1000);
    assert_eq!(logs(case, &name), [Some(wanted); 3]);
}

pub(super) fn a_setting_of_one_log_leaves_the_others(case: &Case<'_>) {
    let name = new_topic(case, 2, segments_of(4096));
    let setting = Setting("segment_bytes", Some(8192));
    case.via.configure(&Target::named(&name), setting).expect("changed");
    assert_eq!(logs(case, &name), [Some(segments_of(8192)), Some(segments_of(4096))]);
}

pub(super) fn a_deletion_takes_all_records_and_cursors_and_no_other_topic(case: &Case<'_>) {
    let plain = LogSettings::default();
    let name = new_topic(case, 2, plain);
    let neighbour = format!("{name}.b");
    case.via.topics().create_topic(&neighbour, 2, plain).expect("created");
    let second = case.elsewhere(&case.named(&partition(&name, 1)));
    second.append(&[b"old"]).expect("appended");
    second.set_cursor("c", 1).expect("set");
    case.via.topics().delete_topic(&name).expect("deleted");
    assert_eq!(logs(case, &name), []);
    assert_eq!(logs(case, &neighbour), [Some(plain); 2]);
    case.via.topics().create_topic(&name, 2, plain).expect("created");
    assert_eq!(second.bounds(), Ok((0, 0)));
    assert_eq!(second.cursors().as_deref(), Ok(""));
}

pub(super) fn a_hole_hides_the_logs_behind_it_and_loses_none(case: &Case<'_>) {
    let plain = LogSettings::default();
    let topics = case.via.topics();
    let name = new_topic(case, 3, plain);
    let last = case.elsewhere(&case.named(&partition(&name, 2)));
    last.append(&[b"kept"]).expect("appended");
    case.other.delete(&Target::named(&partition(&name, 1))).expect("deleted");
    assert_eq!(topics.n_partitions(&name), Ok(1));
    case.rejects(topics.grow_topic(&name, 4), "topic_has_hole");
    case.other.create(&partition(&name, 1), plain).expect("created");
    assert_eq!(topics.n_partitions(&name), Ok(3));
    case.other.delete(&Target::named(&name)).expect("deleted");
    case.rejects(topics.create_topic(&name, 3, plain), "topic_has_hole");
    assert_eq!(logs(case, &name), [None, Some(plain), Some(plain)]);
    assert_eq!(last.read(0).as_deref(), Ok(&b"kept"[..]));
    topics.delete_topic(&name).expect("deleted");
    assert_eq!(logs(case, &name), []);
}

pub(super) fn partitions_count_towards_the_limit_of_logs(case: &Case<'_>) {
    let plain = LogSettings::default();
    let topics = case.via.topics();
    let max = TIGHT.max_logs as u32;
    case.rejects(topics.create_topic("t", max + 1, plain), "too_many_partitions");
    topics.create_topic("t", max - 1, plain).expect("created");
    case.rejects(topics.grow_topic("t", max + 1), "too_many_partitions");
    assert_eq!(logs(case, "t").len(), max as usize - 1);
    topics.grow_topic("t", max).expect("grown");
}

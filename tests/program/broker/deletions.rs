//! DeleteRecords sets the log start offset exactly: for every reader, through restarts and snapshots, and in backups.

use std::ops::Range;
use std::path::Path;
use std::{fs, thread};

use proglog::log::{Append, Log, LogConfig, LogError, LogReader, NewRecord, Offset};
use proglog::testing::private_methods::*;
use rustix::process::Signal;
use serde_json::Value;

use crate::broker::backups::{back_up, restore, run, run_in};
use crate::broker::replicated_transactions::{STEADY, others, purge_wal, read, topic_dir};
use crate::broker::restarts::start_cluster;
use crate::broker::support::{Broker, GROUP, TOPIC, block_on, until, uses_feature};
use crate::cli::support::RunOutput;
use crate::kafka::{Batch, Commit, Connection, EARLIEST, Member, Record, Transactional, code};
use crate::servers::Servers;

/// Appends one batch. Each value is its record's offset, and every third record has the same key.
fn fill(kafka: &mut Connection, topic: &str, offsets: Range<i64>) {
    let record = |offset: i64| Record {
        timestamp: 1000 * (offset + 1),
        key: Some(vec![(offset % 3) as u8]),
        ..Record::of(offset.to_string().as_bytes())
    };
    let batch = Batch::of(&Vec::from_iter(offsets.clone().map(record)));
    assert_eq!(kafka.produce(topic, &batch.encode()), Ok(offsets.start));
}

fn lines(offsets: Range<i64>) -> String {
    offsets.map(|offset| format!("{offset}\n")).collect()
}

fn values_in(dir: &Path) -> String {
    run_in(dir, "--log t~0 read").success()
}

/// Checks what the commands show with these flags, which name a directory or a server.
fn check_commands(place: &str, kept: Range<i64>) {
    let command = |words: &str| run(&format!("{words} {place}"));
    for words in
        ["--log t~0 read", "read --topic t", "--log t~0 read --offset @1970-01-01T00:00:00Z"]
    {
        assert_eq!(command(words).success(), lines(kept.clone()), "{words} {place}");
    }
    assert_eq!(command(&format!("--log t~0 read --offset {}", kept.start - 1)).exit, Some(4));
    let info: Value = command("--log t~0 info --output json").success().parse().expect("JSON");
    assert_eq!(info["lowest_offset"], kept.start);
    assert_eq!(info["first_local_offset"], Value::Null);
}

fn check_server(servers: &Servers, number: usize, kept: Range<i64>) {
    let get = |path: &str| block_on(servers.get(number, path)).expect("a response");
    let topic: Value = get("/v1/topics/t").1.parse().expect("JSON");
    assert_eq!(topic["logs"][0]["lowest_offset"], kept.start);
    let (_, error) = get(&format!("/v1/logs/t/records/{}", kept.start - 1));
    assert!(error.contains("offset_out_of_range"), "{error}");
    check_commands(&format!("--server {}", servers.grpc[number]), kept);
}

fn check_kafka(kafka: &mut Connection, start: i64) {
    assert_eq!([EARLIEST, 0].map(|time| kafka.offset_at(TOPIC, time)), [Ok(start); 2]);
    assert_eq!(kafka.fetch(TOPIC, start - 1), Err(code::OFFSET_OUT_OF_RANGE));
    assert_eq!(kafka.fetch(TOPIC, start).expect("fetched")[0].0, start);
}

fn filled(flags: &[&str]) -> (Broker, Connection) {
    let broker = Broker::start_with(flags);
    let mut kafka = broker.connect();
    fill(&mut kafka, TOPIC, 0..10);
    (broker, kafka)
}

#[test]
fn every_reader_begins_at_the_requested_offset_also_after_a_kill() {
    let (mut broker, mut kafka) = filled(&[]);
    let folder = topic_dir(&broker.0, 0);
    let reader = LogReader::open(&folder).expect("a log");
    let mut scan = reader.scan(Offset(0)).expect("a scan");
    kafka.commit(&Member::outside(GROUP), Commit::new(TOPIC, 0, 1)).expect("stored");
    for (before, start) in [(3, 3), (5, 5), (2, 5)] {
        assert_eq!(kafka.delete_records(TOPIC, before), Ok(start));
        reader.refresh().expect("refreshed");
        assert_eq!(reader.lowest_offset().0.cast_signed(), start);
        check_kafka(&mut kafka, start);
    }
    assert!(matches!(
        scan.next_record(),
        Some(Err(LogError::OutOfRange { lowest: Offset(5), .. }))
    ));

    broker.kill_and_restart();
    check_server(&broker.0, 0, 5..10);
    check_kafka(&mut broker.connect(), 5);
    let (_, group) = block_on(broker.0.get(0, "/v1/groups/g")).expect("a response");
    assert_eq!(group.parse::<Value>().expect("JSON")["lag"], 5);
    broker.0.end(0, Signal::KILL);
    check_commands(&format!("-d {}", broker.0.log_dir(0).display()), 5..10);
    let log = Log::open(&folder, LogConfig::default()).expect("a log");
    assert!(matches!(log.read(Offset(4)), Err(LogError::OutOfRange { lowest: Offset(5), .. })));
    assert_eq!(log.ends().expect("its ends").first_timestamp_us, Some(6_000_000));
}

#[test]
fn later_deletions_change_a_logs_folder_only_when_it_is_closed() {
    let (mut broker, mut kafka) = filled(&[]);
    let folder = topic_dir(&broker.0, 0);
    let file = || fs::read(folder.join("outcomes")).expect("a file");
    assert_eq!(kafka.delete_records(TOPIC, 3), Ok(3));
    assert_eq!(kafka.delete_records(TOPIC, -1), Ok(10));
    assert_eq!(file(), include_bytes!("../../data/outcomes-with-deletion"));
    assert!(!folder.join("10.store").exists());
    fill(&mut kafka, TOPIC, 10..12);
    assert!(broker.0.end(0, Signal::TERM));
    let moved = broker.0.log_dir(0).with_extension("moved");
    fs::rename(&folder, &moved).expect("moved");
    assert_eq!(run_in(&moved, "read").success(), lines(10..12));
}

#[test]
fn whole_segments_leave_the_disk() {
    let (broker, mut kafka) = filled(&["--segment-bytes=1KiB"]);
    let has_segment = |base: u64| topic_dir(&broker.0, 0).join(format!("{base}.store")).exists();
    let large = Batch::of(&vec![Record::of(&vec![7; 600_000]); 2]);
    assert_eq!(kafka.produce(TOPIC, &large.encode()), Ok(10));
    assert_eq!(kafka.delete_records(TOPIC, 11), Ok(11));
    assert_eq!([0, 10].map(has_segment), [false, true]);
    assert_eq!(kafka.delete_records(TOPIC, 12), Ok(12));
    assert_eq!([10, 12].map(has_segment), [false, true]);
}

#[test]
fn a_hold_and_an_open_transaction_keep_records_inside_a_segment() {
    let (broker, mut kafka) = filled(&[]);
    let mut producer = Transactional::start(broker.address(), "app");
    producer.send(TOPIC, 0, &["10", "11"]).expect("stored");
    block_on(broker.0.run(0, "--log t~0 cursors set slow 4 --hold")).expect("set");
    assert_eq!([7, 12].map(|before| kafka.delete_records(TOPIC, before)), [Ok(4); 2]);
    block_on(broker.0.run(0, "--log t~0 cursors set slow 12")).expect("set");
    assert_eq!(kafka.delete_records(TOPIC, 11), Ok(10));
    producer.commit().expect("committed");
    assert_eq!(values_in(&broker.0.log_dir(0)), lines(10..12));
}

#[test]
fn compaction_and_cluster_init_keep_the_start() {
    let (mut broker, mut kafka) = filled(&[]);
    kafka
        .create_topic("keys", 1, &[("cleanup.policy", "compact,delete".to_owned())])
        .expect("created");
    fill(&mut kafka, "keys", 0..10);
    assert_eq!(kafka.delete_records("keys", 8), Ok(8));
    fill(&mut kafka, "keys", 10..12);
    assert!(broker.0.end(0, Signal::TERM));
    let dir = broker.0.log_dir(0);
    for words in ["--log keys pack", "verify --all", "cluster init --node-name a"] {
        run_in(&dir, words).success();
        assert_eq!(run_in(&dir, "--log keys read").success(), lines(9..12), "{words}");
        assert_eq!(run_in(&dir, "--log keys read --offset 7").exit, Some(4));
    }
}

#[test]
fn a_log_that_has_lost_its_end_hides_no_new_record() {
    let (mut broker, mut kafka) = filled(&[]);
    assert_eq!(kafka.delete_records(TOPIC, 5), Ok(5));
    assert!(broker.0.end(0, Signal::TERM));
    let folder = topic_dir(&broker.0, 0);
    for name in ["0.store", "0.index"] {
        fs::write(folder.join(name), "").expect("emptied");
    }
    // As after a crash, no saved bounds prove the loss. With them, the log would reject appends.
    fs::remove_file(folder.join("18446744073709551615.index.new")).expect("removed");
    let log = Log::open(&folder, LogConfig::default()).expect("a log");
    let appended = log.append(&Append::new(&[NewRecord::new(b"new")])).expect("appended");
    assert_eq!(log.read(appended.first_offset).expect("a record").value, b"new");
}

#[test]
fn only_an_exact_start_is_noted_in_the_catalog_and_that_outlasts_its_topic() {
    let (mut broker, mut kafka) = filled(&[]);
    assert_eq!(kafka.delete_records(TOPIC, 0), Ok(0));
    assert!(!uses_feature(&broker.0.log_dir(0), "ExactLogStart"));

    assert_eq!(kafka.delete_records(TOPIC, 5), Ok(5));
    kafka.delete_topic(TOPIC).expect("deleted");
    broker.kill_and_restart();
    assert!(uses_feature(&broker.0.log_dir(0), "ExactLogStart"));
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn deleted_records_are_no_gap_for_a_backup_and_stay_deleted_in_a_restore() {
    let (broker, mut kafka) = filled(&[]);
    let place = tempfile::tempdir().expect("a place");
    let copies = ["of-server", "of-directory", "of-backup"].map(|name| place.path().join(name));
    let of_server = format!("backup {} --prune --server {}", copies[0].display(), broker.0.grpc[0]);
    let back_up_all = |kept: Range<i64>| {
        run(&of_server).success();
        back_up(&broker.0.log_dir(0), &copies[1]).success();
        back_up(&copies[1], &copies[2]).success();
        copies.iter().for_each(|copy| assert_eq!(values_in(copy), lines(kept.clone())));
    };
    back_up_all(0..10);
    let earlier = place.path().join("earlier");
    back_up(&copies[0], &earlier).success();
    assert_eq!(kafka.delete_records(TOPIC, 5), Ok(5));
    back_up_all(5..10);
    assert_eq!(
        back_up(&earlier, &copies[0]).exit,
        Some(5),
        "the copy would hide records of its source"
    );

    // The copies never see the middle of this transaction.
    let mut producer = Transactional::start(broker.address(), "app");
    producer.send(TOPIC, 0, &["10"]).expect("stored");
    back_up_all(5..10);
    producer
        .send(TOPIC, 0, &["11", "12", "13"])
        .and_then(|_| producer.commit())
        .expect("committed");
    assert_eq!(kafka.delete_records(TOPIC, 13), Ok(13));
    back_up_all(13..14);
    for copy in &copies {
        run_in(copy, "verify --all").success();
        assert_eq!(values_in(&restore(copy)), lines(13..14));
    }

    fill(&mut kafka, TOPIC, 14..20);
    assert_eq!(kafka.delete_records(TOPIC, 16), Ok(16));
    block_on(broker.0.run(0, "--log t~0 truncate --before 20")).expect("truncated");
    let gap = run(&of_server);
    assert!(gap.exit == Some(4) && gap.stderr.contains("offsets 16 to 19"), "{}", gap.stderr);
}

#[test]
fn a_promotion_does_not_miss_the_segments_of_deleted_records() {
    let (broker, mut kafka) = filled(&[]);
    let copy = broker.0.log_dir(0).with_extension("copy");
    let on_server = |words: &str| run(&format!("{words} --server {}", broker.0.grpc[0])).success();
    on_server("topics create small --segment-bytes 1KiB");
    fill(&mut kafka, "small", 0..200);
    fill(&mut kafka, "small", 200..400);
    on_server(&format!("backup {}", copy.display()));
    assert_eq!(kafka.delete_records("small", 200), Ok(200));
    on_server(&format!("backup {}", copy.display()));

    let mut folders = copy.join("logs").read_dir().expect("a folder").flatten();
    let folder = folders.find(|it| it.file_name().to_string_lossy().starts_with("small@"));
    let folder = folder.expect("the topic's folder").path();
    for name in ["0.store", "0.index"] {
        fs::remove_file(folder.join(name)).expect("removed");
    }
    for words in ["promote --yes", "promote --yes", "verify --all"] {
        run_in(&copy, words).success();
    }
    assert_eq!(run_in(&copy, "--log small read").success(), lines(200..400));
}

#[test]
fn deletions_during_a_backup_do_not_fail_it() {
    let (broker, mut kafka) = filled(&[]);
    let copy = broker.0.log_dir(0).with_extension("copy");
    let command = format!("backup {} --server {}", copy.display(), broker.0.grpc[0]);
    let backups = thread::spawn(move || {
        for _ in 0..5 {
            run(&command).success();
        }
    });
    for offset in (10..10_000).take_while(|_| !backups.is_finished()) {
        fill(&mut kafka, TOPIC, offset..offset + 1);
        assert_eq!(kafka.delete_records(TOPIC, -1), Ok(offset + 1));
    }
    backups.join().expect("all backups succeed");
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_purged_marker_is_a_gap_for_a_backup_only_while_it_has_records_that_are_not_deleted() {
    for (before, exit) in [(5, 4), (10, 0), (11, 0)] {
        let mut broker = Broker(block_on(Servers::standalone(&[])));
        let mut kafka = broker.connect();
        kafka
            .create_topic(TOPIC, 1, &[("cleanup.policy", "compact,delete".to_owned())])
            .expect("created");
        fill(&mut kafka, TOPIC, 0..10);
        let dir = broker.0.log_dir(0);
        let copy = dir.with_extension("copy");
        back_up(&dir, &copy).success();
        fill(&mut kafka, TOPIC, 10..12);
        let marker = Record { key: Some(vec![0]), value: None, ..Record::of(b"") };
        assert_eq!(kafka.produce(TOPIC, &Batch::of(&[marker]).encode()), Ok(12));
        fill(&mut kafka, TOPIC, 13..15);
        assert_eq!(kafka.delete_records(TOPIC, before), Ok(before));
        assert!(broker.0.end(0, Signal::TERM));
        run_in(&dir, "--log t pack --retain-deletes 0s").success();
        let output = back_up(&dir, &copy);
        assert_eq!(output.exit, Some(exit), "{before}: {}", output.stderr);
        if exit == 0 {
            assert_eq!(values_in(&restore(&copy)), lines(13..15));
            let rejected = undelete(&copy, "--output json");
            assert!(rejected.exit == Some(5) && rejected.stderr.contains("deleted_keys"), "LOST");
            undelete(&copy, "--accept-loss").success();
            assert_eq!(undeleted_values(&copy), [lines(0..10), lines(13..15)].concat(), "LOST");
            // No snapshot could copy the old values together with the newer packs.
            run_in(&copy, "promote --yes --node-name a").success();
            let folder = fs::read_dir(copy.join("logs")).expect("a folder");
            assert!(!folder.flatten().any(|log| log.path().join("0.store").exists()));
            assert_eq!(values_in(&copy), lines(13..15));
        }
    }
}

/// Restores a backup with its deleted records, into a directory beside it.
fn undelete(copy: &Path, flags: &str) -> RunOutput {
    let words = format!("restore {} --include-deleted {flags}", copy.display());
    run_in(&copy.with_extension("undeleted"), &words)
}

fn undeleted_values(copy: &Path) -> String {
    let dir = copy.with_extension("undeleted");
    run_in(&dir, "verify --all").success();
    values_in(&dir)
}

#[test]
fn a_restore_brings_deleted_records_back_on_request_and_names_those_that_were_never_copied() {
    let (broker, mut kafka) = filled(&[]);
    let dir = broker.0.log_dir(0);
    let copy = dir.with_extension("copy");
    let mut producer = Transactional::start(broker.address(), "app");
    producer.send(TOPIC, 0, &["aborted"]).and_then(|_| producer.abort()).expect("aborted");
    back_up(&dir, &copy).success();
    fill(&mut kafka, TOPIC, 11..20);
    assert_eq!(kafka.delete_records(TOPIC, 15), Ok(15));
    run_in(&dir, &format!("backup {} --compress", copy.display())).success();

    let plain = dir.with_extension("plain");
    let output = run_in(&plain, &format!("restore {}", copy.display()));
    assert!(output.stderr.contains("--include-deleted"), "{}", output.stderr);
    assert_eq!(values_in(&plain), lines(15..20));
    let output = undelete(&copy, "--output text");
    assert!(output.stderr.contains("never copied offsets 11 to 14 of t"), "{}", output.stderr);
    output.success();
    assert_eq!(undeleted_values(&copy), [lines(0..10), lines(15..20)].concat());

    // A restore that has begun without the deleted records can't add them.
    fs::write(plain.join("incomplete"), "").expect("written");
    let continued = run_in(&plain, &format!("restore {} --include-deleted", copy.display()));
    assert!(continued.exit == Some(5) && continued.stderr.contains("an empty directory"));
}

#[test]
fn deleted_records_come_back_from_a_backup_of_version_0_1_4() {
    // Its first run copied 10 records. Before the second, the source got 10 more, and deleted the first 15.
    let copy = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/0.1.4/backup-with-deletion");
    let dir = tempfile::tempdir().expect("a place");
    let output = run_in(dir.path(), &format!("restore {copy} --include-deleted"));
    assert!(output.stderr.contains("never copied offsets 10 to 14"), "{}", output.stderr);
    assert_eq!(values_in(dir.path()), [lines(0..10), lines(15..20)].concat());
}

#[test]
fn deleted_records_need_consent_if_the_backup_has_missed_an_abort() {
    let (mut broker, mut kafka) = filled(&[]);
    let dir = broker.0.log_dir(0);
    let copy = dir.with_extension("copy");
    let mut producer = Transactional::start(broker.address(), "app");
    producer.send(TOPIC, 0, &["aborted"]).expect("stored");
    back_up(&dir, &copy).success();
    producer.abort().expect("aborted");
    // The first deletion saves the abort, and the source drops it once its records are gone.
    assert_eq!(kafka.delete_records(TOPIC, 1), Ok(1));
    fill(&mut kafka, TOPIC, 11..20);
    assert_eq!(kafka.delete_records(TOPIC, 20), Ok(20));
    block_on(broker.0.run(0, "--log t~0 truncate --before end")).expect("truncated");
    assert!(broker.0.end(0, Signal::TERM));
    back_up(&dir, &copy).success();
    let output = undelete(&copy, "--output json");
    assert!(output.exit == Some(5) && output.stderr.contains("missed_aborts"), "{}", output.stderr);
}

#[test]
fn deleted_records_of_a_compacted_topic_need_consent_only_if_some_were_never_copied() {
    for (before, exit) in [(10, 0), (11, 5)] {
        let (broker, mut kafka) = filled(&[]);
        let dir = broker.0.log_dir(0);
        let copy = dir.with_extension("copy");
        back_up(&dir, &copy).success();
        fill(&mut kafka, TOPIC, 10..12);
        assert_eq!(kafka.delete_records(TOPIC, before), Ok(before));
        block_on(broker.0.run(0, "topics set t --compact --yes")).expect("set");
        back_up(&dir, &copy).success();
        assert_eq!(undelete(&copy, "--quiet").exit, Some(exit));
    }
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn all_nodes_keep_the_start_through_a_kill_and_a_snapshot() {
    let (mut servers, leader) = start_cluster(&[STEADY, "--wal-bytes=32KiB"]);
    let [late, killed] = others(leader);
    let mut kafka = Connection::to(&servers.kafka[leader]);
    fill(&mut kafka, TOPIC, 0..10);
    until("the leader knows all versions", || {
        (kafka.delete_records(TOPIC, 3) == Ok(3)).then_some(())
    });
    until("a checkpoint", || topic_dir(&servers, leader).join("outcomes").exists().then_some(()));
    assert_eq!(kafka.delete_records(TOPIC, 8), Ok(8));
    check_kafka(&mut kafka, 8);
    servers.end(killed, Signal::KILL);
    servers.start_one(killed);
    assert_eq!(read(&servers, killed), "8 9");

    servers.end(late, Signal::TERM);
    fill(&mut kafka, TOPIC, 10..15);
    assert_eq!(kafka.delete_records(TOPIC, 13), Ok(13));
    purge_wal(&servers, leader);
    servers.start_one(late);
    assert_eq!(read(&servers, late), "13 14");
    until("a snapshot", || servers.said(late).contains("a snapshot was installed").then_some(()));
    check_server(&servers, late, 13..15);
    servers.end(late, Signal::TERM);
    check_commands(&format!("-d {}", servers.log_dir(late).display()), 13..15);
}

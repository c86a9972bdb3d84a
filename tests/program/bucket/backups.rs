//! `backup` into a directory, from a source that has evicted records.

use super::support::{ALL, LOCAL, Server, TOPIC, assert_fails, exit, lines, printed};
use crate::cli::support::promote;
use crate::kafka::{Batch, Record};

#[test]
fn a_backup_of_a_server_has_the_evicted_records_and_needs_no_bucket() {
    let server = Server::with_evicted();
    server.on_server("backup copy").success();
    server.flush();
    server.append(15..17);
    server.on_server("backup copy --prune").success();
    server.deny_access();
    let read = server.run("--dir copy --log t read");
    assert!(!read.stderr.contains("bucket"), "{}", read.stderr);
    assert_eq!(read.success(), lines(0..17));
    server.run("--dir copy verify --all").success();
}

#[test]
fn a_backup_of_a_directory_fails_if_it_needs_an_evicted_record() {
    let server = Server::with_evicted();
    for flags in ["", " --accept-loss"] {
        let run = server.on_directory(&format!("backup copy{flags}"));
        assert_ne!(run.exit, Some(0), "OMITTED: the backup lacks the evicted records");
        assert_fails(run, exit::NOT_IN_LOG, "--server");
    }
    server.on_server("backup copy").success();
    assert_eq!(server.run("--dir copy --log t read").success(), lines(ALL));
}

#[test]
fn a_backup_of_a_directory_continues_if_it_has_the_evicted_records() {
    let server = Server::start();
    server.append(0..LOCAL.start);
    server.on_directory("backup copy").success();
    server.flush();
    server.append(LOCAL);
    server.on_directory("backup copy").success();
    assert_eq!(server.run("--dir copy --log t read").success(), lines(ALL));
}

#[test]
fn pruning_removes_truncated_records_but_not_evicted_ones() {
    let server = Server::start_with(&[]);
    let mut kafka = server.kafka();
    kafka.create_topic(TOPIC, 1, &[("segment.bytes", "1024".to_owned())]).expect("created");
    for _ in 0..4 {
        kafka.produce(TOPIC, &Batch::of(&[Record::of(&[7; 900])]).encode()).expect("stored");
    }
    server.on_directory("backup copy").success();
    server.flush();
    let lowest_after_pruning = || {
        server.on_directory("backup copy --prune").success();
        printed(server.run("--dir copy --log t --output json info"))["lowest_offset"].clone()
    };
    assert_eq!(lowest_after_pruning(), 0, "PRUNED: the source has only evicted these records");
    assert_eq!(kafka.delete_records(TOPIC, 2), Ok(2));
    assert_eq!(lowest_after_pruning(), 2);
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn deleted_records_return_neither_with_an_eviction_nor_with_a_restore() {
    let mut server = Server::with_evicted();
    assert_eq!(server.kafka().delete_records(TOPIC, 12), Ok(12));
    server.flush();
    assert_eq!(server.document("/v1/logs/t")["first_local_offset"], LOCAL.end);
    assert_eq!(server.on_server("--log t read").success(), lines(12..15));
    assert_eq!(server.get("/v1/logs/t/records/11").1["code"], "offset_out_of_range");
    assert_eq!(server.kafka().offset_at(TOPIC, 0), Ok(12));
    server.stop();
    let url = &server.url;
    server.run(&format!("--dir drill restore {url}")).success();
    assert_eq!(server.run("--dir drill --log t read").success(), lines(12..15));
    std::fs::remove_dir_all(server.servers.log_dir(0)).expect("removed");
    server.on_directory(&format!("restore {url} --take-over --yes")).success();
    promote(server.servers.log_dir(0));
    server.start_again();
    assert_eq!(server.on_server("--log t read").success(), lines(12..15));
}

//! The subcommands on a log with evicted records. Those on a directory can't read such records, but count them, and
//! never take them for removed.

use super::support::{ALL, LOCAL, Server, assert_fails, exit, just_before, lines, printed};
use crate::cli::partial_reads::assert_incomplete;
use crate::cli::support::RunOutput;
use crate::servers::own_address;

#[track_caller]
fn assert_evicted(run: RunOutput) {
    let said = assert_fails(run, exit::NOT_IN_LOG, "is only in the server's bucket");
    assert!(said.contains("add --server"), "{said}");
}

/// Starts the server again, and returns all that it has of the log.
fn served(server: &mut Server) -> String {
    server.start_again();
    server.on_server("--log t read").success()
}

#[test]
fn a_read_of_a_directory_never_leaves_out_evicted_records_silently() {
    let server = Server::stopped_with_evicted();
    let read = |flags: &str| server.on_directory(&format!("read {flags}"));
    for flags in ["--log t", "--topic t", "--log t --offset -7", "--topic t --offset -7"] {
        let run = read(flags);
        assert!(run.stderr.contains("before offset 10 are only in the server's bucket"), "{flags}");
        assert_eq!(run.success(), lines(LOCAL), "{flags}");
    }
    let early = just_before(3);
    for offset in ["3", "9:12", &early] {
        assert_evicted(read(&format!("--log t --offset {offset}")));
    }
    assert_evicted(read(&format!("--topic t --offset {early}")));
    for offset in ["10", "10:", &just_before(10)] {
        let run = read(&format!("--log t --offset {offset}"));
        assert!(!run.stderr.contains("bucket"), "{}", run.stderr);
        assert_eq!(run.success(), lines(LOCAL));
    }
    assert!(
        server.on_directory("--log t --output json read --offset 3").stderr.contains("\"evicted\"")
    );
}

#[test]
fn a_search_of_a_directory_fails_if_it_needs_evicted_records() {
    let server = Server::stopped_with_evicted();
    for source in ["--log t", "--topic t"] {
        let search = |flags: &str| server.on_directory(&format!("read {source} --grep . {flags}"));
        for flags in ["-n 9", "--tail 6", "--offset -6"] {
            assert_incomplete(search(flags), &lines(LOCAL), "only in the server's bucket");
        }
        for flags in ["--tail 5", "--offset -5"] {
            assert_eq!(search(flags).success(), lines(LOCAL), "{flags}");
        }
    }
}

#[test]
fn a_pipe_does_not_rotate_a_directory_with_a_bucket() {
    let server = Server::stopped_with_evicted();
    for words in ["--log t append --rotate", "append --retain-bytes 1MiB"] {
        assert_fails(server.on_directory(words), 5, "the directory has a bucket");
    }
}

#[test]
fn cursors_and_groups_in_a_directory_skip_no_evicted_record() {
    let server = Server::stopped_with_evicted();
    let json = |words: &str| printed(server.on_directory(&format!("--output json {words}")));
    assert_evicted(server.on_directory("--log t read --cursor new"));
    assert_eq!(json("--log t cursors list")["offset"], 0);
    for (position, offset) in [("start", 0), ("3", 3), ("-7", 8)] {
        assert_eq!(json(&format!("--log t cursors set c {position}"))["offset"], offset);
    }
    assert_evicted(server.on_directory("--log t read --cursor c"));
    assert_evicted(server.on_directory(&format!("--log t cursors set c {}", just_before(3))));

    let reset = |to: &str| format!("groups reset g --topic t --yes --to {to}");
    for (to, offset) in [("start", 0), ("+2", 2), ("3", 3)] {
        assert_eq!(json(&reset(to))["partitions"][0]["offset"], offset);
    }
    assert_evicted(server.on_directory(&reset(&just_before(5))));
    let group = json("groups describe g");
    assert_eq!((&group["lag"], &group["behind_retention"]), (&12.into(), &false.into()));
}

#[test]
fn descriptions_begin_at_the_log_start() {
    let server = Server::with_evicted();
    for run in [Server::on_directory, Server::on_server] {
        for (words, pointer, wanted) in [
            ("--log t info", "/lowest_offset", 0),
            ("--log t info", "/first_local_offset", 10),
            ("--log t info", "/records", 15),
            ("--log t top --count 1 --interval 100ms", "/lowest_offset", 0),
            ("logs list", "/lowest_offset", 0),
            ("topics list", "/records", 15),
            ("topics describe t", "/logs/0/lowest_offset", 0),
        ] {
            let document = printed(run(&server, &format!("--output json {words}")));
            assert_eq!(document.pointer(pointer), Some(&wanted.into()), "{words}");
        }
        let info = run(&server, "--log t info").success();
        assert!(info.contains("0; the records before offset 10 are only in the bucket"), "{info}");
    }
}

#[test]
fn maintenance_of_a_directory_keeps_its_evicted_records() {
    let mut server = Server::stopped_with_evicted();
    std::fs::write(server.path("input"), lines(15..17)).expect("written");
    for words in [
        "verify --all",
        "--log t dump-index --check",
        "--log t repair --yes --accept-loss",
        "--log t append input",
        "pack --compress",
        "logs set t --retain-age 30d --yes",
        "logs create other",
        "logs delete other --yes",
        "transactions list",
    ] {
        server.on_directory(words).success();
    }
    assert_eq!(served(&mut server), lines(0..17));
}

#[test]
fn a_truncation_of_a_directory_removes_only_the_evicted_records_that_it_names() {
    let mut server = Server::stopped_with_evicted();
    for place in ["--log t", "--topic t"] {
        assert_evicted(
            server.on_directory(&format!("truncate {place} --before {}", just_before(3))),
        );
    }
    let dry_run = server.on_directory("--log t truncate --before 4 --dry-run").success();
    assert!(dry_run.contains("would remove") && dry_run.contains("4 records"), "{dry_run}");
    let removed = server.on_directory("--log t truncate --before 2").success();
    assert!(removed.contains("2 records") && removed.contains("offset 2 ("), "{removed}");
    assert_fails(server.on_directory("--log t read --offset 1"), exit::NOT_IN_LOG, "out of range");

    server.on_directory("--log t cursors set slow 4 --hold").success();
    let held = printed(server.on_directory("--log t --output json truncate --before end"));
    assert_eq!((&held["records"], &held["lowest_offset"]), (&2.into(), &4.into()));
    assert_eq!(served(&mut server), lines(4..15));
}

#[test]
fn a_server_truncates_evicted_records_by_offset_and_by_time() {
    let mut server = Server::with_evicted();
    for (before, lowest) in [("2", 2), (&*just_before(5), 5), (&*just_before(3), 5), ("12", 10)] {
        let truncate = format!("--log t --output json truncate --before {before}");
        assert_eq!(printed(server.on_server(&truncate))["lowest_offset"], lowest, "{before}");
        assert_eq!(server.on_server("--log t read").success(), lines(lowest..ALL.end));
    }
    server.stop();
    assert_eq!(served(&mut server), lines(LOCAL));
}

#[test]
fn a_log_with_evicted_records_is_never_compacted() {
    let mut server = Server::with_evicted();
    for words in ["logs set t --compact --yes", "topics set t --compact --yes"] {
        assert_fails(server.on_server(words), exit::USAGE, "only in a bucket");
    }
    server.stop();
    assert_fails(
        server.on_directory("logs set t --compact --yes"),
        exit::USAGE,
        "only in a bucket",
    );
    server.start_again();
    server.on_server("--log t truncate --before 10").success();
    server.on_server("logs set t --compact --yes").success();
}

#[test]
fn a_log_that_is_created_again_has_none_of_the_evicted_records() {
    let server = Server::with_evicted();
    server.on_server("topics delete t --yes").success();
    server.on_server("topics create t").success();
    server.append(0..2);
    assert_eq!(server.on_server("--log t read").success(), lines(0..2));
    server.flush();
    assert_eq!(server.on_server("--log t read").success(), lines(0..2));
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_directory_keeps_its_evicted_records_as_a_cluster_node() {
    let mut server = Server::stopped_with_evicted();
    server.on_directory("cluster init --node-name a").success();
    server.servers.flags[0]
        .extend(["--node-name=a".into(), format!("--peer-addr={}", own_address())]);
    assert_eq!(served(&mut server), lines(ALL));
    server.on_server("bucket flush").success();
    server.append(15..17);
    server.stop();

    assert_eq!(printed(server.on_directory("--log t --output json info"))["lowest_offset"], 0);
    assert_evicted(server.on_directory("--log t read --offset 3"));
    assert_evicted(server.on_directory("backup copy"));
    server.on_directory("verify --all").success();
    assert_eq!(served(&mut server), lines(0..17));
}

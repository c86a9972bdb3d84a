//! `proglog bucket` and its routes, the start and the end of a server, and fencing.

use super::support::{ALL, JSON_BODY, Server, assert_fails, command_in, exit, lines, printed};
use crate::broker::support::{block_on, until_tick, write_private};
use crate::cli::support::promote;
use crate::kafka::{Batch, Record};
use crate::servers::{Servers, proglog};
use crate::serving::Serving;

const ANY_PORTS: &str = "--http-addr 127.0.0.1:0 --grpc-addr 127.0.0.1:0";

#[test]
fn the_status_shows_a_failing_bucket_until_it_is_back() {
    let server = Server::with_evicted();
    let status = printed(server.on_server("--output json bucket flush"));
    assert_eq!(status, server.document("/v1/bucket"));
    assert_eq!((&status["evicts"], &status["waiting_bytes"]), (&true.into(), &0.into()));

    server.deny_access();
    server.append(15..16);
    assert_fails(server.on_server("bucket flush --retry-for 0s"), exit::FAILED, "403");
    assert_eq!(server.call("POST /v1/bucket/flush", JSON_BODY, "{}").0, 503);
    let status = server.on_server("bucket status");
    assert_eq!(status.exit, Some(exit::FAILED));
    assert!(
        status.stdout.contains("problem:") && status.stdout.contains("403"),
        "{}",
        status.stdout
    );
    assert_eq!(server.document("/v1/logs/t")["first_local_offset"], 15, "nothing more is evicted");

    server.s3.set_faults(|_, _| None);
    server.flush();
    let status = server.on_server("bucket status").success();
    assert!(status.contains("current") && status.contains(&server.url), "{status}");
    assert!(!server.servers.said(0).contains("made-up"), "a key is in the server's log");
}

#[test]
fn the_status_needs_metrics_and_changes_need_admin_on_all_logs() {
    let files = tempfile::tempdir().expect("a directory");
    let key = write_private(&files, "key", "0f4e9a1c7b3d58e2a6c0f91d4b7e3a85c2d6f0b9e8a14c73");
    let rules = "p, root, *, admin\np, monitor, *, metrics\np, owner, @default, admin\np, owner, t*, admin\n";
    let policy = write_private(&files, "policy", rules);
    let server = Server::start_with(&["--token-key", &key, "--acl-policy-file", &policy]);
    for (who, may_look, may_change) in
        [("root", false, true), ("monitor", true, false), ("owner", false, false)]
    {
        let issue = ["token", "issue", "--sub", who, "--ttl", "1h", "--key", &key];
        let token = block_on(proglog(&issue)).expect("a token");
        let file = write_private(&files, who, &token);
        for (action, is_allowed) in [
            ("status", may_look),
            ("flush", may_change),
            ("take-over --yes", may_change),
            ("confirm", may_change),
        ] {
            let run =
                server.on_server(&format!("--output json bucket {action} --token-file {file}"));
            let is_denied = run.stderr.contains("permission_denied");
            assert_eq!(
                (run.exit == Some(0), is_denied),
                (is_allowed, !is_allowed),
                "{who}: {action}"
            );
        }
        let headers = format!("Authorization: Bearer {}\r\n{JSON_BODY}", token.trim());
        for (line, is_allowed) in
            [("GET /v1/bucket", may_look), ("POST /v1/bucket/flush", may_change)]
        {
            let wanted = if is_allowed { 200 } else { 403 };
            assert_eq!(server.call(line, &headers, "").0, wanted, "{who}: {line}");
        }
    }
}

#[test]
fn a_server_that_stops_uploads_its_last_records_and_cursors() {
    let mut server = Server::with_evicted();
    server.on_server("--log t cursors set c 12").success();
    server.stop();
    server.run(&format!("--dir copy restore {}", server.url)).success();
    assert_eq!(server.run("--dir copy --log t read").success(), lines(ALL));
    assert_eq!(server.run("--dir copy --log t read --cursor c").success(), lines(12..15));
}

#[test]
fn a_new_directory_on_a_used_bucket_exits_and_its_hint_brings_the_records_back() {
    let server = Server::stopped_with_evicted();
    let names = server.s3.names();
    let serve = format!("serve --bucket {} {ANY_PORTS}", server.url);
    let said = assert_fails(server.run(&serve), exit::PRECONDITION, "has a backup");
    assert_fails(server.run(&serve), exit::PRECONDITION, "has a backup");
    assert_eq!(server.s3.names(), names);

    let restored = server.run(command_in(&said));
    assert_eq!(restored.exit, Some(0), "{}", restored.stderr);
    let [.., promotion, serve] = Vec::from_iter(restored.stderr.lines())[..] else {
        panic!("no notes")
    };
    server.run(command_in(promotion)).success();
    let serve = command_in(serve);
    let new = Serving::start(&mut server.command(&format!("{serve} {ANY_PORTS}")));
    assert_eq!(server.run(&format!("--log t read --server {}", new.grpc)).success(), lines(ALL));
    server.run(&format!("bucket flush --server {}", new.grpc)).success();
}

#[test]
fn a_new_directory_exits_if_it_cannot_read_the_bucket() {
    let server = Server::start();
    server.deny_access();
    let serve = format!("serve --bucket {} {ANY_PORTS}", server.s3.url("other"));
    assert_fails(server.run(&serve), exit::FAILED, "403");
}

#[test]
fn a_fenced_server_goes_on_serving_and_its_hint_makes_it_the_writer_again() {
    let server = Server::with_evicted();
    server.run(&format!("--dir new restore {} --take-over --yes", server.url)).success();
    let names = server.s3.names();
    let said = assert_fails(server.on_server("bucket flush"), exit::PRECONDITION, "is fenced");
    assert_eq!(server.document("/v1/bucket")["fenced"], true);
    server.append(15..17);
    assert_eq!(server.on_server("--log t read").success(), lines(0..17));
    let preview = assert_fails(server.on_server("bucket take-over"), exit::USAGE, "--yes");
    assert!(preview.contains("at the same offsets"), "{preview}");
    assert_eq!(server.s3.names(), names, "a fenced server writes nothing");

    assert!(said.contains("`proglog bucket take-over --server "), "{said}");
    server.on_server("bucket take-over --yes").success();
    server.flush();
    assert_eq!(server.document("/v1/bucket")["fenced"], false);
    server.run(&format!("--dir copy restore {}", server.url)).success();
    assert_eq!(server.run("--dir copy --log t read").success(), lines(0..17));
}

#[test]
fn a_server_that_has_lost_its_disk_is_told_to_restore_and_sees_what_a_takeover_drops() {
    let mut server = Server::stopped_with_evicted();
    std::fs::remove_dir_all(server.servers.log_dir(0)).expect("removed");
    server.on_directory("logs create t").success();
    server.start_again();
    let said = assert_fails(server.on_server("bucket flush"), exit::PRECONDITION, "is fenced");
    assert!(!said.contains("bucket take-over"), "{said}");
    assert_fails(server.on_server("bucket take-over"), exit::USAGE, "offsets 0 to 14 of t");

    server.run(command_in(&said)).success();
    assert_eq!(printed(server.run("--dir NEW_DIR --log t --output json info"))["records"], 15);
}

#[test]
fn a_takeover_by_a_standby_replaces_the_logs_that_it_has_and_drops_only_the_others() {
    let mut server = Server::start();
    server.append(0..5);
    server.on_server("backup standby").success();
    server.on_server("topics create newer").success();
    server.kafka().produce("newer", &Batch::of(&[Record::of(b"lost")]).encode()).expect("stored");
    server.flush();
    server.stop();

    std::fs::remove_dir_all(server.servers.log_dir(0)).expect("removed");
    server.on_directory("restore standby").success();
    promote(server.servers.log_dir(0));
    server.start_again();
    let replaced = "replaces that backup's offsets 0 to 4 of t";
    let said = assert_fails(server.on_server("bucket take-over"), exit::USAGE, replaced);
    assert!(said.contains("that it lacks are lost"), "{said}");
    let dropped = Vec::from_iter(said.lines().filter(|line| line.contains("drops")));
    assert!(matches!(dropped[..], [line] if line.ends_with("of newer")), "{said}");
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_fenced_cluster_fails_its_check_on_every_node_but_an_outage_of_the_bucket_does_not() {
    // The standalone server only supplies the bucket, and runs the commands.
    let server = Server::start();
    let url = server.s3.url("cluster");
    let mut cluster = Servers::stopped(&["--bucket", &url]);
    cluster.env = server.s3.env();
    let cluster = block_on(cluster.start_first(3));
    let ask = |words: &str| block_on(cluster.run(0, words));
    let is_well = || ask("cluster status --check").ok();
    until_tick("a first backup", || ask("bucket flush").ok());

    server.run(&format!("--dir new restore {url} --take-over --yes")).success();
    let info = printed(server.run("--dir new --output json info"));
    assert!(info["backup"]["as_of"].is_string(), "{info}");
    block_on(cluster.append(&["late"]));
    assert!(ask("bucket flush").is_err());
    for number in 0..3 {
        block_on(cluster.wait_for_problem(number, "is fenced"));
    }
    block_on(cluster.append(&["later"]));
    ask("bucket take-over --yes").expect("taken back");
    until_tick("the check passes again", is_well);

    server.deny_access();
    block_on(cluster.append(&["unsaved"]));
    assert!(ask("bucket flush --retry-for 0s").is_err());
    let leader = block_on(cluster.leader());
    until_tick("the check passes", || block_on(cluster.run(leader, "cluster status --check")).ok());
}

/// Otherwise the records would begin to count at some later flush, and displace others without an append.
#[test]
#[ignore = "slow; .ci/run runs it"]
fn records_do_not_wait_for_compression_once_they_exceed_the_limit_with_the_evicted_ones() {
    let server = Server::start_with(&[]);
    server
        .on_server("topics create t --compress --retain-bytes 100KiB --segment-bytes 16KiB")
        .success();
    let mut noise = vec![0; 60_000];
    fastrand::fill(&mut noise);
    let append =
        |value: &[u8]| server.kafka().produce("t", &Batch::of(&[Record::of(value)]).encode());
    assert_eq!(append(&noise), Ok(0));
    server.flush();
    assert_eq!(append(&[0; 60_000]), Ok(1));
    until_tick("the record is compressed", || {
        let topic = server.document("/v1/topics/t");
        (topic["logs"][0]["size_limit"]["waiting_bytes"] == 0).then_some(())
    });
}

//! Groups as their operator sees them: on the command line, in backups and metrics; their permission, and their expiry.

use std::fs;
use std::net::TcpStream;
use std::time::{Duration, Instant};

use rustix::process::Signal;

use crate::broker::support::{Broker, GROUP, Guarded, TOPIC, block_on, until};
use crate::kafka::{Commit, Connection, Member, code};
use crate::servers::proglog;

/// Runs a command whose words have no spaces, and returns its output with single spaces.
fn run(command: &str) -> Result<String, String> {
    let output = block_on(proglog(&Vec::from_iter(command.split(' '))))?;
    let lines = output.lines().map(|line| Vec::from_iter(line.split_whitespace()).join(" "));
    Ok(Vec::from_iter(lines).join("\n"))
}

#[track_caller]
fn assert_fails(command: &str, words: &str) {
    let said = run(command).expect_err(words);
    assert!(said.contains(words), "{said}");
}

#[test]
fn a_directory_shows_what_its_server_does_and_members_outlive_that() {
    let mut broker = Broker::start();
    let server = format!("--server {}", broker.0.grpc[0]);
    let dir = format!("--dir {}", broker.0.log_dir(0).display());
    block_on(broker.0.call(0, "POST /v1/logs/t~1/records?split=lines", "", "a\nb\nc\n"));
    let mut consumer = broker.connect();
    let member = consumer.join_alone(GROUP, TOPIC, &[0, 1]);
    assert_eq!(consumer.commit(&member, Commit::new(TOPIC, 1, 1)), Ok(()));
    let id = &member.id;
    let described = Ok(format!(
        "NAME STATE MEMBERS LAG TOPICS PROBLEM\ng stable 1 2 t\n\n\
         MEMBER INSTANCE CLIENT HOST ASSIGNMENT PROTOCOL\n{id} - test 127.0.0.1 t:0,1 classic\n\n\
         TOPIC PARTITION OFFSET LOWEST NEXT LAG MEMBER PROBLEM\n\
         t 0 - 0 0 0 {id}\nt 1 1 0 3 2 {id}\nt 2 - 0 0 0 -"
    ));
    assert_eq!(run(&format!("groups describe g {server}")), described);
    let metrics = block_on(broker.0.get(0, "/metrics")).expect("metrics").1;
    for line in [r#"_lag_records{group="g",topic="t"} 2.0"#, r#"_members{group="g"} 1.0"#] {
        assert!(metrics.contains(&format!("\nproglog_group{line}\n")), "{metrics}");
    }
    let backup = tempfile::tempdir().expect("a directory");
    let backup = backup.path().display();
    run(&format!("backup {backup} {server}")).expect("a backup");
    let listed = run(&format!("--dir {backup} groups list")).expect("a list");
    assert_eq!(listed.lines().nth(1), Some("g empty 0 2 t"), "a backup has the mark");

    broker.0.end(0, Signal::TERM);
    assert_eq!(run(&format!("groups describe g {dir}")), described);
    let reset = format!("groups reset g --topic t --to end {dir}");
    let moves = Ok("PARTITION FROM TO LAG\n0 - 0 0\n1 1 3 0\n2 - 0 0".to_owned());
    assert_eq!(run(&reset), moves);
    assert_fails(&format!("{reset} --yes"), "has 1 member,");
    assert_fails(&format!("--log t~1 cursors set g start {dir}"), "--force");
    assert_eq!(run(&format!("{reset} --yes --force")), moves);
    assert_fails(&format!("groups delete g {dir}"), "--yes");
    run(&format!("groups delete g --yes {dir}")).expect("the reset has removed the members");
    assert_eq!(run(&format!("groups list --output json {dir}")).as_deref(), Ok(""));
}

/// Asserts that `read --cursor` fails before its command gets a record.
#[track_caller]
fn assert_delivers_nothing(flags: &str, words: &str) {
    let dir = tempfile::tempdir().expect("a directory");
    let delivered = dir.path().join("delivered");
    assert_fails(&format!("--log t~0 read {flags} -- tee {}", delivered.display()), words);
    assert!(!delivered.exists(), "records were delivered");
}

#[test]
fn a_reader_gets_no_record_at_the_cursor_of_a_group_with_members() {
    let broker = Broker::start();
    let server = format!("--server {}", broker.0.grpc[0]);
    block_on(broker.0.call(0, "POST /v1/logs/t/records?split=lines", "", "a\nb\n"));
    let mut consumer = broker.connect();
    let member = consumer.join_alone(GROUP, TOPIC, &[0]);
    assert_eq!(consumer.commit(&member, Commit::new(TOPIC, 0, 1)), Ok(()));
    for place in [&server, &format!("--dir {}", broker.0.log_dir(0).display())] {
        assert_delivers_nothing(&format!("--cursor g {place}"), "has 1 member,");
    }
    assert_eq!(consumer.leave(&member), Ok(()));
    let read = until("it has left", || run(&format!("--log t~0 read --cursor g {server}")).ok());
    assert_eq!(read, "b");
}

#[test]
fn a_group_names_a_hole_in_its_topic() {
    let broker = Broker::start();
    let server = format!("--server {}", broker.0.grpc[0]);
    run(&format!("groups reset g --topic t --to end --yes {server}")).expect("reset");
    run(&format!("logs delete t~1 --yes {server}")).expect("deleted");
    let listed = run(&format!("groups list {server}")).expect("a list");
    assert!(listed.contains("partition 1 of t is missing"), "{listed}");
}

#[test]
fn a_topic_with_an_unreadable_partition_has_no_lag_in_the_metrics() {
    let mut broker = Broker::start();
    let server = format!("--server {}", broker.0.grpc[0]);
    run(&format!("topics create whole {server}")).expect("created");
    for topic in [TOPIC, "whole"] {
        run(&format!("groups reset g --topic {topic} --to start --yes {server}")).expect("reset");
    }
    broker.0.end(0, Signal::TERM);
    let logs = fs::read_dir(broker.0.log_dir(0).join("logs")).expect("a folder").flatten();
    let mut logs = logs.filter(|log| log.file_name().to_string_lossy().starts_with("t~1@"));
    fs::remove_dir_all(logs.next().expect("a log").path()).expect("removed");
    broker.0.start_one(0);
    let metrics = until("metrics of the group", || {
        let metrics = block_on(broker.0.get(0, "/metrics"))?.1;
        metrics.contains(r#"proglog_group_lag_records{group="g",topic="whole"}"#).then_some(metrics)
    });
    assert!(!metrics.contains(r#"{group="g",topic="t"}"#), "{metrics}");
}

#[test]
fn a_commit_does_not_undo_a_reset_that_another_process_has_forced() {
    let broker = Broker::start();
    let mut consumer = broker.connect();
    let member = consumer.join_alone(GROUP, TOPIC, &[0]);
    let dir = broker.0.log_dir(0);
    run(&format!("groups reset g --topic t --to start --yes --force --dir {}", dir.display()))
        .expect("reset");
    assert_eq!(consumer.commit(&member, Commit::new(TOPIC, 0, 7)), Err(code::UNKNOWN_MEMBER_ID));
}

#[test]
fn a_member_that_leaves_while_the_catalog_cannot_be_written_is_removed_later() {
    let broker = Broker::start();
    let server = format!("--server {}", broker.0.grpc[0]);
    let mut consumer = broker.connect();
    let member = consumer.join_alone(GROUP, TOPIC, &[0]);
    // A directory takes the place of the next catalog.
    let obstacle = broker.0.log_dir(0).join("logs/catalog.new");
    fs::create_dir(&obstacle).expect("created");
    assert_eq!(consumer.leave(&member), Ok(()));
    until("the write fails", || broker.0.said(0).contains("can't be stored").then_some(()));
    let reset = format!("groups reset g --topic t --to end --yes {server}");
    // Right after one of the server's own attempts to write, the reset fails because of the obstacle instead.
    let names_member = || run(&reset).expect_err("a member is left").contains("has 1 member,");
    until("the reset names the member", || names_member().then_some(()));
    fs::remove_dir(&obstacle).expect("removed");
    until("the group has no members", || run(&reset).ok());
}

const POLICY: &str = "p, root, *, admin\np, root, *, consume\np, root, *, produce\n\
                      p, ann, t, consume\np, ann, group:ann, consume\n\
                      p, bob, t, consume\np, bob, group:bob, consume\n";

#[test]
#[ignore = "slow; .ci/run runs it"]
fn changing_an_offset_needs_the_permission_of_its_group() {
    let guarded = Guarded::start(POLICY);
    let [root, ann, bob] = ["root", "ann", "bob"].map(|who| guarded.flags(who));
    let login = |who| guarded.login(who);
    for topic in [TOPIC, "secret"] {
        login("root").create_topic(topic, 2, &[]).expect("created");
    }
    assert_eq!(login("bob").commit(&Member::outside("bob"), Commit::new(TOPIC, 0, 0)), Ok(()));

    let headers = format!(
        "Authorization: Bearer {}\r\nContent-Type: application/json\r\n",
        guarded.token("ann")
    );
    for line in [
        "PUT /v1/logs/t/cursors/bob",
        "PUT /v1/logs/t~1/cursors/bob",
        "DELETE /v1/logs/t/cursors/bob",
        "DELETE /v1/groups/bob?topic=t",
        "DELETE /v1/groups/ann?topic=secret",
    ] {
        let response = block_on(guarded.servers.call(0, line, &headers, r#"{"offset":0}"#));
        assert_eq!(response.expect("a response").0, 403, "{line} without the permission");
    }
    for command in [
        "--log t~0 cursors set bob --note x",
        "--log t~1 cursors set bob end",
        "--log t~0 cursors delete bob",
        "groups describe bob",
        "groups reset bob --topic t --to end",
        "groups reset ann --topic secret --to end",
        "groups reset bob --topic t --partition 0 --to +1",
        "groups reset ann --topic secret --partition 1 --to 0",
        "groups delete bob --yes",
        "groups delete bob --topic t --yes",
        "groups delete ann --topic secret --yes",
    ] {
        assert_fails(&format!("{command} {ann}"), "permission");
    }
    let headers = format!("Authorization: Bearer {}\r\n", guarded.token("root"));
    let appended = block_on(guarded.servers.call(0, "POST /v1/logs/t/records", &headers, "a"));
    assert_eq!(appended.expect("a response").0, 201);
    assert_delivers_nothing(&format!("--cursor bob {ann}"), "permission");
    assert_eq!(run(&format!("groups list --output json {ann}")).as_deref(), Ok(""));
    assert!(run(&format!("--log t~0 cursors list {ann}")).is_ok_and(|list| list.contains("bob")));
    run(&format!("--log t~0 cursors set plain end {ann}")).expect("no group's cursor");
    run(&format!("--log t~1 cursors set bob end {bob}")).expect("the group's owner");

    run(&format!("groups reset bob --topic secret --to end --yes {root}")).expect("reset");
    assert!(run(&format!("groups describe bob {bob}")).is_ok_and(|it| !it.contains("secret")));
    assert_fails(&format!("groups delete bob --yes {bob}"), "permission");
    assert_eq!(login("bob").delete_group("bob"), Err(code::GROUP_AUTHORIZATION_FAILED));
    run(&format!("groups delete bob --topic t --yes {bob}")).expect("no other topic is touched");

    run(&format!("groups reset ann --topic t --to end --yes {ann}")).expect("reset");
    run(&format!("--log secret~0 cursors set ann end {root}")).expect("a plain cursor");
    assert_eq!(login("ann").delete_group("ann"), Ok(()));
    assert_eq!(login("root").all_committed("ann"), Ok(vec![Commit::new("secret", 0, 0)]));
}

const RETENTION: Duration = Duration::from_secs(1);

fn has_offset(connection: &mut Connection, group: &str) -> bool {
    connection.committed(group, TOPIC, 0).expect("a response").offset >= 0
}

/// Commits for a group without members, and returns how long its offset lasts.
fn commit_and_wait_for_expiry(connection: &mut Connection, group: &str) -> Duration {
    let begun = Instant::now();
    assert_eq!(connection.commit(&Member::outside(group), Commit::new(TOPIC, 0, 0)), Ok(()));
    until("the group expires", || (!has_offset(connection, group)).then(|| begun.elapsed()))
}

#[test]
fn the_idle_time_of_a_group_begins_when_its_last_member_leaves() {
    let broker = Broker::start_with(&["--group-retention", "1s"]);
    let server = format!("--server {}", broker.0.grpc[0]);
    let mut connection = broker.connect();
    run(&format!("--log t~0 cursors set plain 0 {server}")).expect("set");
    run(&format!("--log t~0 cursors set held 0 --hold {server}")).expect("set");
    assert_eq!(connection.commit(&Member::outside("held"), Commit::new(TOPIC, 0, 0)), Ok(()));
    let member = connection.join_alone(GROUP, TOPIC, &[0]);
    assert_eq!(connection.commit(&member, Commit::new(TOPIC, 0, 0)), Ok(()));

    assert!(commit_and_wait_for_expiry(&mut connection, "idle") >= RETENTION);
    for kept in ["plain", "held", GROUP] {
        assert!(has_offset(&mut connection, kept), "{kept} has EXPIRED");
    }
    let leaving = Instant::now();
    assert_eq!(connection.leave(&member), Ok(()));
    until("the group expires", || (!has_offset(&mut connection, GROUP)).then_some(()));
    assert!(leaving.elapsed() >= RETENTION, "EXPIRED after {:?}", leaving.elapsed());
}

#[test]
fn a_commit_that_moves_nothing_renews_an_offset() {
    let broker = Broker::start_with(&["--group-retention", "1s"]);
    let cursor = || block_on(broker.0.get(0, "/v1/logs/t/cursors/g")).expect("a response");
    let mut connection = broker.connect();
    // The member keeps the offset from expiring, however slow this test is.
    let member = connection.join_alone(GROUP, TOPIC, &[0]);
    assert_eq!(connection.commit(&member, Commit::new(TOPIC, 0, 0)), Ok(()));
    let committed = Instant::now();
    let before = cursor();
    until("a renewal is due", || (committed.elapsed() > RETENTION / 5).then_some(()));
    assert_eq!(connection.commit(&member, Commit::new(TOPIC, 0, 0)), Ok(()));
    assert_ne!(cursor(), before, "the offset isn't RENEWED");
}

#[test]
fn nothing_expires_right_after_a_start() {
    let mut broker = Broker::start();
    let outsider = Member::outside(GROUP);
    assert_eq!(broker.connect().commit(&outsider, Commit::new(TOPIC, 0, 0)), Ok(()));
    let committed = Instant::now();
    broker.0.end(0, Signal::KILL);
    until("the offset is old", || (committed.elapsed() > RETENTION).then_some(()));
    broker.0.flags[0].push("--group-retention=1s".to_owned());
    // The time of a slow start must not count.
    let mut not_listening = Instant::now();
    broker.0.start_one(0);
    until("the server listens", || {
        let now = Instant::now();
        TcpStream::connect(broker.address()).inspect_err(|_| not_listening = now).ok()
    });
    let is_gone = || Some(block_on(broker.0.get(0, "/v1/logs/t/cursors/g"))?.0 == 404);
    until("the group expires", || is_gone()?.then_some(()));
    let lasted = not_listening.elapsed();
    assert!(lasted >= RETENTION, "EXPIRED {lasted:?} after a start");
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_server_warns_when_its_catalog_is_nearly_full() {
    const N_PARTITIONS: i32 = 100;
    let broker = Broker::start();
    let mut connection = broker.connect();
    connection.create_topic("wide", N_PARTITIONS, &[]).expect("created");
    let commit = |index| Commit { metadata: "x".repeat(4096), ..Commit::new("wide", index, 0) };
    let commits = Vec::from_iter((0..N_PARTITIONS).map(commit));
    // Each group takes 1.23 % of the catalog.
    for number in 0..66 {
        connection.send_commit(&Member::outside(&format!("g{number}")), &commits);
        assert!(connection.commit_outcomes().iter().all(Result::is_ok));
    }
    let warnings = until("a warning", || {
        let said = broker.0.said(0);
        let mut lines = said.lines().filter(|line| line.contains("% full")).peekable();
        lines.peek().is_some().then(|| Vec::from_iter(lines.map(str::to_owned)))
    });
    let [warning] = &warnings[..] else { panic!("{warnings:?}") };
    assert!(warning.contains("is 80 % full") || warning.contains("is 81 % full"), "{warning}");
}

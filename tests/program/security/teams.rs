//! Two teams read one topic. Neither decides where the other's groups start, and each is told what it lacks.

use rustix::process::Signal;

use crate::broker::support::{Guarded, block_on, small_uncompressed_batch, until};
use crate::cli::support::promote;
use crate::kafka::{Commit, Connection, Member, code};
use crate::servers::{Servers, proglog};

const POLICY: &str = "p, root, *, admin\np, root, *, produce\np, root, *, consume\n\
                      p, ann, t, consume\np, ann, group:g, consume\np, bob, t, consume\n";

fn run(server: &Guarded, who: &str, command: &str) -> Result<String, String> {
    let words = format!("{command} {}", server.flags(who));
    block_on(proglog(&Vec::from_iter(words.split(' '))))
}

fn http(server: &Guarded, node: usize, who: &str, line: &str) -> (u16, String) {
    http_with(server, node, who, line, r#"{"offset":0}"#)
}

fn http_with(server: &Guarded, node: usize, who: &str, line: &str, body: &str) -> (u16, String) {
    let token = server.token(who);
    let headers = format!("Authorization: Bearer {token}\r\nContent-Type: application/json\r\n");
    block_on(server.servers.call(node, line, &headers, body)).expect("a response")
}

/// The offsets of the group in the three partitions, where -1 stands for none.
fn offsets(connection: &mut Connection) -> [i64; 3] {
    [0, 1, 2].map(|index| until("an offset", || connection.committed("g", "t", index).ok()).offset)
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_group_starts_only_from_the_cursors_of_those_who_may_use_it() {
    let mut server = Guarded::start(POLICY);
    run(&server, "root", "topics create t --partitions 3").expect("created");
    run(&server, "bob", "--log t~0 cursors set g end").expect("a cursor of bob's own");
    assert_eq!(http(&server, 0, "bob", "PUT /v1/logs/t~1/cursors/g").0, 200);
    run(&server, "ann", "--log t~2 cursors set g end").expect("the group's owner");
    run(&server, "root", "--log t~0 cursors set g --hold").expect("the offset stays bob's");
    server.servers.end(0, Signal::KILL);
    server.servers.start_one(0);
    block_on(server.servers.wait_for_status(0, "/readyz", 200));
    let mut ann = server.login("ann");
    assert_eq!(offsets(&mut ann), [-1, -1, 0]);
    assert_eq!(ann.all_committed("g"), Ok(vec![Commit::new("t", 2, 0)]));

    let copy = Servers::stopped_standalone(&[]);
    run(&server, "root", &format!("backup {}", copy.log_dir(1).display())).expect("a backup");
    let [restored, backup] = [0, 1].map(|number| copy.log_dir(number).display().to_string());
    block_on(proglog(&["--dir", &restored, "restore", &backup])).expect("restored");
    promote(&restored);
    let copy = block_on(copy.start_first(1));
    assert_eq!(offsets(&mut Connection::to(&copy.kafka[0])), [-1, -1, 0]);

    assert_eq!(ann.commit(&Member::outside("g"), Commit::new("t", 1, 0)), Ok(()));
    run(&server, "ann", "groups reset g --topic t --to +1 --yes").expect("shifted");
    run(&server, "root", "--log t~0 cursors set g --no-hold").expect("the offset stays bob's");
    assert_eq!(offsets(&mut ann), [-1, 0, 0]);
}

#[test]
fn no_node_of_a_cluster_lets_a_reader_preset_a_group() {
    let server = Guarded::start_by(POLICY, |flags| block_on(Servers::with_kafka(3, flags)));
    run(&server, "root", "topics create t --partitions 3").expect("created");
    for (node, log) in ["t", "t~1", "t~2"].into_iter().enumerate() {
        let line = format!("PUT /v1/logs/{log}/cursors/g");
        until("a cursor", || (http(&server, node, "bob", &line).0 == 200).then_some(()));
    }
    let committed = until("a coordinator", || {
        let mut addresses = server.servers.kafka.iter();
        addresses.find_map(|address| server.login_at(address, "ann").all_committed("g").ok())
    });
    assert_eq!(committed, []);
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_node_soon_writes_a_checkpoint_that_shows_a_newer_feature() {
    let server = Guarded::start_by(POLICY, |flags| block_on(Servers::with_kafka(3, flags)));
    let dir = server.servers.log_dir(0);
    let dir_flag = format!("--dir={}", dir.display());
    let checkpoint = || std::fs::read(dir.join("raft/checkpoint")).expect("a checkpoint");
    until("a topic", || run(&server, "root", "topics create t").ok());
    until("the topic's checkpoint", || block_on(proglog(&[&dir_flag, "--log=t~0", "info"])).ok());

    let before = checkpoint();
    until("a batch is stored", || {
        // Only the leader takes the batch.
        let batch = small_uncompressed_batch().encode();
        let mut addresses = server.servers.kafka.iter();
        addresses.find_map(|address| server.login_at(address, "root").produce("t", &batch).ok())
    });
    until("another checkpoint", || (checkpoint() != before).then_some(()));
}

#[test]
fn a_server_with_compatible_with_starts_and_applies_a_describe_rule() {
    for flag in ["--compatible-with=0.1.8", "--compatible-with=0.1.9"] {
        let policy = "p, root, *, admin\np, ann, t, describe\n";
        let server = Guarded::start_by(policy, |flags| {
            block_on(Servers::standalone(&[flags, &[flag]].concat()))
        });
        run(&server, "root", "topics create t").expect("created");
        run(&server, "ann", "topics describe t").expect("allowed");
        assert!(run(&server, "bob", "topics describe t").is_err());
    }
}

#[test]
fn a_denial_names_the_action_and_the_object_but_no_hidden_topic() {
    let server = Guarded::start(POLICY);
    run(&server, "root", "topics create secret").expect("created");
    run(&server, "root", "groups reset g --topic secret --to end --yes").expect("reset");
    for (command, line, lacking) in [
        ("topics create t", "DELETE /v1/logs/t~1", "`admin` on `t`"),
        ("groups describe other", "GET /v1/groups/other", "`consume` on `group:other`"),
        ("groups delete g --yes", "DELETE /v1/groups/g", "`consume` on all topics of the group"),
    ] {
        let by_grpc = run(&server, "ann", command).expect_err("denied");
        for said in [by_grpc, http(&server, 0, "ann", line).1] {
            assert!(said.contains(lacking) && !said.contains("secret"), "{said}");
        }
    }
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn only_an_admin_releases_a_hold_or_deletes_its_cursor() {
    let server = Guarded::start(POLICY);
    run(&server, "root", "topics create t --partitions 2").expect("created");
    let mut kafka = server.login("ann");
    kafka.commit(&Member::outside("g"), Commit::new("t", 1, 0)).expect("committed");
    run(&server, "ann", "--log t~1 cursors set g --no-hold").expect("there is no hold yet");
    run(&server, "root", "--log t~1 cursors set g --hold").expect("held");
    for command in [
        "--log t~1 cursors set g --no-hold",
        "--log t~1 cursors delete g",
        "groups delete g --yes",
        "groups delete g --topic t --yes",
    ] {
        let error = run(&server, "ann", command).expect_err("RELEASED");
        assert!(error.contains("admin"), "{command}: {error}");
    }
    for (line, body) in [
        ("PUT /v1/logs/t~1/cursors/g", r#"{"hold":false}"#),
        ("DELETE /v1/logs/t~1/cursors/g", ""),
        ("DELETE /v1/groups/g", ""),
        ("DELETE /v1/groups/g?topic=t", ""),
    ] {
        assert_eq!(http_with(&server, 0, "ann", line, body).0, 403, "{line}");
    }
    assert_eq!(kafka.delete_group("g"), Err(code::GROUP_AUTHORIZATION_FAILED));
    assert_eq!(kafka.delete_offset("g", "t", 1), Err(code::TOPIC_AUTHORIZATION_FAILED));
    for offset in [-1, -2, 0] {
        kafka.commit(&Member::outside("g"), Commit::new("t", 1, offset)).expect("committed");
    }
    let cursor = run(&server, "ann", "--log t~1 cursors set g 0 --output json").expect("moved");
    assert!(cursor.contains(r#""hold":true"#), "RELEASED: {cursor}");
    run(&server, "root", "groups delete g --yes").expect("deleted");
}

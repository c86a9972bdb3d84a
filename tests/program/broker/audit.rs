//! Without `--verbose`, the server's log says who has removed what.

use rustix::process::Signal;

use super::support::{Broker, Guarded, TOPIC, block_on, until};
use crate::kafka::{Batch, Commit, Fields, Member, Record, Transactional};
use crate::servers::{NAMES, Servers, proglog};

const POLICY: &str = "p, ada, *, admin\np, ada, *, consume\np, ada, *, produce\n";

const ALTER_CONFIGS: i16 = 33;
const OFFSET_DELETE: i16 = 47;

/// Asserts that the lines about the changes of `ada` have these texts, in this order, and name her address.
#[track_caller]
fn assert_trace(server: &Guarded, protocol: &str, expected: &[&str]) {
    let said = server.servers.said(0);
    let lines = Vec::from_iter(
        said.lines().filter(|it| it.contains("INFO") && it.ends_with("subject=\"ada\"")),
    );
    assert_eq!(lines.len(), expected.len(), "{said}");
    for (line, text) in lines.into_iter().zip(expected) {
        assert!(line.contains(text), "no `{text}` in: {line}");
        assert!(line.contains(&format!("protocol={protocol} client=127.")), "{line}");
    }
}

/// A change on the command line, the same one over HTTP, and the line that it leaves, if any.
const CHANGES: [[&str; 3]; 15] = [
    [
        "topics set t --retain-age 1h",
        r#"PATCH topics/t {"retain_age":"1h"}"#,
        r#"changed topic="t" detail="retain_age_ms=3600000""#,
    ],
    [
        "logs set t~1 --retain-age 2h",
        r#"PATCH logs/t~1 {"retain_age":"2h"}"#,
        r#"changed log="t~1" detail="retain_age_ms=7200000""#,
    ],
    ["logs delete t~1 --yes", "DELETE logs/t~1", r#"a log was deleted log="t~1""#],
    [
        "groups reset g --topic t --to end",
        r#"POST groups/g/reset {"topic":"t","to":"end","dry_run":true}"#,
        "",
    ],
    [
        "groups reset g --topic t --to end --yes",
        r#"POST groups/g/reset {"topic":"t","to":"end"}"#,
        r#"reset topic="t" group="g" detail="partition 0 to 1""#,
    ],
    [
        "--log t cursors set g 0",
        r#"PUT logs/t/cursors/g {"offset":0}"#,
        r#"non-member topic="t" group="g""#,
    ],
    ["groups delete g --topic t --yes", "DELETE groups/g?topic=t", "offsets were deleted"],
    [
        "groups reset h --topic t --to end --yes",
        r#"POST groups/h/reset {"topic":"t","to":"end"}"#,
        "a group was reset",
    ],
    ["groups delete h --yes", "DELETE groups/h", r#"a group was deleted group="h""#],
    ["--log t cursors set c 0 --hold", r#"PUT logs/t/cursors/c {"offset":0,"hold":true}"#, ""],
    [
        "--log t cursors set c --no-hold",
        r#"PUT logs/t/cursors/c {"hold":false}"#,
        "hold was released",
    ],
    ["--log t cursors delete c", "DELETE logs/t/cursors/c", r#"deleted log="t" cursor="c""#],
    ["--log t truncate --before 0", r#"POST logs/t/truncate {"before":0}"#, "starts at offset 0"],
    [
        "truncate --topic t --before end",
        r#"POST topics/t/truncate {"before":"end"}"#,
        r#"truncated log="t" detail="it starts at offset 1""#,
    ],
    ["topics delete t --yes", "DELETE topics/t", r#"a topic was deleted topic="t""#],
];

fn batch() -> Vec<u8> {
    Batch::of(&[Record::of(b"a")]).encode()
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn changes_over_grpc_and_http_name_their_subject_and_address() {
    for protocol in ["grpc", "http"] {
        let server = Guarded::start(POLICY);
        let mut kafka = server.login("ada");
        kafka.create_topic("t", 2, &[]).expect("created");
        kafka.produce("t", &batch()).expect("produced");
        let flags = server.flags("ada");
        let token = server.token("ada");
        let headers =
            format!("Authorization: Bearer {token}\r\nContent-Type: application/json\r\n");
        for [command, request, _] in CHANGES {
            if protocol == "grpc" {
                let command = format!("{command} {flags}");
                block_on(proglog(&Vec::from_iter(command.split(' ')))).expect("changed");
            } else {
                let words = Vec::from_iter(request.split(' ').chain([""]));
                let line = format!("{} /v1/{}", words[0], words[1]);
                let response = block_on(server.servers.call(0, &line, &headers, words[2]));
                assert!(matches!(response, Some((200..300, _))), "{request}: {response:?}");
            }
        }
        let lines = CHANGES.into_iter().map(|[_, _, line]| line).filter(|line| !line.is_empty());
        assert_trace(&server, protocol, &Vec::from_iter(lines));
    }
}

#[test]
fn changes_by_kafkas_clients_are_logged_and_frequent_ones_are_summed_up() {
    let mut server = Guarded::start(POLICY);
    let mut kafka = server.login("ada");
    kafka.create_topic("t", 1, &[]).expect("created");
    for _ in 0..4 {
        kafka.produce("t", &batch()).expect("produced");
        server.login("ada").delete_records("t", -1).expect("deleted");
    }
    let resource = Fields::default().i32(1).i8(2).string("t");
    kafka.call(ALTER_CONFIGS, 1, &resource.i32(1).string("retention.ms").string("9000").i8(0));
    for group in ["g", "h"] {
        kafka.commit(&Member::outside(group), Commit::new("t", 0, 4)).expect("committed");
    }
    kafka.call(OFFSET_DELETE, 0, &Fields::default().string("g").partition("t", 0));
    kafka.delete_group("h").expect("deleted");
    kafka.delete_topic("t").expect("deleted");
    kafka.delete_topic("t").expect_err("it is gone");
    drop(kafka);
    assert!(server.servers.end(0, Signal::TERM));
    let expected = [
        r#"DeleteRecords removed records topic="t" count=1"#,
        "retention.ms=9000",
        r#"non-member topic="t" group="g""#,
        r#"non-member topic="t" group="h""#,
        r#"offsets were deleted topic="t" group="g""#,
        r#"a group was deleted group="h""#,
        r#"a topic was deleted topic="t""#,
        r#"DeleteRecords removed records topic="t" count=3"#,
    ];
    assert_trace(&server, "kafka", &expected);
}

#[test]
fn retention_and_an_abort_are_logged() {
    let broker = Broker::start_with(&["--retain-age", "1s"]);
    Transactional::start(broker.address(), "billing").send(TOPIC, 0, &["a", "b"]).expect("sent");
    block_on(broker.0.run(0, "transactions abort billing")).expect("aborted");
    let aborted = r#"aborted a transaction transactional_id="billing" protocol=grpc client=127."#;
    assert!(broker.0.said(0).contains(aborted));
    let expired = format!("retention removed records topic=\"{TOPIC}\" count=2");
    until("retention's line", || broker.0.said(0).contains(&expired).then_some(()));
}

#[tokio::test]
#[ignore = "slow; .ci/run runs it"]
async fn a_follower_logs_the_change_that_it_forwards_even_if_its_outcome_is_unknown() {
    let servers = Servers::start().await;
    let leader = servers.leader().await;
    let follower = (leader + 1) % NAMES.len();
    servers.run(follower, "topics create t").await.expect("created");
    servers.call(follower, "DELETE /v1/topics/t", "", "").await.expect("a response");
    assert!(servers.said(follower).contains(r#"INFO a topic was deleted topic="t" protocol=http"#));
    servers.signal(leader, Signal::STOP);
    servers.call(follower, "DELETE /v1/topics/t", "", "").await.expect("a response");
    let said = servers.said(follower);
    assert!(said.contains("it is unknown whether a topic was deleted"), "{said}");
}

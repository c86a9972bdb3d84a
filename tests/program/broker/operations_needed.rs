//! Which operations of stored rules each request needs, in every interface.
//!
//! What a request needs is written as `topic:Read group:Read | cluster:All`: one of the alternatives, with all its
//! operations. `file` stands for what no stored rule allows, and an empty text for what needs only a login.

use std::collections::BTreeSet;

use bytes::Bytes;
use kafka_protocol::messages::ApiKey::{self, *};
use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::delete_acls_request::DeleteAclsFilter;
use kafka_protocol::messages::{ApiVersionsRequest, CreateAclsRequest, DeleteAclsRequest};
use tonic::client::Grpc;
use tonic::transport::Endpoint;
use tonic::{Code, Request};

use crate::broker::layouts::REQUESTS;
use crate::broker::schema::Layout;
use crate::broker::support::{GROUP, Guarded, TOPIC, block_on};
use crate::broker::wire::{Wire, response_as_text, text};
use crate::kafka::{Batch, Commit, Member, Record, Transactional, code};
use crate::raw::Raw;
use crate::servers::{Servers, proglog};

const POLICY: &str = "p, root, *, admin\np, root, *, produce\np, root, *, consume\n\
                      p, monitor, *, describe\n";

const CREATE: &str = "topic:Create | cluster:Create";
const DELETE: &str = "topic:Delete topic:Describe | cluster:Delete";
const CONFIGURE: &str = "topic:AlterConfigs topic:Describe";
const COMMIT: &str = "group:Read topic:Read";
const DELETE_OFFSETS: &str = "group:Delete topic:Read";

/// Each API's sample is sent in the newest version that the crate can decode. Lists are filtered instead of denied.
const APIS: &[(ApiKey, &str)] = &[
    (Produce, "topic:Write"),
    (Fetch, "topic:Read"),
    (ListOffsets, "topic:Describe"),
    (Metadata, "topic:Describe"),
    (CreateTopics, CREATE),
    (DeleteTopics, DELETE),
    (DeleteRecords, "topic:Delete"),
    (CreatePartitions, "topic:Alter"),
    (DescribeConfigs, "topic:DescribeConfigs"),
    (AlterConfigs, "topic:AlterConfigs"),
    (IncrementalAlterConfigs, "topic:AlterConfigs"),
    (DescribeProducers, "topic:Read"),
    (AlterPartitionReassignments, "cluster:Alter"),
    (FindCoordinator, "group:Describe"),
    (JoinGroup, "group:Read"),
    (SyncGroup, "group:Read"),
    (Heartbeat, "group:Read"),
    (LeaveGroup, "group:Read"),
    (ConsumerGroupHeartbeat, "group:Read topic:Describe"),
    (DescribeGroups, "group:Describe"),
    (ConsumerGroupDescribe, "group:Describe"),
    (OffsetCommit, COMMIT),
    (OffsetFetch, "group:Describe topic:Describe"),
    (OffsetDelete, DELETE_OFFSETS),
    (DeleteGroups, "group:Delete"),
    (AddPartitionsToTxn, "transaction:Write topic:Write"),
    (AddOffsetsToTxn, "transaction:Write group:Read"),
    (TxnOffsetCommit, "transaction:Write group:Read topic:Read"),
    (EndTxn, "transaction:Write"),
    (DescribeTransactions, "transaction:Describe"),
    (DescribeAcls, "cluster:Describe"),
    (CreateAcls, "cluster:Alter"),
    (DeleteAcls, "cluster:Alter"),
    (DescribeUserScramCredentials, "cluster:Describe"),
    (AlterUserScramCredentials, "cluster:Alter"),
    (DescribeClientQuotas, "cluster:DescribeConfigs"),
    (InitProducerId, ""),
    (ListGroups, ""),
    (ListTransactions, ""),
    (ListPartitionReassignments, ""),
    (DescribeCluster, ""),
    (DescribeLogDirs, ""),
];

/// Samples of the APIs that only a server with stored access offers.
const MORE_REQUESTS: &[(ApiKey, &str)] = &[
    (DescribeUserScramCredentials, "users:[ name:string=ann ]"),
    (AlterUserScramCredentials, "deletions:[ name:string=ann mechanism:i8=1 ] upsertions:[=0 ]"),
    (DescribeClientQuotas, "components:[=0 ] strict:i8"),
];

/// The APIs that come before a login.
const OPEN_APIS: [ApiKey; 3] = [ApiVersions, SaslHandshake, SaslAuthenticate];

/// Routes with their bodies. They name what doesn't exist, or can't be created, so that none changes anything.
const ROUTES: &[(&str, &str, &str)] = &[
    ("POST /v1/topics/absent/records", "{}", "topic:Write"),
    ("POST /v1/logs/absent~1/records", "{}", "topic:Write"),
    ("GET /v1/topics/absent/records", "", "topic:Read"),
    ("GET /v1/logs/absent/records", "", "topic:Read"),
    ("GET /v1/logs/absent/records/0", "", "topic:Read"),
    ("GET /v1/topics/absent", "", "topic:Describe"),
    ("GET /v1/logs/absent", "", "topic:Describe"),
    ("PUT /v1/topics/t", "", CREATE),
    ("PUT /v1/logs/t", "", CREATE),
    ("PUT /v1/logs/t~1", "", "file"),
    ("PATCH /v1/topics/absent", r#"{"partitions":2}"#, "topic:Alter topic:Describe"),
    ("PATCH /v1/topics/absent", r#"{"retain_age":"1d"}"#, CONFIGURE),
    (
        "PATCH /v1/topics/absent",
        r#"{"partitions":2,"retain_age":"1d"}"#,
        "topic:Alter topic:AlterConfigs topic:Describe",
    ),
    ("POST /v1/topics/absent/forecast", "{}", CONFIGURE),
    ("PATCH /v1/logs/absent", "{}", CONFIGURE),
    ("DELETE /v1/topics/absent", "", DELETE),
    ("DELETE /v1/logs/absent", "", DELETE),
    ("DELETE /v1/logs/t", "", "file"),
    ("DELETE /v1/logs/absent~1", "", "file"),
    ("POST /v1/topics/absent/truncate", "{}", "topic:Delete"),
    ("POST /v1/logs/absent/truncate", "{}", "topic:Delete"),
    ("GET /v1/groups/absent", "", "group:Describe"),
    ("POST /v1/groups/absent/reset", r#"{"topic":"absent","to":"start"}"#, COMMIT),
    ("DELETE /v1/groups/absent", "", "group:Delete"),
    ("DELETE /v1/groups/absent?force=true", "", "group:Delete group:Read"),
    ("DELETE /v1/groups/absent?topic=absent", "", DELETE_OFFSETS),
    ("GET /v1/logs/absent/cursors", "", "file"),
    ("PUT /v1/logs/absent/cursors/c", "{}", "file"),
    ("DELETE /v1/logs/absent/cursors/c", "", "file"),
    ("GET /v1/records", "", "file"),
    ("GET /metrics", "", "file"),
    ("POST /v1/bucket/flush", "", "file"),
    ("GET /subjects/absent-value/versions", "", "topic:Read | topic:Write"),
    ("POST /subjects/absent-value/versions", "{}", "topic:Write"),
    ("DELETE /subjects/absent-value", "", "topic:Delete topic:AlterConfigs"),
    ("PUT /mode/absent-value", "{}", "topic:Delete topic:AlterConfigs"),
];

/// Methods of `log.v1.Logs` with their messages. The first field, or else the metadata, names `absent` or `t`.
const METHODS: &[(&str, &[u8], &str)] = &[
    ("Produce", b"", "topic:Write"),
    ("ProduceBatch", b"", "topic:Write"),
    ("ProduceStream", b"", "topic:Write"),
    ("Consume", b"", "topic:Read"),
    ("ConsumeStream", b"", "topic:Read"),
    ("ConsumeBatch", b"", "topic:Read"),
    ("GetLog", b"", "topic:Describe"),
    ("GetTopic", b"\n\x06absent", "topic:Describe"),
    ("ListLogs", b"\x1a\x06absent", "topic:Describe"),
    ("CreateTopic", b"\n\x01t", CREATE),
    ("CreateLog", b"\n\x01t", CREATE),
    ("CreateLog", b"\n\x03t~1", "file"),
    // The fifth field has the number of partitions, and the fourth a setting to unset.
    ("ConfigureTopic", b"\n\x06absent\x28\x02", "topic:Alter topic:Describe"),
    ("ConfigureTopic", b"\n\x06absent\x22\x0dretain_age_ms", CONFIGURE),
    ("ConfigureLog", b"\n\x06absent", CONFIGURE),
    ("DeleteTopic", b"\n\x06absent", DELETE),
    ("DeleteLog", b"\n\x06absent", DELETE),
    ("DeleteLog", b"\n\x08absent~1", "file"),
    ("DeleteLog", b"\n\x01t", "file"),
    ("TruncateLog", b"\n\x06absent", "topic:Delete"),
    ("GetGroup", b"\n\x06absent", "group:Describe"),
    ("ResetGroup", b"\n\x06absent\x12\x06absent", COMMIT),
    ("ResetGroupOffsets", b"\n\x06absent\x12\x06absent", COMMIT),
    ("DeleteGroup", b"\n\x06absent", "group:Delete"),
    ("DeleteGroup", b"\n\x06absent\x10\x01", "group:Delete group:Read"),
    ("DeleteGroupOffsets", b"\n\x06absent\x12\x06absent", DELETE_OFFSETS),
    ("ListCursors", b"\n\x06absent", "file"),
    ("DeleteCursor", b"\n\x06absent", "file"),
    // The fourth field has the end of the range, and the sixth asks for the producers.
    ("ReadFrames", b"\n\x06absent", "topic:Read"),
    ("ReadFrames", b"\n\x06absent\x20\x01", "file"),
    ("ReadFrames", b"\n\x06absent\x30\x01", "file"),
    ("GetOutcomes", b"\n\x06absent", "file"),
    ("AppendToRestore", b"\n\x06absent", "file"),
    ("AbortTransaction", b"\n\x06absent", "file"),
    ("FlushBucket", b"", "file"),
];

/// The stored rules of a caller. Each is for all names of its type.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Rules {
    allowed: Vec<&'static str>,
    denied: Option<&'static str>,
}

impl Rules {
    /// For each alternative, exactly its operations. For each operation, all but that one.
    fn all() -> BTreeSet<Rules> {
        let needs = APIS.iter().map(|it| it.1).chain(ROUTES.iter().map(|it| it.2));
        let mut all = BTreeSet::new();
        for alternative in needs.flat_map(|need| need.split('|')) {
            let allowed = Vec::from_iter(alternative.split(' ').filter(|it| it.contains(':')));
            for &denied in &allowed {
                let mut allowed = vec!["topic:All", "group:All", "transaction:All"];
                allowed.extend(denied.starts_with("cluster").then_some("cluster:All"));
                all.insert(Rules { allowed, denied: Some(denied) });
            }
            all.insert(Rules { allowed, denied: None });
        }
        all
    }

    fn meet(&self, need: &str) -> bool {
        need.split('|').any(|alternative| alternative.split_whitespace().all(|it| self.allow(it)))
    }

    fn allow(&self, wanted: &str) -> bool {
        let Some((kind, operation)) = wanted.split_once(':') else { return false };
        let implying: &[&str] = match operation {
            "Describe" => &["Read", "Write", "Delete", "Alter"],
            "DescribeConfigs" => &["AlterConfigs"],
            _ => &[],
        };
        let has =
            |operation: &str| self.allowed.iter().any(|it| *it == format!("{kind}:{operation}"));
        self.denied != Some(wanted)
            && (has(operation) || has("All") || implying.iter().any(|it| has(it)))
    }

    fn store(&self, root: &Wire, who: &str) {
        let allowed = self.allowed.iter().map(|it| creation(it, who).with_permission_type(3));
        let denied = self.denied.map(|it| creation(it, who).with_permission_type(2));
        let request = CreateAclsRequest::default().with_creations(allowed.chain(denied).collect());
        assert!(root.call(&request).results.iter().all(|result| result.error_code == 0));
    }
}

fn creation(rule: &str, who: &str) -> AclCreation {
    const TYPES: &str = "- - topic group cluster transaction";
    const OPERATIONS: &str =
        "- - All Read Write Create Delete Alter Describe - DescribeConfigs AlterConfigs";
    let number = |names: &str, name| names.split(' ').position(|it| it == name).expect(rule) as i8;
    let (kind, operation) = rule.split_once(':').expect(rule);
    AclCreation::default()
        .with_resource_type(number(TYPES, kind))
        .with_resource_name(text(if kind == "cluster" { "kafka-cluster" } else { "*" }))
        .with_resource_pattern_type(3)
        .with_principal(text(&format!("User:{who}")))
        .with_host(text("*"))
        .with_operation(number(OPERATIONS, operation))
}

fn start() -> Guarded {
    let server = Guarded::start_by(POLICY, |flags| {
        block_on(Servers::standalone(&[flags, &["--stored-access", "--registry"]].concat()))
    });
    server.login("root").create_topic(TOPIC, 3, &[]).expect("created");
    server
}

async fn http(server: &Guarded, token: &str, line: &str, body: &str) -> (u16, String) {
    let headers = format!("Authorization: Bearer {token}\r\nContent-Type: application/json\r\n");
    server.servers.call(0, line, &headers, body).await.expect(line)
}

/// Sends every request, and returns those whose verdict isn't that of `rules`.
fn wrong_verdicts(server: &Guarded, who: &str, rules: &Rules) -> Vec<String> {
    let mut wrong = Vec::new();
    let mut check = |request: String, need: &str, is_denied: bool| {
        if is_denied == rules.meet(need) {
            wrong.push(format!("{request} is {}", if is_denied { "denied" } else { "allowed" }));
        }
    };

    let wire = Wire::new(server.login(who), 0);
    let offered = wire.call(&ApiVersionsRequest::default()).api_keys;
    let mut connection = wire.into_connection();
    for &(api, need) in APIS {
        let version =
            offered.iter().find(|it| it.api_key == api as i16).expect("offered").max_version;
        let version = version.min(api.valid_versions().max);
        let mut samples = REQUESTS.iter().chain(MORE_REQUESTS);
        let (_, layout) = samples.find(|(known, _)| *known == api).expect("a sample");
        connection.send_frame(&Layout::parse(layout).sample(api, version).bytes);
        let response =
            response_as_text(api, version, connection.try_receive_frame().expect("open"));
        // An error code may be the last field of its structure.
        let response = response.replace(" }", ",");
        let mut denials = [29, 30, 31, 53].into_iter().map(|code| format!("error_code: {code},"));
        check(format!("{api:?}"), need, denials.any(|denial| response.contains(&denial)));
    }

    let token = server.token(who);
    block_on(async {
        for &(line, body, need) in ROUTES {
            check(format!("{line} {body}"), need, http(server, &token, line, body).await.0 == 403);
        }
        let endpoint = Endpoint::from_shared(format!("http://{}", server.servers.grpc[0]));
        let mut client =
            Grpc::new(endpoint.expect("an address").connect().await.expect("connected"));
        for &(method, message, need) in METHODS {
            let mut request = Request::new(Bytes::from_static(message));
            let metadata = request.metadata_mut();
            metadata.insert("authorization", format!("Bearer {token}").parse().expect("a header"));
            metadata.insert("proglog-log", "absent".parse().expect("a header"));
            let path = format!("/log.v1.Logs/{method}").parse().expect("a path");
            client.ready().await.expect("ready");
            let status = client.server_streaming(request, path, Raw).await.err();
            let is_denied = status.is_some_and(|status| status.code() == Code::PermissionDenied);
            check(format!("{method} {}", message.escape_ascii()), need, is_denied);
        }
    });
    wrong
}

#[test]
fn every_api_has_a_need() {
    let server = start();
    let offered = Wire::new(server.login("root"), 0).call(&ApiVersionsRequest::default()).api_keys;
    let known = APIS.iter().map(|(api, _)| *api).chain(OPEN_APIS).map(|api| api as i16);
    assert_eq!(
        BTreeSet::from_iter(offered.iter().map(|it| it.api_key)),
        BTreeSet::from_iter(known)
    );
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn each_request_needs_exactly_its_operations() {
    let server = start();
    let root = Wire::new(server.login("root"), 3);
    let mut committer = server.login("root");
    let mut wrong = Vec::new();
    for (number, rules) in Rules::all().iter().enumerate() {
        let who = format!("user-{number}");
        rules.store(&root, &who);
        // An earlier caller may have deleted the group.
        committer.commit(&Member::outside(GROUP), Commit::new(TOPIC, 0, 0)).expect("committed");
        wrong.extend(
            wrong_verdicts(&server, &who, rules).iter().map(|it| format!("{it}: {rules:?}")),
        );
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn describe_in_the_file_shows_topics_and_groups_and_allows_nothing_else() {
    let same = Rules { allowed: vec!["topic:Describe", "group:Describe"], denied: None };
    assert_eq!(wrong_verdicts(&start(), "monitor", &same), [""; 0]);
}

#[test]
fn no_request_for_a_group_changes_a_plain_cursor_of_its_name() {
    let server = start();
    let rules = Rules { allowed: vec!["topic:All", "group:All", "transaction:All"], denied: None };
    rules.store(&Wire::new(server.login("root"), 3), "eve");
    let ask =
        |who: &str, line: &str, body: &str| block_on(http(&server, &server.token(who), line, body));
    let cursor = "/v1/logs/t/cursors/g";
    let set = ask("root", &format!("PUT {cursor}"), r#"{"offset":0,"note":"mine"}"#);
    assert_eq!(set.0, 200);

    let mut eve = server.login("eve");
    let outside = Member::outside(GROUP);
    let commit = Commit::new(TOPIC, 0, 0);
    let denied = Err(code::TOPIC_AUTHORIZATION_FAILED);
    assert_eq!(eve.commit(&outside, commit.clone()), denied);
    assert_eq!(eve.delete_offset(GROUP, TOPIC, 0), denied);
    assert_eq!(eve.delete_group(GROUP), Err(code::GROUP_AUTHORIZATION_FAILED));
    let mut producer =
        Transactional::try_start(server.login("eve"), "app", 60_000).expect("started");
    assert_eq!(producer.send_offset(&outside, &commit), denied);
    assert_eq!(ask("eve", "POST /v1/groups/g/reset", r#"{"topic":"t","to":"end"}"#).0, 403);

    // A subscription is enough to make the cursor count as one of the group's offsets.
    eve.join_alone(GROUP, TOPIC, &[0]);
    assert_eq!(ask("eve", "DELETE /v1/groups/g?force=true", "").0, 403);
    assert_eq!(ask("eve", "DELETE /v1/groups/g?force=true&topic=t", "").0, 403);
    for command in ["reset g --topic t --to end", "delete g", "delete g --topic t"] {
        let words = format!("groups {command} --yes --force {}", server.flags("eve"));
        let said = block_on(proglog(&Vec::from_iter(words.split(' ')))).expect_err(command);
        assert!(said.contains("a plain cursor"), "{said}");
    }
    assert_eq!(ask("root", &format!("GET {cursor}"), ""), set);
}

#[test]
fn the_operation_on_the_cluster_lists_groups_without_their_lag() {
    let server = start();
    let mut root = server.login("root");
    root.commit(&Member::outside(GROUP), Commit::new(TOPIC, 0, 0)).expect("committed");
    let rules = Rules { allowed: vec!["cluster:Describe", "topic:Describe"], denied: None };
    rules.store(&Wire::new(root, 3), "ada");
    let (_, page) = block_on(http(&server, &server.token("ada"), "GET /v1/groups", ""));
    assert!(page.contains(r#""g""#) && !page.contains(r#""t""#), "{page}");
}

#[test]
fn a_read_that_waits_gets_no_record_after_its_rule_is_deleted() {
    let server = start();
    let root = Wire::new(server.login("root"), 3);
    Rules { allowed: vec!["topic:Read"], denied: None }.store(&root, "ada");
    let token = server.token("ada");
    let wait = |seconds: u8| format!("GET /v1/logs/t/records?wait={seconds}s");

    let (status, body) = std::thread::scope(|scope| {
        let waiting = scope.spawn(|| block_on(http(&server, &token, &wait(30), "")));
        // A permission is checked again after a second, which this read of the empty log takes.
        assert_eq!(block_on(http(&server, &token, &wait(2), "")).0, 200);
        let filter = DeleteAclsFilter::default()
            .with_resource_type_filter(1)
            .with_resource_name_filter(None)
            .with_pattern_type_filter(1)
            .with_principal_filter(None)
            .with_host_filter(None)
            .with_operation(1)
            .with_permission_type(1);
        root.call(&DeleteAclsRequest::default().with_filters(vec![filter]));
        let batch = Batch::of(&[Record::of(b"secret")]).encode();
        server.login("root").produce(TOPIC, &batch).expect("appended");
        waiting.join().expect("a response")
    });
    assert_eq!(status, 403, "{body}");
}

//! Every route and method, for every kind of caller. A route or method that isn't in the lists below fails the tests.

use std::collections::BTreeMap;

use proglog::security::tls::IdentityFiles;
use prost::Message;
use prost_types::FileDescriptorSet;
use tonic::Code;

use crate::broker::support::{Guarded, block_on};
use crate::callers::Callers;
use crate::kafka::{
    Batch, Commit, Connection, Fields, LATEST, LONG_TIMEOUT_MS, Member, Record, Transactional, api,
    code,
};
use crate::security::server::{Caller, Mode, Server, basic};
use crate::servers::{Servers, own_address};

const ANONYMOUS: &str = "system:anonymous";

/// The rules for the anonymous subject must open nothing over HTTP and gRPC.
const POLICY: &str = "p, root, *, produce\np, root, *, consume\np, root, log, admin\n\
                      p, root, log, metrics\np, reader, log, consume\np, gone, *, consume\n\
                      p, root, transaction:, admin\np, root, *, admin\n\
                      p, system:anonymous, *, consume\np, system:anonymous, *, admin\n";

/// The permission that a request needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Permission {
    Nothing,
    /// Any authenticated caller may make the request.
    Authenticated,
    Produce,
    Consume,
    Admin,
    Metrics,
    /// `consume` on `group:NAME`.
    Group,
}

/// All operations over HTTP.
const ROUTES: [(&str, &str, Permission); 64] = [
    ("POST", "/", Permission::Produce),
    ("GET", "/", Permission::Consume),
    ("POST", "/v1/records", Permission::Produce),
    ("GET", "/v1/records", Permission::Consume),
    ("HEAD", "/v1/records", Permission::Consume),
    ("GET", "/v1/records/{offset}", Permission::Consume),
    ("HEAD", "/v1/records/{offset}", Permission::Consume),
    ("GET", "/v1/log", Permission::Consume),
    ("HEAD", "/v1/log", Permission::Consume),
    ("POST", "/v1/log/truncate", Permission::Admin),
    ("GET", "/v1/logs", Permission::Authenticated),
    ("HEAD", "/v1/logs", Permission::Authenticated),
    ("GET", "/v1/logs/{log}", Permission::Consume),
    ("HEAD", "/v1/logs/{log}", Permission::Consume),
    ("PUT", "/v1/logs/{log}", Permission::Admin),
    ("PATCH", "/v1/logs/{log}", Permission::Admin),
    ("DELETE", "/v1/logs/{log}", Permission::Admin),
    ("POST", "/v1/logs/{log}/truncate", Permission::Admin),
    ("POST", "/v1/logs/{log}/records", Permission::Produce),
    ("GET", "/v1/logs/{log}/records", Permission::Consume),
    ("HEAD", "/v1/logs/{log}/records", Permission::Consume),
    ("GET", "/v1/logs/{log}/records/{offset}", Permission::Consume),
    ("HEAD", "/v1/logs/{log}/records/{offset}", Permission::Consume),
    ("GET", "/v1/logs/{log}/cursors", Permission::Consume),
    ("HEAD", "/v1/logs/{log}/cursors", Permission::Consume),
    ("GET", "/v1/logs/{log}/cursors/{cursor}", Permission::Consume),
    ("HEAD", "/v1/logs/{log}/cursors/{cursor}", Permission::Consume),
    ("PUT", "/v1/logs/{log}/cursors/{cursor}", Permission::Consume),
    ("DELETE", "/v1/logs/{log}/cursors/{cursor}", Permission::Consume),
    ("GET", "/v1/topics", Permission::Authenticated),
    ("HEAD", "/v1/topics", Permission::Authenticated),
    // Any permission on the topic will do.
    ("GET", "/v1/topics/{topic}", Permission::Consume),
    ("HEAD", "/v1/topics/{topic}", Permission::Consume),
    ("PUT", "/v1/topics/{topic}", Permission::Admin),
    ("PATCH", "/v1/topics/{topic}", Permission::Admin),
    ("DELETE", "/v1/topics/{topic}", Permission::Admin),
    ("POST", "/v1/topics/{topic}/forecast", Permission::Admin),
    ("POST", "/v1/topics/{topic}/records", Permission::Produce),
    ("GET", "/v1/topics/{topic}/records", Permission::Consume),
    ("HEAD", "/v1/topics/{topic}/records", Permission::Consume),
    ("POST", "/v1/topics/{topic}/truncate", Permission::Admin),
    ("GET", "/v1/groups", Permission::Authenticated),
    ("HEAD", "/v1/groups", Permission::Authenticated),
    ("GET", "/v1/groups/{group}", Permission::Group),
    ("HEAD", "/v1/groups/{group}", Permission::Group),
    ("DELETE", "/v1/groups/{group}", Permission::Group),
    ("POST", "/v1/groups/{group}/reset", Permission::Group),
    ("GET", "/v1/bucket", Permission::Metrics),
    ("HEAD", "/v1/bucket", Permission::Metrics),
    ("POST", "/v1/bucket/flush", Permission::Admin),
    ("GET", "/v1/servers", Permission::Authenticated),
    ("HEAD", "/v1/servers", Permission::Authenticated),
    ("GET", "/v1/time", Permission::Authenticated),
    ("HEAD", "/v1/time", Permission::Authenticated),
    ("GET", "/metrics", Permission::Metrics),
    ("HEAD", "/metrics", Permission::Metrics),
    ("GET", "/livez", Permission::Nothing),
    ("HEAD", "/livez", Permission::Nothing),
    ("GET", "/readyz", Permission::Nothing),
    ("HEAD", "/readyz", Permission::Nothing),
    ("GET", "/startupz", Permission::Nothing),
    ("HEAD", "/startupz", Permission::Nothing),
    ("GET", "/openapi.json", Permission::Authenticated),
    ("HEAD", "/openapi.json", Permission::Authenticated),
];

/// Paths that don't exist. Only authenticated callers are told so.
const ELSEWHERE: [(&str, &str, Permission); 3] = [
    ("GET", "/nope", Permission::Authenticated),
    ("DELETE", "/v1/records", Permission::Authenticated),
    ("GET", "//v1/log", Permission::Authenticated),
];

/// All gRPC methods.
const METHODS: [(&str, Permission); 58] = [
    ("/log.v1.Log/Produce", Permission::Produce),
    ("/log.v1.Log/ProduceBatch", Permission::Produce),
    ("/log.v1.Log/ProduceStream", Permission::Produce),
    ("/log.v1.Log/Consume", Permission::Consume),
    ("/log.v1.Log/ConsumeStream", Permission::Consume),
    ("/log.v1.Log/ConsumeBatch", Permission::Consume),
    ("/log.v1.Log/GetLog", Permission::Consume),
    ("/log.v1.Log/GetServers", Permission::Authenticated),
    ("/log.v1.Logs/Produce", Permission::Produce),
    ("/log.v1.Logs/ProduceBatch", Permission::Produce),
    ("/log.v1.Logs/ProduceStream", Permission::Produce),
    ("/log.v1.Logs/Consume", Permission::Consume),
    ("/log.v1.Logs/ConsumeStream", Permission::Consume),
    ("/log.v1.Logs/ConsumeBatch", Permission::Consume),
    ("/log.v1.Logs/GetLog", Permission::Consume),
    ("/log.v1.Logs/ListCursors", Permission::Consume),
    ("/log.v1.Logs/ReadFrames", Permission::Consume),
    ("/log.v1.Logs/GetOutcomes", Permission::Consume),
    ("/log.v1.Logs/GetCatalog", Permission::Authenticated),
    ("/log.v1.Logs/DeleteCursor", Permission::Consume),
    ("/log.v1.Logs/CreateLog", Permission::Admin),
    ("/log.v1.Logs/ConfigureLog", Permission::Admin),
    ("/log.v1.Logs/DeleteLog", Permission::Admin),
    ("/log.v1.Logs/TruncateLog", Permission::Admin),
    ("/log.v1.Logs/ListLogs", Permission::Authenticated),
    ("/log.v1.Logs/CreateTopic", Permission::Admin),
    ("/log.v1.Logs/ConfigureTopic", Permission::Admin),
    ("/log.v1.Logs/DeleteTopic", Permission::Admin),
    ("/log.v1.Logs/GetTopic", Permission::Consume),
    ("/log.v1.Logs/ListTopics", Permission::Authenticated),
    ("/log.v1.Logs/AppendToRestore", Permission::Admin),
    // These messages name no log; tests/program/restoring has those that do.
    ("/log.v1.Logs/BeginRestore", Permission::Authenticated),
    ("/log.v1.Logs/PublishRestore", Permission::Authenticated),
    ("/log.v1.Logs/CheckRestore", Permission::Authenticated),
    ("/log.v1.Logs/ReplaceTopics", Permission::Authenticated),
    ("/log.v1.Logs/CancelRestore", Permission::Authenticated),
    // The message names no cursor, and so no log; tests/program/cli has those that do.
    ("/log.v1.Logs/SetCursors", Permission::Authenticated),
    ("/log.v1.Logs/ListGroups", Permission::Authenticated),
    ("/log.v1.Logs/GetGroup", Permission::Group),
    ("/log.v1.Logs/ResetGroup", Permission::Group),
    ("/log.v1.Logs/DeleteGroup", Permission::Group),
    ("/log.v1.Logs/ResetGroupOffsets", Permission::Group),
    ("/log.v1.Logs/DeleteGroupOffsets", Permission::Group),
    ("/log.v1.Logs/ListTransactions", Permission::Authenticated),
    ("/log.v1.Logs/AbortTransaction", Permission::Admin),
    ("/log.v1.Logs/GetBucket", Permission::Metrics),
    ("/log.v1.Logs/FlushBucket", Permission::Admin),
    ("/log.v1.Logs/TakeOverBucket", Permission::Admin),
    ("/log.v1.Logs/GetRollback", Permission::Authenticated),
    ("/log.v1.Logs/GetHealth", Permission::Authenticated),
    ("/log.v1.Logs/PreviewTakeOver", Permission::Admin),
    ("/log.v1.Logs/ConfirmBucket", Permission::Admin),
    ("/log.v1.Cluster/GetCluster", Permission::Authenticated),
    ("/log.v1.Cluster/ChangeCluster", Permission::Admin),
    ("/grpc.health.v1.Health/Check", Permission::Nothing),
    ("/grpc.health.v1.Health/Watch", Permission::Nothing),
    ("/grpc.reflection.v1.ServerReflection/ServerReflectionInfo", Permission::Authenticated),
    ("/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo", Permission::Authenticated),
];

/// A caller, as the server should see it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Identity {
    /// The handshake fails.
    NoConnection,
    /// The caller isn't authenticated.
    Unknown,
    /// An authenticated caller without any permission.
    Stranger,
    Reader,
    Root,
}

/// The outcome of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outcome {
    NoConnection,
    Unauthenticated,
    Denied,
    Allowed,
}

fn expected(is: Identity, needs: Permission) -> Outcome {
    match (is, needs) {
        (Identity::NoConnection, _) => Outcome::NoConnection,
        (_, Permission::Nothing) | (Identity::Root, _) => Outcome::Allowed,
        (Identity::Unknown, _) => Outcome::Unauthenticated,
        (Identity::Stranger | Identity::Reader, Permission::Authenticated)
        | (Identity::Reader, Permission::Consume) => Outcome::Allowed,
        (Identity::Stranger | Identity::Reader, _) => Outcome::Denied,
    }
}

/// A kind of caller: its name, its certificate, its `Authorization` header, and the identity that it should get.
type Kind = (String, Option<IdentityFiles>, Option<String>, Identity);

/// Returns callers with all kinds of tokens. If there is a certificate, each of them has it, too.
fn with_tokens(callers: &Callers, certificate: Option<&IdentityFiles>) -> Vec<Kind> {
    let kind = |name: &str, authorization: Option<String>, is| {
        (format!("token: {name}"), certificate.cloned(), authorization, is)
    };
    let bearer = |token: String| Some(format!("Bearer {token}"));
    let without = if certificate.is_some() { Identity::Root } else { Identity::Unknown };
    let other = |is| if certificate.is_some() { Identity::Unknown } else { is };
    let mut kinds = vec![
        kind("none", None, without),
        kind("right", bearer(callers.token("root")), Identity::Root),
        kind("of a reader", bearer(callers.token("reader")), other(Identity::Reader)),
        kind("without permission", bearer(callers.token("stranger")), other(Identity::Stranger)),
        kind("of the anonymous subject", bearer(callers.token(ANONYMOUS)), Identity::Unknown),
        kind("as a password", Some(basic("any", &callers.token("root"))), Identity::Root),
        kind("a password that is none", Some(basic("root", "root")), Identity::Unknown),
    ];
    for (name, token) in callers.bad_tokens() {
        kinds.push(kind(name, bearer(token), Identity::Unknown));
    }
    kinds
}

fn with_certificates(callers: &Callers) -> Vec<Kind> {
    let kind = |name: &str, files, is| (format!("certificate: {name}"), files, None, is);
    vec![
        kind("none", None, Identity::NoConnection),
        kind("of another CA", Some(callers.of_another_authority()), Identity::NoConnection),
        kind("expired", Some(callers.expired()), Identity::NoConnection),
        kind("not yet valid", Some(callers.not_yet_valid()), Identity::NoConnection),
        kind("self-signed", Some(callers.self_signed()), Identity::NoConnection),
        kind("of a server", Some(callers.server("posing")), Identity::NoConnection),
        kind("without permission", Some(callers.client("stranger")), Identity::Stranger),
        kind("of a reader", Some(callers.client("reader")), Identity::Reader),
        kind("of the anonymous subject", Some(callers.client(ANONYMOUS)), Identity::Unknown),
        kind("in another case", Some(callers.client("Root")), Identity::Stranger),
        kind("right", Some(callers.client("root")), Identity::Root),
    ]
}

fn of_status(status: u16) -> Outcome {
    match status {
        401 => Outcome::Unauthenticated,
        403 => Outcome::Denied,
        _ => Outcome::Allowed,
    }
}

fn of_code(code: Code) -> Outcome {
    match code {
        Code::Unauthenticated => Outcome::Unauthenticated,
        Code::PermissionDenied => Outcome::Denied,
        _ => Outcome::Allowed,
    }
}

/// The words with which a denial names the action, and begins to name the object.
fn lacking(needs: Permission) -> String {
    match needs {
        Permission::Group => "`consume` on `group:".to_owned(),
        action => format!("`{action:?}` on `").to_lowercase(),
    }
}

/// Makes all requests as one kind of caller, and collects the messages of failed logins in `said`.
async fn try_all(
    server: &Server,
    callers: &Callers,
    kind: &Kind,
    said: &mut BTreeMap<String, String>,
) {
    let (name, certificate, authorization, is) = kind;
    let caller = Caller::new(server, callers, certificate.clone(), authorization.as_deref());
    let scheme = authorization.as_deref().and_then(|header| header.split(' ').next());
    let mut check_message = |protocol: &str, outcome, needs, message: String| match outcome {
        // The message depends only on the kind of credentials, so it reveals no reason.
        Outcome::Unauthenticated => {
            let first = said.entry(format!("{protocol} {scheme:?}")).or_insert(message.clone());
            assert_eq!(*first, message, "{name}");
        }
        Outcome::Denied => assert!(message.contains(&lacking(needs)), "{name}: {message}"),
        Outcome::NoConnection | Outcome::Allowed => {}
    };
    for (method, path, needs) in ROUTES.into_iter().chain(ELSEWHERE) {
        let path =
            path.replace("{offset}", "0").replace("{log}", "@default").replace("{cursor}", "c");
        let path = path.replace("{topic}", "@default").replace("{group}", "g");
        let response = caller.http(method, &path).await;
        let outcome =
            response.as_ref().map_or(Outcome::NoConnection, |(status, _)| of_status(*status));
        assert_eq!(outcome, expected(*is, needs), "{name}: {method} {path}");
        if let Some((_, body)) = response
            && method != "HEAD"
        {
            check_message("HTTP", outcome, needs, body);
        }
    }
    for (path, needs) in METHODS {
        let response = caller.grpc(path).await;
        let outcome = response.as_ref().map_or(Outcome::NoConnection, |(code, _)| of_code(*code));
        assert_eq!(outcome, expected(*is, needs), "{name}: {path}: {response:?}");
        if let Ok((_, message)) = response {
            check_message("gRPC", outcome, needs, message);
        }
    }
}

async fn try_everybody(mode: Mode, kinds: impl FnOnce(&Callers) -> Vec<Kind>) {
    let callers = Callers::new();
    let server = Server::start(&callers, mode, POLICY).await;
    try_kinds(&server, &callers, kinds(&callers)).await;
}

async fn try_kinds(server: &Server, callers: &Callers, kinds: Vec<Kind>) {
    let mut said = BTreeMap::new();
    for kind in kinds {
        try_all(server, callers, &kind, &mut said).await;
    }
    assert!(!said.is_empty(), "no login has failed");
}

/// Makes Kafka's requests about the topic, the group and the transactional id of this name, and returns their errors.
fn try_kafka(address: &str, name: &str) -> [Option<i16>; 12] {
    let mut client = Connection::to(address);
    [
        client.create_topic(name, 1, &[]).err(),
        client.grow_topic(name, 2).err(),
        client.n_partitions(name).err(),
        client.own_configs(name).err(),
        client.produce(name, &Batch::of(&[Record::of(b"v")]).encode()).err(),
        client.fetch(name, 0).err(),
        client.offset_at(name, LATEST).err(),
        client.delete_records(name, 0).err(),
        client.commit(&Member::outside(name), Commit::new(name, 0, 0)).err(),
        client.delete_group(name).err(),
        client.delete_topic(name).err(),
        Transactional::try_start(client, name, LONG_TIMEOUT_MS).err(),
    ]
}

#[test]
fn the_anonymous_subject_has_only_its_own_rules_and_only_on_its_listener() {
    let rules = [
        "own, admin",
        "own, produce",
        "own, consume",
        "group:own, consume",
        "transaction:own, produce",
    ];
    let policy = rules.map(|rule| format!("p, {ANONYMOUS}, {rule}\n")).concat();
    let open = own_address();
    let server = Guarded::start_by(&format!("{policy}p, anonymous, *, admin\n"), |flags| {
        let listener = ["--external-kafka-addr", &open, "--advertise-external-kafka", &open];
        let security = ["--external-kafka-security", "plaintext"];
        block_on(Servers::standalone(&[flags, &listener, &security].concat()))
    });
    server.login("anonymous").create_topic("other", 1, &[]).expect("an ordinary subject");
    assert_eq!(try_kafka(&open, "own"), [None; 12]);
    let mut denied = [Some(code::TOPIC_AUTHORIZATION_FAILED); 12];
    denied[8..10].fill(Some(code::GROUP_AUTHORIZATION_FAILED));
    denied[11] = Some(code::TRANSACTIONAL_ID_AUTHORIZATION_FAILED);
    assert_eq!(try_kafka(&open, "other"), denied);

    let mut client = Connection::to(&open);
    assert!(client.topics().is_empty());
    let mut handshake = client.call(api::SASL_HANDSHAKE, 1, &Fields::default().string("PLAIN"));
    assert_eq!(handshake.outcome(), Err(code::ILLEGAL_SASL_STATE));
    let mut elsewhere = Connection::to(&server.servers.kafka[0]);
    assert!(elsewhere.send(api::METADATA, 1, &Fields::default().i32(-1)).try_receive().is_none());
    assert_eq!(block_on(server.servers.get(0, "/v1/topics")).expect("a response").0, 401);
    let said = block_on(server.servers.run(0, "topics list")).expect_err("rejected");
    assert!(said.contains("not authenticated"), "{said}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow; .ci/run runs it"]
async fn tokens_over_tls() {
    let mode = Mode { certificates: false, tokens: true, users: false };
    try_everybody(mode, |callers| with_tokens(callers, None)).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow; .ci/run runs it"]
async fn certificates() {
    let mode = Mode { certificates: true, tokens: false, users: false };
    try_everybody(mode, |callers| {
        let mut kinds = with_certificates(callers);
        // Where tokens aren't accepted, a request with a token is rejected, even if it has a good certificate.
        let token = Some(format!("Bearer {}", callers.token("root")));
        kinds.push(("both".to_owned(), Some(callers.client("root")), token, Identity::Unknown));
        kinds
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow; .ci/run runs it"]
async fn certificates_and_tokens() {
    let mode = Mode { certificates: true, tokens: true, users: false };
    try_everybody(mode, |callers| {
        let mut kinds = with_certificates(callers);
        kinds.extend(with_tokens(callers, Some(&callers.client("root"))));
        kinds
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow; .ci/run runs it"]
async fn passwords_and_tokens() {
    let callers = Callers::new();
    let mode = Mode { certificates: false, tokens: true, users: true };
    let server = Server::start(&callers, mode, POLICY).await;
    for name in ["root", "reader", "gone"] {
        server.edit_users(&format!("add {name}"), "right");
    }
    // This user logs in before the removal, so the server remembers the password.
    let gone = Caller::new(&server, &callers, None, Some(&basic("gone", "right")));
    assert_eq!(gone.http("GET", "/v1/log").await.expect("a response").0, 200);
    server.edit_users("remove gone", "");
    let kinds = [
        ("right password", basic("root", "right"), Identity::Root),
        ("password of a reader", basic("reader", "right"), Identity::Reader),
        ("wrong password", basic("root", "wrong"), Identity::Unknown),
        ("unknown user", basic("Root", "right"), Identity::Unknown),
        ("anonymous subject", basic(ANONYMOUS, ""), Identity::Unknown),
        ("removed user", basic("gone", "right"), Identity::Unknown),
        ("token as a password", basic("root", &callers.token("reader")), Identity::Reader),
    ];
    let kinds = kinds.map(|(name, header, is)| (name.to_owned(), None, Some(header), is));
    try_kinds(&server, &callers, kinds.into()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_password_does_not_replace_the_subject_of_a_certificate() {
    let callers = Callers::new();
    let mode = Mode { certificates: true, tokens: false, users: true };
    let server = Server::start(&callers, mode, POLICY).await;
    server.edit_users("add root", "right");
    for (certified, password, status) in
        [("root", "right", 200), ("root", "wrong", 401), ("reader", "right", 401)]
    {
        let login = basic("root", password);
        let caller = Caller::new(&server, &callers, Some(callers.client(certified)), Some(&login));
        assert_eq!(caller.http("GET", "/v1/log").await.expect("a response").0, status);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_is_missing_from_the_lists() {
    let callers = Callers::new();
    let mode = Mode { certificates: false, tokens: true, users: false };
    let server = Server::start(&callers, mode, POLICY).await;
    let token = format!("Bearer {}", callers.token("root"));
    let caller = Caller::new(&server, &callers, None, Some(&token));
    let (status, document) = caller.http("GET", "/openapi.json").await.expect("a response");
    assert_eq!(status, 200);
    let document: serde_json::Value = serde_json::from_str(&document).expect("JSON");
    let mut documented = Vec::new();
    for (path, operations) in document["paths"].as_object().expect("paths") {
        for method in operations.as_object().expect("operations").keys() {
            documented.push((method.to_uppercase(), path.clone()));
        }
    }
    let mut listed: Vec<_> =
        ROUTES.iter().map(|(method, path, _)| ((*method).to_owned(), (*path).to_owned())).collect();
    documented.sort();
    listed.sort();
    assert_eq!(listed, documented);

    let mut served = Vec::new();
    for set in [
        proglog::testing::wire::v1::FILE_DESCRIPTOR_SET,
        tonic_health::pb::FILE_DESCRIPTOR_SET,
        tonic_reflection::pb::v1::FILE_DESCRIPTOR_SET,
        tonic_reflection::pb::v1alpha::FILE_DESCRIPTOR_SET,
    ] {
        let set = FileDescriptorSet::decode(set).expect("descriptors");
        for (file, service) in set.file.iter().flat_map(|f| f.service.iter().map(move |s| (f, s))) {
            let paths = service.method.iter();
            served.extend(
                paths.map(|method| {
                    format!("/{}.{}/{}", file.package(), service.name(), method.name())
                }),
            );
        }
    }
    let mut listed: Vec<_> = METHODS.iter().map(|(path, _)| (*path).to_owned()).collect();
    served.sort();
    listed.sort();
    assert_eq!(listed, served);
}

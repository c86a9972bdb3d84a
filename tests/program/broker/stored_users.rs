//! Stored users: Kafka's APIs for them, their logins in every interface, and the commands that move stored rules.

use std::num::NonZeroU32;

use aws_lc_rs::pbkdf2;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use kafka_protocol::messages::alter_user_scram_credentials_request::{
    ScramCredentialDeletion, ScramCredentialUpsertion,
};
use kafka_protocol::messages::describe_user_scram_credentials_request::UserName;
use kafka_protocol::messages::*;
use rustix::process::Signal;
use tempfile::TempDir;

use crate::broker::support::{Broker, TOPIC, block_on, write_private};
use crate::broker::wire::{Wire, bytes, message, only, text};
use crate::kafka::{Connection, Fields, api, code};
use crate::servers::{Servers, proglog, program};

const SHA_256: i8 = 1;
const SHA_512: i8 = 2;
const CLUSTER_AUTHORIZATION_FAILED: i16 = 31;

/// The format of `acl export`. It lets sam describe the cluster, and read all topics but one.
const RULES: &str = concat!(
    r#"{"permission":"DENY","principal":"User:*","operation":"ALL","#,
    r#""resource_type":"TOPIC","pattern_type":"PREFIXED","name":"secret.","host":"127.0.0.1"}"#,
    "\n",
    r#"{"permission":"ALLOW","principal":"User:sam","operation":"DESCRIBE","#,
    r#""resource_type":"CLUSTER","pattern_type":"LITERAL","name":"kafka-cluster","host":"*"}"#,
    "\n",
    r#"{"permission":"ALLOW","principal":"User:sam","operation":"READ","#,
    r#""resource_type":"TOPIC","pattern_type":"LITERAL","name":"*","host":"*"}"#,
    "\n",
);

/// A server whose users file has root, with the password "right". Its policy makes root and sam administrators.
struct Scene {
    servers: Servers,
    files: TempDir,
    root: Wire,
}

impl Scene {
    fn start() -> Scene {
        let files = tempfile::tempdir().expect("a directory");
        let users = write_private(&files, "users", "");
        let password = write_private(&files, "password", "right");
        let add = ["users", "add", "root", "--users-file", &users, "--password-file", &password];
        block_on(proglog(&add)).expect("added");
        let policy = write_private(&files, "policy", "p, root, *, admin\np, sam, *, admin\n");
        let flags = ["--users-file", &users, "--acl-policy-file", &policy, "--stored-access"];
        let servers = block_on(Servers::standalone(&flags));
        let mut root = plain(&servers, "root", "right").expect("a login");
        root.create_topic(TOPIC, 1, &[]).expect("created");
        Scene { servers, files, root: Wire::new(root, 0).with_tags(true) }
    }

    fn upsertion(&self, name: &str, mechanism: i8, password: &str) -> ScramCredentialUpsertion {
        let (algorithm, n_bytes) = match mechanism {
            SHA_256 => (pbkdf2::PBKDF2_HMAC_SHA256, 32),
            _ => (pbkdf2::PBKDF2_HMAC_SHA512, 64),
        };
        let mut salted = vec![0; n_bytes];
        let iterations = NonZeroU32::new(4097).expect("not zero");
        pbkdf2::derive(algorithm, iterations, b"pepper", password.as_bytes(), &mut salted);
        message!(
            self.root,
            ScramCredentialUpsertion {
                name: text(name),
                mechanism,
                iterations: 4097,
                salt: bytes("pepper"),
                salted_password: salted.into(),
            }
        )
    }

    fn put(&self, name: &str, mechanism: i8, password: &str) {
        let upsertions = vec![self.upsertion(name, mechanism, password)];
        assert_eq!(alter(&self.root, &[], upsertions), [(name.to_owned(), 0)]);
    }

    fn delete(&self, name: &str, mechanism: i8) {
        assert_eq!(alter(&self.root, &[(name, mechanism)], Vec::new()), [(name.to_owned(), 0)]);
    }

    /// The status of a request for the topic over HTTP.
    fn status(&self, name: &str, password: &str) -> u16 {
        let login = STANDARD.encode(format!("{name}:{password}"));
        let header = format!("Authorization: Basic {login}\r\n");
        let line = format!("GET /v1/topics/{TOPIC}");
        block_on(self.servers.call(0, &line, &header, "")).expect("a response").0
    }

    /// Runs `proglog acl` with a login. Returns its exit code, its output and its messages.
    fn acl(&self, words: &[&str], [mechanism, name, password]: [&str; 3]) -> (i32, String, String) {
        let properties = format!(
            "security.protocol=SASL_PLAINTEXT\nsasl.mechanism={mechanism}\n\
             sasl.username={name}\nsasl.password={password}\n"
        );
        let config = write_private(&self.files, "kafka.properties", &properties);
        let mut command = std::process::Command::new(program());
        command.arg("acl").args(words);
        command.args(["--kafka", &self.servers.kafka[0], "--kafka-config", &config]);
        let output = command.output().expect("proglog runs");
        let [out, said] =
            [output.stdout, output.stderr].map(|it| String::from_utf8(it).expect("text"));
        (output.status.code().expect("an exit code"), out, said)
    }

    fn import(&self, rules: &str) -> (i32, String, String) {
        self.acl(&["import", &write_private(&self.files, "rules", rules)], ROOT)
    }
}

const ROOT: [&str; 3] = ["PLAIN", "root", "right"];

fn plain(servers: &Servers, name: &str, password: &str) -> Option<Connection> {
    let mut connection = Connection::to(&servers.kafka[0]);
    connection.call(api::SASL_HANDSHAKE, 1, &Fields::default().string("PLAIN"));
    let message = Fields::default().bytes(format!("\0{name}\0{password}").as_bytes());
    let outcome = connection.call(api::SASL_AUTHENTICATE, 0, &message).outcome();
    outcome.ok().map(|()| connection)
}

/// Returns the error code for each user.
fn alter(
    wire: &Wire,
    deletions: &[(&str, i8)],
    upsertions: Vec<ScramCredentialUpsertion>,
) -> Vec<(String, i16)> {
    let deletions = Vec::from_iter(deletions.iter().map(|&(name, mechanism)| {
        message!(wire, ScramCredentialDeletion { name: text(name), mechanism })
    }));
    let request = message!(wire, AlterUserScramCredentialsRequest { deletions, upsertions });
    wire.call(&request).results.iter().map(|it| (it.user.to_string(), it.error_code)).collect()
}

/// Returns a line for each user, with the name, the error code, and each mechanism with its iterations.
fn describe(wire: &Wire, names: &[&str]) -> Result<Vec<String>, i16> {
    let users = names.iter().map(|name| message!(wire, UserName { name: text(name) }));
    let users = Some(users.collect());
    let response = wire.call(&message!(wire, DescribeUserScramCredentialsRequest { users }));
    let lines = response.results.iter().map(|user| {
        let infos = user.credential_infos.iter().map(|it| (it.mechanism, it.iterations));
        format!("{} {} {:?}", user.user.as_str(), user.error_code, Vec::from_iter(infos))
    });
    if response.error_code == 0 { Ok(lines.collect()) } else { Err(response.error_code) }
}

#[test]
fn each_entry_gets_the_error_that_kafka_has_for_it_and_only_valid_ones_are_stored() {
    let scene = Scene::start();
    let valid = scene.upsertion("valid", SHA_512, "x");
    let named = |name: &str| valid.clone().with_name(text(name));
    let upsertions = vec![
        named(""),
        named("ANONYMOUS"),
        named("a:b"),
        named("a=b"),
        named("few").with_iterations(4095),
        named("many").with_iterations(16385),
        named("md5").with_mechanism(3),
        named("root"),
        named("short").with_salted_password(bytes("x")),
        named("twice"),
        named("unsalted").with_salt(bytes("")),
        named("valid"),
    ];
    let unacceptable = code::UNACCEPTABLE_CREDENTIAL;
    let expected = [
        ("", unacceptable),
        ("ANONYMOUS", unacceptable),
        ("a:b", unacceptable),
        ("a=b", unacceptable),
        ("few", unacceptable),
        ("many", unacceptable),
        ("md5", code::UNSUPPORTED_SASL_MECHANISM),
        ("nobody", code::RESOURCE_NOT_FOUND),
        ("root", unacceptable),
        ("short", unacceptable),
        ("twice", code::DUPLICATE_RESOURCE),
        ("unsalted", unacceptable),
        ("valid", 0),
    ];
    let results = alter(&scene.root, &[("nobody", SHA_512), ("twice", SHA_256)], upsertions);
    assert_eq!(results, expected.map(|(name, code)| (name.to_owned(), code)));

    // Neither the file's user nor a mechanism that a user lacks can be deleted.
    let results = alter(&scene.root, &[("root", SHA_512), ("valid", SHA_256)], Vec::new());
    assert!(results.iter().all(|(_, code)| *code == code::RESOURCE_NOT_FOUND), "{results:?}");
    assert_eq!(describe(&scene.root, &[]).expect("a list"), ["valid 0 [(2, 4097)]"]);
    let described = describe(&scene.root, &["root", "valid", "valid"]);
    assert_eq!(described.expect("a list"), ["root 91 []", "valid 92 []"]);
}

#[test]
fn the_apis_are_listed_only_with_the_flag_and_there_are_no_quotas() {
    let lists = |wire: &Wire| {
        let listed = wire.call(&ApiVersionsRequest::default()).api_keys;
        [48, 49, 50, 51].map(|key| listed.iter().any(|api| api.api_key == key))
    };
    assert_eq!(lists(&Wire::new(Broker::start().connect(), 0)), [false; 4]);
    let mut scene = Scene::start();
    assert_eq!(lists(&scene.root), [true, false, true, true]);
    for version in [0, 1] {
        scene.root.version = version;
        let response = scene.root.call(&DescribeClientQuotasRequest::default());
        assert_eq!((response.error_code, response.entries), (0, Some(Vec::new())));
    }
}

#[test]
fn a_stored_user_logs_in_everywhere_and_gets_only_what_stored_rules_allow() {
    let scene = Scene::start();
    scene.put("sam", SHA_256, "older");
    assert_eq!(scene.status("sam", "older"), 403, "the FILE APPLIES to a stored user");
    let sam = Wire::new(plain(&scene.servers, "sam", "older").expect("a login"), 0);
    assert_eq!(describe(&sam, &[]), Err(CLUSTER_AUTHORIZATION_FAILED));
    let quotas = sam.call(&DescribeClientQuotasRequest::default());
    assert_eq!(quotas.error_code, CLUSTER_AUTHORIZATION_FAILED);

    assert_eq!(scene.import(RULES).0, 0);
    assert_eq!(describe(&sam, &[]).expect("a list"), ["sam 0 [(1, 4097)]"]);
    let results = alter(&sam, &[("sam", SHA_256)], Vec::new());
    assert_eq!(only(&results).1, CLUSTER_AUTHORIZATION_FAILED);
    assert_eq!(scene.acl(&["export"], ["SCRAM-SHA-512", "sam", "older"]).0, 1);

    let older = write_private(&scene.files, "password", "older");
    let list = [
        "users",
        "list",
        "--user",
        "sam",
        "--password-file",
        &older,
        "--kafka",
        &scene.servers.kafka[0],
    ];
    assert_eq!(
        block_on(proglog(&list)).expect("--user falls back to SHA-256"),
        "sam
"
    );

    // Each mechanism has its own password, and SHA-512 checks the plain ones.
    scene.put("sam", SHA_512, "newer");
    for (mechanism, password, exit) in [
        ("SCRAM-SHA-256", "older", 0),
        ("SCRAM-SHA-256", "newer", 1),
        ("SCRAM-SHA-512", "newer", 0),
        ("PLAIN", "newer", 0),
        ("PLAIN", "older", 1),
    ] {
        let (code, _, said) = scene.acl(&["export"], [mechanism, "sam", password]);
        assert_eq!(code, exit, "{mechanism} {password}: {said}");
    }
    assert_eq!([scene.status("sam", "newer"), scene.status("sam", "older")], [200, 401]);
    let password = write_private(&scene.files, "password", "newer");
    let read = format!("--log {TOPIC} read --user sam --password-file {password}");
    block_on(scene.servers.run(0, &read)).expect("a read over gRPC");
}

#[test]
fn a_server_without_the_flag_warns_that_it_ignores_stored_users() {
    let warnings_after_restart = |servers: &mut Servers, has_flag: bool| {
        servers.flags[0].retain(|flag| flag != "--stored-access");
        servers.flags[0].extend(has_flag.then(|| "--stored-access".to_owned()));
        servers.end(0, Signal::TERM);
        servers.start_one(0);
        block_on(servers.wait_for_status(0, "/readyz", 200));
        servers.said(0).matches("which this server ignores").count()
    };
    let mut scene = Scene::start();
    assert_eq!(warnings_after_restart(&mut scene.servers, false), 0, "nothing is stored");

    let mut scene = Scene::start();
    scene.put("sam", SHA_512, "x");
    assert_eq!(warnings_after_restart(&mut scene.servers, true), 0);
    assert_eq!(warnings_after_restart(&mut scene.servers, false), 1);
}

#[test]
fn the_audit_tells_a_stored_user_from_others() {
    let scene = Scene::start();
    scene.put("sam", SHA_512, "x");
    assert_eq!(scene.import(&RULES.replace("DESCRIBE", "ALTER")).0, 0);
    let sam = Wire::new(plain(&scene.servers, "sam", "x").expect("a login"), 0);
    assert_eq!(only(&alter(&sam, &[], vec![scene.upsertion("tim", SHA_512, "x")])).1, 0);
    let said = scene.servers.said(0);
    assert!(said.contains("subject=\"sam\" stored_user=true"), "{said}");
    assert!(said.contains("subject=\"root\"\n"), "{said}");
}

#[test]
fn connections_outlast_a_password_and_end_with_their_user_even_if_the_name_is_back() {
    let scene = Scene::start();
    assert_eq!(scene.import(RULES).0, 0);
    scene.put("sam", SHA_512, "first");
    let [mut busy, mut idle, mut fetching] =
        [(); 3].map(|()| plain(&scene.servers, "sam", "first").expect("a login"));

    scene.put("sam", SHA_512, "second");
    assert_eq!(busy.topics(), [TOPIC]);
    assert!(plain(&scene.servers, "sam", "first").is_none(), "an OLD PASSWORD logs in");

    fetching.send_fetch(TOPIC, 0, 30_000);
    scene.delete("sam", SHA_512);
    scene.put("sam", SHA_512, "second");
    let metadata = busy.send(api::METADATA, 1, &Fields::default().i32(-1)).try_receive();
    assert!(metadata.is_none(), "a DELETED USER keeps its connection");
    assert!(idle.try_receive().is_none() && fetching.try_receive().is_none());
    assert_eq!(plain(&scene.servers, "sam", "second").expect("a login").topics(), [TOPIC]);
}

#[test]
fn an_export_prints_what_was_imported_and_names_the_users() {
    let scene = Scene::start();
    scene.put("sam", SHA_512, "x");
    let shuffled = Vec::from_iter(RULES.lines().rev().chain([""]).chain(RULES.lines()));
    for _ in 0..2 {
        let (code, out, said) = scene.import(&shuffled.join("\r\n"));
        assert_eq!((code, &*out), (0, "imported 3 rules\n"), "{said}");
    }
    let (code, out, said) = scene.acl(&["export"], ROOT);
    assert_eq!((code, &*out), (0, RULES));
    assert!(said.contains("for the user sam\n"), "{said}");
}

#[test]
fn an_import_stores_nothing_of_an_invalid_file_and_no_allow_before_the_denies() {
    let scene = Scene::start();
    let deny = RULES.lines().next().expect("a rule");
    for (line, words) in [
        (deny.replace("DENY", "deny"), "`deny` is not one of DENY, ALLOW"),
        (deny.replace("127.0.0.1", "10.0.0.0/8"), "would never match"),
        (deny.replace("host", "hosts"), "unknown field `hosts`"),
        (deny.replace("secret.", &"x".repeat(40_000)), "more than 32767 bytes"),
        (deny[..40].to_owned(), "at column 40"),
    ] {
        let (code, _, said) = scene.import(&format!("{RULES}{line}\n"));
        assert!(code == 2 && said.contains("line 4: ") && said.contains(words), "{said}");
    }
    assert_eq!(scene.import("\n").0, 2);

    let large = |numbers: std::ops::Range<u32>| {
        String::from_iter(numbers.map(|n| deny.replace("secret.", &format!("{n:x<32000}")) + "\n"))
    };
    let (code, _, said) =
        scene.import(&format!("{RULES}{}", large(0..70).replace("DENY", "ALLOW")));
    assert!(code == 2 && said.contains("2 MiB"), "{said}");
    let (code, out, _) = scene.acl(&["export"], ROOT);
    assert_eq!((code, &*out), (5, ""));

    // Ten more large rules don't fit after these.
    assert_eq!(scene.import(&large(0..60)).0, 0);
    let n_stored = || scene.acl(&["export"], ROOT).1.lines().count();
    let (code, _, said) = scene.import(&format!("{RULES}{}", large(60..70)));
    assert!(code == 1 && said.contains("the server rejects the request"), "{said}");
    assert_eq!(n_stored(), 60);
    let (code, _, said) =
        scene.import(&format!("{RULES}{}", large(60..70).replace("DENY", "ALLOW")));
    assert!(code == 1 && said.contains("the deny rules are stored"), "{said}");
    assert_eq!(n_stored(), 61);
}

//! `proglog users` and `proglog acl` manage what a server stores, and stored users get through its restarts.

use std::io::Write;
use std::process::{Command, Stdio};

use rustix::process::Signal;
use serde_json::Value;

use crate::broker::support::{block_on, until};
use crate::cli::support::{Place, RunOutput};
use crate::kafka::{Connection, Fields, api};
use crate::servers::{Servers, program};

/// Servers whose administrator is root, with the password "right".
struct Scene {
    servers: Servers,
    place: Place,
}

impl Scene {
    fn start() -> Scene {
        Scene::start_by(|_, flags| block_on(Servers::standalone(flags)))
    }

    fn start_by(start: impl FnOnce(&Place, &[&str]) -> Servers) -> Scene {
        let place = Place::new();
        place.write("right", "right", 0o600);
        place.write(
            "policy",
            "p, root, *, admin\np, root, *, produce\np, root, *, consume\n",
            0o600,
        );
        place.run_bare("users add root --users-file users --password-file right").success();
        let [users, policy] = ["users", "policy"].map(|name| path(&place, name));
        let flags = ["--users-file", &users, "--acl-policy-file", &policy, "--stored-access"];
        Scene { servers: start(&place, &flags), place }
    }

    /// Runs a line that may begin with variables, as in a shell. `KAFKA` and `GRPC` stand for the servers' addresses.
    fn run_with(&self, line: &str, input: &str) -> RunOutput {
        let kafka = self.servers.kafka.join(",");
        let n_servers = self.servers.kafka.len();
        let grpc = self.servers.grpc[..n_servers].join(",");
        run(
            &self.place,
            &line.replace(" KAFKA", &format!(" {kafka}")).replace("GRPC", &grpc),
            input,
        )
    }

    fn as_root(&self, words: &str) -> RunOutput {
        self.run_with(
            &format!("PROGLOG_PASSWORD=right {words} --kafka KAFKA --user root"),
            "secret",
        )
    }

    /// Whether a user can log in with this password for each SCRAM mechanism.
    fn logs_in(&self, name: &str, password: &str) -> [bool; 2] {
        ["SCRAM-SHA-256", "SCRAM-SHA-512"].map(|mechanism| {
            self.place.write("login", &properties(mechanism, name, password), 0o600);
            let said = self.run_with("acl list --kafka KAFKA --kafka-config login", "");
            !said.stderr.contains("has rejected the login")
        })
    }

    /// The rules that `acl list` prints with these flags, with `|` between the fields.
    fn listed(&self, flags: &str) -> Vec<String> {
        let fields = [
            "permission",
            "principal",
            "operation",
            "resource_type",
            "pattern_type",
            "name",
            "host",
        ];
        let printed = self.as_root(&format!("acl list --output json {flags}")).success();
        let rules = printed.lines().map(|line| serde_json::from_str::<Value>(line).expect("JSON"));
        rules
            .map(|rule| fields.map(|field| rule[field].as_str().expect("text")).join("|"))
            .collect()
    }

    /// Stores sam, who has the password "secret" and may read the topic `t`, which has one record.
    fn add_reader(&self) {
        self.as_root("users add sam").success();
        self.as_root("acl add sam --operation Read --topic t").success();
        for command in ["topics create t", "append --topic t"] {
            let line = format!(
                "PROGLOG_PASSWORD=right {command} --server GRPC --user root --retry-for 1m"
            );
            self.run_with(&line, "tea").success();
        }
    }
}

fn path(place: &Place, name: &str) -> String {
    place.log().with_file_name(name).display().to_string()
}

fn properties(mechanism: &str, name: &str, password: &str) -> String {
    format!(
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanism={mechanism}\nsasl.username={name}\nsasl.password={password}\n"
    )
}

/// Runs a line that may begin with variables, as in a shell.
pub(super) fn run(place: &Place, line: &str, input: &str) -> RunOutput {
    let words = shlex::split(line).expect("balanced quotes");
    let n_variables = words.iter().take_while(|word| word.starts_with("PROGLOG_")).count();
    let mut command = place.bare_command(&words[n_variables..]);
    command.envs(words[..n_variables].iter().filter_map(|word| word.split_once('=')));
    let output = assert_cmd::Command::from_std(command).write_stdin(input).output();
    RunOutput::of(output.expect("proglog runs"))
}

#[track_caller]
pub(super) fn assert_fails(said: &RunOutput, exit: i32, words: &str) {
    assert!(
        said.exit == Some(exit) && said.stderr.contains(words),
        "{:?}: {}",
        said.exit,
        said.stderr
    );
}

#[test]
fn a_stored_user_gets_both_mechanisms_and_loses_both() {
    let scene = Scene::start();
    assert_eq!(scene.as_root("users add sam").success(), "added the user sam\n");
    assert_eq!(scene.logs_in("sam", "secret"), [true; 2]);
    assert_eq!(
        scene.as_root("users add sam --password-file right").success(),
        "changed the password of sam\n"
    );
    assert_eq!(scene.logs_in("sam", "right"), [true; 2]);
    assert_eq!(scene.as_root("users list").success(), "sam\n");
    assert_fails(&scene.as_root("users add root"), 1, "users file has this name");

    assert_eq!(scene.as_root("users remove sam").success(), "removed the user sam\n");
    assert_eq!(scene.logs_in("sam", "right"), [false; 2]);
    assert_fails(&scene.as_root("users remove sam"), 1, "no user `sam` is stored");
}

#[test]
fn the_callers_password_never_becomes_the_new_one() {
    let scene = Scene::start();
    let add = "users add sam --kafka KAFKA --user root";
    for own in ["PROGLOG_PASSWORD=right", "PROGLOG_PASSWORD_FILE=right"] {
        assert_fails(&scene.run_with(&format!("{own} {add}"), ""), 2, "the password is empty");
    }
    let said = scene.run_with(&format!("{add} --password-file right"), "");
    assert_fails(&said, 2, "--password-file names the new password");
    assert_eq!(scene.as_root("users list").success(), "");

    scene.place.write("new", "other\r\n", 0o600);
    scene.run_with(&format!("PROGLOG_PASSWORD_FILE=right {add} --password-file new"), "").success();
    assert_eq!(scene.logs_in("sam", "other"), [true; 2]);
}

#[test]
fn the_command_line_chooses_between_two_logins_and_two_places() {
    let scene = Scene::start();
    scene.as_root("users add sam").success();
    scene.place.write("good", &properties("PLAIN", "root", "right"), 0o600);
    let run =
        |before: &str, flags: &str| scene.run_with(&format!("{before} users list {flags}"), "");
    let root = "PROGLOG_USER=root PROGLOG_PASSWORD=right";
    for (variables, flags) in [
        (root, ""),
        ("PROGLOG_KAFKA_CONFIG=good", ""),
        ("PROGLOG_USER=nobody PROGLOG_TLS_CA=missing", "--kafka-config good"),
        ("PROGLOG_KAFKA_CONFIG=missing", "--user root --password-file right"),
        ("PROGLOG_USERS_FILE=users", "--kafka-config good"),
    ] {
        assert_eq!(
            run(variables, &format!("--kafka KAFKA {flags}")).success(),
            "sam\n",
            "{variables}"
        );
    }
    assert_eq!(run(root, "--users-file users").success(), "root\n");
    for (variables, flags, words) in [
        ("", "--kafka KAFKA --kafka-config good --user root", "both say how to log in"),
        ("PROGLOG_KAFKA_CONFIG=good PROGLOG_USER=root", "--kafka KAFKA", "has two logins"),
        (root, "--kafka KAFKA --users-file users", "both say where"),
        ("PROGLOG_USERS_FILE=users", "--user root", "--user needs --kafka"),
        ("", "", "nothing says where"),
    ] {
        assert_fails(&run(variables, flags), 2, words);
    }
}

#[test]
fn tls_carries_a_password_and_a_token() {
    let scene = Scene::start_by(|place, flags| {
        place.write("key", "0f4e9a1c7b3d58e2a6c0f91d4b7e3a85c2d6f0b9e8a14c73", 0o600);
        place.run_bare("certs init").success();
        place.run_bare("certs server --name log.example").success();
        let [cert, key, tokens] =
            ["certs/server.pem", "certs/server-key.pem", "key"].map(|it| path(place, it));
        let more = ["--tls-cert", &cert, "--tls-key", &key, "--token-key", &tokens];
        let mut servers = Servers::stopped_standalone(&[flags, &more].concat());
        servers.start_one(0);
        servers
    });
    let tls = "--tls-ca certs/ca.pem --tls-server-name log.example";
    until("the server is ready", || {
        (scene.as_root(&format!("users add sam {tls}")).exit == Some(0)).then_some(())
    });

    let token = scene.place.run_bare("token issue --sub root --ttl 1h --key key").success();
    let line = format!("PROGLOG_TOKEN={} users list --kafka KAFKA {tls}", token.trim());
    assert_eq!(scene.run_with(&line, "").success(), "sam\n");
    assert_fails(&scene.as_root("users list --tls-ca certs/ca.pem"), 1, "TLS with");
}

#[test]
fn no_password_is_sent_without_tls_except_to_a_loopback_address() {
    let scene = Scene::start();
    scene.place.write("good", &properties("SCRAM-SHA-512", "root", "right"), 0o600);
    // This form doesn't count as loopback, but it leads to the test's own server.
    let (host, port) = scene.servers.kafka[0].split_once(':').expect("an address");
    for words in ["acl list --user root", "users add sam", "users add sam --kafka-config good"] {
        let line = format!("PROGLOG_PASSWORD=right {words} --kafka [::ffff:{host}]:{port}");
        assert_fails(&scene.run_with(&line, "secret"), 2, "needs TLS");
    }
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn the_flags_stand_for_the_rules_that_kafkas_script_stores() {
    let scene = Scene::start();
    let cases: Vec<Value> =
        serde_json::from_str(include_str!("../../data/kafka-acls/cases.json")).expect("JSON");
    for case in cases {
        let flags = case["proglog"].as_str().expect("flags");
        let rules: Vec<String> = serde_json::from_value(case["rules"].clone()).expect("rules");
        let added = scene.as_root(&format!(
            "PROGLOG_TOPIC=other PROGLOG_GROUP=other acl add {flags} --output json"
        ));
        if rules.is_empty() {
            assert_eq!(added.exit, Some(2), "{flags}");
            continue;
        }
        assert_eq!(added.success().lines().count(), rules.len(), "{flags}");
        assert_eq!(scene.listed(""), rules, "{flags}");
        scene.as_root(&format!("acl remove {flags} --yes")).success();
    }
    assert_eq!(scene.listed(""), [""; 0]);
}

#[test]
fn rules_that_cover_nothing_and_a_wrong_password_get_advice() {
    let scene = Scene::start();
    for (words, advice) in [
        ("acl add urn:sam --deny --topic t", "`User:urn:sam`"),
        ("acl list urn:ann", "`User:urn:ann`"),
        ("acl add sam --topic a,b", "`a,b` cover no topic"),
        ("acl add sam --prefixed --topic '*'", "`*` cover no topic"),
    ] {
        let said = scene.as_root(words);
        assert!(said.exit == Some(0) && said.stderr.contains(advice), "{words}: {}", said.stderr);
    }
    assert_eq!(scene.as_root("acl add sam --topic '*' --topic a.b_c-1").stderr, "");
    let wrong = scene.run_with("PROGLOG_PASSWORD=wrong acl list --kafka KAFKA --user root", "");
    assert_fails(&wrong, 1, "check --user and its password");
}

#[test]
fn a_removal_needs_consent_and_takes_no_other_rule() {
    let scene = Scene::start();
    for flags in [
        "--topic t --operation Read",
        "--topic t --prefixed",
        "--topic t --host ::1",
        "--topic t --deny",
    ] {
        scene.as_root(&format!("acl add sam {flags}")).success();
    }
    let before = scene.listed("");
    for flags in ["sam --topic t", "'*' --topic t --deny", "sam --topic '*' --deny"] {
        assert_fails(
            &scene.as_root(&format!("acl remove {flags} --yes")),
            1,
            "doesn't have the rule",
        );
    }
    let unconfirmed = scene.as_root("acl remove sam --topic t --deny");
    assert_fails(&unconfirmed, 2, "add --yes");
    assert!(unconfirmed.stdout.contains("DENY") && unconfirmed.stderr.contains("deny rule"));

    for (answer, left) in [("n", &before[..]), ("y", &before[1..])] {
        let line = format!(
            "$P acl remove sam --topic t --deny --user root --kafka {}",
            scene.servers.kafka[0]
        );
        let mut command = Command::new("script");
        command.args(["-qec", &line, "/dev/null"]).env("SHELL", "/bin/sh");
        command.env("P", program()).env("PROGLOG_PASSWORD", "right");
        let child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
        let mut child = child.expect("`script` is a part of util-linux");
        let mut keyboard = child.stdin.take().expect("a pipe");
        writeln!(keyboard, "{answer}").expect("typed");
        let seen = RunOutput::of(child.wait_with_output().expect("its end")).stdout;
        assert!(seen.contains("Remove 1 rule?"), "{seen}");
        assert_eq!(scene.listed(""), left);
    }
}

#[test]
fn a_list_for_a_topic_has_the_prefixes_and_wildcards_that_cover_it() {
    let scene = Scene::start();
    scene.as_root("acl add sam --topic shop.a --topic shop --topic '*' --group shop.a").success();
    scene.as_root("acl add '*' --prefixed --topic shop. --topic shop.ab --topic '*'").success();
    let covering = [
        "ALLOW|User:*|ALL|TOPIC|PREFIXED|shop.|*",
        "ALLOW|User:sam|ALL|TOPIC|LITERAL|*|*",
        "ALLOW|User:sam|ALL|TOPIC|LITERAL|shop.a|*",
    ];
    assert_eq!(scene.listed("--topic shop.a"), covering);
    assert_eq!(scene.listed("--topic shop.a --principal sam"), covering[1..]);
    let of_sam = scene.as_root("acl list User:sam");
    assert!(of_sam.stderr.contains("3 rules for everybody"), "{}", of_sam.stderr);
    assert_eq!(of_sam.success().lines().count(), 5);

    let again = scene.as_root("acl add sam --topic shop --topic new");
    assert!(again.stderr.contains("already had 1 rule"), "{}", again.stderr);
    let table = "PERMISSION  PRINCIPAL  OPERATION  RESOURCE  PATTERN  NAME  HOST\n\
                 ALLOW       User:sam   ALL        TOPIC     LITERAL  new   *\n";
    assert_eq!(again.success(), table);
}

#[test]
fn only_the_servers_log_names_the_deny_rule_and_the_address() {
    let scene = Scene::start();
    scene.add_reader();
    let read = |topic: &str| {
        scene.run_with(
            &format!("PROGLOG_PASSWORD=secret read --log {topic} --server GRPC --user sam"),
            "",
        )
    };
    scene.as_root("acl add '*' --deny --operation Write --topic t").success();
    assert_eq!(read("t").success(), "tea\n");
    let without_rule = read("u");
    let said = scene.servers.said(0);
    assert!(said.contains("on `u`\" client=127.") && !said.contains("deny_rule"), "{said}");

    scene.as_root("acl add '*' --deny --prefixed --topic t").success();
    assert_eq!(read("t").stderr, without_rule.stderr.replace("`u`", "`t`"));
    let said = scene.servers.said(0);
    assert!(
        said.contains("deny_rule=\"DENY ALL on TOPIC PREFIXED t for User:* from *\" client=127."),
        "{said}"
    );
}

#[test]
fn the_console_learns_that_a_stored_user_has_no_cursors() {
    let scene = Scene::start();
    scene.add_reader();
    // These are root:right and sam:secret.
    for (login, is_denied) in [("cm9vdDpyaWdodA==", false), ("c2FtOnNlY3JldA==", true)] {
        let header = format!("Authorization: Basic {login}\r\n");
        let get = |path: &str| {
            block_on(scene.servers.call(0, &format!("GET {path}"), &header, ""))
                .expect("a response")
        };
        assert_eq!(get("/v1/logs/t/cursors").0 == 403, is_denied);
        for path in ["/v1/logs/t", "/v1/topics/t"] {
            assert_eq!(get(path).1.contains("\"cursors_denied\":true"), is_denied, "{path}");
        }
    }
}

fn responds_to_a_handshake(address: &str) -> bool {
    let mechanism = Fields::default().string("SCRAM-SHA-512");
    Connection::to(address).send(api::SASL_HANDSHAKE, 1, &mechanism).try_receive().is_some()
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_node_that_starts_alone_sends_stored_users_away_in_a_way_that_they_retry() {
    let mut scene = Scene::start_by(|_, flags| block_on(Servers::with_kafka(3, flags)));
    scene.add_reader();
    (0..3).for_each(|node| _ = scene.servers.end(node, Signal::KILL));
    scene.servers.start_one(0);
    until("the node runs", || scene.servers.said(0).contains("can't confirm").then_some(()));
    assert!(!responds_to_a_handshake(&scene.servers.kafka[0]));

    let n_rejections = |servers: &Servers| servers.said(0).matches("not authenticated").count();
    let before = n_rejections(&scene.servers);
    let words =
        format!("read --topic t --user sam --retry-for 2m --server {}", scene.servers.grpc[0]);
    let reader =
        scene.place.bare_command(words.split(' ')).env("PROGLOG_PASSWORD", "secret").spawn();
    until("the reader is rejected", || (n_rejections(&scene.servers) > before).then_some(()));
    (1..3).for_each(|node| scene.servers.start_one(node));
    let read = reader.expect("proglog starts").wait_with_output().expect("its end");
    assert_eq!(RunOutput::of(read).success(), "tea\n");
    assert!(responds_to_a_handshake(&scene.servers.kafka[0]));
}

#[test]
fn a_standalone_server_with_a_damaged_catalog_still_begins_a_login() {
    let mut scene = Scene::start();
    scene.add_reader();
    scene.servers.end(0, Signal::TERM);
    std::fs::write(scene.servers.log_dir(0).join("logs/catalog"), [7; 100]).expect("written");
    scene.servers.start_one(0);
    until("the server runs", || block_on(scene.servers.get(0, "/readyz")));
    until("a handshake", || responds_to_a_handshake(&scene.servers.kafka[0]).then_some(()));
    let header = "Authorization: Basic c2FtOnNlY3JldA==\r\n";
    let (_, body) =
        block_on(scene.servers.call(0, "GET /v1/topics/t", header, "")).expect("a response");
    assert!(body.contains("access_unconfirmed"), "{body}");
}

#[test]
fn an_import_names_the_rules_that_have_less_effect_and_the_kind_of_a_wrong_file() {
    let scene = Scene::start();
    scene.place.write("good", &properties("PLAIN", "root", "right"), 0o600);
    let import =
        |text: &str| scene.run_with("acl import - --kafka KAFKA --kafka-config good", text);
    let rule = |permission: &str, principal: &str, operation: &str| {
        let rule = serde_json::json!({
            "permission": permission, "principal": principal, "operation": operation,
            "resource_type": "TOPIC", "pattern_type": "LITERAL", "name": "t", "host": "*",
        });
        rule.to_string()
    };
    for (principal, operation) in
        [("Group:interns", "READ"), ("Group:a", "ALL"), ("User:cn=ann", "WRITE")]
    {
        let rules = [rule("ALLOW", "User:*", "ALL"), rule("DENY", principal, operation)];
        assert_fails(&import(&rules.join("\n\n")), 2, "line 3: in proglog, the deny rule");
    }
    for (permission, principal, operation, words) in [
        (
            "DENY",
            "Group:interns",
            "DELETE",
            "deny rule `DENY DELETE on TOPIC LITERAL t for Group:interns",
        ),
        ("DENY", "User:cn=ann", "ALTER", "always has a `CN=`"),
        ("DENY", "User:ann", "DESCRIBE_CONFIGS", "sees its settings"),
        ("ALLOW", "User:a=b", "READ", "1 rule for User:a=b won't allow"),
    ] {
        let said = import(&rule(permission, principal, operation));
        assert!(said.exit == Some(0) && said.stderr.contains(words), "{}", said.stderr);
    }
    for principal in ["User:ann", "User:YQ==", "User:O=Shop,CN=ann", "User:*"] {
        assert_eq!(import(&rule("DENY", principal, "READ")).stderr, "");
    }
    assert_eq!(scene.listed("").len(), 8);

    assert_fails(&import("p, ann, t, consume\n"), 2, "--acl-policy-file");
    for other in
        ["Current ACLs for resource `x`:\n", "[\n{}]", "{\n\"acls\": []}", "kind: KafkaUser"]
    {
        assert_fails(&import(other), 2, "isn't a file of `acl export`");
    }
    scene.place.write("rules", &rule("DENY", "User:ann", "READ"), 0o600);
    assert_fails(
        &scene.run_with("acl check ann t consume --acl-policy-file rules", ""),
        2,
        "`proglog acl import`",
    );
}

//! Kafka's APIs for stored rules, the conditions of the first change, and the places where no credential may appear.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::Command;

use kafka_protocol::messages::alter_user_scram_credentials_request::ScramCredentialUpsertion;
use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::delete_acls_request::DeleteAclsFilter;
use kafka_protocol::messages::{
    AlterUserScramCredentialsRequest, ApiKey, CreateAclsRequest, CreateTopicsRequest,
    DeleteAclsRequest, DeleteAclsResponse, DescribeAclsRequest, TopicName,
};
use rustix::process::Signal;

use super::support::{Guarded, block_on, until, write_private};
use super::wire::{Wire, bytes, only, text};
use crate::kafka::{Fields, code};
use crate::s3::{S3, set_aws_variables};
use crate::servers::{NAMES, Servers, proglog, program};

const POLICY: &str = "p, root, *, admin\np, root, *, consume\np, root, *, metrics\n";
const FLAG: &str = "--stored-access";

/// Kafka's numbers.
const ANY: i8 = 1;
const TOPIC: i8 = 2;
const GROUP: i8 = 3;
const CLUSTER: i8 = 4;
const MATCH: i8 = 2;
const LITERAL: i8 = 3;
const PREFIXED: i8 = 4;
const READ: i8 = 3;
const WRITE: i8 = 4;
const CREATE: i8 = 5;
const ALTER: i8 = 7;
const DESCRIBE_CONFIGS: i8 = 10;
const ALLOW: i8 = 3;

const SALT: &str = "a-salt-that-nobody-may-see";

fn standalone(more: &[&str]) -> Guarded {
    Guarded::start_by(POLICY, |flags| {
        block_on(Servers::standalone(&[flags, &[FLAG], more].concat()))
    })
}

fn root(server: &Guarded, number: usize) -> Wire {
    Wire::new(server.login_at(&server.servers.kafka[number], "root"), 3)
}

fn restart(server: &mut Guarded, number: usize, signal: Signal) {
    server.servers.end(number, signal);
    server.servers.start_one(number);
    block_on(server.servers.wait_for_status(number, "/readyz", 200));
}

/// Runs a command as root against the first server.
fn command(server: &Guarded, words: &str) -> Result<String, String> {
    let words = format!("{words} {}", server.flags("root"));
    block_on(proglog(&Vec::from_iter(words.split(' '))))
}

/// A rule that lets `ann` read a topic. A name that ends in a dot is a prefix.
fn rule(name: &str) -> AclCreation {
    AclCreation::default()
        .with_resource_type(TOPIC)
        .with_resource_name(text(name))
        .with_resource_pattern_type(if name.ends_with('.') { PREFIXED } else { LITERAL })
        .with_principal(text("User:ann"))
        .with_host(text("*"))
        .with_operation(READ)
        .with_permission_type(ALLOW)
}

fn filter(name: Option<&str>, pattern: i8) -> DeleteAclsFilter {
    DeleteAclsFilter::default()
        .with_resource_type_filter(ANY)
        .with_resource_name_filter(name.map(text))
        .with_pattern_type_filter(pattern)
        .with_principal_filter(None)
        .with_host_filter(None)
        .with_operation(ANY)
        .with_permission_type(ANY)
}

/// Returns the code and the message for each rule.
fn create(wire: &Wire, rules: Vec<AclCreation>) -> Vec<(i16, String)> {
    let results = wire.call(&CreateAclsRequest::default().with_creations(rules)).results;
    let results = results.iter().map(|result| {
        (result.error_code, result.error_message.as_deref().unwrap_or_default().to_owned())
    });
    results.collect()
}

#[track_caller]
fn store(wire: &Wire, names: &[&str]) {
    let results = create(wire, names.iter().map(|name| rule(name)).collect());
    assert_eq!(results, vec![(0, String::new()); names.len()]);
}

/// Returns the code and the names of the deleted rules for each filter.
fn delete(wire: &Wire, filters: Vec<DeleteAclsFilter>) -> Vec<(i16, Vec<String>)> {
    let results = wire.call(&DeleteAclsRequest::default().with_filters(filters)).filter_results;
    let results = results.iter().map(|result| {
        let names = result.matching_acls.iter().map(|rule| rule.resource_name.to_string());
        (result.error_code, names.collect())
    });
    results.collect()
}

fn describe_all() -> DescribeAclsRequest {
    DescribeAclsRequest::default()
        .with_resource_type_filter(ANY)
        .with_resource_name_filter(None)
        .with_pattern_type_filter(ANY)
        .with_principal_filter(None)
        .with_host_filter(None)
        .with_operation(ANY)
        .with_permission_type(ANY)
}

/// Lists all rules in the form in which they are created.
fn listed(wire: &Wire) -> Vec<AclCreation> {
    let response = wire.call(&describe_all());
    assert_eq!(response.error_code, 0, "{response:?}");
    let mut rules = Vec::new();
    for resource in response.resources {
        for entry in resource.acls {
            rules.push(
                AclCreation::default()
                    .with_resource_type(resource.resource_type)
                    .with_resource_name(resource.resource_name.clone())
                    .with_resource_pattern_type(resource.pattern_type)
                    .with_principal(entry.principal)
                    .with_host(entry.host)
                    .with_operation(entry.operation)
                    .with_permission_type(entry.permission_type),
            );
        }
    }
    rules
}

fn store_user(wire: Wire, name: &str) {
    let user = ScramCredentialUpsertion::default()
        .with_name(text(name))
        .with_mechanism(1)
        .with_iterations(4096)
        .with_salt(bytes(SALT))
        .with_salted_password(bytes("the salted password has 32 bytes"));
    let request = AlterUserScramCredentialsRequest::default().with_upsertions(vec![user]);
    let response = Wire::new(wire.into_connection(), 0).call(&request);
    assert_eq!(only(&response.results).error_code, 0, "{response:?}");
}

#[test]
fn rules_are_listed_and_deleted_as_given_in_every_version() {
    let server = standalone(&[]);
    let odd = rule("t").with_principal(text("Group:CN=ä")).with_host(text("0:0:0:0:0:0:0:1"));
    let token = rule("x").with_resource_type(6).with_operation(15).with_permission_type(2);
    let rules = vec![odd, rule("t"), rule("shop."), token];
    for version in 1..=3 {
        let wire = Wire::new(server.login("root"), version);
        assert_eq!(create(&wire, rules.clone()), vec![(0, String::new()); 4]);
        assert_eq!(listed(&wire), rules);
        assert_eq!(wire.call(&describe_all()).resources.len(), 3, "each resource comes once");

        let filters = vec![filter(Some("shop.a"), MATCH), filter(None, 0), filter(Some("t"), ANY)];
        let names = |names: &[&str]| Vec::from_iter(names.iter().map(|it| (*it).to_owned()));
        let expected =
            [(0, names(&["shop."])), (code::INVALID_REQUEST, names(&[])), (0, names(&["t", "t"]))];
        assert_eq!(delete(&wire, filters), expected);
        assert_eq!(listed(&wire), rules[3..]);
    }

    // Version 0 would show a prefix as a literal name.
    store(&root(&server, 0), &["shop."]);
    let all = Fields::default().i8(TOPIC).nullable_string(None).nullable_string(None);
    let all = all.nullable_string(None).i8(ANY).i8(ANY);
    let mut response = server.login("root").call(ApiKey::DescribeAcls as i16, 0, &all);
    assert_eq!(response.skip_throttle_time().outcome(), Ok(()));
    assert_eq!((response.i16(), response.i32()), (-1, 0), "no message, and no resources");
}

#[test]
fn bad_rules_and_those_beyond_the_limit_are_not_stored() {
    let server = standalone(&[]);
    let wire = root(&server, 0);
    for (bad, words) in [
        (rule(""), "name is empty"),
        (rule("t").with_resource_type(CLUSTER), "kafka-cluster"),
        (rule("t").with_resource_type(ANY), "resource type 1"),
        (rule("t").with_resource_pattern_type(MATCH), "pattern type 2"),
        (rule("t").with_operation(ANY), "operation 1"),
        (rule("t").with_operation(16), "operation 16"),
        (rule("t").with_permission_type(0), "permission type 0"),
        (rule("t").with_principal(text("ann")), "no colon"),
        (rule("t").with_host(text("example.com")), "never match"),
        (rule("t").with_host(text("10.0.0.0/8")), "never match"),
    ] {
        let results = create(&wire, vec![bad, rule("good")]);
        assert!(
            results[0].0 == code::INVALID_REQUEST && results[0].1.contains(words),
            "{results:?}"
        );
        assert_eq!(results[1].0, 0);
    }
    let response = wire.call(&describe_all().with_operation(0));
    assert_eq!(response.error_code, code::INVALID_REQUEST);

    let results = create(&wire, (0..10_000).map(|n| rule(&format!("t{n}"))).collect());
    let is_rejected = |(error, message): &(i16, String)| {
        *error == code::POLICY_VIOLATION && message.contains("10000 rules")
    };
    assert!(results.iter().all(is_rejected), "{:?}", results[0]);
    assert_eq!(listed(&wire), [rule("good")]);
}

#[test]
fn the_creator_of_a_topic_needs_another_rule_to_see_its_settings() {
    let server = standalone(&[]);
    let ann = Wire::new(server.login_at(&server.servers.kafka[0], "ann"), 5);
    let sees_settings = |operation: i8, name: &str| {
        assert_eq!(create(&root(&server, 0), vec![rule("new.").with_operation(operation)])[0].0, 0);
        let topic = CreatableTopic::default()
            .with_name(TopicName(text(name)))
            .with_num_partitions(1)
            .with_replication_factor(1);
        let response = ann.call(&CreateTopicsRequest::default().with_topics(vec![topic]));
        let created = only(&response.topics);
        assert_eq!(created.error_code, 0, "{created:?}");
        let has_settings = created.configs.as_ref().is_some_and(|configs| !configs.is_empty());
        let reason = if has_settings { 0 } else { code::TOPIC_AUTHORIZATION_FAILED };
        assert_eq!(created.topic_config_error_code, reason);
        has_settings
    };
    assert!(!sees_settings(CREATE, "new.first"));
    assert!(sees_settings(DESCRIBE_CONFIGS, "new.second"));
}

#[test]
fn stored_rules_let_the_command_line_follow_a_topic_and_read_for_a_group() {
    let policy = format!("{POLICY}p, bob, t, consume\n");
    let server = Guarded::start_by(&policy, |flags| {
        block_on(Servers::standalone(&[flags, &[FLAG]].concat()))
    });
    let write = rule("t").with_operation(WRITE);
    let group = rule("g").with_resource_type(GROUP);
    assert_eq!(create(&root(&server, 0), vec![rule("t"), write, group]).len(), 3);
    command(&server, "topics create t --partitions 2").expect("created");
    let as_ann = |words: &str| {
        let words = format!("{words} {}", server.flags("ann"));
        block_on(proglog(&Vec::from_iter(words.split(' '))))
    };
    let work = tempfile::tempdir().expect("a directory");
    let lines = write_private(&work, "lines", "first\n");
    as_ann(&format!("append --topic t --partition 1 {lines}")).expect("appended");

    assert_eq!(as_ann("read --topic t --follow --count 1").as_deref(), Ok("first\n"));
    assert_eq!(as_ann("read --topic t --group g").as_deref(), Ok("first\n"));
    assert_eq!(as_ann("read --topic t --group g").as_deref(), Ok(""));
    assert!(as_ann("read --topic t --group other").is_err_and(|it| it.contains("denied")));

    // The file allows the topic, and a stored rule the group.
    let of_bob = rule("h").with_resource_type(GROUP).with_principal(text("User:bob"));
    assert_eq!(create(&root(&server, 0), vec![of_bob])[0].0, 0);
    let words = format!("read --topic t --group h {}", server.flags("bob"));
    for expected in ["first\n", ""] {
        assert_eq!(block_on(proglog(&Vec::from_iter(words.split(' ')))).as_deref(), Ok(expected));
    }

    // A rule for a group allows no plain cursor of that name in another topic.
    store(&root(&server, 0), &["u"]);
    command(&server, "topics create u").expect("created");
    assert!(as_ann("cursors set g 0 --log u").is_err_and(|it| it.contains("denied")));
}

#[test]
fn a_change_is_durable_audited_and_counted_and_its_repetition_writes_nothing() {
    let mut server = standalone(&[]);
    let catalog = server.servers.log_dir(0).join("logs/catalog");
    let version = || fs::metadata(&catalog).map(|it| (it.ino(), it.len())).expect("a catalog");
    let wire = root(&server, 0);
    store(&wire, &["a", "b"]);
    store_user(root(&server, 0), "ann");
    let written = version();
    store(&wire, &["a"]);
    store_user(root(&server, 0), "ann");
    assert_eq!(delete(&wire, vec![filter(Some("c"), ANY)]), [(0, Vec::new())]);
    assert_eq!(version(), written);
    delete(&wire, vec![filter(Some("b"), ANY); 2]);

    let said = server.servers.said(0);
    let lines = Vec::from_iter(said.lines().filter(|line| line.ends_with("subject=\"root\"")));
    let expected = [
        r#"added detail="ALLOW READ on TOPIC LITERAL a for User:ann from *""#,
        r#"added detail="ALLOW READ on TOPIC LITERAL b for"#,
        r#"changed detail="ann: SCRAM-SHA-256 set""#,
        r#"deleted detail="ALLOW READ on TOPIC LITERAL b for"#,
    ];
    assert_eq!(lines.len(), expected.len(), "{said}");
    assert!(lines.iter().zip(expected).all(|(line, words)| line.contains(words)), "{said}");

    restart(&mut server, 0, Signal::KILL);
    assert_eq!(listed(&root(&server, 0)), [rule("a")]);
    let header = format!("Authorization: Bearer {}\r\n", server.token("root"));
    let (_, metrics) = block_on(server.servers.call(0, "GET /metrics", &header, "")).expect("up");
    for line in ["stored_acl_rules 1", "stored_users 1", "stored_access_untrusted 0"] {
        assert!(metrics.contains(&format!("\nproglog_{line}")), "{line}: {metrics}");
    }
}

#[test]
fn the_server_names_a_hidden_user() {
    let files = tempfile::tempdir().expect("a directory");
    let password = write_private(&files, "password", "a password");
    let users = files.path().join("users").display().to_string();
    let add = ["users", "add", "ann", "--users-file", &users, "--password-file", &password];
    block_on(proglog(&add)).expect("added");

    let mut server = standalone(&[]);
    store_user(root(&server, 0), "ann");
    server.servers.flags[0].extend(["--users-file".to_owned(), users.clone()]);
    restart(&mut server, 0, Signal::TERM);
    let info = command(&server, "info").unwrap_or_else(|said| said);
    assert!(info.contains("hides the stored users of the same names (ann)"), "{info}");
}

#[test]
fn a_cluster_needs_the_flag_everywhere_only_for_its_first_change() {
    let mut server = Guarded::start_by(POLICY, |flags| {
        let mut servers = Servers::stopped_with_kafka(3, flags);
        servers.flags[..2].iter_mut().for_each(|flags| flags.push(FLAG.to_owned()));
        block_on(servers.start_first(3))
    });
    let attempt = |server: &Guarded| create(&root(server, 0), vec![rule("a")]).remove(0);
    until("only the third node lacks the flag", || {
        let (error, message) = attempt(&server);
        assert_ne!(error, 0);
        (error == code::POLICY_VIOLATION && message.ends_with("reported it: c")).then_some(())
    });

    server.servers.flags[2].push(FLAG.to_owned());
    restart(&mut server, 2, Signal::TERM);
    until("the first change is made", || (attempt(&server).0 == 0).then_some(()));
    // Each node takes changes, and lists those of the others at once.
    for (number, name) in NAMES.into_iter().enumerate() {
        store(&root(&server, number), &["gone", name]);
        let next = root(&server, (number + 1) % 3);
        assert_eq!(delete(&next, vec![filter(Some("gone"), ANY)]), [(0, vec!["gone".to_owned()])]);
        assert_eq!(listed(&root(&server, number)).len(), number + 1);
    }

    server.servers.flags[2].pop();
    restart(&mut server, 2, Signal::TERM);
    until("a later change is made", || {
        (delete(&root(&server, 0), vec![filter(Some("b"), ANY)])[0].0 == 0).then_some(())
    });
    until("the status names the node", || {
        let said = command(&server, "cluster status --check").err()?;
        said.contains("ignores the cluster's stored ACL rules and users").then_some(())
    });
    assert_eq!(listed(&root(&server, 1)), [rule("a"), rule("c")]);
}

#[test]
fn a_revoked_administrator_cannot_restore_its_rule_through_a_node_that_lags() {
    let server = Guarded::start_by(POLICY, |flags| {
        block_on(Servers::with_kafka(3, &[flags, &[FLAG]].concat()))
    });
    let own = rule("kafka-cluster").with_resource_type(CLUSTER).with_operation(ALTER);
    let mut ann = server.login_at(&server.servers.kafka[2], "ann");
    let repetition = Fields::default().i32(1).i8(CLUSTER).string("kafka-cluster").i8(LITERAL);
    let repetition = repetition.string("User:ann").string("*").i8(ALTER).i8(ALLOW);
    until("ann is an administrator", || {
        (create(&root(&server, 2), vec![own.clone()])[0].0 == 0).then_some(())
    });
    let mut response = ann.call(ApiKey::CreateAcls as i16, 1, &repetition);
    assert_eq!(response.skip_throttle_time().skip(4).outcome(), Ok(()));

    // The request waits in the socket, so the node reads it before it has heard of the revocation.
    server.servers.signal(2, Signal::STOP);
    until("the rule is deleted", || {
        let request = DeleteAclsRequest::default().with_filters(vec![filter(None, ANY)]);
        let wire = root(&server, 0);
        let body = wire.exchange(ApiKey::DeleteAcls, &request)?;
        let response: DeleteAclsResponse = wire.decode(ApiKey::DeleteAcls, body);
        (response.filter_results[0].error_code == 0).then_some(())
    });
    ann.send(ApiKey::CreateAcls as i16, 1, &repetition);
    server.servers.signal(2, Signal::CONT);
    let outcome = ann.try_receive().map(|mut it| it.skip_throttle_time().skip(4).outcome());
    assert_ne!(outcome, Some(Ok(())));
    assert!(listed(&root(&server, 0)).is_empty(), "REVIVED");
}

#[test]
fn a_backup_leaves_a_server_with_users_but_no_topic_as_it_is() {
    let mut server = standalone(&[]);
    store_user(root(&server, 0), "ann");
    server.servers.end(0, Signal::TERM);
    let served = server.servers.log_dir(0);
    let work = tempfile::tempdir().expect("a directory");
    let [from, to] = [work.path(), &served].map(|dir| dir.to_str().expect("text"));

    block_on(proglog(&["--dir", from, "topics", "create", "other"])).expect("created");
    block_on(proglog(&["--dir", from, "backup", to])).expect_err("the two have nothing in common");
    assert!(has_secret(&contents(&served), &[]), "a mistyped destination has LOST its users");
    block_on(proglog(&["--dir", to, "read"])).expect("it isn't marked as an incomplete copy");
}

#[test]
fn a_served_directory_loses_its_rules_and_users_only_if_it_becomes_a_backup() {
    let mut server = standalone(&[]);
    store_user(root(&server, 0), "ann");
    server.login("root").create_topic("t", 1, &[]).expect("created");
    server.servers.end(0, Signal::TERM);
    let served = server.servers.log_dir(0);
    let has_user = || has_secret(&contents(&served), &[]);

    let work = tempfile::tempdir().expect("a directory");
    let run = |dir: &Path, words: &[&str]| {
        block_on(proglog(&[&["--dir", dir.to_str().expect("text")][..], words].concat()))
    };
    let back_up = |from: &Path, to: &Path| run(from, &["backup", to.to_str().expect("text")]);
    let unrelated = work.path().join("unrelated");
    run(&unrelated, &["topics", "create", "other"]).expect("created");
    back_up(&unrelated, &served).expect_err("the two have nothing in common");
    let one_log = ["backup", served.to_str().expect("text"), "--log", "other"];
    let refusal = run(&unrelated, &one_log).expect_err("one log is no different");
    assert!(refusal.contains("users of another server"), "{refusal}");
    assert!(has_user(), "a mistyped destination has LOST its users");

    let successor = work.path().join("successor");
    back_up(&served, &successor).expect("copied");
    back_up(&successor, &served).expect("continued");
    assert!(!has_user(), "LEAKED into a backup");
}

/// Runs a command with the bucket's variables, and returns all that it has printed.
fn printed(s3: &S3, words: &str) -> String {
    let mut command = Command::new(program());
    set_aws_variables(&mut command, &s3.env());
    let output = command.args(words.split(' ')).output().expect("proglog runs");
    let said = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(output.status.success(), "{words}: {said}");
    said
}

fn contents(dir: &Path) -> Vec<u8> {
    let paths = fs::read_dir(dir).expect("a directory").map(|it| it.expect("an entry").path());
    let read = |path: &Path| {
        if path.is_dir() { contents(path) } else { fs::read(path).expect("a file") }
    };
    paths.flat_map(|path| read(&path)).collect()
}

/// Whether the bytes have the beginning of the salt, or that of a key, in any of the forms in which code prints bytes.
fn has_secret(bytes: &[u8], keys: &[&[u8]]) -> bool {
    let forms = keys.iter().copied().chain([SALT.as_bytes()]).flat_map(|secret| {
        let start = &secret[..12];
        let hex: String = start.iter().map(|byte| format!("{byte:02x}")).collect();
        let list = format!("{start:?}").replace(['[', ']'], "");
        [start.to_vec(), hex.into_bytes(), list.into_bytes()]
    });
    Vec::from_iter(forms).iter().any(|form| bytes.windows(form.len()).any(|it| it == &form[..]))
}

#[test]
fn no_credential_is_in_a_backup_a_bucket_or_a_log_but_a_recovered_cluster_keeps_it() {
    let s3 = S3::start();
    let url = s3.url("server");
    let mut server = Guarded::start_by(POLICY, |flags| {
        let flags = [flags, &[FLAG, "--bucket", &url, "-vv"]].concat();
        let mut servers = Servers::stopped_with_kafka(2, &flags);
        servers.env = s3.env();
        block_on(servers.start_first(2))
    });
    until("the first change is made", || {
        (create(&root(&server, 0), vec![rule("secret-topic")])[0].0 == 0).then_some(())
    });
    // One of the nodes forwards its change.
    store_user(root(&server, 0), "ann");
    store_user(root(&server, 1), "bob");
    server.login("root").create_topic("t", 1, &[]).expect("created");

    let work = tempfile::tempdir().expect("a directory");
    let copy = |name: &str| work.path().join(name).display().to_string();
    let login = server.flags("root");
    let note = "stored ACL rules and users";
    printed(&s3, &format!("bucket flush {login}"));
    assert!(printed(&s3, &format!("bucket status {login}")).contains(note));
    assert!(printed(&s3, &format!("backup {} {login}", copy("remote"))).contains(note));
    printed(&s3, &format!("--dir {} restore {url}", copy("restored")));
    server.servers.end(1, Signal::TERM);
    server.servers.end(0, Signal::KILL);

    let dir = server.servers.log_dir(0);
    let recover = format!("--dir {} cluster recover --accept-loss --yes", dir.display());
    assert!(printed(&s3, &recover).contains("a deleted rule or user or an old password is back"));
    let backup = format!("--dir {} backup {}", dir.display(), copy("local"));
    assert!(printed(&s3, &backup).contains(note));

    // Each key follows a tag and a length.
    let checkpoint = fs::read(dir.join("raft/checkpoint")).expect("a checkpoint");
    let salt = checkpoint.windows(SALT.len()).position(|it| it == SALT.as_bytes());
    let after_salt = &checkpoint[salt.expect("LOST: the user") + SALT.len()..];
    let secrets = [&after_salt[2..34], &after_salt[36..68]];
    let logs = [0, 1].map(|number| server.servers.said(number)).concat();
    assert!(!has_secret(logs.as_bytes(), &secrets), "LEAKED into a server's log");
    for (place, bytes) in [("the bucket", s3.contents()), ("a copy", contents(work.path()))] {
        assert!(
            !has_secret(&bytes, &[secrets[0], secrets[1], "secret-topic".as_bytes()]),
            "LEAKED into {place}"
        );
    }
}

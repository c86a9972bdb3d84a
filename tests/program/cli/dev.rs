//! `dev`: a server that nothing points at real data, and that leaves nothing behind.

use std::io::{BufRead, BufReader};
use std::net::{TcpListener, TcpStream};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use rustix::process::Signal;
use serde_json::Value;

use crate::broker::support::until;
use crate::cli::http::call;
use crate::cli::logs::assert_fails;
use crate::cli::support::{Place, RunOutput, signal, wait};
use crate::kafka::Connection;

/// `proglog dev` with these flags, and with a script for the shell unless that is empty. The script has `proglog` in
/// `$0`.
fn dev(place: &Place, flags: &str, script: &str) -> Command {
    let mut command = place.bare_command(["dev"].into_iter().chain(flags.split_whitespace()));
    if !script.is_empty() {
        command.args(["--", "sh", "-c", script, env!("CARGO_BIN_EXE_proglog")]);
    }
    command.env("TMPDIR", temporary(place));
    command
}

/// Where the temporary directories of `dev` are.
fn temporary(place: &Place) -> PathBuf {
    let path = place.log().with_file_name("tmp");
    std::fs::create_dir_all(&path).expect("a directory");
    path
}

fn n_left_behind(place: &Place) -> usize {
    temporary(place).read_dir().expect("a directory").count()
}

fn run(mut command: Command) -> RunOutput {
    RunOutput::of(command.stdin(Stdio::null()).output().expect("it runs"))
}

/// Starts the command, and waits for its first line.
fn start(mut command: Command) -> (Child, String) {
    let mut child = command.spawn().expect("it starts");
    let mut line = String::new();
    BufReader::new(child.stdout.as_mut().expect("a pipe")).read_line(&mut line).expect("text");
    (child, line)
}

#[test]
fn it_prints_its_addresses_and_cleans_up_after_each_signal_to_stop() {
    for stop in [Signal::TERM, Signal::INT] {
        let place = Place::new();
        let (mut child, line) = start(dev(&place, "--free-ports --output json --topic t:6", ""));
        let ready: Value = serde_json::from_str(&line).expect("JSON");
        for interface in ["http", "grpc", "kafka"] {
            let address = ready[interface].as_str().expect("an address");
            assert!(address.starts_with("127.0.0.1:"), "{line}");
            TcpStream::connect(address).expect("it listens");
        }
        let grpc = ready["grpc"].as_str().expect("an address");
        let info = place.run(&format!("info --topic t --server {grpc} --output json")).success();
        assert_eq!(info.lines().count(), 6);
        assert_eq!(n_left_behind(&place), 1);
        signal(&child, stop);
        assert_eq!(wait(&mut child).code(), Some(0));
        assert_eq!(n_left_behind(&place), 0);
    }
}

#[test]
fn a_command_gets_the_addresses_and_standard_output_and_gives_the_exit_code() {
    let place = Place::new();
    let script = r#"echo tea | "$0" append --topic t >&2; "$0" read --topic t; echo "$KAFKA_BOOTSTRAP_SERVERS"; exit 42"#;
    let ran = run(dev(&place, "--topic t", script));
    assert_eq!(ran.exit, Some(42), "{}", ran.stderr);
    let kafka = ran.stdout.strip_prefix("tea\n").expect("the record");
    assert!(ran.stderr.contains(&format!("kafka on {kafka}")), "{}", ran.stderr);
    assert!(ran.stderr.contains("aren't synced") && ran.stderr.contains("is removed at the end"));
    assert!(!ran.stderr.contains("(fsync)"), "{}", ran.stderr);
    assert_eq!(run(dev(&place, "", "kill -KILL $$")).exit, Some(137));
    assert_fails(run(dev(&place, "-- no-such-program", "")), 1, "can't run no-such-program");
    assert_eq!(n_left_behind(&place), 0);
}

#[test]
fn the_commands_of_dev_and_read_have_the_file_limit_of_their_caller() {
    let script = r#"ulimit -Sn 200
        "$0" dev -- sh -c 'ulimit -Sn'
        echo tea | "$0" append >&2
        "$0" read --cursor c -- sh -c 'ulimit -Sn'"#;
    let place = Place::new();
    let mut shell = Command::new("sh");
    shell.args(["-ec", script, env!("CARGO_BIN_EXE_proglog")]).env("PROGLOG_DIR", place.log());
    assert_eq!(run(shell).success(), "200\n200\n");
}

#[test]
fn a_signal_goes_to_the_command_which_still_has_its_server() {
    let place = Place::new();
    let script = r#"trap '"$0" info && exit 7' TERM; echo started; while kill -0 $PPID; do sleep 0.01; done"#;
    let (mut child, _) = start(dev(&place, "", script));
    signal(&child, Signal::TERM);
    assert_eq!(wait(&mut child).code(), Some(7));
    assert_eq!(n_left_behind(&place), 0);
}

#[test]
fn no_variable_and_no_file_configures_it() {
    let place = Place::new();
    let mut command = dev(&place, "", "true");
    command.env("PROGLOG_DIR", place.log()).env("PROGLOG_CONFIG", "missing.toml");
    command.envs(
        ["BUCKET", "OUTPUT", "FSYNC", "TLS_CERT", "LOG", "DRI"]
            .map(|name| (format!("PROGLOG_{name}"), "?")),
    );
    let ran = run(command);
    assert!(!ran.stderr.contains("PROGLOG_"), "{}", ran.stderr);
    assert_eq!(ran.success(), "");
    assert!(!place.log().exists());
    place.write("proglog.toml", "dir = \"log\"\n", 0o644);
    assert_fails(run(dev(&place, "--config proglog.toml", "true")), 2, "no configuration file");
    place.write("proglog.toml", "[dev]\nfree-ports = true\n", 0o644);
    assert_fails(place.run("info --config proglog.toml"), 2, "unknown key `dev`");
}

#[test]
fn a_named_directory_is_kept_with_its_topics() {
    let place = Place::new();
    run(dev(&place, "--dir log --topic t:2", r#"echo tea | "$0" append --topic t"#)).success();
    for flags in ["--dir log --topic t:2", "--dir log --topic t"] {
        assert_eq!(run(dev(&place, flags, r#""$0" read --topic t"#)).success(), "tea\n");
    }
    assert_fails(run(dev(&place, "--dir log --topic t:3", "true")), 5, "has 2 partitions, not 3");
    assert_fails(run(dev(&place, "--topic t:0", "true")), 2, "not a number of partitions");
}

/// A `dev` that runs until this is dropped.
struct Running {
    child: Child,
    ready: Value,
}

impl Running {
    fn start(place: &Place, flags: &str) -> Running {
        let (child, line) = start(dev(place, &format!("--output json {flags}"), "exec cat"));
        Running { child, ready: serde_json::from_str(&line).expect("JSON") }
    }

    fn address(&self, interface: &str) -> &str {
        self.ready[interface].as_str().expect("an address")
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        // This closes the input of `cat` first.
        let _ = self.child.wait();
    }
}

#[test]
fn it_takes_the_flags_of_serve_but_no_cluster_and_no_bucket() {
    let place = Place::new();
    let flags = "--kafka-partitions 2 --kafka-partitions 3 --no-kafka-auto-create --group-retention 1h --topic t";
    let script = r#""$0" info --topic t --output json"#;
    assert_eq!(run(dev(&place, flags, script)).success().lines().count(), 3);
    let taken = TcpListener::bind("127.0.0.1:0").expect("a port");
    let taken = format!("--http-addr {}", taken.local_addr().expect("an address"));
    for (flags, exit, message) in [
        (&*taken, 1, "choose another port with --http-addr"),
        ("--external-kafka-addr 127.0.0.1:0", 2, "--advertise-external-kafka"),
        ("--tls-cert a", 2, "needs --tls-key"),
        ("--bucket s3://b", 2, "unexpected argument"),
        ("--node-name a", 2, "unexpected argument"),
    ] {
        assert_fails(run(dev(&place, flags, "true")), exit, message);
    }
    assert_eq!(n_left_behind(&place), 0);
}

#[test]
fn it_checks_logins_and_follows_changes_of_the_acl() {
    let place = Place::new();
    place.write("key", "5d1c8e7a90b34f62c1d8e5a7b9f03c46e2a1d7b8c5f94e30", 0o600);
    place.write("policy", "p, bob, t, consume\n", 0o600);
    place.write("token", &place.run("token issue --sub ann --ttl 1h --key key").success(), 0o600);
    let server = Running::start(&place, "--topic t --token-key key --acl-policy-file policy");
    let read = format!("read --topic t --token-file token --server {}", server.address("grpc"));
    assert_ne!(place.run(&read).exit, Some(0));
    place.write("policy", "p, bob, t, consume\np, ann, t, consume\n", 0o600);
    until("the new rule applies", || (place.run(&read).exit == Some(0)).then_some(()));
}

#[test]
fn it_serves_both_loopback_addresses_if_the_machine_has_them() {
    let place = Place::new();
    let server = Running::start(&place, "");
    let host = if TcpListener::bind("[::1]:0").is_ok() { "[::1]" } else { "127.0.0.1" };
    let address = |interface| server.address(interface).replace("127.0.0.1", host);
    assert_eq!(Connection::to(&address("kafka")).create_topic("t", 1, &[]), Ok(()));
    place.run(&format!("topics describe t --server {}", address("grpc"))).success();
    call(address("http").parse().expect("an address"), "GET /v1/topics/t", &[], "", 200);
}

#[test]
fn a_topic_may_have_the_settings_of_production() {
    let place = Place::new();
    let server = Running::start(&place, "--topic t:min.insync.replicas=2");
    let mut client = Connection::to(server.address("kafka"));
    let settings = ["min.insync.replicas", "flush.messages"].map(|name| (name, "2".to_owned()));
    assert_eq!(client.create_topic("u", 1, &settings), Ok(()));
    assert_fails(run(dev(&place, "--topic t:cleanup=compact", "true")), 2, "no such setting");
    assert_fails(run(dev(&place, "--topic t:2:compact", "true")), 2, "cleanup.policy=compact");
}

#[test]
fn a_kept_topic_gets_new_settings_and_keeps_its_others() {
    let place = Place::new();
    run(dev(&place, "--dir log --topic t:2:cleanup.policy=compact", "true")).success();
    run(dev(&place, "--dir log --topic t:max.message.bytes=1000", "true")).success();
    let append =
        |flags: &str, input: &[u8]| place.run_with(&format!("--log t~1 append{flags}"), input);
    append(" --key k", b"short").success();
    assert!(append("", b"short").stderr.contains("key"));
    assert!(append(" --key k", &[b'x'; 2000]).stderr.contains("1000"));
}

#[test]
fn only_a_topic_that_asks_for_it_is_compacted_at_once() {
    let place = Place::new();
    let topics = [("calm", ""), ("lag", ":max.compaction.lag.ms=100"), ("roll", ":segment.ms=100")];
    let flags = topics.map(|(name, more)| format!("--topic {name}:2:cleanup.policy=compact{more}"));
    let server = Running::start(&place, &flags.join(" "));
    let to = server.address("grpc");
    for (name, _) in topics {
        place
            .run_with(&format!("--log {name}~1 append --key k --server {to}"), b"old\nnew")
            .success();
    }
    let read = |name: &str| place.run(&format!("read --topic {name} --server {to}")).success();
    for name in ["lag", "roll"] {
        until("the compaction", || (read(name) == "new\n").then_some(()));
    }
    assert_eq!(read("calm"), "old\nnew\n");
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn nothing_leads_its_command_to_real_records() {
    let place = Place::new();
    place.run_bare("topics create t").success();
    let append = place.bare_command(["append", "--topic", "t", "settings.toml"]);
    let settings = "dir = \"proglog-data\"\n";
    place.write("settings.toml", settings, 0o644);
    run(append).success();
    let script = r#"set -e; echo test | "$0" append --topic t >&2; "$0" truncate --topic t --before end >&2
        "$0" read --topic t; ls -A "$PROGLOG_DIR"; printf %s "$PROGLOG_CONFIG$PROGLOG_HTTP$PROGLOG_BUCKET""#;
    for (name, value) in
        [("DIR", "proglog-data"), ("CONFIG", "settings.toml"), ("HTTP", "?"), ("BUCKET", "?")]
    {
        let mut command = dev(&place, "--topic t", script);
        command.env(format!("PROGLOG_{name}"), value);
        let ran = run(command);
        assert_eq!(place.run_bare("read --topic t").success(), settings, "the real records stay");
        assert_eq!(ran.success(), "");
    }
}

#[test]
fn a_topic_that_starts_the_default_directory_is_not_mistaken_for_one_of_a_server() {
    for create in ["topics create", "logs create"] {
        let place = Place::new();
        let note = place.run_bare(&format!("{create} t")).stderr;
        assert!(note.contains("./proglog-data") && note.contains("--server"), "{note}");
        assert_eq!(place.run_bare(&format!("{create} u")).stderr, "");
        assert_eq!(place.run(&format!("{create} t")).stderr, "");
    }
}

#[test]
fn it_serves_tls_and_checks_passwords() {
    let place = Place::new();
    place.write("right", "tea with two sugars", 0o600);
    place.write("wrong", "coffee without milk", 0o600);
    for words in [
        "certs init",
        "certs server --name 127.0.0.1",
        "users add ann --users-file users --password-file right",
    ] {
        place.run_bare(words).success();
    }
    let flags = "--tls-cert certs/server.pem --tls-key certs/server-key.pem --users-file users";
    let info = r#""$0" info --tls-ca certs/ca.pem --user ann --password-file"#;
    run(dev(&place, flags, &format!("{info} right && ! {info} wrong"))).success();
}

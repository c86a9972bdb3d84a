//! `dev`: a server that nothing points at real data, and that leaves nothing behind.

use std::io::{BufRead, BufReader};
use std::net::TcpStream;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use rustix::process::Signal;
use serde_json::Value;

use crate::cli::logs::assert_fails;
use crate::cli::support::{Place, RunOutput, signal, wait};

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

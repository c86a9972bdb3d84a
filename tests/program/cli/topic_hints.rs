//! What users of Kafka's tools type first leads to a command that works as it is printed.

use crate::cli::logs::{assert_fails, in_both_modes};
use crate::cli::support::{Place, RunOutput};
use crate::cli::topics::{assert_notes, fill};

/// Runs words that fail, and then the first command that their hint suggests.
#[track_caller]
fn follow_hint(place: &Place, words: &str) -> String {
    let failed = place.run(words);
    assert_ne!(failed.exit, Some(0), "{words}");
    let hint = failed.stderr.split_once("hint: ").map_or("", |(_, hint)| hint);
    let command = hint.split('`').nth(1).unwrap_or_else(|| panic!("{words}: {}", failed.stderr));
    let mut shell = assert_cmd::Command::new("sh");
    let script = format!("proglog() {{ \"$0\" \"$@\"; }}; {command}");
    shell.args(["-c", &script, env!("CARGO_BIN_EXE_proglog")]).write_stdin("typed\n");
    shell.current_dir(place.log().parent().expect("the test's directory"));
    RunOutput::of(shell.output().expect("a shell")).success()
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_hint_reads_the_topic_that_was_named() {
    in_both_modes(|place, to| {
        fill(place, to);
        for (words, records) in [
            ("read t", "a\nb\nc\nd\ne\n"),
            ("tail t -n 1", "e\n"),
            ("topic consume t -n 2", "a\nb\n"),
            ("consume t -p 1 -o start", "d\n"),
            ("-C -t t -p 2 -o beginning -c 1 -e", "a\n"),
            // An offset or a cursor belongs to partition 0.
            ("read t 0", "c\n"),
            ("-C -t t -o 0", "c\n"),
            ("read t --cursor c", "c\n"),
        ] {
            assert_eq!(follow_hint(place, &format!("{words}{to}")), records, "{words}");
        }
    });
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_hint_appends_to_the_topic_that_was_named() {
    in_both_modes(|place, to| {
        place.run(&format!("topics create t --partitions 3{to}")).success();
        for words in ["produce t", "append t", "-P -t t -p 2", "write t typed"] {
            follow_hint(place, &format!("{words}{to}"));
        }
        assert_eq!(place.run(&format!("read --topic t{to}")).success(), "typed\n".repeat(4));
    });
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_hint_manages_topics_and_groups() {
    in_both_modes(|place, to| {
        let run = |words: &str| place.run(&format!("{words}{to}"));
        let follow = |words: &str| follow_hint(place, &format!("{words}{to}"));
        let created = follow("topic create x -p 3 -r 1 -c retention.ms=86400000");
        assert_eq!(created, "created topic x with 3 partitions\n");
        let listed = assert_notes(run("topic list"), "this is `proglog topics list");
        assert!(listed.contains("--retain-age 1d"), "{listed}");
        follow("consumer-groups --reset-offsets --group g --topic x:1 --to-earliest --execute");
        assert_eq!(run("group describe g").success(), run("groups describe g").success());
        assert!(follow("group offset-delete g -t x").contains("group g in topic x"));
        assert!(follow("delete topic x").starts_with("deleted topic x ("));
        assert!(follow("read --topic x").starts_with("NAME"));
    });
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_hint_names_the_log_of_a_partition() {
    in_both_modes(|place, to| {
        let follow = |words: &str| follow_hint(place, &format!("{words}{to}"));
        fill(place, to);
        for (words, records) in [
            ("read --topic t~0", "c\n"),
            ("--log t-0 read", "c\n"),
            ("read --log=t-1", "d\n"),
            ("read --log t~01", "d\n"),
            ("read --topic t~1", "d\n"),
            ("read --topic t_1", "d\n"),
        ] {
            assert_eq!(follow(words), records, "{words}");
        }
        assert_eq!(follow("groups reset g --topic t~2 --to end").lines().count(), 2);
        for words in ["--log t~3 read", "--log t-3 info", "--log t~2026 read"] {
            assert!(follow(words).starts_with("topic t: 3 partitions"), "{words}");
        }
        // A number far beyond the last partition is part of another topic's name.
        assert!(follow("read --topic t-2026").starts_with("NAME"));
    });
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn no_hint_turns_a_destructive_command_against_another_name() {
    in_both_modes(|place, to| {
        let run = |words: &str| place.run(&format!("{words}{to}"));
        let follow = |words: &str| follow_hint(place, &format!("{words}{to}"));
        fill(place, to);
        for words in [
            "topics delete t-1 --yes",
            "topics delete t~0 --yes",
            "truncate --topic t-2 --before end",
            "truncate --log t-2 --before end",
        ] {
            assert!(follow(words).starts_with("topic t: 3 partitions"), "{words}");
        }
        assert_eq!(follow("groups reset g --topic t-2 --to end --yes").lines().count(), 2);
        assert_fails(run("groups describe g"), 5, "there is no group");
        follow("truncate --topic t~2 --before end");
        assert_eq!(run("read --topic t").success(), "c\nd\n");
    });
}

#[test]
fn an_append_to_the_directory_of_a_server_is_led_to_that_server() {
    let place = Place::new();
    place.run("topics create t --partitions 2").success();
    let server = place.serve();
    follow_hint(&place, "append --topic t --fsync never --key k");
    let read = place.run(&format!("read --topic t --key k --server {}", server.grpc));
    assert_eq!(read.success(), "typed\n");
}

#[test]
fn the_ports_for_kafka_and_http_are_recognized() {
    let place = Place::new();
    let server = place.serve_with("--kafka-addr 127.0.0.1:0");
    let kafka = server.kafka.expect("an address");
    let said = format!("{kafka} is a port for Kafka's clients");
    assert_fails(place.run(&format!("read --server {kafka}")), 1, &said);
    assert_fails(place.run(&format!("topics list --retry-for 0s --server {kafka}")), 1, &said);
    let http = server.http;
    let said = format!("{http} is a port for HTTP");
    assert_fails(place.run(&format!("append --server {http}")), 1, &said);
    assert_fails(place.run(&format!("topics list --retry-for 0s --server {http}")), 1, &said);
}

#[test]
fn a_client_that_speaks_plain_text_to_a_port_with_tls_says_so() {
    let place = Place::new();
    for words in ["certs init", "certs server"] {
        place.run(words).success();
    }
    let server = place.serve_with("--tls-cert certs/server.pem --tls-key certs/server-key.pem");
    for (words, address) in [
        ("read --retry-for 0s --server", server.grpc),
        ("backup copy --retry-for 0s --server", server.grpc),
        ("cluster status --retry-for 0s --server", server.grpc),
        ("top --http", server.http),
    ] {
        let rejected = place.run_bare(&format!("{words} {address}"));
        assert_fails(rejected, 1, &format!("{address} expects TLS"));
    }
    for target in [format!("--server {}", server.grpc), format!("--http {}", server.http)] {
        let bench = place.run_bare(&format!("bench append {target}"));
        assert_fails(bench, 1, "`bench` can only measure a server without TLS");
    }

    let of_variable = |words: &str| {
        let mut command = place.bare_command(words.split(' '));
        command.env("PROGLOG_SERVER", server.grpc.to_string());
        RunOutput::of(command.output().expect("it runs"))
    };
    for words in ["cluster status --retry-for 0s", "topics list --retry-for 0s", "top"] {
        assert_fails(of_variable(words), 1, "--tls-ca");
    }
    let keys = format!("token inspect --key http://{}/keys", server.http);
    assert_fails(place.run_bare(&keys), 2, "expects TLS");
}

/// A token isn't sent to another machine without TLS, so the error shows the address although nothing is called.
#[test]
fn a_server_without_a_port_has_the_default_one() {
    for command in ["read", "topics list", "top"] {
        let mut command = Place::new().bare_command(command.split(' '));
        command.args(["--server", "log.invalid"]).env("PROGLOG_TOKEN", "a.b.c").current_dir("/");
        assert_fails(RunOutput::of(command.output().expect("it runs")), 2, "log.invalid:8400");
    }
}

//! `--server`: subcommands do the same with a server as with a directory.

use std::io::{BufRead, BufReader, Write};
use std::time::Instant;

use proglog::client::RetryConfig;
use rustix::process::Signal;

use crate::cli::support::{Place, RunOutput, signal, wait};
use crate::serving::Serving;
use crate::waiting::wait_until;

/// Two records with times of their own, and one that isn't text.
const RECORDS: &[u8] = br#"{"text":"one","key":"k","timestamp":"2026-01-01T00:00:00Z"}
{"text":"two","headers":[{"name":"a","text":"b"}],"timestamp":"2026-01-02T00:00:00Z"}
{"value":"/wA=","timestamp":"2026-01-03T00:00:00Z"}
"#;

/// Starts a server that listens for gRPC at this address.
fn serve_at(place: &Place, address: &str) -> Serving {
    place.serve_with(&format!("--grpc-addr {address}"))
}

/// Runs a command with `--server`, in a directory without a log. Global flags stand before ` -- `.
fn run_with(serving: &Serving, words: &str, input: &[u8]) -> RunOutput {
    let elsewhere = Place::new();
    let (global, words) = words.split_once(" -- ").unwrap_or(("", words));
    let global = global.split(' ').filter(|word| !word.is_empty());
    let address = serving.grpc.to_string();
    let words = words.split(' ').chain(["--server", &address]);
    let mut command = elsewhere.bare_command(global.chain(words));
    command.env_remove("PROGLOG_SERVER");
    let output = assert_cmd::Command::from_std(command).write_stdin(input).output();
    RunOutput::of(output.expect("proglog runs"))
}

fn run(serving: &Serving, words: &str) -> RunOutput {
    run_with(serving, words, b"")
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_directory_and_a_server_give_the_same_output() {
    let directory = Place::new();
    let served = Place::new();
    let serving = served.serve();
    let dir_flag = format!("--dir {}", directory.log().display());
    let same = |words: &str, input: &[u8]| {
        let on_directory = directory.run_with(&words.replacen(" -- ", " ", 1), input);
        let on_server = run_with(&serving, words, input);
        assert_eq!(on_server.stdout, on_directory.stdout, "{words}: {}", on_server.stderr);
        // A hint names the server or the directory that it is about.
        let said = on_server.stderr.replace(&format!("--server {}", serving.grpc), &dir_flag);
        assert_eq!(said, on_directory.stderr, "{words}");
        assert_eq!(on_server.exit, on_directory.exit, "{words}");
    };
    same("append", b"");
    same("read", b"");
    same("read --offset 0", b"");
    same("append --format json", RECORDS);
    same("--output json -- append --format json", RECORDS);
    same("append --format json --print-offsets --batch-records 2", RECORDS);
    same("append --format base64", b"YQ==\n!\n");
    same("--output json -- append --expect-offset 3", b"a\n");
    same("append --format json --expect-offset 10", RECORDS);
    for words in [
        "read --format json --count 9",
        "read --offset 1:3",
        "read --offset -2 --count 1",
        "read --offset @2026-01-02T00:00:00Z:2026-01-03T00:00:00Z --count 9",
        "read --offset end",
        "read --offset 2:2",
        "read --count 0",
        "read --count 3 --chomp",
        "read --count 3 --format %o:%k:%h:%T:%s",
        "read --follow --count 3 --format base64",
        "read --offset 99",
        "--output json -- read --offset 99",
        "read --offset 99 --follow",
        "read --format raw --delimiter x",
    ] {
        same(words, b"");
    }
}

#[test]
fn what_a_server_does_not_know_is_a_wrong_use() {
    let served = Place::new();
    let serving = served.serve();
    for (words, said) in [
        ("read --format %p", "doesn't report"),
        ("append --fsync never", "--fsync can't be used with --server"),
        ("append --segment-bytes 1MiB", "--segment-bytes can't be used"),
        ("--dir x -- read", "--dir can't be used"),
    ] {
        let rejected = run(&serving, words);
        assert_eq!(rejected.exit, Some(2), "{words}");
        assert!(rejected.stderr.contains(said), "{words}: {}", rejected.stderr);
    }
    let nobody = Place::new().run_bare("read --server 127.0.0.1:1");
    assert_eq!(nobody.exit, Some(1));
    assert!(nobody.stderr.starts_with("error: can't reach 127.0.0.1:1: "), "{}", nobody.stderr);
}

#[test]
fn info_tells_what_the_server_tells() {
    let served = Place::new();
    let serving = served.serve();
    assert_eq!(run_with(&serving, "append", b"a\nb\n").exit, Some(0));
    let info = run(&serving, "info").stdout;
    for row in ["server:        127.0.0.1:", "next offset:   2\n", "appends:       accepted\n"] {
        assert!(info.contains(row), "{info}");
    }
    let json = run(&serving, "--output json -- info").stdout;
    assert!(json.contains(r#""records":2"#) && json.contains(r#""durability":"fsync""#), "{json}");
}

#[test]
fn a_record_too_large_for_the_server_is_named() {
    let served = Place::new();
    let serving = served.serve();
    let mut input = b"a\nb\n".to_vec();
    input.resize((5 << 20) + 4, b'x');
    let rejected = run_with(&serving, "append", &input);
    assert_eq!(rejected.exit, Some(1));
    let said = "standard input, line 3: the line is longer than 4193280 bytes";
    assert!(rejected.stderr.contains(said), "{}", rejected.stderr);
    assert!(rejected.stderr.contains("--max-record-bytes of the server"), "{}", rejected.stderr);
    assert_eq!(run(&serving, "read").stdout, "a\nb\n");
}

#[test]
fn a_record_of_a_time_to_come_is_named() {
    let served = Place::new();
    let serving = served.serve();
    let input = b"{\"text\":\"a\"}\n{\"text\":\"b\",\"timestamp\":\"2999-01-01T00:00:00Z\"}\n{\"text\":\"c\"}\n";
    let rejected = run_with(&serving, "append --format json", input);
    assert_eq!(rejected.exit, Some(1));
    let said =
        "standard input, line 2: the time 2999-01-01T00:00:00.000000Z is too far in the future";
    assert!(rejected.stderr.contains(said), "{}", rejected.stderr);
    assert!(rejected.stderr.contains("1 record was appended before"), "{}", rejected.stderr);
    assert_eq!(run(&serving, "read").stdout, "a\n");
}

#[test]
fn who_does_not_speak_grpc_is_told_at_once() {
    let served = Place::new();
    let serving = served.serve();
    let address = serving.http.to_string();
    for words in ["info --server", "read --server", "append --server"] {
        let begun = Instant::now();
        let rejected = Place::new().run_bare(&format!("{words} {address}"));
        // With retries it would take nearly `total` to time out.
        assert!(begun.elapsed() < RetryConfig::default().total / 2, "it was retried");
        assert_eq!(rejected.exit, Some(1), "{words}");
        assert!(rejected.stderr.contains("is a port for HTTP"), "{words}: {}", rejected.stderr);
    }
}

#[test]
fn a_server_that_is_yet_to_come_is_waited_for_if_asked() {
    let served = Place::new();
    let elsewhere = Place::new();
    let serving = serve_at(&served, "127.0.44.4:0");
    let address = serving.grpc.to_string();
    assert_eq!(run_with(&serving, "append", b"one\n").exit, Some(0));
    serving.stop(Signal::TERM);
    let words = ["read", "--retry-for", "5m", "--server", &address];
    let child = elsewhere.bare_command(words).spawn().expect("it starts");
    let _serving = serve_at(&served, &address);
    let said = RunOutput::of(child.wait_with_output().expect("it ends"));
    assert_eq!((said.exit, &*said.stdout), (Some(0), "one\n"), "{}", said.stderr);
}

#[test]
fn following_continues_when_the_server_is_back_and_ends_with_a_signal() {
    let served = Place::new();
    let elsewhere = Place::new();
    let serving = serve_at(&served, "127.0.44.5:0");
    let address = serving.grpc.to_string();
    assert_eq!(run_with(&serving, "append", b"one\n").exit, Some(0));
    let words = ["read", "--follow", "--server", &address];
    let mut tailer = elsewhere.bare_command(words).spawn().expect("it starts");
    let mut records = BufReader::new(tailer.stdout.take().expect("a pipe"));
    let mut next = || {
        let mut line = String::new();
        records.read_line(&mut line).expect("text");
        line
    };
    assert_eq!(next(), "one\n");
    serving.stop(Signal::TERM);
    let serving = serve_at(&served, &address);
    assert_eq!(run_with(&serving, "append", b"two\n").exit, Some(0));
    assert_eq!(next(), "two\n");
    signal(&tailer, Signal::INT);
    assert_eq!(wait(&mut tailer).code(), Some(0));
    assert_eq!(next(), "");
}

#[test]
fn following_from_a_time_in_the_future_prints_nothing_older() {
    let served = Place::new();
    let elsewhere = Place::new();
    let serving = served.serve();
    let start = jiff::Timestamp::now() + jiff::SignedDuration::from_mins(30);
    let offset = format!("@{start}");
    let address = serving.grpc.to_string();
    let words = ["read", "--follow", "--count", "1", "--offset", &offset];
    let tailers = [
        served.command(words),
        elsewhere.bare_command(words.into_iter().chain(["--server", &address])),
    ];
    let tailers = tailers.map(|mut command| command.spawn().expect("it starts"));
    for tailer in &tailers {
        wait_until_following(tailer);
    }
    let records = format!("{{\"text\":\"early\"}}\n{{\"text\":\"due\",\"timestamp\":\"{start}\"}}");
    run_with(&serving, "append --format json", records.as_bytes()).success();
    for tailer in tailers {
        assert_eq!(RunOutput::of(tailer.wait_with_output().expect("it ends")).stdout, "due\n");
    }
}

/// Waits until `read --follow` has found its start: from then on it catches SIGTERM.
fn wait_until_following(tailer: &std::process::Child) {
    wait_until("it follows", || {
        let status = std::fs::read_to_string(format!("/proc/{}/status", tailer.id()));
        let status = status.expect("it runs");
        let caught = status.lines().find_map(|line| line.strip_prefix("SigCgt:")).expect("a mask");
        let caught = u64::from_str_radix(caught.trim(), 16).expect("a mask");
        caught & (1 << (Signal::TERM.as_raw() - 1)) != 0
    });
}

#[test]
fn a_server_that_goes_away_is_told_with_what_was_acknowledged() {
    let served = Place::new();
    let elsewhere = Place::new();
    let serving = served.serve();
    let words = "append --print-offsets --retry-for 100ms --server";
    let address = serving.grpc.to_string();
    let words = words.split(' ').chain([&*address]);
    let mut child = elsewhere.bare_command(words).spawn().expect("it starts");
    let mut input = child.stdin.take().expect("a pipe");
    let mut offsets = BufReader::new(child.stdout.take().expect("a pipe")).lines();
    input.write_all(b"one\ntwo\n").expect("written");
    for offset in ["0", "1"] {
        assert_eq!(offsets.next().expect("an offset").expect("text"), offset);
    }
    serving.stop(Signal::KILL);
    input.write_all(b"three\n").expect("written");
    drop(input);
    let said = RunOutput::of(child.wait_with_output().expect("it ends"));
    assert_eq!(said.exit, Some(1));
    let tally = "; 2 records were appended before, the last at offset 1";
    assert!(said.stderr.contains(tally), "{}", said.stderr);
}

#[test]
fn an_append_with_an_expected_offset_outlives_a_restart() {
    let served = Place::new();
    let elsewhere = Place::new();
    let serving = serve_at(&served, "127.0.44.6:0");
    let address = serving.grpc.to_string();
    let words = "append --print-offsets --expect-offset 0 --server";
    let words = words.split(' ').chain([&*address]);
    let mut child = elsewhere.bare_command(words).spawn().expect("it starts");
    let mut input = child.stdin.take().expect("a pipe");
    let mut offsets = BufReader::new(child.stdout.take().expect("a pipe")).lines();
    input.write_all(b"one\n").expect("written");
    assert_eq!(offsets.next().expect("an offset").expect("text"), "0");
    serving.stop(Signal::KILL);
    input.write_all(b"two\n").expect("written");
    drop(input);
    let serving = serve_at(&served, &address);
    assert_eq!(offsets.next().expect("an offset").expect("text"), "1");
    assert_eq!(wait(&mut child).code(), Some(0));
    assert_eq!(run(&serving, "read").stdout, "one\ntwo\n");
}

#[test]
fn a_benchmark_of_a_server_prints_both_rates() {
    let served = Place::new();
    let serving = served.serve();
    let appended = run(&serving, "bench append --records 40 --clients 20 --size 10B");
    assert_eq!(appended.exit, Some(0), "{}", appended.stderr);
    for row in ["1 client ", "20 clients ", "ratio ", "fdatasync "] {
        assert!(appended.stdout.contains(row), "{}", appended.stdout);
    }
    let read = run(&serving, "--output json -- bench read --records 40 --clients 2");
    assert_eq!(read.exit, Some(0), "{}", read.stderr);
    assert!(read.stdout.contains(r#""clients":2,"one_client":{"#), "{}", read.stdout);
}

#[test]
fn of_several_servers_one_that_can_be_reached_is_enough() {
    let served = Place::new();
    let elsewhere = Place::new();
    let serving = served.serve();
    let grpc = serving.grpc.to_string();
    let http = serving.http.to_string();
    let shown = |address: &str| format!("\"server\":\"{address}\"");
    for (words, address, said) in [
        ("bench append --records 10 --clients 4 --server", &grpc, "4 clients".to_owned()),
        ("bench append --records 10 --clients 4 --http", &http, "4 clients".to_owned()),
        ("bench read --records 10 --clients 4 --server", &grpc, "4 clients".to_owned()),
        ("--output json info --server", &grpc, shown(&grpc)),
        ("--output json top -n 2 --interval 100ms --server", &grpc, shown(&grpc)),
        ("--output json top -n 2 --interval 100ms --http", &http, shown(&http)),
    ] {
        let output = elsewhere.run_bare(&format!("{words} 127.0.0.1:1,{address}"));
        assert_eq!(output.exit, Some(0), "{words}: {}", output.stderr);
        assert!(output.stdout.contains(&said), "{words}: {}", output.stdout);
    }
}

#[test]
fn checking_the_configuration_touches_neither_log_nor_ports() {
    let place = Place::new();
    let said = place.run("serve --check-config");
    assert_eq!((said.exit, &*said.stderr), (Some(0), ""));
    assert!(!place.log().exists(), "{}", said.stdout);
    // The directory and the ports may be in use.
    let serving = place.serve();
    let http = serving.http;
    let grpc = serving.grpc;
    let words = format!("serve --check-config --http-addr {http} --grpc-addr {grpc}");
    let said = place.run(&words);
    assert_eq!((said.exit, &*said.stderr), (Some(0), ""));
    assert!(said.stdout.contains(&format!("\nhttp-addr = \"{http}\"")), "{}", said.stdout);
}

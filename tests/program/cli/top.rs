//! `proglog top` printing lines: for a directory, for a server, and for a server that is restarted.

use std::io::{self, BufRead, BufReader, Lines, Write};
use std::net::TcpStream;
use std::process::{Child, ChildStdout, Command};

use rustix::process::Signal;
use serde_json::Value;

use crate::cli::logs::assert_fails;
use crate::cli::support::{Place, RunOutput, signal, wait};
use crate::serving::Serving;

/// A running `top`, and the lines that it prints.
struct Top {
    child: Child,
    lines: Lines<BufReader<ChildStdout>>,
}

impl Top {
    fn start(mut command: Command) -> Top {
        let mut child = command.spawn().expect("it starts");
        let lines = BufReader::new(child.stdout.take().expect("a pipe")).lines();
        Top { child, lines }
    }

    fn next(&mut self) -> Value {
        let line = self.lines.next().expect("a line").expect("text");
        serde_json::from_str(&line).expect("JSON")
    }

    /// Returns the next line that fits. Only the time limit of the whole test ends the wait.
    fn until(&mut self, mut fits: impl FnMut(&Value) -> bool) -> Value {
        loop {
            let line = self.next();
            if fits(&line) {
                return line;
            }
        }
    }
}

impl Drop for Top {
    fn drop(&mut self) {
        let _ = self.child.kill();
    }
}

/// Starts `top` in a directory without a log.
fn top(elsewhere: &Place, words: &str) -> Top {
    let words = format!("--output json top --interval 100ms {words}");
    Top::start(elsewhere.bare_command(words.split(' ')))
}

fn append(place: &Place, server: Option<&Serving>, input: &[u8]) {
    let said = match server {
        None => place.run_with("append", input),
        Some(serving) => {
            let address = serving.grpc.to_string();
            let elsewhere = Place::new();
            let command = elsewhere.bare_command(["append", "--server", &address]);
            RunOutput::of(
                assert_cmd::Command::from_std(command)
                    .write_stdin(input)
                    .output()
                    .expect("it runs"),
            )
        }
    };
    assert_eq!(said.exit, Some(0), "{}", said.stderr);
}

#[test]
fn over_http_a_server_shows_rates_latencies_and_offsets() {
    let served = Place::new();
    let elsewhere = Place::new();
    let serving = served.serve();
    let mut top = top(&elsewhere, &format!("--http {}", serving.http));
    let first = top.next();
    assert_eq!((&first["state"], &first["next_offset"]), (&"ready".into(), &0.into()));
    assert!(first["append_records_per_s"].is_null(), "there is no rate before the second look");
    append(&served, Some(&serving), b"one\ntwo\n");
    // A sample may fall between two of these, so they are collected from several lines.
    let mut unseen = vec![
        "append_records_per_s",
        "append_bytes_per_s",
        "append_p50_seconds",
        "append_p99_seconds",
        "fsync_p99_seconds",
    ];
    let busy = top.until(|line| {
        unseen.retain(|known| line[known].as_f64().is_none_or(|value| value <= 0.0));
        unseen.is_empty()
    });
    assert_eq!((&busy["next_offset"], &busy["committed_offset"]), (&2.into(), &2.into()));
    assert_eq!(busy["http_connections"], 1, "its own: {busy}");
    assert_eq!(busy["disk_high_ratio"], 0.95);
    let idle = top.until(|line| line["append_records_per_s"] == 0.0);
    assert!(idle["append_p50_seconds"].is_null(), "{idle}");
}

#[test]
fn over_grpc_a_server_shows_what_is_appended() {
    let served = Place::new();
    let elsewhere = Place::new();
    let serving = served.serve();
    let mut top = top(&elsewhere, &format!("--server {}", serving.grpc));
    assert_eq!(top.next()["committed_offset"], 0);
    append(&served, Some(&serving), b"one\ntwo\n");
    let busy = top.until(|line| line["append_records_per_s"].as_f64() > Some(0.0));
    assert_eq!(busy["next_offset"], 2);
    assert!(busy["append_p50_seconds"].is_null() && busy["read_records_per_s"].is_null());
}

#[test]
fn a_directory_shows_what_is_appended_and_is_not_locked() {
    let place = Place::new();
    append(&place, None, b"one\n");
    let mut command = place.command(["--output", "json", "top", "--interval", "100ms"]);
    command.env_remove("PROGLOG_SERVER").env_remove("PROGLOG_HTTP");
    let mut top = Top::start(command);
    let first = top.next();
    assert_eq!((&first["state"], &first["next_offset"]), (&"clean".into(), &1.into()));
    append(&place, None, b"two\nthree\n");
    let busy = top.until(|line| line["append_records_per_s"].as_f64() > Some(0.0));
    assert_eq!(busy["next_offset"], 3);
    assert!(busy["append_bytes_per_s"].as_f64() > Some(0.0), "{busy}");
}

/// Appends to a topic until `top` shows a line that fits.
fn until_busy(top: &mut Top, to: &str, topic: &str, fits: impl Fn(&Value) -> bool) -> Value {
    let elsewhere = Place::new();
    top.until(|line| {
        elsewhere.run_with(&format!("append -t {topic} {to}"), b"a\nb\n").success();
        fits(line)
    })
}

fn is_above_0(line: &Value, field: &str) -> bool {
    line[field].as_f64() > Some(0.0)
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn the_rates_cover_all_logs_or_one_topic_and_the_offsets_one_log() {
    let served = Place::new();
    let elsewhere = Place::new();
    served.run("topics create orders --partitions 2").success();
    served.run("topics create idle").success();
    let serving = served.serve_with("--fsync never");
    let to = format!("--server {}", serving.grpc);
    let http = format!("--http {}", serving.http);
    for source in [&to, &http, &format!("--dir {}", served.log().display())] {
        let busy = |flags: &str, fits: &dyn Fn(&Value) -> bool| {
            let mut top = top(&elsewhere, &format!("{source}{flags}"));
            until_busy(&mut top, &to, "orders -p 1", fits)
        };
        let has_rates = |line: &Value| {
            is_above_0(line, "append_records_per_s")
                && (*source == to || is_above_0(line, "append_bytes_per_s"))
        };

        let all = busy("", &|line| has_rates(line) && line["topics"][0].is_object());
        assert_eq!(
            (&all["next_offset"], &all["topics"][0]["topic"]),
            (&0.into(), &"orders".into())
        );
        assert!(all["topics"][1].is_null(), "{all}");
        let topic = busy(" -t orders", &has_rates);
        assert!(topic["next_offset"].is_null() && topic["segments"] == 2, "{topic}");
        assert!(is_above_0(&busy(" -t orders -p 1", &has_rates), "next_offset"));
        for flags in [" -t idle", " -t orders -p 0", " --log @default"] {
            let idle = busy(flags, &|line| line["append_records_per_s"].is_number());
            assert_eq!(idle["append_records_per_s"], 0.0, "{source}{flags}");
        }
        let missing = elsewhere.run_bare(&format!("top -t nothing {source}"));
        assert_fails(missing, 5, "there is no topic `nothing`");
    }
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_log_without_metrics_of_its_own_is_counted_and_listed() {
    let served = Place::new();
    let elsewhere = Place::new();
    served.run("topics create a --partitions 1000").success();
    served.run("topics create z --partitions 2").success();
    let serving = served.serve_with("--fsync never");
    let to = format!("--server {}", serving.grpc);

    let mut all = top(&elsewhere, &format!("--http {}", serving.http));
    until_busy(&mut all, &to, "z", |line| {
        elsewhere.run(&format!("read -t z {to}")).success();
        let fields = ["append_records", "append_bytes", "read_records", "read_bytes"];
        fields.iter().all(|field| is_above_0(line, &format!("{field}_per_s")))
            && line["topics"][0]["topic"] == "z"
    });
    drop(all);

    let mut one = top(&elsewhere, &format!("--http {} -t z", serving.http));
    let busy = until_busy(&mut one, &to, "z", |line| is_above_0(line, "append_records_per_s"));
    assert!(busy["read_records_per_s"].is_null(), "that is unknown: {busy}");
}

#[test]
fn a_server_that_goes_is_asked_until_it_is_back() {
    let served = Place::new();
    let elsewhere = Place::new();
    let serving = served.serve_with("--http-addr 127.0.44.8:0");
    let address = serving.http.to_string();
    let mut top = top(&elsewhere, &format!("--http {address}"));
    assert_eq!(top.next()["state"], "ready");
    serving.stop(Signal::KILL);
    let gone = top.until(|line| line["state"] != "ready");
    assert_eq!(
        (&gone["state"], &gone["error"]["code"]),
        (&"unknown".into(), &"unavailable".into())
    );
    let serving = served.serve_with(&format!("--http-addr {address}"));
    let back = top.until(|line| line["state"] == "ready");
    assert!(back["append_records_per_s"].is_null(), "another process counts from 0: {back}");
    append(&served, Some(&serving), b"one\n");
    top.until(|line| line["next_offset"] == 1);
    signal(&top.child, Signal::TERM);
    assert_eq!(wait(&mut top.child).code(), Some(0));
}

#[test]
fn lines_are_counted_and_a_closed_pipe_ends_them() {
    let place = Place::new();
    append(&place, None, b"one\n");
    let said = place.run("top --interval 100ms --count 2");
    assert_eq!((said.exit, said.stdout.lines().count()), (Some(0), 3), "{}", said.stdout);
    let mut endless = place.start("top --interval 1h");
    drop(endless.stdout.take());
    assert_eq!(wait(&mut endless).code(), Some(0));
}

#[test]
fn what_cannot_be_seen_from_the_start_is_an_error() {
    let served = Place::new();
    let serving = served.serve();
    for (words, exit, said) in [
        ("top --http 127.0.0.1:1".to_owned(), 1, "can't reach 127.0.0.1:1: "),
        ("top --http localhost".to_owned(), 2, "is not an address: use HOST:PORT"),
        (format!("top --http {}", serving.grpc), 1, "can't reach 127.0.0.1:"),
        (format!("top --server {}", serving.http), 1, "is a port for HTTP"),
        (format!("-d x top --http {}", serving.http), 2, "--dir can't be used with --http"),
        ("-d nowhere top --count 1".to_owned(), 1, "nowhere"),
    ] {
        let rejected = Place::new().run_bare(&words);
        assert_eq!(rejected.exit, Some(exit), "{words}: {}", rejected.stderr);
        assert!(rejected.stderr.contains(said), "{words}: {}", rejected.stderr);
    }
}

#[test]
fn who_may_see_the_metrics_alone_sees_them_and_is_denied_the_rest_once() {
    let place = Place::new();
    place.write("secret", "a secret that has more than 32 bytes\n", 0o600);
    place.write("policy.csv", "p, prom, *, metrics\np, eve, *, consume\n", 0o600);
    let serving = place.serve_with("--token-key secret --acl-policy-file policy.csv");
    let issue = |name: &str| {
        let issued = place.run(&format!("token issue --sub {name} --ttl 1h --key secret"));
        issued.success().trim_end().to_owned()
    };
    let top = |token: Option<&str>, count: u64| {
        let words = format!("top --http {} --interval 100ms --count {count}", serving.http);
        let mut command = place.bare_command(words.split(' '));
        command.envs(token.map(|token| ("PROGLOG_TOKEN", token)));
        RunOutput::of(command.output().expect("it runs"))
    };
    let prom = issue("prom");
    let shown = top(Some(&prom), 4).success();
    assert_eq!(shown.lines().count(), 5, "{shown}");
    assert!(shown.lines().skip(1).all(|line| line.contains("  ready  ")), "{shown}");
    let mut stream = TcpStream::connect(serving.http).expect("connected");
    let request = format!("GET /metrics HTTP/1.0\r\nAuthorization: Bearer {prom}\r\n\r\n");
    stream.write_all(request.as_bytes()).expect("sent");
    let metrics = io::read_to_string(stream).expect("text");
    assert!(metrics.contains("\nproglog_denied_total 1.0\n"), "{metrics}");
    for (token, hint) in [(Some(issue("eve")), "the action `metrics`"), (None, "--token-file")] {
        let rejected = top(token.as_deref(), 1);
        assert_eq!(rejected.exit, Some(1));
        assert!(rejected.stderr.contains(hint), "{}", rejected.stderr);
    }
}

#[test]
fn a_server_with_tls_is_watched_as_well() {
    let place = Place::new();
    for words in ["certs init", "certs server", "certs client --cn root"] {
        place.run(words).success();
    }
    let tls = "--tls-cert certs/server.pem --tls-key certs/server-key.pem";
    let serving = place.serve_with(&format!("{tls} --tls-client-ca certs/ca.pem"));
    let top =
        format!("top --http {} --tls-ca certs/ca.pem --count 2 --interval 100ms", serving.http);
    let client = "--client-cert certs/root.pem --client-key certs/root-key.pem";
    let shown = place.run_bare(&format!("{top} {client}")).success();
    assert_eq!(shown.lines().count(), 3, "{shown}");
    let rejected = place.run_bare(&top);
    assert_eq!(rejected.exit, Some(1));
    assert!(rejected.stderr.contains("CertificateRequired"), "{}", rejected.stderr);
}

//! What `serve` demands before it listens for other machines: TLS, authentication, and a key that only its owner can
//! read.

use std::fs::{self, Permissions};
use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::os::unix::fs::PermissionsExt;

use rustix::process::Signal;

use crate::cli::support::{Place, RunOutput};

const ENCRYPTED: &str = "--tls-cert certs/server.pem --tls-key certs/server-key.pem";
const WITH_AUTH: &str = "--tls-client-ca certs/ca.pem --acl-policy-file policy.csv";

/// Returns the message with which `serve` rejects to listen on all addresses.
fn rejection(place: &Place, flags: &str) -> String {
    let rejected = place.run(format!("serve --http-addr 0.0.0.0:0 {flags}").trim_end());
    assert_eq!(rejected.exit, Some(2), "{flags}: {}", rejected.stderr);
    rejected.stderr
}

#[test]
fn only_a_protected_server_can_be_reached_by_others() {
    let place = Place::new();
    for words in ["certs init", "certs server --name localhost"] {
        place.run(words).success();
    }
    place.write("policy.csv", "p, root, *, produce\n", 0o600);
    let rejected = rejection(&place, "");
    assert!(
        rejected.contains("authentication is missing") && rejected.contains("--insecure"),
        "{rejected}"
    );
    assert!(rejection(&place, ENCRYPTED).contains("authentication is missing"));

    let protected = format!("{ENCRYPTED} {WITH_AUTH}");
    let key = place.log().with_file_name("certs/server-key.pem");
    fs::set_permissions(&key, Permissions::from_mode(0o644)).expect("a key that all can read");
    assert!(rejection(&place, &protected).contains("chmod 600"));
    fs::set_permissions(&key, Permissions::from_mode(0o600)).expect("a secret key");
    let all_addresses = "--http-addr 0.0.0.0:0 --grpc-addr 0.0.0.0:0";
    let (code, said) = place.serve_with(&format!("{all_addresses} {protected}")).stop(Signal::TERM);
    assert_eq!(code, Some(0), "{said}");
    assert!(!said.contains("INSECURE"), "{said}");
}

#[test]
fn an_open_server_needs_consent_and_warns() {
    let place = Place::new();
    let serving = place.serve_with("--http-addr 0.0.0.0:0 --insecure");
    let (code, said) = serving.stop(Signal::TERM);
    assert_eq!(code, Some(0), "{said}");
    assert!(said.contains("INSECURE"), "{said}");
}

#[test]
fn an_open_server_knows_its_advertised_names_and_logs_others() {
    let place = Place::new();
    let serving =
        place.serve_with("--http-addr 0.0.0.0:0 --insecure --advertise-grpc log.example:1");
    for (host, status) in [("log.example:8080", " 200 "), ("stranger.example:8080", " 403 ")] {
        let mut stream = TcpStream::connect(("127.0.0.1", serving.http.port())).expect("connected");
        write!(stream, "GET /v1/records HTTP/1.1\r\nHost: {host}\r\n\r\n").expect("sent");
        let line = BufReader::new(stream).lines().next().expect("a response").expect("a line");
        assert!(line.contains(status), "{host}: {line}");
    }
    let (_, said) = serving.stop(Signal::TERM);
    assert!(said.contains("stranger.example") && said.contains("--http-name"), "{said}");
}

#[test]
fn consent_may_come_from_a_variable_as_in_a_service_container() {
    let place = Place::new();
    for (value, exit, said) in [
        ("true", 0, "INSECURE"),
        ("false", 2, "is missing"),
        ("", 2, "is missing"),
        ("maybe", 2, "PROGLOG_INSECURE"),
    ] {
        let mut command = place.command(["serve", "--check-config", "--http-addr", "0.0.0.0:0"]);
        let checked =
            RunOutput::of(command.env("PROGLOG_INSECURE", value).output().expect("it runs"));
        assert_eq!(checked.exit, Some(exit), "{value}: {}", checked.stderr);
        assert!(checked.stderr.contains(said), "{value}: {}", checked.stderr);
    }
}

#[test]
fn on_a_server_with_logins_peers_without_tls_need_a_consent_of_their_own() {
    let place = Place::new();
    place.write("users", "", 0o600);
    let node =
        "serve --check-config --node-name a --initial-nodes a=a:1,b=b:1 --peer-addr 0.0.0.0:1";
    for (flags, missing) in [
        ("--vote", Some("--insecure")),
        ("--insecure", None),
        ("--users-file users --insecure", Some("--insecure-peers")),
        ("--users-file users --insecure-peers", None),
    ] {
        let checked = place.run(&format!("{node} {flags}"));
        assert_eq!(checked.exit, Some(missing.map_or(0, |_| 2)), "{flags}: {}", checked.stderr);
        let hint = missing.map(|flag| format!("hint: add {flag} if"));
        assert!(hint.is_none_or(|hint| checked.stderr.contains(&hint)), "{}", checked.stderr);
    }
    let for_clients = rejection(&place, "--users-file users --insecure-peers");
    assert!(for_clients.contains("encryption or authentication is missing"), "{for_clients}");
}

#[test]
fn health_and_metrics_may_be_seen_by_others_with_a_warning() {
    let place = Place::new();
    let serving = place.serve_with("--health-addr 0.0.0.0:0");
    let (code, said) = serving.stop(Signal::TERM);
    assert_eq!(code, Some(0), "{said}");
    assert!(said.contains("health and metrics without authentication, but no records"), "{said}");
    assert!(!said.contains("INSECURE"), "{said}");
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn each_kafka_listener_needs_its_own_protection_or_consent() {
    let place = Place::new();
    for words in ["certs init", "certs server --name localhost"] {
        place.run(words).success();
    }
    place.write("users", "", 0o600);
    let check = |flags: &str| {
        place.run(&format!(
            "serve --check-config --kafka-addr 0.0.0.0:1 --advertise-kafka a:1 \
             --external-kafka-addr 0.0.0.0:2 --advertise-external-kafka a:2 {flags}"
        ))
    };
    let protected = format!("{ENCRYPTED} --users-file users --http-addr 0.0.0.0:0");
    for listener in ["--kafka", "--external-kafka"] {
        for strong in ["SASL_SSL", "ssl --tls-client-ca certs/ca.pem"] {
            check(&format!("{protected} {listener}-security {strong}")).success();
        }
        for weak in ["plaintext", "ssl", "sasl_plaintext"] {
            let flags = format!("{protected} {listener}-security {weak}");
            let rejected = check(&flags);
            assert!(rejected.exit == Some(2) && rejected.stderr.contains("--insecure"), "{flags}");
            let warned = check(&format!("{flags} --insecure"));
            assert_eq!((warned.exit, warned.stderr.matches("INSECURE").count()), (Some(0), 1));
            assert!(warned.stderr.contains(&format!("INSECURE: {listener}-addr")), "{flags}");
        }
    }
    place.write("lone.toml", "[serve]\nkafka-security = 'plaintext'\n", 0o600);
    let said = place.run("--config lone.toml serve --check-config").stderr;
    assert!(said.contains("--kafka-security needs --kafka-addr"), "{said}");
    for (flags, words) in [
        ("sasl_ssl --users-file users", "sasl_ssl needs --tls-cert"),
        ("sasl_plaintext", "sasl_plaintext needs --users-file or --token-key"),
        ("tls", "use plaintext, ssl, sasl_plaintext or sasl_ssl"),
    ] {
        let rejected = check(&format!("--insecure --kafka-security {flags}"));
        assert!(rejected.exit == Some(2) && rejected.stderr.contains(words), "{}", rejected.stderr);
    }
}

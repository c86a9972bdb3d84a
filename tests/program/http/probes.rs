//! The port of `--health-addr`: health and metrics alone, without TLS and authentication, from the start to the end of
//! the server.

use std::net::TcpStream;
use std::process::Command;
use std::sync::Arc;
use std::time::Instant;
use std::{iter, thread};

use proglog::testing::server::{self, Server};
use rustix::process::Signal;
use tokio::net::TcpListener;
use tokio::runtime::Runtime;

use crate::http::process::serve_command;
use crate::http::support::{Client, defaults, produce_body};
use crate::serving::Serving;
use crate::waiting::PATIENCE;

const PROBES: [&str; 4] = ["/livez", "/startupz", "/readyz", "/metrics"];

/// The flags of a server that takes only clients with a certificate.
const MUTUAL_TLS: [&str; 6] = [
    "--tls-cert",
    "certs/server.pem",
    "--tls-key",
    "certs/server-key.pem",
    "--tls-client-ca",
    "certs/ca.pem",
];

#[test]
fn a_server_that_demands_certificates_is_probed_without_one() {
    let dir = tempfile::tempdir().expect("a directory");
    for words in [&["certs", "init"][..], &["certs", "server", "--name", "localhost"]] {
        let mut command = Command::new(env!("CARGO_BIN_EXE_proglog"));
        let made = command.args(words).current_dir(dir.path()).output().expect("proglog runs");
        assert!(made.status.success(), "{made:?}");
    }
    let mut command = serve_command(&dir.path().join("log"));
    command.args(["--health-addr", "127.0.0.1:0"]).args(MUTUAL_TLS).current_dir(dir.path());
    let serving = Serving::start(&mut command);
    let mut main = Client::connect(serving.http);
    main.write("GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n");
    assert!(!main.until_closed().starts_with(b"HTTP"), "the main port speaks TLS");

    let port = serving.health.expect("it is printed");
    let mut client = Client::connect(port);
    for path in PROBES {
        assert_eq!(client.send("GET", path, "").status, 200, "{path}");
        assert_eq!(client.send("HEAD", path, "").status, 200, "{path}");
        client.send("POST", path, "").problem(405, "method_not_allowed");
    }
    for (method, path) in [
        ("GET", "/"),
        ("POST", "/"),
        ("GET", "/v1/log"),
        ("GET", "/v1/records/0"),
        ("POST", "/v1/records"),
        ("GET", "/v1/servers"),
        ("GET", "/openapi.json"),
        ("GET", "//livez"),
    ] {
        let problem = client.send(method, path, "").problem(404, "no_such_path");
        assert!(problem["detail"].as_str().is_some_and(|said| said.contains("health")), "{path}");
    }
    let metrics = client.send("GET", "/metrics", "").text();
    assert!(metrics.contains("proglog_next_offset 0"), "{metrics}");
    assert!(!metrics.contains("/livez"), "probes aren't requests of clients: {metrics}");
    drop(client);
    let (code, said) = serving.stop(Signal::TERM);
    assert_eq!(code, Some(0), "{said}");
    assert!(!said.contains("other machines"), "only this one can reach it: {said}");
}

#[test]
fn probes_are_served_until_the_server_has_stopped() {
    let dir = tempfile::tempdir().expect("a directory");
    let flags = ["--health-addr", "127.0.0.1:0", "--grace", "1h"];
    let serving = Serving::start(serve_command(dir.path()).args(flags));
    let port = serving.health.expect("it is printed");
    let mut probes = Client::connect(port);
    assert_eq!(probes.send("GET", "/readyz", "").status, 200);

    let body = produce_body("QQ==");
    let mut client = Client::connect(serving.http);
    client.write("POST / HTTP/1.1\r\nHost: localhost\r\nExpect: 100-continue\r\n");
    client.write(format!("Content-Length: {}\r\n\r\n", body.len()));
    assert_eq!(client.response("POST").status, 100);
    serving.signal(Signal::TERM);
    while TcpStream::connect(serving.http).is_ok() {
        thread::yield_now();
    }
    // On a connection from before, and on a new one.
    for probes in [&mut probes, &mut Client::connect(port)] {
        probes.send("GET", "/readyz", "").problem(503, "closed");
        for path in ["/livez", "/startupz", "/metrics"] {
            assert_eq!(probes.send("GET", path, "").status, 200, "{path}");
        }
    }
    client.write(&body);
    assert_eq!(client.response("POST").status, 200, "the append is finished");
    let (code, said) = serving.end();
    assert_eq!(code, Some(0), "{said}");
    assert!(probes.until_closed().is_empty());
}

#[test]
fn probes_are_served_during_recovery_also_under_load() {
    let runtime = Runtime::new().expect("a runtime");
    let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0")).expect("a port");
    let port = listener.local_addr().expect("an address");
    let (_trigger, shutdown) = server::shutdown();
    let (end, ended) = server::shutdown();
    let server = Server::new(Arc::default(), defaults());
    let serving = runtime.spawn(server.run_probes(listener, shutdown, ended));
    let started = Instant::now();
    let mut client = Client::connect(port);
    for path in ["/startupz", "/readyz"] {
        let problem = client.send("GET", path, "").problem(503, "starting");
        assert_eq!(problem["detail"], "not ready", "strangers see no details");
    }
    for path in ["/livez", "/metrics"] {
        assert_eq!(client.send("GET", path, "").status, 200, "{path}");
    }
    let mut crowd: Vec<_> = (0..200).map(|_| Client::connect(port)).collect();
    let last = crowd.last_mut().expect("a crowd");
    assert!(
        last.until_closed().is_empty(),
        "one address can't have as many connections as it likes"
    );
    assert_eq!(client.send("GET", "/livez", "").status, 200, "it has its place");
    drop(crowd);
    // The places of the crowd are free as soon as the server has noticed that it left.
    let response = iter::repeat_with(|| Client::connect(port))
        .take_while(|_| started.elapsed() < PATIENCE)
        .find_map(|mut client| client.try_send("GET", "/livez", "").ok());
    assert_eq!(response.expect("others are served after it").status, 200);
    end.request();
    runtime.block_on(serving).expect("it ends well");
}

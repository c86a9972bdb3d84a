//! Stopping: new connections are refused, open requests are finished, and the rest is dropped after the grace period.

use std::net::TcpStream;
use std::thread;
use std::time::Duration;

use proglog::testing::server::ServerConfig;

use crate::http::gate::gated_log;
use crate::http::support::{Client, Server, defaults, produce_body};

/// Starts an append up to its body, which the server then waits for.
fn start_append(server: &Server, body: &str) -> Client {
    let mut client = server.connect();
    let length = body.len();
    client.write(format!(
        "POST / HTTP/1.1\r\nHost: localhost\r\nExpect: 100-continue\r\nContent-Length: {length}\r\n\r\n"
    ));
    assert_eq!(client.response("POST").status, 100);
    client
}

fn until_refused(server: &Server) {
    while TcpStream::connect(server.http).is_ok() {
        thread::yield_now();
    }
}

#[test]
fn a_request_in_flight_is_finished_and_kept() {
    let dir = tempfile::tempdir().expect("a directory");
    let server = Server::of_dir(dir.path());
    let body = produce_body("QQ==");
    let mut client = start_append(&server, &body);
    server.ask_to_stop();
    until_refused(&server);
    client.write(&body);
    let response = client.response("POST");
    assert_eq!((response.status, response.text().as_str()), (200, "{\"offset\":0}\n"));
    assert!(client.until_closed().is_empty(), "the connection ends with its request");
    server.stop();
    let server = Server::of_dir(dir.path());
    assert_eq!(server.consume(0).status, 200);
    server.stop();
}

#[test]
fn idle_connections_do_not_hold_a_stop_up() {
    let dir = tempfile::tempdir().expect("a directory");
    let forever = Duration::from_secs(3600);
    let config = ServerConfig { grace: forever, header_read_timeout: forever, ..defaults() };
    let server = Server::with_limits(dir.path(), Default::default(), config);
    let mut silent = server.connect();
    let mut idle = server.connect();
    assert_eq!(idle.send("GET", "/livez", "").status, 200);
    server.stop();
    assert!(silent.until_closed().is_empty());
    assert!(idle.until_closed().is_empty());
}

#[test]
fn what_outlasts_the_grace_period_is_dropped() {
    let config = ServerConfig { grace: Duration::from_millis(100), ..defaults() };
    let server = Server::over(gated_log().0, config);
    let body = produce_body("QQ==");
    let mut client = start_append(&server, &body);
    client.write(&body);
    server.stop();
    assert!(client.until_closed().is_empty(), "no response is made up");
}

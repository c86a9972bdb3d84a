//! Limits for clients: sizes, times and numbers.

use std::io::{Read, Write};
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use proglog::log::LogConfig;
use proglog::testing::server::ServerConfig;

use crate::http::gate::gated_log;
use crate::http::support::{NDJSON, Server, defaults, produce_body, request};
use crate::waiting::{PATIENCE, poll_until};

const SOON: Duration = Duration::from_secs(1);

fn server_with(config: ServerConfig) -> (tempfile::TempDir, Server) {
    let dir = tempfile::tempdir().expect("a directory");
    let server = Server::with_limits(dir.path(), LogConfig::default(), config);
    (dir, server)
}

#[test]
fn a_header_that_never_ends_is_cut_off() {
    let (_dir, server) = server_with(ServerConfig { header_read_timeout: SOON, ..defaults() });
    let mut slow = server.connect();
    // The limit also holds after a response, when a connection without a request may wait for longer.
    assert_eq!(slow.send("GET", "/livez", "").status, 200);
    slow.write("GET / HTTP/1.1\r\nHost: loc");
    let sent = String::from_utf8(slow.until_closed()).expect("text");
    assert!(!sent.contains(" 200 "), "{sent}");
    server.stop();
}

#[test]
fn a_header_that_begins_together_with_the_request_before_is_cut_off_as_soon() {
    let (_dir, server) = server_with(ServerConfig { header_read_timeout: SOON, ..defaults() });
    let mut slow = server.connect();
    slow.write("GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\nGET /livez HTTP/1.1\r\nHo");
    assert_eq!(slow.response("GET").status, 200);
    assert!(slow.until_closed().is_empty());
    server.stop();
}

#[test]
fn a_connection_without_a_request_is_closed() {
    let (_dir, server) = server_with(ServerConfig { idle_timeout: SOON, ..defaults() });
    server.connect().until_closed();
    let mut idle = server.connect();
    assert_eq!(idle.send("GET", "/livez", "").status, 200);
    assert!(idle.until_closed().is_empty());
    // After a body, the start of a header isn't recognized as one.
    let mut slow = server.connect();
    slow.write([&request("POST", "/v1/records", b"a")[..], b"GET /li"].concat());
    assert_eq!(slow.response("POST").status, 201);
    assert!(slow.until_closed().is_empty());
    server.stop();
}

#[test]
fn a_response_is_completed_although_it_takes_longer_than_the_idle_timeout() {
    let (_dir, server) = server_with(ServerConfig { idle_timeout: SOON, ..defaults() });
    // In JSON that is more than the socket buffers hold.
    assert_eq!(server.send("POST", "/v1/records", "\"".repeat(4_000_000)).status, 201);
    let mut slow = std::net::TcpStream::connect(server.http).expect("connected");
    let head = b"GET /v1/records HTTP/1.1\r\nHost: localhost\r\nAccept: application/json\r\n\r\n";
    slow.write_all(head).and_then(|()| slow.read_exact(&mut [0])).expect("a response");
    // Each of these lasts for the idle timeout.
    (0..2).for_each(|_| drop(server.connect().until_closed()));
    let mut response = Vec::new();
    slow.read_to_end(&mut response).expect("the rest");
    assert!(response.ends_with(b"\"next_offset\":1}\n"), "cut off after {} bytes", response.len());
    server.stop();
}

/// Sends a request that the server completes only when a record is appended.
fn waiting_for_records(server: &Server) -> crate::http::support::Client {
    let mut client = server.connect();
    client.write(request("GET", "/v1/records?wait=5m", b""));
    client
}

/// Connects from another address of this machine.
fn connect_from(host: [u8; 4], server: &Server) -> std::net::TcpStream {
    use rustix::net::{AddressFamily, SocketAddrV4, SocketType, bind, connect, socket};
    let socket = socket(AddressFamily::INET, SocketType::STREAM, None).expect("a socket");
    bind(&socket, &SocketAddrV4::new(host.into(), 0)).expect("an address");
    connect(&socket, &server.http).expect("connected");
    socket.into()
}

#[test]
fn one_address_can_not_take_all_connections() {
    let config = ServerConfig { max_connections: 8, max_connections_per_address: 2, ..defaults() };
    let (_dir, server) = server_with(config);
    let mut kept: Vec<_> = (0..2).map(|_| waiting_for_records(&server)).collect();
    assert!(kept.iter_mut().all(|client| client.is_silent()));
    // Two connections are served and four wait. The other two are reserved for other addresses.
    let mut waiting: Vec<_> = (0..4).map(|_| server.connect()).collect();
    waiting[0].write(request("GET", "/livez", b""));
    assert!(server.connect().until_closed().is_empty());
    assert!(waiting[0].is_silent());
    let mut other = connect_from([127, 0, 0, 2], &server);
    other.set_read_timeout(Some(PATIENCE)).expect("a time-out");
    other.write_all(b"GET /livez HTTP/1.0\r\nHost: localhost\r\n\r\n").expect("sent");
    let mut response = String::new();
    other.read_to_string(&mut response).expect("a response");
    assert!(response.contains(" 200 "), "{response}");
    drop(kept.pop());
    assert_eq!(waiting[0].response("GET").status, 200);
    drop((kept, waiting));
    server.stop();
}

#[test]
fn a_queued_client_that_disconnects_appends_nothing() {
    for config in [
        ServerConfig { max_connections_per_address: 1, ..defaults() },
        ServerConfig { max_connections: 1, ..defaults() },
    ] {
        let (_dir, server) = server_with(config);
        let mut follower = waiting_for_records(&server);
        assert!(follower.is_silent());
        let mut waiting: Vec<_> = (0..2).map(|_| server.connect()).collect();
        for client in &mut waiting {
            client.write(request("POST", "/v1/records", b"disconnected"));
            assert!(client.is_silent());
        }
        drop(waiting);
        drop(follower);
        let appended = server.send("POST", "/v1/records", "kept").json();
        assert_eq!(appended["first_offset"], 0, "{appended}");
        server.stop();
    }
}

#[test]
fn a_client_that_reads_slowly_keeps_nobody_else_from_making_way() {
    let (_dir, server) = server_with(ServerConfig { max_connections: 2, ..defaults() });
    let mut slow = server.connect();
    let mut idle = server.connect();
    // JSON doubles the quotes, so the response fits into no socket buffer.
    assert_eq!(slow.send("POST", "/v1/records", vec![b'"'; 4_000_000]).status, 201);
    assert_eq!(idle.send("GET", "/livez", "").status, 200);
    let mut waiting = server.connect();
    waiting.write(request("GET", "/livez", b""));
    assert!(waiting.is_silent());
    // The response announces that the connection will end, but this client delays that.
    slow.write(request("GET", "/v1/records/0", b""));
    assert_eq!(waiting.response("GET").status, 200);
    assert!(idle.until_closed().is_empty());
    drop((slow, waiting));
    server.stop();
}

#[test]
fn a_client_of_http_1_0_is_told_that_its_connection_ends() {
    let (_dir, server) = server_with(ServerConfig { max_connections_per_address: 1, ..defaults() });
    let mut busy = server.connect();
    let kept = "GET /livez HTTP/1.0\r\nHost: localhost\r\nConnection: keep-alive\r\n\r\n";
    busy.write(kept);
    assert_eq!(busy.response("GET").header("connection"), Some("keep-alive"));
    let mut waiting = server.connect();
    waiting.write(request("GET", "/livez", b""));
    assert!(waiting.is_silent());
    busy.write(kept);
    let last = String::from_utf8(busy.until_closed()).expect("text").to_lowercase();
    assert!(last.contains("connection: close") && !last.contains("keep-alive"), "{last}");
    assert_eq!(waiting.response("GET").status, 200);
    drop(waiting);
    server.stop();
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn an_idle_connection_makes_way_for_one_that_waits() {
    for config in [
        ServerConfig { max_connections_per_address: 1, ..defaults() },
        ServerConfig { max_connections: 1, ..defaults() },
    ] {
        let (_dir, server) = server_with(config);
        let mut idle = server.connect();
        assert_eq!(idle.send("GET", "/livez", "").status, 200);
        let response = server.send("GET", "/livez", "");
        assert_eq!(response.status, 200);
        assert!(idle.until_closed().is_empty());
        server.stop();
    }
}

#[test]
fn a_busy_connection_ends_after_a_response_if_another_one_waits() {
    let (_dir, server) = server_with(ServerConfig { max_connections_per_address: 1, ..defaults() });
    let mut busy = server.connect();
    assert_eq!(busy.send("GET", "/livez", "").header("connection"), None);
    let mut waiting = server.connect();
    waiting.write(request("GET", "/livez", b""));
    poll_until("it is closed", Duration::ZERO, || {
        busy.send("GET", "/livez", "").header("connection") == Some("close")
    });
    assert!(busy.until_closed().is_empty());
    assert_eq!(waiting.response("GET").header("connection"), None);
    drop(waiting);
    server.stop();
}

#[test]
fn a_body_that_never_ends_is_rejected_and_disconnected() {
    let (_dir, server) = server_with(ServerConfig { body_read_timeout: SOON, ..defaults() });
    let mut slow = server.connect();
    slow.write("POST / HTTP/1.1\r\nHost: localhost\r\nContent-Length: 100\r\n\r\n{\"record\"");
    slow.response("POST").problem(408, "body_too_slow");
    slow.until_closed();
    server.stop();
}

#[test]
fn a_client_that_reads_no_response_is_dropped() {
    let (_dir, server) =
        server_with(ServerConfig { write_stall_timeout: SOON, max_connections: 1, ..defaults() });
    server.produce(&"AAAA".repeat(1 << 20));
    let mut deaf = server.connect();
    for _ in 0..8 {
        deaf.write(request("GET", "/", b"{}"));
    }
    // The server takes only one connection, so it has closed the other one.
    assert_eq!(server.send("GET", "/livez", "").status, 200);
    server.stop();
}

#[test]
fn connections_beyond_the_limit_wait_for_their_turn() {
    let (_dir, server) = server_with(ServerConfig { max_connections: 1, ..defaults() });
    let mut first = server.connect();
    assert_eq!(first.send("GET", "/livez", "").status, 200);
    let mut second = server.connect();
    second.write(request("GET", "/livez", b""));
    assert!(second.is_silent());
    drop(first);
    assert_eq!(second.response("GET").status, 200);
    drop(second);
    server.stop();
}

#[test]
fn a_transfer_coding_beside_chunked_is_rejected() {
    let (_dir, server) = server_with(defaults());
    for codings in ["gzip, chunked", "deflate\r\nTransfer-Encoding: chunked", "chunked,chunked"] {
        let mut client = server.connect();
        client.write(format!(
            "POST /v1/records HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: {codings}\r\n\r\n\
             1\r\nx\r\n0\r\n\r\n"
        ));
        client.response("POST").problem(415, "unsupported_media_type");
    }
    assert_eq!(server.produce("QQ=="), 0, "nothing was appended before");
    server.stop();
}

#[test]
fn a_body_over_the_limit_is_rejected_however_it_comes() {
    let (_dir, server) = server_with(ServerConfig { max_body_bytes: 1000, ..defaults() });
    let body = produce_body(&"AAAA".repeat(300));
    server.send("POST", "/", &body).problem(413, "body_too_large");

    let mut chunked = server.connect();
    chunked.write("POST / HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\n");
    chunked.write(format!("{:x}\r\n{body}\r\n0\r\n\r\n", body.len()));
    chunked.response("POST").problem(413, "body_too_large");

    let mut asking = server.connect();
    asking.write(
        "POST / HTTP/1.1\r\nHost: localhost\r\nExpect: 100-continue\r\nContent-Length: 9999\r\n\r\n",
    );
    asking.response("POST").problem(413, "body_too_large");
    assert_eq!(server.produce("QQ=="), 0, "nothing was appended before");
    server.stop();
}

#[test]
fn bodies_hold_no_more_memory_together_than_allowed() {
    let (log, gate) = gated_log();
    let config = ServerConfig { max_body_bytes: 1000, max_bodies_bytes: 1000, ..defaults() };
    let server = Server::over(log, config);
    let (responded, responses) = mpsc::channel();
    thread::scope(|scope| {
        for _ in 0..2 {
            let responded = responded.clone();
            let server = &server;
            scope.spawn(move || {
                let response = server.send("POST", "/", produce_body(&"AAAA".repeat(200)));
                responded.send(response).expect("the test listens");
            });
        }
        // The first body stays in memory while the log doesn't respond, so there is no memory for the second.
        let rejected = responses.recv().expect("a response");
        rejected.problem(503, "busy");
        assert_eq!(rejected.header("retry-after"), Some("1"));
        gate.open();
        assert_eq!(responses.recv().expect("a response").status, 200);
    });
    assert_eq!(server.produce(&"AAAA".repeat(200)), 0, "the memory is released");
    server.stop();
}

#[test]
fn records_of_version_1_share_the_memory_for_bodies() {
    let (log, gate) = gated_log();
    let config = ServerConfig { max_body_bytes: 1000, max_bodies_bytes: 1000, ..defaults() };
    let server = Server::over(log, config);
    let (responded, responses) = mpsc::channel();
    let lines = [("Content-Type", NDJSON)];
    thread::scope(|scope| {
        for _ in 0..2 {
            let responded = responded.clone();
            let server = &server;
            scope.spawn(move || {
                let body = vec![b'x'; 800];
                responded.send(server.send("POST", "/v1/records", body)).expect("the test listens");
            });
        }
        let rejected = responses.recv().expect("a response");
        rejected.problem(503, "busy");
        assert_eq!(rejected.header("retry-after"), Some("1"));
        // Small records and headers need more memory than the body that they came in.
        for body in [
            "{\"text\":\"\"}\n".repeat(5),
            r#"{"text":"","headers":{"a":"","b":"","c":""}}"#.into(),
        ] {
            server.send_with("POST", "/v1/records", &lines, &body).problem(503, "busy");
        }
        gate.open();
        assert_eq!(responses.recv().expect("a response").status, 201);
    });
    let many = server.send_with("POST", "/v1/records", &lines, "{\"text\":\"\"}\n".repeat(50));
    assert_eq!(many.status, 201, "the memory is given back, and one request may take all of it");
    server.stop();
}

#[test]
fn a_header_over_the_limit_is_rejected() {
    let (_dir, server) = server_with(defaults());
    let mut client = server.connect();
    // The server may respond and close before it has read everything.
    let _ = client.try_write("GET / HTTP/1.1\r\nHost: localhost\r\nX-Long: ");
    let _ = client.try_write("x".repeat(70_000));
    let responded = String::from_utf8(client.until_closed()).expect("text");
    assert!(responded.is_empty() || responded.starts_with("HTTP/1.1 431 "), "{responded}");
    assert_eq!(server.send("GET", "/livez", "").status, 200);
    server.stop();
}

#[test]
fn a_client_that_half_closes_still_gets_its_response() {
    let (_dir, server) = server_with(defaults());
    let mut client = server.connect();
    client.write(request("POST", "/", produce_body("QQ==").as_bytes()));
    client.close_write();
    assert_eq!(client.response("POST").text(), "{\"offset\":0}\n");
    assert!(client.until_closed().is_empty());
    server.stop();
}

#[test]
fn a_client_that_goes_away_harms_nobody() {
    let (_dir, server) = server_with(defaults());
    let mut client = server.connect();
    client.write("POST / HTTP/1.1\r\nHost: localhost\r\nContent-Length: 100\r\n\r\n{\"record\"");
    drop(client);
    let mut half = server.connect();
    half.write("POST / HTTP/1.1\r\nHost: localhost\r\nContent-Length: 100\r\n\r\n{\"record\"");
    half.close_write();
    half.until_closed();
    assert_eq!(server.produce("QQ=="), 0);
    server.stop();
}

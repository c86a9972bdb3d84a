//! Waiting for new records: long polls and event streams, and how they end.

use std::thread;
use std::time::{Duration, Instant};

use jiff::{SignedDuration, Timestamp};
use proglog::testing::server::ServerConfig;

use crate::http::support::{Client, EVENTS, JSON, Response, Server, defaults, request_with};

fn started() -> (tempfile::TempDir, Server) {
    let dir = tempfile::tempdir().expect("a directory");
    // With this grace period, a stream that doesn't end when the server stops fails the test.
    let config = ServerConfig { grace: Duration::from_secs(3600), ..defaults() };
    let server = Server::with_limits(dir.path(), Default::default(), config);
    (dir, server)
}

fn append(server: &Server, value: &str) {
    server.append_lines(format!("{{\"text\":\"{value}\",\"timestamp\":0}}"));
}

/// Starts an event stream.
fn follow(server: &Server, query: &str, headers: &[(&str, &str)]) -> Client {
    let mut client = server.connect();
    let headers = [&[("Accept", EVENTS)], headers].concat();
    client.write(request_with("GET", &format!("/v1/records{query}"), &headers, b""));
    let head = client.try_head().expect("a response");
    assert_eq!((head.status, head.header("content-type")), (200, Some(EVENTS)));
    client
}

/// Reads the next events, and skips comments and the id without data at the start of an empty stream.
fn events(client: &mut Client, n_events: usize) -> String {
    let mut seen = String::new();
    while seen.matches("\ndata: ").count() < n_events {
        let chunk = client.try_chunk().expect("a chunk").expect("the stream continues");
        let chunk = String::from_utf8(chunk).expect("text");
        assert!(chunk.ends_with("\n\n"), "{chunk}");
        seen.push_str(if chunk.contains("data: ") { &chunk } else { "" });
    }
    seen
}

fn event(offset: u64, value: &str) -> String {
    let time = "1970-01-01T00:00:00.000000Z";
    format!(
        "id: {offset}\ndata: {{\"offset\":{offset},\"timestamp\":\"{time}\",\"text\":\"{value}\"}}\n\n"
    )
}

fn poll(server: &Server, query: &str) -> Response {
    server.send_with("GET", &format!("/v1/records?{query}"), &[("Accept", JSON)], "")
}

#[test]
fn a_long_poll_returns_at_an_append() {
    let (_dir, server) = started();
    append(&server, "first");
    assert_eq!(
        poll(&server, "offset=0&wait=5m").json()["next_offset"],
        1,
        "there is a record already"
    );
    let mut waiting = server.connect();
    let mut lines = server.connect();
    waiting.write(request_with("GET", "/v1/records?offset=1&wait=5m", &[("Accept", JSON)], b""));
    lines.write(request_with("GET", "/v1/records?offset=end&wait=5m", &[], b""));
    assert!(waiting.is_silent());
    append(&server, "second");
    let page = waiting.response("GET").json();
    assert_eq!((&page["records"][0]["text"], &page["next_offset"]), (&"second".into(), &2.into()));
    assert!(lines.response("GET").text().contains("second"));
    server.stop();
}

#[test]
fn a_long_poll_that_times_out_is_empty() {
    let (_dir, server) = started();
    let begun = Instant::now();
    let response = poll(&server, "wait=200ms");
    assert!(begun.elapsed() >= Duration::from_millis(200));
    assert_eq!(
        (response.status, response.text().as_str()),
        (200, "{\"records\":[],\"next_offset\":0}\n")
    );
    assert_eq!(server.send("GET", "/v1/records?wait=1ms", "").body, b"");
    poll(&server, "offset=1&wait=5m").problem(416, "offset_out_of_range");
    assert_eq!(poll(&server, "offset=:0&wait=5m").status, 200, "nothing can come there");
    server.stop();
}

#[test]
fn a_shutdown_completes_long_polls_at_once() {
    let (_dir, server) = started();
    let mut waiting = server.connect();
    // The response to the first request shows that the server has read both.
    let long_poll = request_with("GET", "/v1/records?wait=5m", &[("Accept", JSON)], b"");
    waiting.write([request_with("GET", "/livez", &[], b""), long_poll].concat());
    assert_eq!(waiting.response("GET").status, 200);
    assert!(waiting.is_silent());
    server.ask_to_stop();
    assert_eq!(waiting.response("GET").text(), "{\"records\":[],\"next_offset\":0}\n");
    assert!(waiting.until_closed().is_empty());
    server.stop();
}

#[test]
fn a_long_poll_does_not_outlive_its_client() {
    let dir = tempfile::tempdir().expect("a directory");
    let config = ServerConfig { max_connections: 1, ..defaults() };
    let server = Server::with_limits(dir.path(), Default::default(), config);
    let mut waiting = server.connect();
    waiting.write(request_with("GET", "/v1/records?wait=5m", &[], b""));
    assert!(waiting.is_silent());
    drop(waiting);
    assert_eq!(server.send("GET", "/livez", "").status, 200, "its connection is free again");
    server.stop();
}

#[test]
fn a_long_poll_returns_when_its_client_half_closes() {
    let (_dir, server) = started();
    let mut client = server.connect();
    client.write(request_with("GET", "/v1/records?wait=5m", &[], b""));
    client.close_write();
    assert_eq!(client.response("GET").body, b"");
    server.stop();
}

#[test]
fn events_come_for_what_is_there_and_for_what_is_appended_later() {
    let (_dir, server) = started();
    append(&server, "a");
    append(&server, "b");
    let mut client = follow(&server, "", &[]);
    assert_eq!(events(&mut client, 2), event(0, "a") + event(1, "b").as_str());
    let mut newest = follow(&server, "?offset=end", &[]);
    append(&server, "c");
    assert_eq!(events(&mut client, 1), event(2, "c"));
    assert_eq!(events(&mut newest, 1), event(2, "c"));
    drop((client, newest));
    server.stop();
}

#[test]
fn a_client_that_comes_back_continues_after_its_last_event() {
    let (_dir, server) = started();
    for value in ["a", "b", "c"] {
        append(&server, value);
    }
    let mut client = follow(&server, "?offset=start", &[("Last-Event-ID", "1")]);
    assert_eq!(events(&mut client, 1), event(2, "c"));
    let mut client = follow(&server, "", &[("Last-Event-ID", "2")]);
    append(&server, "d");
    assert_eq!(events(&mut client, 1), event(3, "d"));
    let headers = |id| [("Accept", EVENTS), ("Last-Event-ID", id)];
    let send =
        |query: &str, id| server.send_with("GET", &format!("/v1/records{query}"), &headers(id), "");
    send("", "x").problem(400, "bad_header");
    assert!(send("?offset=0:1", "").text().starts_with("id: 0\n"), "it has seen nothing");
    send("", "9").problem(416, "offset_out_of_range");
    let done = send("?offset=0:2", "1");
    assert_eq!(done.status, 204, "a range that is out doesn't start again");
    server.stop();
}

#[test]
fn a_client_that_comes_back_keeps_its_range_and_its_limit() {
    let (_dir, server) = started();
    for time in 0..6 {
        server.append_lines(format!("{{\"text\":\"x\",\"timestamp\":{}}}", time * 1_000_000));
    }
    let times = "offset=@1970-01-01T00:00:01Z:1970-01-01T00:00:04Z";
    for (query, last, expected) in [
        (times, 1, 2..4),
        (times, 3, 4..4),
        ("offset=1&limit=3", 1, 2..4),
        ("offset=1&limit=3", 3, 4..4),
        ("offset=1:5&limit=3", 2, 3..4),
        ("limit=3", 0, 1..3),
        ("limit=3", 2, 3..3),
    ] {
        let last = last.to_string();
        let headers = [("Accept", EVENTS), ("Last-Event-ID", last.as_str())];
        let response = server.send_with("GET", &format!("/v1/records?{query}"), &headers, "");
        let text = response.text();
        let ids: Vec<u64> = text
            .lines()
            .filter_map(|line| line.strip_prefix("id: "))
            .map(|id| id.parse().expect("an offset"))
            .collect();
        assert_eq!(ids, expected.clone().collect::<Vec<_>>(), "{query} after {last}: {text}");
        assert_eq!(response.status, if expected.is_empty() { 204 } else { 200 }, "{query}");
    }
    server.stop();
}

#[test]
fn a_client_that_comes_back_has_not_used_its_limit_on_late_records() {
    let (_dir, server) = started();
    for time in [10, 1, 2, 11, 12, 13] {
        server.append_lines(format!("{{\"text\":\"x\",\"timestamp\":{}}}", time * 1_000_000));
    }
    let path = "/v1/records?offset=@1970-01-01T00:00:10Z:1970-01-01T00:00:20Z&limit=3";
    for (last, expected) in [("", &["0", "3", "4"][..]), ("3", &["4"]), ("4", &[])] {
        let headers = [("Accept", EVENTS), ("Last-Event-ID", last)];
        let text = server.send_with("GET", path, &headers, "").text();
        let ids = Vec::from_iter(text.lines().filter_map(|line| line.strip_prefix("id: ")));
        assert_eq!(ids, expected, "after {last}: {text}");
    }
    server.stop();
}

#[test]
fn a_range_that_ends_in_the_future_continues_until_then() {
    let (_dir, server) = started();
    append(&server, "now");
    let until =
        |end: Timestamp| follow(&server, &format!("?offset=@1970-01-01T00:00:00Z:{end}"), &[]);
    let mut client = until("2100-01-01T00:00:00Z".parse().expect("a time"));
    assert_eq!(events(&mut client, 1), event(0, "now"));
    append(&server, "later");
    assert_eq!(events(&mut client, 1), event(1, "later"));
    let end = Timestamp::now() + SignedDuration::from_millis(500);
    let mut client = until(end);
    while client.try_chunk().expect("a whole stream").is_some() {}
    assert!(Timestamp::now() >= end, "it ended too early");
    server.stop();
}

#[test]
fn a_client_without_an_event_yet_misses_none_either() {
    let (_dir, server) = started();
    for (value, id) in [("a", "id: -1\n\n"), ("b", "id: 0\n\n"), ("c", "id: 1\n\n")] {
        let mut client = follow(&server, "?offset=end", &[]);
        assert_eq!(client.try_chunk().expect("a chunk").expect("it continues"), id.as_bytes());
        drop(client);
        append(&server, value);
        let last = id.trim_start_matches("id: ").trim_end();
        let mut client = follow(&server, "?offset=end", &[("Last-Event-ID", last)]);
        assert!(events(&mut client, 1).contains(&format!("\"text\":\"{value}\"")));
    }
    server.stop();
}

#[test]
fn an_event_stream_does_not_outlive_its_client() {
    let dir = tempfile::tempdir().expect("a directory");
    let config = ServerConfig { max_connections: 1, ..defaults() };
    let server = Server::with_limits(dir.path(), Default::default(), config);
    let begun = Instant::now();
    for _ in 0..3 {
        drop(follow(&server, "?offset=end", &[]));
    }
    assert_eq!(server.send("GET", "/livez", "").status, 200, "its connection is free again");
    // The server sends a comment after 15 seconds. If only that ended the streams, it would take as long.
    assert!(begun.elapsed() < Duration::from_secs(15), "it was free only then");
    server.stop();
}

#[test]
fn a_range_and_a_limit_end_an_event_stream() {
    let (_dir, server) = started();
    append(&server, "a");
    append(&server, "b");
    for query in ["?offset=0:1", "?limit=1", "?offset=0:1&limit=5"] {
        let mut client = follow(&server, query, &[]);
        assert_eq!(events(&mut client, 1), event(0, "a"), "{query}");
        assert_eq!(client.try_chunk().expect("a whole stream"), None, "{query}");
    }
    let mut ahead = follow(&server, "?offset=1:3", &[]);
    assert_eq!(events(&mut ahead, 1), event(1, "b"));
    append(&server, "c");
    assert_eq!(events(&mut ahead, 1), event(2, "c"));
    assert_eq!(ahead.try_chunk().expect("a whole stream"), None);
    server.stop();
}

#[test]
fn a_shutdown_ends_event_streams_as_whole_ones() {
    let (_dir, server) = started();
    append(&server, "a");
    let mut clients: Vec<_> = (0..20).map(|_| follow(&server, "", &[])).collect();
    for client in &mut clients {
        assert_eq!(events(client, 1), event(0, "a"));
    }
    server.ask_to_stop();
    for client in &mut clients {
        assert_eq!(client.try_chunk().expect("the mark of the end"), None);
        assert!(client.until_closed().is_empty());
    }
    server.stop();
}

#[test]
fn many_follow_while_many_append() {
    let (_dir, server) = started();
    let mut followers: Vec<_> = (0..8).map(|_| follow(&server, "", &[])).collect();
    thread::scope(|scope| {
        for _ in 0..8 {
            scope.spawn(|| (0..25).for_each(|_| append(&server, "x")));
        }
        for follower in &mut followers {
            let seen = events(follower, 200);
            let expected: String = (0..200).map(|offset| event(offset, "x")).collect();
            assert_eq!(seen, expected);
        }
    });
    server.stop();
}

/// Appends a record whose time is so many minutes after `now`.
fn append_at(server: &Server, now: Timestamp, minutes: i64) {
    let time = now + SignedDuration::from_mins(minutes);
    server.append_lines(format!("{{\"text\":\"at {minutes}\",\"timestamp\":\"{time}\"}}"));
}

#[test]
fn nothing_comes_before_a_start_that_no_record_has_reached() {
    // A start in the past is the same while older records are being imported.
    for start in [30, -30] {
        let (_dir, server) = started();
        let now = Timestamp::now();
        let query = format!("?offset=@{}", now + SignedDuration::from_mins(start));
        append_at(&server, now, start - 3);
        let mut polls = [JSON, "application/x-ndjson"].map(|accepted| {
            let mut client = server.connect();
            let path = format!("/v1/records{query}&wait=5m");
            client.write(request_with("GET", &path, &[("Accept", accepted)], b""));
            client
        });
        let first = follow(&server, &format!("{query}&limit=1"), &[]);
        assert!(polls[1].is_silent());
        append_at(&server, now, start - 2);
        let resumed = follow(&server, &query, &[("Last-Event-ID", "0")]);
        append_at(&server, now, start - 1);
        append_at(&server, now, start);
        let polled = polls.map(|mut client| client.response("GET").text());
        for seen in [first, resumed].map(|mut client| events(&mut client, 1)).iter().chain(&polled)
        {
            assert_eq!(seen.matches("\"text\"").count(), 1, "{seen}");
            assert!(seen.contains("{\"offset\":3,"), "{seen}");
        }
        server.stop();
    }
}

#[test]
fn a_stream_that_starts_in_the_future_gives_no_id_to_resume_from() {
    let (_dir, server) = started();
    let mut client = follow(&server, "?offset=@2100-01-01", &[]);
    assert_eq!(client.try_chunk().expect("a chunk").expect("it continues"), b":\n\n");
    server.stop();
}

#[test]
fn a_stream_from_now_misses_nothing_when_it_is_resumed() {
    let (_dir, server) = started();
    server.append_lines("{\"text\":\"meanwhile\"}");
    let mut resumed = follow(&server, "?offset=@now", &[("Last-Event-ID", "-1")]);
    assert!(events(&mut resumed, 1).contains("meanwhile"));
    server.stop();
}

//! Evicted records are read like local ones, through HTTP, gRPC and `read --server`.

use super::support::{ALL, LOCAL, Server, TOPIC, just_before, lines, printed, value};
use crate::kafka::{Batch, Record};

/// Queries of a range, with the offsets that they select. `read` has a flag for each parameter.
fn selections() -> Vec<(String, Vec<u64>)> {
    let fixed = [
        ("offset=start", Vec::from_iter(ALL)),
        ("offset=3:5", vec![3, 4]),
        ("offset=8:12", vec![8, 9, 10, 11]),
        ("offset=-7", Vec::from_iter(8..15)),
        ("key=key-1", vec![1, 4, 7, 10, 13]),
        ("grep=2$", vec![2, 12]),
    ];
    let by_time = [
        (format!("offset={}", just_before(0)), Vec::from_iter(ALL)),
        (format!("offset={}", just_before(10)), Vec::from_iter(LOCAL)),
        (format!("offset={}:{}", just_before(3), &just_before(6)[1..]), vec![3, 4, 5]),
        (format!("offset={}:{}", just_before(9), &just_before(12)[1..]), vec![9, 10, 11]),
    ];
    fixed.map(|(query, offsets)| (query.to_owned(), offsets)).into_iter().chain(by_time).collect()
}

/// The values in a response, whatever its format is.
fn values_in(body: &str) -> String {
    let values = body.split("\"text\":\"record ").skip(1);
    lines(values.map(|rest| rest[..2].parse().expect("a number")))
}

#[test]
fn http_reads_evicted_records_in_each_form() {
    let server = Server::with_evicted();
    assert_eq!(server.document("/v1/logs/t/records/4")["text"], value(4));
    for (query, offsets) in selections() {
        let page = server.document(&format!("/v1/logs/t/records?{query}"));
        assert_eq!(values_in(&page.to_string()), lines(offsets), "{query}");
    }
    for (path, media_type) in [
        ("/v1/logs/t/records", "application/x-ndjson"),
        ("/v1/logs/t/records?offset=0:15", "text/event-stream"),
        ("/v1/topics/t/records", "application/x-ndjson"),
    ] {
        let (status, body) =
            server.call(&format!("GET {path}"), &format!("Accept: {media_type}\r\n"), "");
        assert_eq!((status, values_in(&body)), (200, lines(ALL)), "{path} as {media_type}");
    }
}

#[test]
fn the_time_index_outlasts_an_eviction_and_a_restart() {
    let mut server = Server::stopped_with_evicted();
    server.start_again();
    let until = &just_before(5)[1..];
    let page = server.document(&format!("/v1/logs/t/records?until={until}&limit=1"));
    assert_eq!(page["end_offset"], 5, "{page}");
}

#[test]
fn a_tag_is_compared_with_an_evicted_record() {
    let server = Server::with_evicted();
    let page = server.document("/v1/logs/t/records?offset=8:10&tags=true");
    let tag = |index: usize| page["records"][index]["tag"].as_str().expect("a tag");
    let status =
        |offset, tag| server.get(&format!("/v1/logs/t/records?offset={offset}&previous={tag}")).0;
    assert_eq!([status(9, tag(0)), status(10, tag(1))], [200, 200]);
    assert_eq!([status(9, tag(1)), status(10, tag(0))], [409, 409]);
}

#[test]
fn read_gets_evicted_records_from_a_server() {
    let server = Server::with_evicted();
    let read = |flags: &str| server.on_server(&format!("read {flags}")).success();
    for (query, offsets) in selections() {
        assert_eq!(read(&format!("--log t --{query}")), lines(offsets), "{query}");
    }
    assert_eq!(read("--topic t"), lines(ALL));
    assert_eq!(read("--log t --follow --count 15"), lines(ALL));
    assert_eq!(read("--log t --cursor c --count 4"), lines(0..4));
    assert_eq!(read("--log t --cursor c"), lines(4..15));
    server.flush();
    assert_eq!(read("--log t --latest"), lines(12..15));
}

#[test]
fn a_restarted_server_reads_evicted_records_and_continues_their_offsets() {
    let mut server = Server::with_evicted();
    server.flush();
    server.stop();
    server.start_again();
    server.append(15..17);
    assert_eq!(server.on_server("--log t read").success(), lines(0..17));
}

#[test]
fn a_log_that_is_larger_than_the_cache_is_read_whole() {
    let server = Server::start_with(&["--bucket-cache", "1MiB"]);
    let mut kafka = server.kafka();
    kafka.create_topic(TOPIC, 1, &[]).expect("created");
    let mut random = fastrand::Rng::with_seed(1);
    let mut values = vec![vec![0; 20_000]; 150];
    values.iter_mut().for_each(|value| random.fill(value));
    for batch in values.chunks(25) {
        let records = Vec::from_iter(batch.iter().map(|value| Record::of(value)));
        kafka.produce(TOPIC, &Batch::of(&records).encode()).expect("stored");
    }
    server.flush();
    assert_eq!(printed(server.on_server("--log t --output json info"))["first_local_offset"], 150);

    let read = format!("--log t read --format raw --server {}", server.servers.grpc[0]);
    assert!(server.command(&read).output().expect("proglog runs").stdout == values.concat());
    let mut fetched = Vec::new();
    while fetched.len() < values.len() {
        kafka.send_fetch(TOPIC, fetched.len() as i64, 30_000);
        let records = kafka.fetched().expect("records");
        assert!(!records.is_empty(), "the fetch has timed out");
        fetched.extend(records.into_iter().filter_map(|(_, record)| record.value));
    }
    assert!(fetched == values);
}

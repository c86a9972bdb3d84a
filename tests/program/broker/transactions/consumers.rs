//! What Fetch, ListOffsets and DeleteRecords do beside open and aborted records.

use std::time::{Duration, Instant};

use bytes::Buf;

use super::{ID, visible};
use crate::broker::batches::zstd;
use crate::broker::fetcher::{self, Fetcher, batch_of, compressible, n_stored_records};
use crate::broker::support::{Broker, GROUP, TOPIC, block_on};
use crate::kafka::{
    Batch, CONTROL, Connection, EARLIEST, Fields, LATEST, Outcome, Record, TRANSACTIONAL,
    Transactional, api, code, decode,
};
use crate::servers::Servers;

const READ_UNCOMMITTED: i8 = 0;
const READ_COMMITTED: i8 = 1;

/// What a consumer learns from a fetch of one partition.
#[derive(Debug, PartialEq, Eq)]
struct Seen {
    /// The stable offset and the end.
    bounds: (i64, i64),
    offsets: Vec<i64>,
    /// The offset after the last batch, where the consumer continues. `None` if there is no batch.
    position: Option<i64>,
}

impl Seen {
    fn of(bounds: (i64, i64), batches: &[u8]) -> Seen {
        let offsets = decode(batches).into_iter().map(|(offset, _)| offset).collect();
        let mut rest = batches;
        let mut position = None;
        while !rest.is_empty() {
            let attributes = (&rest[21..]).get_i16();
            assert!([0, TRANSACTIONAL | CONTROL].contains(&attributes), "{attributes:#x}");
            position = Some((&rest[..]).get_i64() + i64::from((&rest[23..]).get_i32()) + 1);
            rest.advance(12 + (&rest[8..]).get_u32() as usize);
        }
        Seen { bounds, offsets, position }
    }
}

/// Fetches from the first partitions of [`TOPIC`], each at its offset. `max_bytes` limits the whole response.
fn fetch_all(address: &str, isolation: i8, offsets: &[i64], max_bytes: i32) -> Vec<Outcome<Seen>> {
    let limits = Fields::default().i32(-1).i32(0).i32(1).i32(max_bytes).i8(isolation);
    let wanted = Vec::from_iter((0..).zip(offsets));
    let body = limits.i32(1).string(TOPIC);
    let body =
        body.array(&wanted, |out, (index, offset)| out.i32(*index).i64(**offset).i32(1 << 20));
    let mut response = Connection::to(address).call(api::FETCH, 4, &body);
    assert_eq!(response.skip_throttle_time().skip(4).string(), TOPIC);
    response.array(|partition| {
        let outcome = partition.skip(4).outcome();
        let end = partition.i64();
        let stable = partition.i64();
        assert!(partition.i32() <= 0, "no aborted transactions are listed");
        let seen = Seen::of((stable, end), &partition.bytes());
        outcome.map(|()| seen)
    })
}

fn fetch(address: &str, isolation: i8, offset: i64) -> Outcome<Seen> {
    fetch_all(address, isolation, &[offset], 1 << 20).remove(0)
}

fn stable_offset(address: &str) -> i64 {
    offset_at(address, READ_COMMITTED, LATEST)
}

fn offset_at(address: &str, isolation: i8, timestamp: i64) -> i64 {
    let body = Fields::default().i32(-1).i8(isolation).partition(TOPIC, 0).i64(timestamp);
    let mut response = Connection::to(address).call(api::LIST_OFFSETS, 2, &body);
    response.skip_throttle_time().skip_partition().outcome().expect("an offset");
    response.skip(8).i64()
}

/// Appends a record outside of transactions, whose timestamp is 1000.
fn append(address: &str, value: &str) {
    let record = Record { timestamp: 1000, ..Record::of(value.as_bytes()) };
    Connection::to(address).produce(TOPIC, &Batch::of(&[record]).encode()).expect("stored");
}

/// Interleaves a committed, an aborted and an open transaction, and checks what consumers see before and after the
/// last one commits.
fn check_reading(address: &str) {
    let [mut committed, mut aborted, mut open] =
        ["committed", "aborted", "open"].map(|id| Transactional::start(address, id));
    append(address, "plain");
    committed.send(TOPIC, 0, &["a"]).expect("stored");
    aborted.send(TOPIC, 0, &["x"]).expect("stored");
    committed.send(TOPIC, 0, &["b"]).expect("stored");
    assert_eq!(open.send(TOPIC, 0, &["c"]), Ok(4));
    append(address, "last");
    assert_eq!(visible(address), "0:plain");
    assert_eq!([committed.commit(), aborted.abort()], [Ok(()); 2]);
    for isolation in [READ_UNCOMMITTED, READ_COMMITTED] {
        let seen = |offsets, position| Ok(Seen { bounds: (4, 6), offsets, position });
        assert_eq!(fetch(address, isolation, 0), seen(vec![0, 1, 3], Some(4)));
        for offset in 4..=6 {
            assert_eq!(fetch(address, isolation, offset), seen(Vec::new(), None), "{offset}");
        }
        assert_eq!(fetch(address, isolation, 7), Err(code::OFFSET_OUT_OF_RANGE));
    }
    assert_eq!(stable_offset(address), 4);
    assert_eq!(Connection::to(address).offset_at(TOPIC, LATEST), Ok(6));
    open.commit().expect("committed");
    assert_eq!(visible(address), "0:plain 1:a 3:b 4:c 5:last");
    assert_eq!(stable_offset(address), 6);
}

#[test]
fn consumers_skip_aborted_records_and_stop_at_open_ones() {
    check_reading(Broker::start().address());
}

#[test]
fn a_position_passes_aborted_records_at_the_end() {
    let broker = Broker::start();
    append(broker.address(), "a");
    let mut producer = Transactional::start(broker.address(), ID);
    producer.send(TOPIC, 0, &["x", "y"]).and_then(|_| producer.abort()).expect("aborted");
    for isolation in [READ_UNCOMMITTED, READ_COMMITTED] {
        let seen = |offsets, position| Ok(Seen { bounds: (3, 3), offsets, position });
        assert_eq!(fetch(broker.address(), isolation, 0), seen(vec![0], Some(1)));
        for offset in [1, 2] {
            assert_eq!(fetch(broker.address(), isolation, offset), seen(Vec::new(), Some(3)));
        }
    }
}

#[test]
fn skipped_records_count_against_the_limit_of_a_fetch() {
    let broker = Broker::start();
    let mut producer = Transactional::start(broker.address(), ID);
    let value = "x".repeat(1000);
    for partition in 0..2 {
        producer.send(TOPIC, partition, &[&*value; 100]).expect("stored");
    }
    producer.abort().expect("aborted");
    let positions = |max_bytes| {
        let seen = fetch_all(broker.address(), READ_COMMITTED, &[0, 0], max_bytes).into_iter();
        Vec::from_iter(seen.map(|seen| seen.expect("no error").position.unwrap_or(0)))
    };
    assert_eq!(positions(1 << 20), [100, 100]);
    let limited = positions(20_000);
    assert!((15..=21).contains(&limited[0]) && limited[1] <= 1, "{limited:?}");
    assert!(positions(0)[0] > 0, "even the smallest fetch makes progress");
}

/// Checks that both outcomes wake a fetch that waits at the stable offset, and one that waits beyond it.
fn check_waking(address: &str) {
    const MAX_WAIT: Duration = Duration::from_secs(30);
    let mut producer = Transactional::start(address, ID);
    for is_commit in [true, false] {
        let first = producer.send(TOPIC, 0, &["a"]).expect("stored");
        append(address, "b");
        let begun = Instant::now();
        let [mut at_stable, mut beyond] = [first, first + 1].map(|offset| {
            let mut consumer = Connection::to(address);
            // The first fetch leaves its waiter behind, and shows that the server is reading this connection.
            consumer.send_fetch(TOPIC, offset, 1);
            consumer.send_fetch(TOPIC, offset, MAX_WAIT.as_millis() as i32);
            assert_eq!(consumer.fetched(), Ok(Vec::new()));
            consumer
        });
        assert_eq!(producer.try_end(is_commit), Some(Ok(())));
        let n_records = [&mut at_stable, &mut beyond].map(|it| it.fetched().map(|it| it.len()));
        assert_eq!(n_records, [Ok(1 + usize::from(is_commit)), Ok(1)], "no wake-up");
        assert!(begun.elapsed() < MAX_WAIT / 2, "no wake-up");
    }
}

#[test]
fn the_end_of_a_transaction_wakes_waiting_fetches() {
    check_waking(Broker::start().address());
}

/// Checks that a stored batch of a transaction is sent only once that has committed.
fn check_stored_batches(servers: &Servers, address: &str) {
    fetcher::create_topic(&mut Connection::to(address), 4);
    let mut consumer = Fetcher::new(address, "librdkafka");
    let mut first_offsets = |offset| {
        let batches = consumer.fetch(offset).expect("no error");
        Vec::from_iter(batches.iter().map(|batch| batch.records[0].0))
    };
    let mut producer = Transactional::start(address, ID);
    let send = |producer: &mut Transactional| {
        producer.add(fetcher::TOPIC, 0).expect("added");
        producer.produce(fetcher::TOPIC, 0, batch_of(&compressible(10), (4, zstd))).expect("stored")
    };
    let aborted = send(&mut producer);
    producer.abort().expect("aborted");
    let open = send(&mut producer);
    assert_eq!(first_offsets(open), [0; 0]);
    producer.commit().expect("committed");
    assert_eq!(first_offsets(aborted), [open], "an aborted batch is served");
    assert_eq!(n_stored_records(servers), 10);
    send(&mut producer);
    assert_eq!(first_offsets(open), [open]);
    assert_eq!(n_stored_records(servers), 20);
}

#[test]
fn only_committed_stored_batches_are_sent() {
    let broker = Broker::start();
    check_stored_batches(&broker.0, broker.address());
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_cluster_treats_consumers_as_a_standalone_server_does() {
    let (servers, leader) = fetcher::cluster();
    Connection::to(&leader).create_topic(TOPIC, 1, &[]).expect("created");
    check_reading(&leader);
    check_waking(&leader);
    check_stored_batches(&servers, &leader);
}

#[test]
fn a_search_by_time_finds_open_records_but_no_aborted_ones() {
    const MAX_TIMESTAMP: i64 = -3;
    let broker = Broker::start();
    let mut producer = Transactional::start(broker.address(), ID);
    let at = |timestamp| [Record { timestamp, ..Record::of(b"x") }];
    producer.send_records(TOPIC, 0, &at(5000)).and_then(|_| producer.abort()).expect("aborted");
    append(broker.address(), "a");
    producer.send_records(TOPIC, 0, &at(9000)).expect("stored");
    let found = [500, 2000, MAX_TIMESTAMP].map(|time| broker.connect().offset_at(TOPIC, time));
    assert_eq!(found, [Ok(1), Ok(2), Ok(1)]);
}

#[test]
fn no_search_by_time_passes_records_that_a_transaction_holds_back() {
    let broker = Broker::start();
    let at = |timestamp| [Record { timestamp, ..Record::of(b"x") }];
    let [mut open, mut aborted] =
        [ID, "other"].map(|id| Transactional::start(broker.address(), id));
    append(broker.address(), "a");
    open.send_records(TOPIC, 0, &at(3000)).expect("stored");
    aborted.send_records(TOPIC, 0, &at(5000)).and_then(|_| aborted.abort()).expect("aborted");
    broker.connect().produce(TOPIC, &Batch::of(&at(7000)).encode()).expect("stored");
    for isolation in [READ_UNCOMMITTED, READ_COMMITTED] {
        let found =
            [1000, 2000, 4000, 7000, 7001].map(|it| offset_at(broker.address(), isolation, it));
        assert_eq!(found, [0, 1, 3, 3, -1]);
    }

    // The other interfaces begin at the stable offset.
    let time = "@1970-01-01T00:00:04Z";
    let run = |words: String| block_on(broker.0.run(0, &words)).expect(&words);
    run(format!("groups reset {GROUP} --topic {TOPIC} --to {time} --yes"));
    run(format!("--log {TOPIC}~0 cursors set set {time}"));
    run(format!("--log {TOPIC}~0 read --cursor read --offset {time}"));
    for name in [GROUP, "set", "read"] {
        assert_eq!(
            broker.connect().committed(name, TOPIC, 0).expect("an offset").offset,
            1,
            "{name}"
        );
    }
    for (kind, position) in [("logs", r#""next_offset":1"#), ("topics", ".0-1.")] {
        let path = format!("GET /v1/{kind}/{TOPIC}/records?offset={time}");
        let response = block_on(broker.0.call(0, &path, "Accept: application/json\r\n", ""));
        let (_, page) = response.expect("a response");
        assert!(page.contains(position), "{page}");
    }
}

#[test]
fn deleting_records_stops_at_the_stable_offset() {
    let broker = Broker::start();
    let mut admin = broker.connect();
    let mut producer = Transactional::start(broker.address(), ID);
    producer.send(TOPIC, 0, &["a", "b"]).expect("stored");
    assert_eq!([-1, 1, 2].map(|before| admin.delete_records(TOPIC, before)), [Ok(0); 3]);
    assert_eq!(admin.delete_records(TOPIC, 3), Err(code::OFFSET_OUT_OF_RANGE));
    producer.commit().expect("committed");
    assert_eq!(visible(broker.address()), "0:a 1:b");
    assert_eq!(admin.delete_records(TOPIC, -1), Ok(2));
    assert_eq!(admin.offset_at(TOPIC, EARLIEST), Ok(2));
}

//! Tests that memory is limited for requests that wait and for responses that the client doesn't read, for every API.

use std::sync::Arc;

use tokio::io::{AsyncReadExt, DuplexStream, duplex};
use tokio::task::JoinHandle;

use super::*;
use crate::log::LogSettings;
use crate::server::connection::connection_slots::ConnectionSlots;
use crate::server::kafka::broker::{Endpoint, TopicDefaults};
use crate::server::limits::testing::{LOG, LargeLogs, MAX_WAIT, Size};
use crate::server::{ShutdownTrigger, shutdown};
use crate::telemetry::Metrics;
use crate::wire::kafka::request::FetchPartition;

/// The next offset of the large log.
const END: i64 = 2001;

struct Server {
    broker: Arc<Broker>,
    shutdown: Shutdown,
    _held: (LargeLogs, ShutdownTrigger),
}

/// A connection that has sent one request.
struct Sent {
    stream: DuplexStream,
    served: JoinHandle<()>,
}

impl Server {
    async fn start() -> Server {
        let mut logs = LargeLogs::new().await;
        logs.config.write_stall_timeout = Duration::ZERO;
        let topics = TopicDefaults {
            max_timestamp_ahead: None,
            n_partitions: 1,
            auto_create: false,
            compresses_fetches: true,
            settings: LogSettings::default(),
            syncs_appends: true,
            ignores_durability: false,
        };
        let config = Arc::new(logs.config.clone());
        let broker = Broker::new(
            Arc::clone(&logs.registry),
            config,
            topics,
            <_>::default(),
            &Metrics::default(),
        );
        let broker = Arc::new(broker);
        let leading = Arc::clone(&broker);
        tokio::spawn(async move { leading.coordinate().await });
        let (trigger, shutdown) = shutdown();
        Server { broker, shutdown, _held: (logs, trigger) }
    }

    /// Sends a request in the oldest version of its API, on a new connection.
    async fn send(&self, api: ApiKey, body: &Writer) -> Sent {
        self.send_in_version(api, *api.versions().start(), body).await
    }

    async fn send_in_version(&self, api: ApiKey, version: i16, body: &Writer) -> Sent {
        let (mut stream, other_end) = duplex(4096);
        let slots = ConnectionSlots::new(2, 0);
        let slots = SlotHolder::new(slots.claim().slot().await, slots.claim().slot().await);
        let broker = Arc::clone(&self.broker);
        let shutdown = self.shutdown.clone();
        let served = tokio::spawn(async move {
            let endpoint =
                Endpoint { address: "localhost:1".into(), is_external: false, security: None };
            let client = KafkaClientInfo {
                address: ([127, 0, 0, 1], 1).into(),
                endpoint,
                certificate: None,
            };
            serve(other_end, &broker, &client, &slots, shutdown).await;
        });
        let mut request = Writer::bare();
        request.i32(0).i16(api.number()).i16(version).i32(1).string("test");
        // Zeros are empty strings and arrays, for the fields that the body leaves out.
        request.raw(&body.bytes).raw(&[0; 64]);
        stream.write_all(&request.finish().bytes).await.expect("the server reads");
        Sent { stream, served }
    }
}

impl Sent {
    /// The length of the response, without reading it; `None` if the connection was closed.
    async fn length(&mut self) -> Option<usize> {
        let length = timeout(MAX_WAIT, self.stream.read_u32()).await.expect("in time");
        length.ok().map(|length| length as usize)
    }

    async fn close(self) {
        drop(self.stream);
        timeout(MAX_WAIT, self.served).await.expect("in time").expect("no panic");
    }
}

/// A fetch that names the first partition of the large log `n_partitions` times.
fn fetch(offset: i64, n_partitions: usize, max_wait_ms: i32) -> Writer {
    let mut body = Writer::bare();
    body.i32(-1).i32(max_wait_ms).i32(1).i32(50 << 20).i8(0).count(1).string(LOG);
    body.array(0..n_partitions, |out, _| out.i32(0).i64(offset).i32(1 << 20));
    body
}

/// A request with a large response, if its API has one that needs no group.
fn largest(api: ApiKey) -> (Writer, Size) {
    let mut body = Writer::bare();
    // Responses repeat names. `rest` are the bytes of the other fields of each element.
    let names = |body: &mut Writer, rest: usize| {
        let name = |number: usize| format!("{number:x<30000}");
        body.array(0..10, |out, number| out.string(&name(number)).raw(&vec![0; rest]));
    };
    match api {
        ApiKey::Fetch => body = fetch(0, 1, 0),
        ApiKey::Metadata | ApiKey::DescribeGroups | ApiKey::DeleteGroups | ApiKey::DeleteTopics => {
            names(&mut body, 0);
        }
        ApiKey::Produce => names(body.i16(1).i32(0), 4),
        ApiKey::ListOffsets => names(body.i32(-1), 4),
        ApiKey::OffsetCommit => names(body.string("group").i32(-1).string(""), 4),
        ApiKey::OffsetFetch => names(body.string("group"), 4),
        ApiKey::AddPartitionsToTxn => names(body.string("id").i64(1).i16(0), 4),
        ApiKey::TxnOffsetCommit => names(body.string("id").string("group").i64(1).i16(0), 4),
        ApiKey::DeleteRecords => names(&mut body, 4),
        ApiKey::CreateTopics => names(&mut body, 14),
        ApiKey::CreatePartitions => names(&mut body, 8),
        ApiKey::DescribeConfigs | ApiKey::AlterConfigs | ApiKey::IncrementalAlterConfigs => {
            body.array(0..10, |out, number| {
                out.i8(2).string(&format!("{number:x<30000}")).count(0)
            });
        }
        // This API has only the flexible encoding. The body has ten topics with names of 30,000 bytes.
        ApiKey::AlterPartitionReassignments => {
            body.i8(0).i32(0).i8(11);
            for number in 0..10 {
                body.raw(b"\xb1\xea\x01").raw(format!("{number:x<30000}").as_bytes()).raw(&[1, 0]);
            }
        }
        // So has this one. The body deletes the credentials of ten users with such names.
        ApiKey::AlterUserScramCredentials => {
            body.i8(0).i8(11);
            for number in 0..10 {
                body.raw(b"\xb1\xea\x01").raw(format!("{number:x<30000}").as_bytes()).raw(&[1, 0]);
            }
            body.i8(1);
        }
        ApiKey::FindCoordinator
        | ApiKey::DescribeClientQuotas
        | ApiKey::DescribeUserScramCredentials
        | ApiKey::DescribeAcls
        | ApiKey::CreateAcls
        | ApiKey::DeleteAcls
        | ApiKey::JoinGroup
        | ApiKey::Heartbeat
        | ApiKey::LeaveGroup
        | ApiKey::SyncGroup
        | ApiKey::ListGroups
        | ApiKey::ConsumerGroupHeartbeat
        | ApiKey::ConsumerGroupDescribe
        | ApiKey::ListPartitionReassignments
        | ApiKey::OffsetDelete
        | ApiKey::DescribeCluster
        | ApiKey::DescribeLogDirs
        | ApiKey::SaslHandshake
        | ApiKey::SaslAuthenticate
        | ApiKey::ApiVersions
        | ApiKey::AddOffsetsToTxn
        | ApiKey::EndTxn
        | ApiKey::DescribeProducers
        | ApiKey::DescribeTransactions
        | ApiKey::ListTransactions
        | ApiKey::InitProducerId => return (body, Size::Small),
    }
    (body, Size::Large)
}

#[tokio::test]
async fn every_api_counts_its_unread_response() {
    let server = Server::start().await;
    let budget = &server.broker.response_budget;
    for &api in ApiKey::ALL {
        let (body, size) = largest(api);
        let mut sent = server.send(api, &body).await;
        let length = sent.length().await.unwrap_or_else(|| panic!("{api:?} has no response"));
        size.check(api.name(), length, budget);
        sent.close().await;
        assert_eq!(budget.reserved_bytes(), 0, "{}", api.name());
    }
}

#[tokio::test]
async fn without_memory_only_large_responses_close_their_connection() {
    let server = Server::start().await;
    let _all = server.broker.response_budget.exhaust();
    for &api in ApiKey::ALL {
        let (body, size) = largest(api);
        let length = server.send(api, &body).await.length().await;
        assert_eq!(length.is_none(), size == Size::Large, "{}", api.name());
    }
}

#[tokio::test]
async fn stuck_consumers_hold_up_no_other() {
    let server = Server::start().await;
    let mut stuck = Vec::new();
    for _ in 0..50 {
        let mut sent = server.send(ApiKey::Fetch, &fetch(1, 4, 0)).await;
        assert!(sent.length().await > Some(1000), "{} are stuck", stuck.len());
        stuck.push(sent);
    }
}

#[tokio::test]
async fn fetches_hold_up_no_other_request_and_wait_briefly_while_memory_is_short() {
    let server = Server::start().await;
    let take = || server.broker.fetch_budget.try_reserve(1 << 20).ok();
    let mut held = Vec::from_iter(std::iter::from_fn(take));
    let mut names = Writer::bare();
    names.array(0..1000, |out, number| out.string(&format!("topic-{number}")));
    assert!(server.send(ApiKey::Metadata, &names).await.length().await.is_some());
    held.truncate(held.len() / 2);
    let mut idle = server.send(ApiKey::Fetch, &fetch(END, 1000, 30_000)).await;
    assert!(timeout(MAX_WAIT / 2, idle.length()).await.expect("a short wait").is_some());
}

#[tokio::test]
async fn a_connection_keeps_one_entry_for_each_partition_within_a_budget() {
    let server = Server::start().await;
    let budget = &server.broker.watch_budget;
    let mut sent = server.send(ApiKey::Fetch, &fetch(END, 10, 1)).await;
    assert!(sent.length().await.is_some());
    assert_eq!(budget.reserved_bytes(), 2 << 10);
    sent.close().await;
    assert_eq!(budget.reserved_bytes(), 0);
    let _all = Vec::from_iter(std::iter::from_fn(|| budget.try_reserve(1 << 10).ok()));
    assert!(server.send(ApiKey::Fetch, &fetch(END, 10, 1)).await.length().await.is_some());
}

#[tokio::test]
async fn fetch_sessions_leave_the_memory_for_remembered_partitions_alone() {
    let server = Server::start().await;
    let Broker { session_budget, watch_budget, .. } = &*server.broker;
    // Version 7 is the first with sessions. The id 0 and the epoch 0 ask for a new one.
    let mut body = Writer::bare();
    body.i32(-1).i32(1).i32(1).i32(50 << 20).i8(0).i32(0).i32(0).count(1).string(LOG);
    body.count(1).i32(0).i64(END).i64(-1).i32(1 << 20);

    let mut with_session = server.send_in_version(ApiKey::Fetch, 7, &body).await;
    assert!(with_session.length().await.is_some());
    assert_eq!(watch_budget.reserved_bytes(), 2 << 10);
    assert_ne!(session_budget.reserved_bytes(), 0);

    let _all = Vec::from_iter(std::iter::from_fn(|| session_budget.try_reserve(1 << 10).ok()));
    let mut without_session = server.send_in_version(ApiKey::Fetch, 7, &body).await;
    assert!(without_session.length().await.is_some());
    assert_eq!(watch_budget.reserved_bytes(), 4 << 10);
}

#[tokio::test]
async fn a_partition_is_looked_up_once_for_all_fetches() {
    let server = Server::start().await;
    let broker = &*server.broker;
    let endpoint = Endpoint { address: "localhost:1".into(), is_external: false, security: None };
    let client =
        KafkaClientInfo { address: ([127, 0, 0, 1], 1).into(), endpoint, certificate: None };
    let login = Login::new(&broker.admission, &client, MAX_WAIT);
    let header = Header::default();
    let call = call(broker, (&client, Opened::default()), &login, &header)
        .unwrap_or_else(|_| panic!("no login is needed"));
    let topics =
        vec![(LOG.to_owned(), vec![FetchPartition { index: 0, offset: END, max_bytes: 1 }])];
    let mut watched = Watched::default();
    let mut logs = Vec::new();
    for _ in 0..3 {
        logs.push(watched.resolve(&call, &topics).await.remove(0).expect("a log").1);
        watched.keep_within(&broker.watch_budget);
    }
    logs.push(call.partition(&call.topic_name(LOG), 0).await.expect("a log"));
    // Each lookup makes a new handle.
    let is_first = logs.iter().map(|log| Arc::ptr_eq(&log.copy, &logs[0].copy));
    assert_eq!(Vec::from_iter(is_first), [true, true, true, false]);
}

#[test]
fn storage_errors_are_transient_unless_the_log_has_failed() {
    let example = |code| crate::testing::failures::all().find(|error| error.code == code);
    for (code, is_transient) in [
        ("disk_nearly_full", true),
        ("io", true),
        ("in_use", true),
        ("damaged", false),
        ("failed", false),
    ] {
        let error = example(code).expect(code);
        let failure = Failure::from(error);
        assert_eq!((failure.code, failure.is_transient), (code::KAFKA_STORAGE_ERROR, is_transient));
    }
}

#[tokio::test]
async fn waiting_fetches_count_their_partitions() {
    let server = Server::start().await;
    let budget = &server.broker.fetch_budget;
    let waiting = server.send(ApiKey::Fetch, &fetch(END, 40_000, 30_000)).await;
    let is_counted = async {
        while budget.reserved_bytes() < 28 << 20 {
            tokio::task::yield_now().await;
        }
    };
    timeout(MAX_WAIT, is_counted).await.expect("the fetch reserves memory");
    let mut queued = server.send(ApiKey::Fetch, &fetch(END, 40_000, 0)).await;
    let mut small = server.send(ApiKey::Fetch, &fetch(END, 1000, 0)).await;
    assert!(small.length().await.is_some());
    assert!(queued.length().now_or_never().is_none(), "there is no memory for two");
    waiting.close().await;
    assert!(queued.length().await.is_some());
}

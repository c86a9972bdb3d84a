//! Single appends and reads, and what is rejected.

use std::process::Command;

use proglog::testing::wire::v1;
use proglog::testing::wire::v1::log_client::LogClient;
use rustix::process::Signal;
use tonic::Code;

use crate::grpc::support::{MAX_RECORD_BYTES, Server, produce, record, rejected};
use crate::serving::Serving;

#[tokio::test]
async fn a_record_comes_back_whole() {
    let server = Server::start();
    let mut client = server.client().await;
    let header = v1::Header { name: "name".to_owned(), value: b"\xFF".as_slice().into() };
    let sent = v1::Record {
        key: Some("".into()),
        headers: vec![header.clone(), header],
        timestamp_us: 1_700_000_000_000_000,
        r#type: 9,
        // The log assigns offset and term itself.
        offset: 77,
        term: 5,
        ..record("value")
    };
    let request = v1::ProduceRequest { record: Some(sent.clone()), expected_offset: Some(0) };
    let offset = client.produce(request).await.expect("appended").into_inner().offset;
    let read = client.consume(v1::ConsumeRequest { offset }).await.expect("read").into_inner();
    assert_eq!(read.record, Some(v1::Record { offset: 0, term: 0, ..sent }));
    server.stop().await;
}

#[tokio::test]
async fn a_time_in_another_unit_than_its_field_says_is_rejected() {
    let server = Server::start();
    let mut client = server.client().await;
    let in_seconds = v1::Record { timestamp_us: 1_797_674_400, ..record("x") };
    let request = v1::ProduceRequest { record: Some(in_seconds), expected_offset: None };
    let rejection = client.produce(request).await.expect_err("it would be of 1970");
    rejected(&rejection, Code::InvalidArgument, "TIMESTAMP_UNIT");
    assert!(rejection.message().contains("2026-12-19T10:00:00"), "{}", rejection.message());
    server.stop().await;
}

#[tokio::test]
async fn rejections_have_a_code_a_reason_and_numbers() {
    let server = Server::start();
    let mut client = server.client().await;
    client.produce(produce("one")).await.expect("appended");

    let past = client.consume(v1::ConsumeRequest { offset: 1 }).await.expect_err("past the end");
    let numbers = rejected(&past, Code::OutOfRange, "OFFSET_OUT_OF_RANGE");
    assert_eq!((&*numbers["offset"], &*numbers["lowest"], &*numbers["next"]), ("1", "0", "1"));

    let request = v1::ProduceRequest { expected_offset: Some(4), ..produce("two") };
    let mismatch = client.produce(request).await.expect_err("the log is shorter");
    let numbers = rejected(&mismatch, Code::FailedPrecondition, "OFFSET_MISMATCH");
    assert_eq!((&*numbers["expected"], &*numbers["next"]), ("4", "1"));

    let request = v1::ProduceRequest { record: None, expected_offset: None };
    let missing = client.produce(request).await.expect_err("there is no record");
    rejected(&missing, Code::InvalidArgument, "MISSING_RECORD");

    let empty = client.produce_batch(v1::ProduceBatchRequest::default()).await;
    rejected(&empty.expect_err("an empty batch"), Code::InvalidArgument, "EMPTY_BATCH");

    let records = vec![v1::Record::default(); 100_001];
    let request = v1::ProduceBatchRequest { records, expected_offset: None, ..Default::default() };
    let too_many = client.produce_batch(request).await.expect_err("too many records");
    rejected(&too_many, Code::InvalidArgument, "BATCH_TOO_LARGE");

    let ahead = v1::Record { timestamp_us: u64::MAX / 2, ..record("x") };
    let request = v1::ProduceRequest { record: Some(ahead.clone()), expected_offset: None };
    let single = client.produce(request.clone()).await.expect_err("it is of the far future");
    let numbers = rejected(&single, Code::InvalidArgument, "TIMESTAMP_AHEAD");
    assert_eq!(numbers["timestamp_us"], (u64::MAX / 2).to_string());
    let records = vec![record("x"), ahead];
    let batch = v1::ProduceBatchRequest { records, expected_offset: None, ..Default::default() };
    let batch = client.produce_batch(batch).await.expect_err("one of them is");
    rejected(&batch, Code::InvalidArgument, "TIMESTAMP_AHEAD");
    // Records of a stream before the rejected one are appended.
    let requests = futures_util::stream::iter([produce("two"), request, produce("never")]);
    let mut responses = client.produce_stream(requests).await.expect("a stream").into_inner();
    assert_eq!(responses.message().await.expect("appended").expect("a response").offset, 1);
    let third = responses.message().await.expect_err("the second one is");
    rejected(&third, Code::InvalidArgument, "TIMESTAMP_AHEAD");

    let reserved = v1::Record { r#type: proglog::testing::log::TYPE_LOST, ..record("x") };
    let request = v1::ProduceRequest { record: Some(reserved), expected_offset: None };
    let reserved = client.produce(request).await.expect_err("the type is reserved");
    rejected(&reserved, Code::InvalidArgument, "RESERVED_TYPE");
    assert_eq!(server.log_next().await, 2, "nothing else was appended");
    server.stop().await;
}

#[tokio::test]
async fn a_record_at_the_limit_is_taken_and_one_above_is_not() {
    let server = Server::start();
    let mut client = server.client().await;
    let of_bytes = |n: usize| v1::ProduceRequest {
        record: Some(v1::Record { value: vec![7; n].into(), ..v1::Record::default() }),
        expected_offset: None,
    };
    client.produce(of_bytes(MAX_RECORD_BYTES)).await.expect("at the limit");
    let read = client.consume(v1::ConsumeRequest { offset: 0 }).await.expect("read").into_inner();
    assert_eq!(read.record.expect("a record").value.len(), MAX_RECORD_BYTES);
    let above = client.produce(of_bytes(MAX_RECORD_BYTES + 1)).await.expect_err("above it");
    rejected(&above, Code::InvalidArgument, "RECORD_TOO_LARGE");
    // The message is too long to be decoded, which is no error about a record.
    let far_above = client.produce(of_bytes(2 * MAX_RECORD_BYTES)).await.expect_err("far above it");
    assert_eq!(far_above.code(), Code::ResourceExhausted, "{far_above:?}");
    server.stop().await;
}

#[tokio::test]
async fn the_log_and_its_server_tell_of_themselves() {
    let server = Server::start();
    let mut client = server.client().await;
    let empty =
        client.get_log(v1::GetLogRequest::default()).await.expect("a response").into_inner();
    assert_eq!((empty.next_offset, empty.checksums()), (0, v1::Checksums::Unspecified));
    for timestamp_us in [1000, 2000, 3000] {
        let record = v1::Record { timestamp_us, ..record("x") };
        let request = v1::ProduceRequest { record: Some(record), expected_offset: None };
        client.produce(request).await.expect("appended");
    }
    let request = v1::GetLogRequest { timestamps_us: vec![0, 1001, 3000, 3001] };
    let log = client.get_log(request).await.expect("a response").into_inner();
    assert_eq!(log.offsets_at, [0, 1, 2, 3]);
    assert_eq!((log.lowest_offset, log.next_offset, log.committed_offset), (0, 3, 3));
    assert_eq!((log.first_timestamp_us, log.last_timestamp_us), (Some(1000), Some(3000)));
    assert_eq!((log.durability(), log.checksums()), (v1::Durability::Fsync, v1::Checksums::All));
    assert_eq!((log.n_segments, log.max_record_bytes), (1, MAX_RECORD_BYTES as u64));
    assert_eq!(log.refusal, None);

    let servers = client.get_servers(v1::GetServersRequest {}).await.expect("a list").into_inner();
    let [this] = servers.servers.as_slice() else { panic!("one server: {servers:?}") };
    assert_eq!((&this.rpc_addr, this.is_leader), (&server.grpc.to_string(), true));
    server.stop().await;
}

#[tokio::test]
#[ignore = "slow; .ci/run runs it"]
async fn a_server_on_all_addresses_names_one_that_clients_can_use() {
    let dir = tempfile::tempdir().expect("a directory");
    for (flags, expected) in
        [(&["--advertise-grpc", "log.example:8400"][..], Some("log.example:8400")), (&[], None)]
    {
        let mut command = Command::new(env!("CARGO_BIN_EXE_proglog"));
        command.arg("-d").arg(dir.path()).args(["serve", "--insecure", "--http-addr"]);
        command.args(["127.0.0.1:0", "--grpc-addr", "0.0.0.0:0"]).args(flags);
        let serving = Serving::start(&mut command);
        let url = format!("http://127.0.0.1:{}", serving.grpc.port());
        let mut client = LogClient::connect(url).await.expect("connected");
        let servers = client.get_servers(v1::GetServersRequest {}).await.expect("a list");
        let address = servers.into_inner().servers.remove(0).rpc_addr;
        let (host, port) = address.rsplit_once(':').expect("a port");
        match expected {
            Some(expected) => assert_eq!(address, expected),
            None => assert_eq!(port, serving.grpc.port().to_string()),
        }
        assert_ne!(host, "0.0.0.0");
        drop(client);
        serving.stop(Signal::TERM);
    }
}

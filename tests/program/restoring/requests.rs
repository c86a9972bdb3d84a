//! The methods one by one, with messages that are written from the manual.

use std::ops::Range;

use bytes::Bytes;
use proglog::testing::wire::v1::{BeginRestoreResponse, RestoreChunk, RestoreRequest, RestoredLog};
use prost::Message;
use rustix::process::Signal;
use tonic::client::Grpc;
use tonic::transport::Endpoint;
use tonic_types::StatusExt;

use super::support::{Scene, assert_rejected, document};
use crate::broker::support::{block_on, until};
use crate::kafka::{Batch, Record, code};
use crate::nodes::noise;
use crate::raw::Raw;

#[derive(Clone, PartialEq, Message)]
struct ReplaceTopicsRequest {
    #[prost(message, repeated, tag = "1")]
    logs: Vec<ReplacingLog>,
    #[prost(message, repeated, tag = "2")]
    live: Vec<ReplacedLog>,
    #[prost(bool, tag = "3")]
    may_pause: bool,
}

#[derive(Clone, PartialEq, Message)]
struct ReplacingLog {
    #[prost(message, optional, tag = "1")]
    log: Option<RestoredLog>,
    #[prost(bool, tag = "3")]
    keeps_offsets: bool,
}

#[derive(Clone, PartialEq, Message)]
struct ReplacedLog {
    #[prost(bytes, tag = "1")]
    entry: Vec<u8>,
    #[prost(uint64, tag = "2")]
    end_offset: u64,
}

#[derive(Clone, PartialEq, Message)]
struct Entry {
    #[prost(fixed64, tag = "1")]
    id: u64,
    #[prost(string, tag = "2")]
    name: String,
    #[prost(message, optional, tag = "7")]
    cursor: Option<Cursor>,
    #[prost(uint64, tag = "17")]
    run: u64,
    #[prost(bool, tag = "18")]
    is_replacement: bool,
}

#[derive(Clone, PartialEq, Message)]
struct Cursor {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(string, required, tag = "3")]
    note: String,
    #[prost(fixed64, tag = "4")]
    updated_us: u64,
    #[prost(bool, tag = "6")]
    is_group: bool,
}

#[derive(Clone, PartialEq, Message)]
struct Frame {
    #[prost(string, tag = "1")]
    value: String,
    #[prost(uint64, tag = "2")]
    offset: u64,
    #[prost(fixed64, tag = "5")]
    timestamp_us: u64,
    #[prost(uint32, tag = "6")]
    unsynced: u32,
}

fn frame(offset: u64, timestamp_us: u64) -> Frame {
    Frame { value: offset.to_string(), offset, timestamp_us, unsynced: u32::MAX }
}

/// Adds the length and the checksum.
fn encode(frame: &Frame) -> Vec<u8> {
    let fields = frame.encode_to_vec();
    let covered = [&(fields.len() as u64 + 5).to_be_bytes()[..], &fields, &[0x7D]].concat();
    [&covered[..], &crc32c::crc32c(&covered).to_le_bytes()].concat()
}

/// Returns the response, or the code of the error.
fn call(scene: &Scene, method: &str, message: &impl Message) -> Result<Bytes, String> {
    let attempt = async || {
        let endpoint = Endpoint::new(format!("http://{}", scene.servers.grpc[scene.entry]))
            .expect("an address");
        let mut client = Grpc::new(endpoint.connect().await.expect("connected"));
        client.ready().await.expect("ready");
        let path = format!("/log.v1.Logs/{method}").parse().expect("a path");
        match client
            .unary(tonic::Request::new(Bytes::from(message.encode_to_vec())), path, Raw)
            .await
        {
            Ok(response) => Ok(response.into_inner()),
            Err(status) => {
                Err(status.get_details_error_info().expect("a code").reason.to_lowercase())
            }
        }
    };
    until("the cluster is ready", || match block_on(attempt()) {
        Err(code) if code == "no_leader" => None,
        response => Some(response),
    })
}

/// A restore of the topic `t`, in which the group `g` is at offset 0.
struct Run<'a> {
    scene: &'a Scene,
    id: u64,
}

/// `id` also serves as the number of the run, which only BeginRestore reads.
fn request(id: u64, end_offset: u64) -> RestoreRequest {
    request_for(id, end_offset, false)
}

fn request_for(id: u64, end_offset: u64, is_replacement: bool) -> RestoreRequest {
    let cursor =
        Some(Cursor { name: "g".to_owned(), note: String::new(), updated_us: 1, is_group: true });
    let entry =
        Entry { id, name: "t".to_owned(), cursor, run: id, is_replacement }.encode_to_vec().into();
    RestoreRequest {
        logs: vec![RestoredLog { entry, end_offset, ..RestoredLog::default() }],
        accept_loss: false,
    }
}

impl Run<'_> {
    fn begin(scene: &Scene, number: u64) -> Run<'_> {
        Run::begin_with(scene, &request(number, 0))
    }

    fn begin_with<'a>(scene: &'a Scene, request: &RestoreRequest) -> Run<'a> {
        let response = call(scene, "BeginRestore", request).expect("begun");
        let ids = BeginRestoreResponse::decode(response).expect("a response").log_ids;
        Run { scene, id: u64::from_str_radix(&ids[0], 16).expect("an id") }
    }

    fn chunk(&self, offsets: Range<u64>, frames: &[Frame]) -> RestoreChunk {
        RestoreChunk {
            log: "t".to_owned(),
            log_id: format!("{:016x}", self.id),
            start_offset: offsets.start,
            end_offset: offsets.end,
            frames: frames.iter().flat_map(encode).collect(),
            ..RestoreChunk::default()
        }
    }

    /// Like the next two, this returns "ok" or the code of the error.
    fn send(&self, chunk: &RestoreChunk) -> String {
        call(self.scene, "AppendToRestore", chunk).err().unwrap_or("ok".to_owned())
    }

    /// Sends a chunk that has a record at its first offset.
    fn append(&self, offsets: Range<u64>) -> String {
        self.send(&self.chunk(offsets.clone(), &[frame(offsets.start, 100)]))
    }

    fn publish(&self, end: u64) -> String {
        call(self.scene, "PublishRestore", &request(self.id, end)).err().unwrap_or("ok".to_owned())
    }

    /// Asks for the swap with the log that has the id `live`. Both have to end at `end_offset`.
    fn swap(&self, live: u64, end_offset: u64, may_pause: bool) -> String {
        let log = request_for(self.id, end_offset, true).logs.pop();
        let entry = Entry { id: live, name: "t".to_owned(), ..Entry::default() }.encode_to_vec();
        let request = ReplaceTopicsRequest {
            logs: vec![ReplacingLog { log, keeps_offsets: true }],
            live: vec![ReplacedLog { entry, end_offset }],
            may_pause,
        };
        call(self.scene, "ReplaceTopics", &request).err().unwrap_or("ok".to_owned())
    }
}

/// The log ends at offset 5, with the timestamp 100.
fn assert_malformed_chunks_are_rejected(run: &Run<'_>) {
    let good = run.chunk(5..7, &[frame(5, 100), frame(6, 100)]);
    let mut flipped = good.frames.to_vec();
    flipped[10] ^= 1;
    for chunk in [
        RestoreChunk { frames: flipped.into(), ..good.clone() },
        RestoreChunk { frames: good.frames.slice(..good.frames.len() - 1), ..good.clone() },
        RestoreChunk { lost: 1, ..good },
        RestoreChunk { lost: 3, ..run.chunk(5..7, &[]) },
        run.chunk(5..5, &[]),
        run.chunk(5..u64::MAX, &[]),
        run.chunk(5..6, &[frame(4, 100)]),
        run.chunk(5..6, &[frame(6, 100)]),
        run.chunk(5..7, &[frame(5, 100), frame(5, 100)]),
        run.chunk(5..7, &[frame(5, 102), frame(6, 101)]),
        run.chunk(5..6, &[frame(5, 99)]),
        run.chunk(5..9, &[frame(5, 99)]),
        run.chunk(5..6, &[frame(5, 0)]),
        run.chunk(5..6, &[Frame { unsynced: 0, ..frame(5, 100) }]),
    ] {
        assert_eq!(run.send(&chunk), "bad_restore", "{chunk:?}");
    }
}

fn assert_only_timely_requests_count(scene: &Scene) {
    let earlier = Run::begin(scene, 1);
    let run = Run::begin(scene, 2);
    assert_eq!(Run::begin(scene, 2).id, run.id, "a retry finds the logs of its run");
    assert_eq!([earlier.append(0..1), earlier.publish(0)], ["log_replaced"; 2], "NOT FENCED");
    for offsets in [0..1, 1..5] {
        assert_eq!(
            [run.append(offsets.clone()), run.append(offsets)],
            ["ok", "offset_mismatch"],
            "TWICE"
        );
    }
    assert_eq!(run.append(6..8), "offset_mismatch");
    assert_malformed_chunks_are_rejected(&run);
    assert_eq!(run.publish(6), "bad_restore");

    let mut kafka = scene.kafka();
    let member = kafka.join_alone("running", "t", &[]);
    assert_eq!(run.publish(5), "group_active", "PUBLISHED UNDER A CONSUMER");
    kafka.leave(&member).expect("left");
    until("the group is empty", || (run.publish(5) == "ok").then_some(()));

    scene.run("groups reset g --topic t --to 1 --yes").success();
    assert_eq!(run.publish(5), "ok");
    assert_eq!(
        document(scene.run("groups describe g --output json"))["partitions"][0]["offset"],
        1,
        "REWOUND"
    );
    assert_eq!(run.append(5..6), "topic_exists");
    assert_eq!(call(scene, "BeginRestore", &request(1, 0)), Err("topic_exists".to_owned()));
    for node in scene.nodes.clone() {
        assert_eq!(scene.run_at(node, "read --log t", "").success(), "0\n1\n");
    }
}

#[test]
fn a_standalone_server_rejects_delayed_and_malformed_requests() {
    assert_only_timely_requests_count(&Scene::standalone(&[]));
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_leader_rejects_delayed_and_malformed_requests() {
    assert_only_timely_requests_count(&Scene::cluster());
}

fn assert_packs_are_merged(mut scene: Scene) {
    let run = Run::begin(&scene, 1);
    let id = run.id;
    let starts = (0..80).step_by(2);
    for start in starts.clone() {
        assert_eq!(run.append(start..start + 2), "ok");
        // A new topic makes nodes take a checkpoint, beyond which they must not merge.
        if start == 60 {
            scene.run("topics create other").success();
        }
    }
    for node in scene.nodes.clone() {
        let folder = scene.servers.log_dir(node).join(format!("logs/t@{id:016x}"));
        until("fewer files are left", || (folder.read_dir().ok()?.count() < 50).then_some(()));
    }
    scene.kill_and_restart();
    assert_eq!(Run { scene: &scene, id }.publish(80), "ok");
    let expected = String::from_iter(starts.map(|start| format!("{start}\n")));
    for node in scene.nodes.clone() {
        assert_eq!(scene.run_at(node, "read --log t", "").success(), expected);
    }
}

#[test]
fn the_packs_of_many_chunks_are_merged() {
    assert_packs_are_merged(Scene::standalone(&[]));
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn nodes_merge_only_the_packs_that_their_checkpoint_covers() {
    // Each request is sent only once, so a busy machine must not change the leader.
    assert_packs_are_merged(Scene::cluster_with(&["--election-timeout=4s"]));
}

/// The command checks the disks first, but other clients may fill them meanwhile.
#[test]
fn a_chunk_is_rejected_well_before_the_high_watermark() {
    let flags = super::space::tight_watermarks();
    let scene = Scene::standalone(&[&flags[0], &flags[1]]);
    assert_eq!(Run::begin(&scene, 1).append(0..1), "restore_too_large");
    scene.run_at(0, "append", "others go on").success();
}

/// Creates the topic `t` with the record "0", and stages a copy of it. Returns the ids of the live and the staged log.
fn stage_beside(scene: &Scene) -> (u64, u64) {
    scene.run("topics create t").success();
    scene.run_at(0, "append --log t", "0").success();
    let described = document(scene.run("topics describe t --output json"));
    let live = described["logs"][0]["log_id"].as_str().expect("an id");
    let run = Run::begin_with(scene, &request_for(1, 0, true));
    assert_eq!(run.append(0..1), "ok");
    (u64::from_str_radix(live, 16).expect("an id"), run.id)
}

fn assert_everywhere(scene: &Scene, values: &str, what: &str) {
    for node in scene.nodes.clone() {
        assert_eq!(scene.run_at(node, "read --log t", "").success(), values, "{what}");
    }
}

fn assert_a_swap_needs_every_record(mut scene: Scene) {
    let (live, id) = stage_beside(&scene);
    scene.run_at(0, "append --log t", "1").success();
    let early = Run { scene: &scene, id }.swap(live, 1, false);
    assert_everywhere(&scene, "0\n1\n", "LOST BY THE SWAP");
    assert_eq!(early, "topic_busy");
    for words in ["topics delete t --yes", "logs delete t --yes", "topics set t --partitions 2"] {
        let run = scene.run(&format!("{words} --output json"));
        assert_rejected(&run, "topic_replacing");
        assert!(run.stderr.contains("--cancel"), "{}", run.stderr);
    }

    scene.run_at(scene.entry, "append --log t", "2").success();
    scene.kill_and_restart();
    let run = Run { scene: &scene, id };
    assert_eq!([run.append(1..2), run.append(2..3)], ["ok"; 2]);
    assert_eq!([run.publish(3), run.swap(live + 1, 3, false)], ["topic_exists", "bad_restore"]);
    assert_eq!(run.swap(live, 3, false), "ok");

    scene.run_at(0, "append --log t", "3").success();
    scene.run("groups reset g --topic t --to 1 --yes").success();
    assert_eq!(run.swap(live, 3, false), "ok", "a retry changes nothing");
    scene.run("topics restore t --cancel").success();
    scene.kill_and_restart();
    assert_everywhere(&scene, "0\n1\n2\n3\n", "LOST AFTER THE SWAP");
    assert_eq!(scene.run("read --topic t --group g").success(), "1\n2\n3\n", "REWOUND");
}

#[test]
fn a_swap_on_a_standalone_server_needs_every_live_record() {
    assert_a_swap_needs_every_record(Scene::standalone(&[]));
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_swap_in_a_cluster_needs_every_live_record() {
    assert_a_swap_needs_every_record(Scene::cluster());
}

fn assert_a_pause_is_transient(scene: &Scene) {
    let (live, id) = stage_beside(scene);
    scene.run_at(0, "append --log t", "1").success();
    scene.run("topics create other").success();
    let batch = Batch::of(&[Record::of(b"x")]).encode();
    let mut kafka = scene.kafka();
    // On a busy machine, a pause may be over before the batch arrives.
    until("a batch meets a pause", || {
        assert_eq!(Run { scene, id }.swap(live, 1, true), "topic_busy");
        kafka.produce("other", &batch).expect("other topics go on");
        (kafka.produce("t", &batch) == Err(code::NOT_LEADER_OR_FOLLOWER)).then_some(())
    });
    assert!(kafka.try_receive().is_none(), "a later batch could overtake the rejected one");
    // The command retries until the pause has ended by itself.
    scene.run_at(scene.entry, "append --log t", "2").success();
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_pause_closes_a_kafka_connection_and_ends_by_itself() {
    assert_a_pause_is_transient(&Scene::standalone(&[]));
    assert_a_pause_is_transient(&Scene::cluster());
}

#[test]
fn cancelling_a_replacement_leaves_the_live_topic() {
    let mut scene = Scene::standalone(&[]);
    let (live, id) = stage_beside(&scene);
    assert!(scene.run("info").success().contains("topics restore --cancel t"));
    scene.run("topics restore t --cancel").success();
    assert_ne!(Run { scene: &scene, id }.swap(live, 1, false), "ok");
    scene.kill_and_restart();
    assert_everywhere(&scene, "0\n", "LOST BY THE CANCELLATION");
    assert!(!scene.servers.log_dir(0).join(format!("logs/t@{id:016x}")).exists());
    scene.run("topics delete t --yes").success();
}

/// A follower misses the staging or else the swap, gets a snapshot, and then becomes the leader.
fn assert_a_snapshot_carries_a_replacement(misses_swap: bool) {
    let mut scene = Scene::cluster_with(&["--wal-bytes=32KiB"]);
    let late = scene.entry;
    let (live, _) = stage_beside(&scene);
    let begin = |scene: &Scene| {
        let run = Run::begin_with(scene, &request_for(2, 0, true));
        assert_eq!(run.append(0..1), "ok");
        run.id
    };
    let id = misses_swap.then(|| begin(&scene));
    scene.entry = block_on(scene.servers.leader());
    scene.servers.end(late, Signal::KILL);
    let id = id.unwrap_or_else(|| begin(&scene));
    if misses_swap {
        assert_eq!(Run { scene: &scene, id }.swap(live, 1, false), "ok");
    }
    until("the WAL is purged", || {
        scene.run_at(scene.entry, "append", &noise(20_000)).success();
        (!scene.servers.log_dir(scene.entry).join("wal/0.store").exists()).then_some(())
    });

    scene.servers.start_one(late);
    block_on(scene.servers.wait_for_status(late, "/readyz", 200));
    assert!(scene.servers.said(late).contains("a snapshot was installed"));
    scene.run(&format!("cluster lead {}", crate::servers::NAMES[late])).success();
    scene.entry = late;
    assert_eq!(Run { scene: &scene, id }.swap(live, 1, false), "ok");
    scene.run_at(late, "append --log t", "1").success();
    assert_everywhere(&scene, "0\n1\n", "LOST BY A SNAPSHOT");
    let old = scene.servers.log_dir(late).join(format!("logs/t@{live:016x}"));
    until("the live log's folder is gone", || (!old.exists()).then_some(()));
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_snapshot_carries_a_replacement_before_and_after_its_swap() {
    assert_a_snapshot_carries_a_replacement(false);
    assert_a_snapshot_carries_a_replacement(true);
}

//! A restored topic has the records, offsets, settings and groups of its source.

use proglog::log::{Append, LogSet, NewRecord};
use serde_json::{Value, json};

use super::support::{
    FAR_START, Scene, assert_rejected, document, fill, flip_bit, records, start_far,
};
use crate::broker::support::{block_on, until};
use crate::cli::transactions;
use crate::kafka::{Batch, Commit, Member, Record};

const LOGS: [&str; 5] = ["t", "t~1", "t~2", "t~3", "table"];

/// The first and the next offset of each partition.
fn offsets(topic: &Value) -> Value {
    let logs = topic["logs"].as_array().expect("logs").iter();
    logs.map(|log| json!([log["lowest_offset"], log["next_offset"]])).collect()
}

fn assert_exact_for_good(mut scene: Scene) {
    let source = &scene.source;
    source.run("topics create t --partitions 4 --retain-age 30d").success();
    source.run("topics create table --compact --compress").success();
    start_far(source, "t");
    start_far(source, "t~3");
    for log in ["t", "t~1", "table"] {
        fill(source, log, 0..50);
    }
    source.run("pack --log table").success();
    fill(source, "table", 50..53);
    source.run("groups reset g --topic t --to end --yes").success();
    source.run("--log t~1 cursors set mailer 7 --hold").success();

    let restored = document(scene.restore("t table --skip-offsets 1000"));
    assert_eq!(restored["topics"][0]["records"], 100);
    assert_eq!(restored["topics"][0]["groups"], json!(["g"]));
    assert_eq!(restored["topics"][1]["records"], 10);
    LOGS.iter().for_each(|log| scene.assert_exact(log));
    assert_rejected(&scene.restore("t"), "topic_exists");
    scene.kill_and_restart();
    LOGS.iter().for_each(|log| scene.assert_exact(log));

    let describe = "topics describe t --output json";
    let [old, new] = [scene.source.run(describe), scene.run(describe)].map(document);
    let expected =
        json!([[FAR_START, FAR_START + 1050], [0, 1050], [0, 1000], [FAR_START, FAR_START + 1000]]);
    assert_eq!(offsets(&new), expected);
    assert_eq!(new["settings"], old["settings"]);
    assert_ne!(new["logs"][0]["log_id"], old["logs"][0]["log_id"]);
    let cursors = records(scene.run("--log t~1 cursors list --output json"));
    assert_eq!(
        Value::from_iter(cursors.iter().map(|it| json!([it["offset"], it["hold"]]))),
        json!([[1050, false], [7, true]])
    );

    scene.run("backup copy").success();
    scene.source.run_bare("--dir copy pack --log table").success();
    scene.source.run_bare("--dir copy verify --all").success();
    assert_eq!(
        offsets(&document(scene.source.run_bare(&format!("--dir copy {describe}")))),
        expected
    );
    assert_eq!(scene.source.run_bare("--dir copy read --log table").success().lines().count(), 7);

    let appended = scene.run_at(0, "append --log t~0 --print-offsets", "new").success();
    assert_eq!(appended.trim(), (FAR_START + 1050).to_string());
    let mut kafka = scene.kafka();
    assert_eq!(
        kafka.committed("g", "t", 0).expect("an offset").offset,
        FAR_START.cast_signed() + 1050
    );
    let in_gap = FAR_START.cast_signed() + 70;
    assert_eq!(kafka.fetch("t", in_gap).expect("fetched")[0].0, FAR_START.cast_signed() + 1050);
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_standalone_server_keeps_far_starts_empty_partitions_and_gaps() {
    assert_exact_for_good(Scene::standalone(&[]));
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn every_node_keeps_far_starts_empty_partitions_and_gaps() {
    assert_exact_for_good(Scene::cluster());
}

#[test]
fn aborted_and_open_transactions_become_gaps() {
    let scene = transactions::Scene::new();
    let run = |words: &str| scene.place.run(&format!("{words}{}", scene.to_server()));
    run("backup copy").success();
    let restored = run("topics restore t --as again --from copy");
    assert!(restored.stderr.contains("count as aborted, with 1 record"), "{}", restored.stderr);
    assert!(
        restored
            .success()
            .starts_with("restored topic again with 1 partition, 3 records and 0 groups")
    );
    let read = records(run("read --log again --format json"));
    let read = Value::from_iter(read.iter().map(|it| json!([it["offset"], it["text"]])));
    assert_eq!(read, json!([[0, "plain"], [2, "committed"], [5, "behind"]]));
}

#[test]
fn lost_offsets_stay_lost() {
    let scene = Scene::standalone(&[]);
    scene.source.run("topics create t").success();
    fill(&scene.source, "t", 0..101);
    flip_bit(&scene.source, "t");
    scene.source.run("--log t~0 repair --yes --accept-loss").success();
    assert_eq!(document(scene.restore("t"))["topics"][0]["lost_offsets"], 1);
    scene.assert_exact("t");
    let (_, body) = block_on(scene.servers.get(0, "/v1/logs/t/records/50")).expect("a response");
    assert!(body.contains(r#""code":"lost""#), "{body}");
}

#[test]
fn a_deleted_topic_returns_with_its_exact_start_its_kafka_settings_and_its_group() {
    let scene = Scene::standalone(&[]);
    let mut kafka = scene.kafka();
    kafka.create_topic("t", 2, &[("compression.type", "zstd".to_owned())]).expect("created");
    let batch = Batch::of(&[b"a", b"b", b"c"].map(|value| Record::of(value))).encode();
    kafka.produce("t", &batch).expect("produced");
    scene.run("backup log").success();
    kafka.delete_records("t", 1).expect("deleted");
    kafka.commit(&Member::outside("g"), Commit::new("t", 0, 2)).expect("committed");
    let before = (
        kafka.fetch("t", 0),
        kafka.fetch("t", 1),
        kafka.own_configs("t"),
        kafka.all_committed("g"),
    );
    scene.run("backup log").success();
    kafka.delete_topic("t").expect("deleted");

    scene.restore("t").success();
    let mut kafka = scene.kafka();
    assert_eq!(
        (
            kafka.fetch("t", 0),
            kafka.fetch("t", 1),
            kafka.own_configs("t"),
            kafka.all_committed("g")
        ),
        before
    );
    scene.restore("t --as whole --include-deleted").success();
    assert_eq!(scene.run("read --topic whole").success(), "a\nb\nc\n");
    assert!(scene.servers.said(0).contains(r#"restored topics were published topic="whole""#));
}

#[test]
fn a_batch_that_exceeds_a_message_arrives_in_several_chunks() {
    let scene = Scene::standalone(&["--max-record-bytes", "1MiB"]);
    scene.source.run("topics create t").success();
    let logs = LogSet::open(&scene.source.log(), Default::default()).expect("opened");
    let log = logs.get(&"t".parse().expect("a name")).expect("a log");
    let value = vec![b'x'; 900 << 10];
    log.append(&Append::new(&[NewRecord::new(&value); 8])).expect("appended");
    drop((log, logs));
    scene.restore("t").success();
    assert_eq!(scene.run("read --log t~0").success().len(), 8 * (value.len() + 1));
}

/// A node adds Raft's fields to plain frames, so the same records take more space there.
#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_topic_that_fills_its_size_limit_loses_nothing() {
    let scene = Scene::cluster();
    scene.source.run("topics create t --segment-bytes 1KiB").success();
    for first in (0..400).step_by(20) {
        fill(&scene.source, "t", first..first + 20);
    }
    let n_bytes = document(scene.source.run("topics describe t --output json"))["bytes"].clone();
    scene.restore(&format!("t --retain-bytes {n_bytes}B")).success();
    scene.restore("t --as witness --retain-bytes 4KiB --accept-loss").success();
    until("retention has checked the topics", || {
        let witness = document(scene.run("topics describe witness --output json"));
        (witness["logs"][0]["lowest_offset"] != 0).then_some(())
    });
    scene.assert_exact("t");
}

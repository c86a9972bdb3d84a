//! Damage is found without a client, and is remembered until the records are sound or gone.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use rustix::process::Signal;
use ruzstd::encoding::{CompressionLevel, compress_to_vec};

use super::support::{json, metric, start};
use crate::kafka::{Batch, Connection, Record};
use crate::servers::Servers;
use crate::waiting::until;

pub(super) const OFTEN: &str = "--scrub-interval=1s";
pub(super) const NEVER: &str = "--scrub-interval=off";

/// Flips one bit in place. A second call mends it.
pub(crate) fn flip(store: &Path, position: usize) {
    let byte = fs::read(store).expect("a store")[position];
    let file = File::options().write(true).open(store).expect("a store");
    file.write_all_at(&[byte ^ 1], position as u64).expect("written");
}

pub(super) fn position_of(store: &Path, bytes: &[u8]) -> Option<usize> {
    memchr::memmem::find(&fs::read(store).ok()?, bytes)
}

pub(super) async fn wait_for_damaged_files(servers: &Servers, number: usize, count: u8) {
    let has_count = async || {
        metric(servers, number, "proglog_damaged_files").await.filter(|it| *it == f64::from(count))
    };
    until(&format!("{count} files are damaged"), has_count).await;
}

async fn append(servers: &Servers, offset: usize) {
    let value = format!("record {offset}{:400}", "");
    assert_eq!(servers.call(0, "POST /v1/records", "", &value).await.expect("a response").0, 201);
}

/// A standalone server whose default log has three segments of two records.
async fn with_records(interval: &str) -> Servers {
    let servers = Servers::standalone(&[interval, "--segment-bytes=1KiB"]).await;
    for offset in 0..6 {
        append(&servers, offset).await;
    }
    servers
}

/// Damages a record of [`with_records`], and returns where.
fn damage(servers: &Servers, offset: usize) -> (PathBuf, usize) {
    let store = servers.log_dir(0).join(format!("{}.store", offset / 2 * 2));
    let position = position_of(&store, format!("record {offset}").as_bytes()).expect("the record");
    flip(&store, position);
    (store, position)
}

/// The metrics of a server that knows of damage.
pub(crate) async fn metrics_with_damage() -> String {
    let servers = with_records(NEVER).await;
    damage(&servers, 0);
    servers.get(0, "/v1/records/0").await;
    servers.wait_for_status(0, "/metrics", 200).await
}

#[tokio::test]
async fn a_finding_stops_neither_appends_nor_removals_and_goes_with_its_records() {
    let servers = with_records(OFTEN).await;
    fs::remove_file(servers.log_dir(0).join("0.store")).expect("removed");
    fs::write(servers.log_dir(0).join("2.store"), "").expect("emptied");
    // Without the server's knowledge of its end, the newest record would pass for a torn tail.
    damage(&servers, 5);
    wait_for_damaged_files(&servers, 0, 3).await;
    for offsets in ["offsets 0 to 1 ", "offsets 2 to 3 ", "offset 5 "] {
        assert!(
            servers.said(0).contains(&format!("log @default is damaged at {offsets}")),
            "{offsets}"
        );
    }
    let series = r#"proglog_damage{log="@default",file="4.store",offsets="5-5"}"#;
    assert_eq!(metric(&servers, 0, series).await, Some(1.0));
    assert_eq!(servers.get(0, "/readyz").await.expect("a response").0, 200);

    append(&servers, 6).await;
    servers.run(0, "truncate --before 6").await.expect("truncated");
    wait_for_damaged_files(&servers, 0, 0).await;
}

#[tokio::test]
async fn what_a_read_has_found_is_checked_again_after_each_start_until_it_is_sound() {
    let mut servers = with_records(NEVER).await;
    let (store, position) = damage(&servers, 2);
    servers.get(0, "/v1/records/2").await;
    servers.end(0, Signal::TERM);
    start(&mut servers, 0).await;
    let is_confirmed =
        async || (servers.said(0).matches("is damaged at offset 2").count() == 2).then_some(());
    until("the finding is confirmed", is_confirmed).await;
    let info = json(&servers, 0, "info").await;
    assert_eq!(info["state"], "damaged");
    assert!(info["damage"][0].to_string().contains("at offset 2"), "{info}");

    servers.end(0, Signal::KILL);
    flip(&store, position);
    start(&mut servers, 0).await;
    wait_for_damaged_files(&servers, 0, 0).await;
}

#[tokio::test]
async fn a_restart_continues_the_pass_and_remembers_its_end() {
    let mut servers = with_records(NEVER).await;
    servers.end(0, Signal::TERM);
    let path = servers.log_dir(0).join("logs/scrub.json");
    let progress =
        serde_json::json!({"position": {"log": "@default", "offset": 4}, "has_skipped": false});
    fs::write(&path, serde_json::json!({"progress": progress, "findings": []}).to_string())
        .expect("written");
    damage(&servers, 0);
    damage(&servers, 4);
    servers.flags[0][0] = OFTEN.to_owned();
    start(&mut servers, 0).await;
    wait_for_damaged_files(&servers, 0, 2).await;

    servers.end(0, Signal::TERM);
    servers.flags[0][0] = NEVER.to_owned();
    start(&mut servers, 0).await;
    let said = servers.said(0);
    let place = |offset| said.find(&format!("damaged at offset {offset}")).expect("a line");
    assert!(place(4) < place(0), "{said}");
    assert!(metric(&servers, 0, "proglog_scrub_completed_seconds").await > Some(0.0));
}

#[tokio::test]
async fn a_lost_first_store_does_not_pass_for_retention_after_a_restart() {
    let mut servers = with_records(OFTEN).await;
    fs::remove_file(servers.log_dir(0).join("0.store")).expect("removed");
    wait_for_damaged_files(&servers, 0, 1).await;
    servers.end(0, Signal::TERM);
    servers.start_one(0);
    let is_confirmed = async || {
        (servers.said(0).matches("is damaged at offsets 0 to 1").count() == 2).then_some(())
    };
    until("the finding is confirmed", is_confirmed).await;
    wait_for_damaged_files(&servers, 0, 1).await;
}

pub(super) fn first_store(servers: &Servers, number: usize, topic: &str) -> Option<PathBuf> {
    let mut logs = servers.log_dir(number).join("logs").read_dir().ok()?.flatten();
    Some(
        logs.find(|log| log.file_name().to_string_lossy().starts_with(topic))?
            .path()
            .join("0.store"),
    )
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn a_flipped_bit_on_a_follower_is_reported_in_each_kind_of_segment_and_after_a_restart() {
    let mut servers =
        Servers::with_kafka(2, &[OFTEN, "--election-timeout=4s", "--no-repair"]).await;
    let leader = servers.leader().await;
    let follower = 1 - leader;
    let value = |seed| format!("{:x<100}", fastrand::Rng::with_seed(seed).u128(..));
    let records = Vec::from_iter(
        (0..100).map(|seed| Record { timestamp: 1, ..Record::of(value(seed).as_bytes()) }),
    );
    let plain = Batch::of(&records);
    let compressed = compress_to_vec(&plain.records[..], CompressionLevel::Fastest);
    let stored = Batch { attributes: 4, records: compressed.clone(), ..Batch::of(&records) };
    let mut producer = Connection::to(&servers.kafka[leader]);
    // Two records are too few for a stored batch, so each gets a frame of its own.
    let pairs = Vec::from_iter(records.chunks(2).map(Batch::of));
    let pairs = Vec::from_iter(&pairs);
    for (topic, flags, batches) in [
        ("plain", "", &pairs[..]),
        ("stored", " --compress", &[&stored][..]),
        ("packed", " --compress --segment-bytes 1KiB", &[&plain][..]),
    ] {
        servers.run(leader, &format!("topics create {topic}{flags}")).await.expect("a topic");
        for batch in batches.repeat(2) {
            producer.produce(topic, &batch.encode()).expect("stored");
        }
        servers.wait_for_status(follower, &format!("/v1/logs/{topic}/records/199"), 200).await;
    }
    let store = |topic| first_store(&servers, follower, topic).expect("a log");
    flip(
        &store("plain"),
        position_of(&store("plain"), value(7).as_bytes()).expect("a plain record"),
    );
    flip(
        &store("stored"),
        position_of(&store("stored"), &compressed).expect("a stored batch") + 50,
    );
    let is_packed =
        async || position_of(&store("packed"), value(7).as_bytes()).is_none().then_some(());
    until("the segment is packed", is_packed).await;
    flip(&store("packed"), 1000);
    wait_for_damaged_files(&servers, follower, 3).await;

    servers.end(follower, Signal::TERM);
    servers.flags[follower][0] = NEVER.to_owned();
    start(&mut servers, follower).await;
    let damage = json(&servers, follower, "info").await["damage"].to_string();
    for found in [
        "plain is damaged at offset 7 ",
        "stored is damaged at offsets 0 to 99",
        "packed is damaged at offsets 0 to 99",
    ] {
        assert!(damage.contains(found), "FORGOTTEN: {found}: {damage}");
    }
    servers.wait_for_problem(leader, "3 files are damaged").await;
    let status = json(&servers, follower, "cluster status").await;
    assert!(status["servers"][follower]["scrub"]["completed_time"].is_string(), "{status}");
    wait_for_damaged_files(&servers, leader, 0).await;
}

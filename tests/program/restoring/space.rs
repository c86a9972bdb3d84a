//! A restore sends no more than retention keeps, and doesn't fill the disk.

use proglog::log::{Append, LogSet, NewRecord};
use proglog::testing::service::DiskUse;
use rustix::process::Signal;

use super::support::{Scene, assert_rejected, document, fill, flip_bit};
use crate::broker::support::until;
use crate::cli::support::Place;
use crate::servers::{NAMES, Servers};

const VALUE_BYTES: usize = 64 << 10;

/// Creates a topic with 4 MiB of records, which compress well.
fn create_large(source: &Place, name: &str, flags: &str) {
    source.run(&format!("topics create {name} {flags}")).success();
    let logs = LogSet::open(&source.log(), Default::default()).expect("opened");
    let log = logs.get(&name.parse().expect("a name")).expect("a log");
    let value = vec![b'x'; VALUE_BYTES];
    log.append(&Append::new(&[NewRecord::new(&value).with_key(b"k"); 64])).expect("appended");
}

/// The offset at which a restore that accepts the loss begins.
fn start_of(scene: &Scene, words: &str) -> u64 {
    let restored = document(scene.restore(&format!("{words} --accept-loss")));
    let start = restored["topics"][0]["logs"][0]["lowest_offset"].as_u64().expect("an offset");
    let said = &restored["left_out"][0]["end_offset"];
    assert_eq!(said.as_u64().unwrap_or(0), start, "{restored}");
    start
}

#[test]
fn records_beyond_a_size_limit_are_left_out_unless_the_server_would_keep_them() {
    let scene = Scene::standalone(&[]);
    create_large(&scene.source, "t", "--retain-bytes 256KiB");
    let start = start_of(&scene, "t");
    assert!((16..=60).contains(&start), "{start}");
    assert_eq!(scene.run("read --log t --offset -4 --format %o").success(), "60\n61\n62\n63\n");

    scene.source.run("--log t cursors set mailer 5 --hold").success();
    assert_eq!(start_of(&scene, "t --dry-run"), 5);
    scene.source.run("--log t cursors delete mailer").success();
    for flags in ["--compress", "--compress=false --compact"] {
        scene.source.run(&format!("topics set t {flags} --yes")).success();
        assert_eq!(start_of(&scene, "t --dry-run"), 0, "{flags}");
    }
}

#[test]
fn records_beyond_the_servers_age_limit_are_left_out_unless_a_hold_keeps_them() {
    let scene = Scene::standalone(&["--retain-age", "1d"]);
    scene.source.run("topics create t").success();
    let old = r#"{"text": "old", "timestamp": "2020-01-01T00:00:00Z"}"#;
    scene
        .source
        .run_with("append --log t --format json", format!("{old}\n").repeat(7).as_bytes())
        .success();
    assert_eq!(start_of(&scene, "t --as empty"), 7);
    scene.source.run_with("append --log t", b"new").success();
    assert_eq!(start_of(&scene, "t"), 7);
    assert_eq!(scene.run("read --log t").success(), "new\n");
    scene.source.run("--log t cursors set mailer 3 --hold").success();
    assert_eq!(start_of(&scene, "t --as held"), 3);
}

/// Watermarks just above the usage of the test's disk, so that it takes appends, but has no room for a restore.
pub(super) fn tight_watermarks() -> [String; 2] {
    let used = DiskUse::measure(&std::env::temp_dir()).expect("a disk").used_percent();
    let high = (used + 4).min(99);
    [format!("--disk-high={high}"), format!("--disk-low={}", high - 1)]
}

#[test]
fn a_restore_that_cannot_fit_is_rejected_beforehand() {
    let flags = tight_watermarks();
    let scene = Scene::standalone(&[&flags[0], &flags[1]]);
    scene.source.run("topics create t").success();
    fill(&scene.source, "t", 0..3);
    assert_rejected(&scene.restore("t --dry-run"), "restore_too_large");
    scene.run_at(0, "append", "others go on").success();
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_restore_has_to_fit_on_every_node() {
    let mut scene = Scene::cluster();
    scene.source.run("topics create t").success();
    fill(&scene.source, "t", 0..3);
    let tight = (scene.entry + 1) % 3;
    scene.servers.end(tight, Signal::TERM);
    let unchecked = format!("node {}: no recent report", NAMES[tight]);
    until("the node's report is stale", || {
        scene.restore("t --dry-run").stderr.contains(&unchecked).then_some(())
    });
    scene.servers.flags[tight].extend(tight_watermarks());
    scene.servers.start_one(tight);
    until("the node has reported its disk", || {
        scene.restore("t --dry-run").stderr.contains("restore_too_large").then_some(())
    });
    let rejected = scene.restore("t");
    assert_rejected(&rejected, "restore_too_large");
    let node = format!("node {}", NAMES[tight]);
    assert!(rejected.stderr.contains(&node), "{}", rejected.stderr);
    assert_eq!(scene.run("topics list --output json").success(), "");
}

/// Leaves the topic `t` hidden, with the records of its first partition.
fn abandon_restore(source: &Place, address: &str) {
    source.run("topics create t --partitions 2").success();
    fill(source, "t", 0..3);
    fill(source, "t~1", 0..101);
    flip_bit(source, "t~1");
    let words = format!("topics restore t --from log --output json --server {address}");
    let failed = source.run(&words);
    assert_rejected(&failed, "corrupt");
}

pub(crate) async fn metrics_with_abandoned_restore() -> String {
    let servers = Servers::standalone(&[]).await;
    abandon_restore(&Place::new(), &servers.grpc[0]);
    servers.wait_for_status(0, "/metrics", 200).await
}

#[tokio::test]
async fn a_metric_has_the_size_of_an_abandoned_restore() {
    let metrics = metrics_with_abandoned_restore().await;
    let series = r#"proglog_unfinished_restore_bytes{topic="t"} "#;
    let value = metrics.lines().find_map(|line| line.strip_prefix(series)).expect("a series");
    assert!(value.parse::<f64>().expect("a number") > 0.0);
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn the_status_shows_an_abandoned_restore_until_it_is_dropped() {
    let scene = Scene::cluster();
    abandon_restore(&scene.source, &scene.servers.grpc[scene.entry]);
    scene.run("topics list").success();
    for words in ["info", "cluster status"] {
        let status = scene.run(words).success();
        assert!(status.contains("`proglog topics restore --cancel t --server "), "{status}");
    }
    scene.run("topics restore --cancel t").success();
    assert!(!scene.run("info").success().contains("--cancel"));
}

//! Packing by `proglog pack` and by a server, and reading what it leaves.

use std::fs;
use std::time::Duration;

use rustix::process::Signal;
use serde_json::Value;

use crate::broker::support::block_on;
use crate::cli::http::call;
use crate::cli::logs::assert_fails;
use crate::cli::support::Place;
use crate::servers::Servers;
use crate::waiting::{SHORT_PATIENCE, retry, wait_until};

/// What is left of [`fill`] after compaction.
const LEFT: &str = "0 298 299 300 ";

/// Appends one key once, and then three keys a hundred times each.
fn fill(place: &Place, to: &str) {
    let updates = (0..300).map(|n| format!("{{\"key\":\"k{}\",\"text\":\"{n}\"}}\n", n % 3));
    let input = format!("{{\"key\":\"once\",\"text\":\"kept\"}}\n{}", String::from_iter(updates));
    place.run_with(&format!("--log prices append --format json{to}"), input.as_bytes()).success();
}

fn offsets(place: &Place, flags: &str) -> String {
    place.run(&format!("read --format %o {flags}")).success().replace('\n', " ")
}

fn saved_bytes(place: &Place, flags: &str) -> u64 {
    let info = place.run(&format!("info --output json {flags}")).success();
    serde_json::from_str::<Value>(&info).expect("JSON")["saved_bytes"].as_u64().unwrap_or(0)
}

#[track_caller]
fn wait_for_packer(mut condition: impl FnMut() -> bool) {
    let attempt = || condition().then_some(()).ok_or_else(String::new);
    retry("the packer has done it", Duration::from_millis(100), 2 * SHORT_PATIENCE, attempt);
}

#[test]
fn pack_compacts_up_to_a_hold_and_readers_step_over_the_gaps() {
    let place = Place::new();
    place.run("logs create prices --compact").success();
    fill(&place, "");
    place.run("--log prices cursors set slow 295 --hold").success();
    place.run("pack").success();
    assert_eq!(offsets(&place, "--log prices"), "0 292 293 294 295 296 297 298 299 300 ");
    place.run("--log prices cursors delete slow").success();
    assert!(place.run("pack").success().contains("6 records removed"));
    assert!(
        place.run("info --log prices").success().contains("compaction or repair has removed 297 ")
    );
    for flags in
        ["--log prices", "--topic prices", "--log prices --latest", "--log prices --cursor c"]
    {
        assert_eq!(offsets(&place, flags), LEFT, "{flags}");
    }
    assert_eq!(offsets(&place, "--log prices --offset 5:299"), "298 ");
    assert!(place.run("--log prices dump-index --check").success().contains("raw"));
    place.run("verify --all").success();
}

#[test]
fn a_name_selects_the_partitions_of_one_topic() {
    let place = Place::new();
    place.run("topics create prices --partitions 2 --compact").success();
    place.run("logs create other --compact").success();
    let report = place.run("pack --log prices").success();
    let names = report.lines().filter_map(|line| Some(line.split_once(':')?.0));
    assert_eq!(Vec::from_iter(names), ["prices", "prices~1"]);
}

#[test]
fn naming_the_default_log_leaves_the_others_alone() {
    let place = Place::new();
    place.run_with("append", b"line\n").success();
    place.run("logs create prices --compact").success();
    fill(&place, "");
    assert!(place.run("pack --compress --log @default").success().starts_with("@default: "));
    assert!(offsets(&place, "--log prices").starts_with("0 1 2 "));
}

#[test]
fn a_damaged_log_is_named_and_the_others_are_packed() {
    let place = Place::new();
    place.run("logs create broken --compact").success();
    place.run_with("--log broken append --key k", b"first\nsecond\nthird\n").success();
    let dir = fs::read_dir(place.log().join("logs"))
        .expect("logs")
        .flatten()
        .find(|it| it.path().is_dir());
    let store = dir.expect("a log").path().join("0.store");
    let mut bytes = fs::read(&store).expect("a store");
    let position = bytes.windows(6).position(|it| it == b"second").expect("the value");
    bytes[position] ^= 1;
    fs::write(&store, &bytes).expect("a write");
    place.run("logs create prices --compact").success();
    fill(&place, "");
    assert_fails(place.run("pack"), 3, " --log broken ");
    assert_eq!(offsets(&place, "--log prices"), LEFT);
    assert_eq!(fs::read(&store).expect("a store"), bytes);
}

#[test]
fn records_within_the_minimum_lag_stay() {
    let place = Place::new();
    place.run("logs create prices --compact --compact-min-lag 1d").success();
    fill(&place, "");
    assert!(place.run("pack").success().contains("0 records removed"));
}

#[test]
fn the_default_log_is_compressed_on_demand() {
    let place = Place::new();
    assert_fails(place.run("pack --compress"), 1, "not a log");
    let lines = "the same line, again and again\n".repeat(5000);
    place.run_with("append", lines.as_bytes()).success();
    assert_fails(place.run("pack"), 2, "--compress");
    place.run("pack --compress").success();
    assert!(saved_bytes(&place, "--log @default") > lines.len() as u64);
    assert_eq!(place.run("read").success(), lines);
    let _server = place.serve();
    assert_fails(place.run("pack --compress"), 6, "packs its logs by itself");
}

#[test]
fn a_server_removes_superseded_records_and_serves_the_rest() {
    let place = Place::new();
    let server = place.serve_with("--compact-delay 0s --retain-bytes 1B");
    let to = format!(" --server {}", server.grpc);
    let log = format!("--log prices{to}");
    place
        .run(&format!("logs create prices --compact --compress --compact-max-lag 1s{to}"))
        .success();
    fill(&place, &to);
    wait_for_packer(|| offsets(&place, &log) == LEFT);
    assert_eq!(offsets(&place, &format!("--topic prices{to}")), LEFT);
    assert_eq!(offsets(&place, &format!("{log} --offset 5:200")), "");
    assert_eq!(offsets(&place, &format!("{log} --offset 5 --key k2 --follow -n 1")), "300 ");

    let get = |path: &str, status| {
        call(server.http, &format!("GET /v1/logs/prices{path}"), &[], "", status)
    };
    assert_eq!(get("", 200)["removed"], 297);
    assert!(
        place
            .run(&format!("info {log}"))
            .success()
            .contains("compaction or repair has removed 297 ")
    );
    assert_eq!(get("/records/5", 410)["code"], "compacted");
    let page = get("/records?offset=5&limit=1&previous=0123456789abcdef", 200);
    assert_eq!((&page["records"][0]["offset"], &page["missing"]), (&298.into(), &Value::Null));
    assert_eq!(get("/records?offset=5:200", 200)["next_offset"], 200);
    let keyless = call(server.http, "POST /v1/logs/prices/records", &[], "text", 400);
    assert_eq!(keyless["code"], "key_required");
    assert_eq!(server.stop(Signal::TERM).0, Some(0));
    place.run("verify --all").success();
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_server_purges_delete_markers_and_retention_removes_packs() {
    let place = Place::new();
    let server = place.serve_with("--compact-delay 0s --retain-deletes 1s");
    let to = format!(" --server {}", server.grpc);
    let log = format!("--log prices{to}");
    place.run(&format!("logs create prices --compact --compact-max-lag 1s{to}")).success();
    fill(&place, &to);
    let input = b"{\"key\":\"once\",\"value\":null}\n{\"key\":\"k2\",\"text\":\"last\"}\n";
    place.run_with(&format!("append --format json {log}"), input).success();
    wait_for_packer(|| offsets(&place, &log) == "298 299 302 ");
    place.run(&format!("logs set prices --retain-age 1s --yes{to}")).success();
    wait_for_packer(|| place.run(&format!("info {log}")).success().contains("lowest offset: 303"));
}

#[test]
fn a_forgotten_hold_stops_no_pass_beyond_hold_bytes() {
    let place = Place::new();
    place.run("logs create prices --compact").success();
    fill(&place, "");
    place.run("--log prices cursors set forgotten 0 --hold").success();
    let server = place.serve_with("--compact-delay 0s --hold-bytes 1KiB");
    wait_for_packer(|| offsets(&place, &format!("--log prices --server {}", server.grpc)) == LEFT);
}

#[test]
fn a_server_compresses_sealed_segments() {
    let place = Place::new();
    let server = place.serve_with("--compress --segment-bytes 64KiB");
    let to = format!("--server {}", server.grpc);
    let lines = "the same line, again and again\n".repeat(5000);
    place.run_with(&format!("append --batch-records 100 {to}"), lines.as_bytes()).success();
    wait_for_packer(|| saved_bytes(&place, &to) > 100_000);
    assert!(call(server.http, "GET /v1/log", &[], "", 200)["saved_bytes"].as_u64() > Some(100_000));
    assert_eq!(place.run(&format!("read {to}")).success(), lines);
}

/// The leader's segments are smaller, so the follower's first pack begins before the log start offset.
#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_follower_does_not_count_truncated_records_as_compacted() {
    let mut servers = Servers::stopped(&["--compact-delay", "0s"]);
    servers.flags[0].extend(["--segment-bytes", "1KiB"].map(str::to_owned));
    let servers = block_on(servers.start_first(3));
    if block_on(servers.leader()) != 0 {
        wait_until("a leads", || block_on(servers.run(0, "cluster lead a")).is_ok());
    }
    let place = Place::new();
    let to = &format!(" --server {}", servers.grpc[0]);
    let run = |words: &str| place.run(&format!("{words}{to}")).success();
    run("logs create prices");
    fill(&place, to);
    fill(&place, to);
    assert!(run("--log prices truncate --before 301").contains("starts at offset 301"));
    run("logs set prices --compact --compact-max-lag 1s --yes");
    for follower in
        [format!("--server {}", servers.grpc[1]), format!("--dir {}", servers.log_dir(1).display())]
    {
        let info = || place.run_bare(&format!("info --log prices {follower}")).success();
        wait_for_packer(|| info().contains("has removed"));
        assert!(info().contains(" 301; compaction or repair has removed 297 "), "{}", info());
    }
}

//! `topics restore --dry-run` finds what would stop the real run, while the topic still exists.

use serde_json::json;

use super::support::{Scene, assert_rejected, document, fill, flip_bit};
use crate::broker::support::Guarded;
use crate::cli::support::Place;

#[test]
fn a_dry_run_reads_every_record_and_changes_nothing() {
    let scene = Scene::standalone(&["--max-record-bytes", "1KiB"]);
    scene.source.run("topics create t --partitions 2").success();
    fill(&scene.source, "t~1", 0..101);
    scene.run("topics create t").success();
    scene.run_at(0, "append --log t~0", "live").success();
    let before = scene.run("topics list --output json").success();

    let checked = document(scene.restore("t --dry-run"));
    assert_eq!(checked["topics"][0]["records"], 101);
    assert_eq!(checked["existing_topics"], json!(["t"]));
    scene.restore("t --as free --dry-run").success();
    assert_rejected(&scene.restore("t --dry-run --retain-bytes 1KiB"), "beyond_retention");
    flip_bit(&scene.source, "t~1");
    assert_rejected(&scene.restore("t --dry-run"), "corrupt");
    flip_bit(&scene.source, "t~1");
    scene.source.run_with("append --log t~1", &[b'x'; 2000]).success();
    assert_rejected(&scene.restore("t --dry-run"), "record_too_large");
    assert_eq!(scene.run("topics list --output json").success(), before);
}

#[test]
fn a_dry_run_needs_the_permissions_for_the_groups() {
    let server = Guarded::start("p, user, t, admin\np, user, t, produce\n");
    let source = Place::new();
    source.run("topics create t").success();
    let check =
        format!("topics restore t --from log --dry-run --output json {}", server.flags("user"));
    source.run(&check).success();
    source.run("groups reset others --topic t --to end --yes").success();
    assert_rejected(&source.run(&check), "permission_denied");
}

#[test]
fn a_dry_run_shows_the_settings_and_a_flag_leaves_compaction_off() {
    let scene = Scene::standalone(&[]);
    scene.source.run("topics create t --compact --retain-age 9d").success();
    let checked = scene.run("topics restore t --from log --dry-run");
    assert!(checked.stderr.contains("--no-compact"), "{}", checked.stderr);
    assert!(checked.success().contains("settings of t: --retain-age 9d --compact\n"));
    scene.restore("t --no-compact").success();
    let listed = scene.run("topics list").success();
    assert!(listed.ends_with("--retain-age 9d\n"), "{listed}");
}

#[test]
fn a_dry_run_finds_the_live_records_that_no_copy_has() {
    let scene = Scene::standalone(&[]);
    scene.source.run("topics create t").success();
    fill(&scene.source, "t", 0..3);
    scene.run("topics create t").success();
    scene.run_at(0, "append --log t~0", "saved").success();
    scene.run("backup newer --log t").success();
    scene.restore("t --append-from newer --dry-run").success();

    scene.run_at(0, "append --log t~0", "overlooked").success();
    for flags in ["--append-from newer", "--include-deleted"] {
        assert_rejected(&scene.restore(&format!("t {flags} --dry-run")), "uncopied_records");
    }
    let first = scene.restore("t --dry-run");
    assert!(first.stderr.contains("--replace keeps them"), "{}", first.stderr);
    first.success();

    let refused = scene.restore("t --append-from newer");
    assert_rejected(&refused, "topic_exists");
    assert!(refused.stderr.contains("--replace") && !refused.stderr.contains("topics delete"));
}

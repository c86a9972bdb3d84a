//! `topics restore --replace`. `requests` has the swap's condition, restarts and snapshots.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::thread;

use serde_json::{Value, json};

use super::support::{Scene, assert_rejected, document, fill, flip_bit, records};
use crate::broker::support::{Guarded, block_on, until};
use crate::cli::support::{Place, unmark};
use crate::kafka::{Commit, Transactional};

/// Appends records to the topic `t`, whose keys and values are a word and a number.
pub(super) fn append(scene: &Scene, word: &str, numbers: Range<u64>) {
    let lines = String::from_iter(numbers.map(|n| format!("{word}{n}:{word}{n}\n")));
    scene.run_at(scene.entry, "append --topic t -K :", &lines).success();
}

/// Creates the topic `t` with 20 records, of which the group `g` has read those below offset 3, and backs it up.
fn back_up(scene: &Scene, flags: &str) -> Vec<Value> {
    scene.run(&format!("topics create t {flags}")).success();
    append(scene, "old", 0..20);
    scene.run("groups reset g --topic t --to 3 --yes").success();
    scene.run("backup log --log t").success();
    read(scene)
}

pub(super) fn create_again(scene: &Scene, flags: &str) {
    scene.run("topics delete t --yes").success();
    scene.run(&format!("topics create t {flags}")).success();
}

pub(super) fn read(scene: &Scene) -> Vec<Value> {
    let mut all = records(scene.run("read --topic t --format json"));
    all.sort_by_key(|record| (record["partition"].as_u64(), record["offset"].as_u64()));
    all
}

pub(super) fn values(scene: &Scene, flags: &str) -> Vec<String> {
    scene.run(&format!("read --topic t {flags}")).success().lines().map(str::to_owned).collect()
}

fn id(scene: &Scene) -> Value {
    document(scene.run("topics describe t --output json"))["logs"][0]["log_id"].clone()
}

/// Asserts that `--replace` fails with this code, and leaves neither another topic nor a staged one.
#[track_caller]
fn assert_refused(scene: &Scene, flags: &str, code: &str) {
    let before = id(scene);
    for words in ["t --replace --dry-run", "t --replace"] {
        assert_rejected(&scene.restore(&format!("{words} {flags}")), code);
    }
    assert_eq!(id(scene), before);
    assert!(!scene.run("info").success().contains("--cancel"));
}

#[test]
fn a_topic_is_called_complete_only_if_it_has_all_records_of_the_backup() {
    let scene = Scene::standalone(&[]);
    back_up(&scene, "");
    let summary = |flags: &str| {
        scene.run(&format!("topics restore t --from log --replace {flags}")).success()
    };
    assert!(summary("").contains("no record of the backup is missing"));

    scene.kafka().delete_records("t", 10).expect("deleted");
    scene.run("backup log --log t").success();
    let said = summary("");
    assert!(said.contains("it lacks only records that a client has deleted"), "{said}");

    scene.run("topics set t --retain-age 1s --yes").success();
    until("the records have expired", || {
        let read = scene.run("read --topic t");
        (read.exit == Some(0) && read.stdout.is_empty()).then_some(())
    });
    let said = summary("--accept-loss");
    assert!(said.contains("it lacks only records that retention would remove"), "{said}");
}

#[test]
fn an_emptied_topic_keeps_its_offsets_and_settings_and_a_repetition_changes_nothing() {
    let scene = Scene::standalone(&[]);
    back_up(&scene, "");
    append(&scene, "new", 0..5);
    scene.run("topics set t --retain-age 9d --partitions 2").success();
    append(&scene, "new", 5..15);
    let all = read(&scene);
    scene.kafka().delete_records("t", 10).expect("deleted");
    scene.run("groups reset g --topic t --to end --yes").success();

    let before = id(&scene);
    let checked = document(scene.restore("t --replace --dry-run"));
    assert_eq!(id(&scene), before);
    let topic = &checked["topics"][0];
    assert_eq!([&topic["records"], &topic["newer_records"]], [35, 25]);
    let cursor = &topic["cursors"][0];
    assert!(cursor["offset"] == 3 && cursor["live_offset"].as_u64() >= Some(25), "{cursor}");

    assert_eq!(document(scene.restore("t --replace"))["topics"][0]["cursors"], topic["cursors"]);
    assert_eq!(read(&scene), all);
    assert!(scene.run("topics list").success().contains("--retain-age 9d"));
    let unread = all.iter().filter(|it| it["partition"] == 0 && it["offset"].as_u64() >= Some(3));
    assert_eq!(values(&scene, "--group g").len(), unread.count());

    let after = id(&scene);
    assert_eq!(document(scene.restore("t --replace"))["unchanged_topics"], json!(["t"]));
    assert_eq!((id(&scene), values(&scene, "--group g")), (after, Vec::new()));
}

#[test]
fn a_topic_that_was_created_again_follows_the_backup_and_its_groups_skip_nothing() {
    let scene = Scene::standalone(&[]);
    let old = back_up(&scene, "--partitions 2 --retain-age 9d");
    let unread = values(&scene, "--group g");
    create_again(&scene, "");
    append(&scene, "new", 0..10);
    for group in ["g", "late"] {
        scene.run(&format!("groups reset {group} --topic t --to 8 --yes")).success();
    }
    let mut kafka = scene.kafka();
    let member = kafka.join_alone("running", "t", &[0]);

    let warning = "goes from 1 partition to 2";
    assert!(scene.restore("t --replace --dry-run").stderr.contains(warning));
    for is_first in [true, false] {
        let run = scene.restore("t --replace");
        assert_eq!(run.stderr.contains(warning), is_first, "{}", run.stderr);
        run.success();
        let all = read(&scene);
        assert!(all.len() == 30 && old.iter().all(|record| all.contains(record)), "{all:?}");
    }
    assert!(kafka.commit(&member, Commit::new("t", 0, 9)).is_err(), "NOT FENCED");
    let new = BTreeSet::from_iter((0..10).map(|n| format!("new{n}")));
    let of_group = |group| BTreeSet::from_iter(values(&scene, &format!("--group {group}")));
    assert_eq!([of_group("late"), of_group("running")], [new.clone(), new.clone()]);
    assert_eq!(of_group("g"), BTreeSet::from_iter(new.into_iter().chain(unread)));
    assert!(scene.run("topics list").success().contains("--retain-age 9d"));
}

#[test]
fn a_transaction_that_is_open_in_the_backup_keeps_its_outcome() {
    let scene = Scene::standalone(&[]);
    scene.run("topics create t").success();
    append(&scene, "old", 0..2);
    let [mut kept, mut aborted] =
        ["kept", "aborted"].map(|id| Transactional::start(&scene.servers.kafka[0], id));
    kept.send("t", 0, &["committed"]).expect("sent");
    aborted.send("t", 0, &["aborted"]).expect("sent");
    scene.run("backup log --log t").success();
    kept.commit().expect("committed");
    aborted.abort().expect("aborted");
    scene.kafka().delete_records("t", 1).expect("deleted");
    scene.restore("t --replace").success();
    assert_eq!(values(&scene, ""), ["old0", "old1", "committed"]);
}

#[test]
fn a_mistaken_compaction_is_undone() {
    let scene = Scene::standalone(&["--compact-delay=10ms"]);
    back_up(&scene, "");
    append(&scene, "old", 0..20);
    let all = read(&scene);
    scene.run("topics set t --compact --yes").success();
    until("the topic is compacted", || (read(&scene).len() == 20).then_some(()));
    let in_vain = scene.restore("t --replace");
    assert!(in_vain.stderr.contains("--no-compact"), "{}", in_vain.stderr);
    assert_rejected(&in_vain, "backup_mismatch");

    // The next backup copies the mistaken setting, but keeps the records.
    scene.run("backup log --log t").success();
    let said = scene.run("topics restore t --from log --replace");
    assert!(said.stderr.contains("--no-compact"), "{}", said.stderr);
    assert!(said.success().contains("lacks only 20 records that compaction has removed"));
    assert_eq!(document(scene.restore("t --replace"))["compacted_records"], json!({"t": 20}));
    scene.restore("t --replace --no-compact").success();
    assert_eq!(read(&scene), all);
}

#[test]
fn records_that_have_waited_for_compaction_are_not_given_to_the_same_size_limit() {
    let scene = Scene::standalone(&["--compact-delay=1h"]);
    back_up(&scene, "--retain-bytes 1MiB");
    scene.run("truncate --topic t --before end").success();
    scene.run("topics set t --compact --yes").success();
    // Without a hold, the server would soon compact the records, and then give them to the limit itself.
    scene.run("cursors set waiting start --hold --log t~0").success();
    let large = String::from_iter((0..12).map(|key| format!("{key}:{}\n", "x".repeat(100_000))));
    scene.run_at(0, "append --topic t -K :", &large).success();
    assert_refused(&scene, "--no-compact --accept-loss", "beyond_retention");
}

#[test]
fn no_flag_gives_live_records_to_a_stricter_limit_or_to_compaction() {
    let scene = Scene::standalone(&[]);
    back_up(&scene, "--retain-bytes 1MiB");
    create_again(&scene, "");
    let large = format!("{}\n", "x".repeat(100_000)).repeat(12);
    scene.run_at(0, "append --topic t", &large).success();
    assert_refused(&scene, "--accept-loss", "beyond_retention");
    scene.source.run("topics set t --compact --yes").success();
    assert_refused(&scene, "--accept-loss --retain-bytes unlimited", "key_required");
    scene.restore("t --replace --retain-bytes unlimited --no-compact").success();
    assert_eq!(read(&scene).len(), 32);
}

#[test]
fn a_backup_that_is_damaged_or_does_not_fit_changes_nothing() {
    let scene = Scene::standalone(&[]);
    back_up(&scene, "");
    scene.kafka().delete_records("t", 15).expect("deleted");
    flip_bit(&scene.source, "t");
    assert_refused(&scene, "", "corrupt");
    flip_bit(&scene.source, "t");
    unmark(&scene.source.log());
    fill(&scene.source, "t", 0..1);
    assert_refused(&scene, "", "backup_mismatch");
    append(&scene, "new", 0..2);
    assert_refused(&scene, "", "backup_mismatch");
    assert_rejected(&scene.restore("t --replace --as other"), "usage");
}

#[test]
fn a_replacement_needs_the_permission_to_read_the_live_topic() {
    let all = ["admin", "produce", "consume"].map(|action| format!("p, all, t, {action}\n"));
    let server =
        Guarded::start(&format!("{}p, blind, t, admin\np, blind, t, produce\n", all.concat()));
    let source = Place::new();
    source.run("topics create t").success();
    fill(&source, "t", 0..3);
    let run =
        |words: &str, user| source.run_with(&format!("{words} {}", server.flags(user)), b"live");
    run("topics create t", "all").success();
    run("append --topic t", "all").success();
    let words = "topics restore t --from log --replace --output json";
    assert_rejected(&run(words, "blind"), "permission_denied");
    run(words, "all").success();
    assert_eq!(run("read --topic t", "all").success().lines().count(), 4);
}

#[test]
fn the_printed_offsets_are_true_for_a_group_that_the_caller_may_not_use() {
    let own = ["admin", "produce", "consume"].map(|action| format!("p, ops, t, {action}\n"));
    let server = Guarded::start(&format!(
        "{}p, ops, group:open, consume\np, app, t, consume\np, app, group:open, consume\n\
         p, app, group:closed, consume\n",
        own.concat()
    ));
    let source = Place::new();
    source.run("topics create t").success();
    fill(&source, "t", 0..3);
    let run =
        |words: &str, user| source.run_with(&format!("{words} {}", server.flags(user)), b"live");
    run("topics create t", "ops").success();
    run("append --topic t", "ops").success();
    for name in ["closed", "open"] {
        source.run(&format!("cursors set {name} 1 --log t~0")).success();
        run(&format!("groups reset {name} --topic t --to end --yes"), "app").success();
    }

    for flags in [" --dry-run", ""] {
        let said = run(&format!("topics restore t --from log --replace{flags}"), "ops").success();
        assert!(said.contains("group closed in t: partition 0 from 1 to 10000003"), "{said}");
        assert!(said.contains("group open in t: partition 0 from 1 to 1"), "{said}");
    }
    let unread = |group| run(&format!("read --topic t --group {group}"), "app").success();
    assert_eq!([unread("closed").lines().count(), unread("open").lines().count()], [1, 3]);
}

fn assert_a_steady_producer_loses_nothing(scene: &Scene) {
    let old = back_up(scene, "--partitions 2");
    create_again(scene, "");
    let is_over = AtomicBool::new(false);
    let n_acknowledged = AtomicU64::new(0);
    // An append that isn't acknowledged may be stored all the same, so each attempt has a value of its own.
    let produce = || {
        let mut acknowledged = Vec::new();
        for value in (0_u64..).map(|n| n.to_string()).take_while(|_| !is_over.load(SeqCst)) {
            let call = scene.servers.call(scene.entry, "POST /v1/logs/t/records", "", &value);
            if block_on(call).is_some_and(|(status, _)| status == 201) {
                acknowledged.push(value);
                n_acknowledged.fetch_add(1, SeqCst);
            }
        }
        acknowledged
    };
    let wait_for_appends = || {
        let before = n_acknowledged.load(SeqCst);
        until("appends go on", || (n_acknowledged.load(SeqCst) > before + 1).then_some(()));
    };
    let acknowledged = thread::scope(|scope| {
        let producer = scope.spawn(produce);
        let replaced = scope.spawn(|| {
            wait_for_appends();
            let run = scene.restore("t --replace");
            if run.exit == Some(0) {
                return wait_for_appends();
            }
            // A busy machine may need more than a pause for the last pass. The hint is to stop the producer then.
            assert_rejected(&run, "topic_busy");
            is_over.store(true, SeqCst);
            scene.restore("t --replace").success();
        });
        let replaced = replaced.join();
        is_over.store(true, SeqCst);
        replaced.expect("replaced");
        producer.join().expect("produced")
    });

    let all = read(scene);
    assert!(old.iter().all(|record| all.contains(record)));
    let expected = BTreeSet::from_iter(acknowledged.iter().map(String::as_str));
    let stored = all.iter().filter_map(|record| record["text"].as_str());
    let stored = Vec::from_iter(stored.filter(|value| expected.contains(value)));
    assert_eq!(stored, acknowledged, "LOST");
}

#[test]
fn a_steady_producer_loses_nothing_on_a_standalone_server() {
    assert_a_steady_producer_loses_nothing(&Scene::standalone(&[]));
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_steady_producer_loses_nothing_in_a_cluster() {
    assert_a_steady_producer_loses_nothing(&Scene::cluster());
}

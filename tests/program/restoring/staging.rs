//! A restore that stops halfway, at damage in its source or at a crash of the server.

use std::fs;
use std::path::Path;

use proglog::log::{Append, LogSet, NewRecord};
use rustix::process::Signal;

use super::support::{Scene, assert_rejected, flip_bit};
use crate::broker::support::{block_on, until};
use crate::cli::support::{RunOutput, alone, signal};
use crate::kafka::{Batch, Commit, Member, Record, code};

/// Deletes the topic `t` after a backup into the source, and restores only its first partition.
fn interrupt(scene: &Scene) {
    interrupt_after(scene, || scene.run("backup log"));
}

fn interrupt_after(scene: &Scene, back_up: impl Fn() -> RunOutput) {
    scene.run("topics create t --partitions 2").success();
    scene.run("topics create other").success();
    for log in ["t", "t~1"] {
        scene.run_at(0, &format!("append --log {}", alone(log)), &"record\n".repeat(101)).success();
    }
    back_up().success();
    scene.run("topics delete t --yes").success();
    flip_bit(&scene.source, "t~1");
    assert_rejected(&scene.restore("t"), "corrupt");
    flip_bit(&scene.source, "t~1");
}

fn assert_hidden(scene: &Scene) {
    for words in [
        "read --log t",
        "read --topic t",
        "append --log t~1",
        "append --topic t",
        "--log t info",
        "--log t cursors set c 0",
        "groups reset g --topic t --to end --yes",
        "topics describe t",
        "topics create t",
        "topics set t --retain-age 1d",
        "logs create t~2",
        "logs delete t~1 --yes",
        "backup new --log t",
    ] {
        assert_rejected(
            &scene.run_at(scene.entry, &format!("{words} --output json"), "x"),
            "topic_restoring",
        );
    }
    for line in
        ["GET /v1/logs/t/records/0", "GET /v1/topics/t/records", "POST /v1/topics/t/records"]
    {
        let (_, body) = block_on(scene.servers.call(0, line, "", "x")).expect("a response");
        assert!(body.contains("topic_restoring"), "{line}: {body}");
    }
    let mut kafka = scene.kafka();
    let errors = [
        kafka.produce("t", &Batch::of(&[Record::of(b"x")]).encode()).err(),
        kafka.fetch("t", 0).err(),
        kafka.n_partitions("t").err(),
        kafka.commit(&Member::outside("g"), Commit::new("t", 0, 0)).err(),
    ];
    assert_eq!(errors, [Some(code::UNKNOWN_TOPIC_OR_PARTITION); 4]);
    assert_eq!(kafka.topics(), ["other"]);
    assert!(scene.run("topics list").stderr.contains("hidden until `topics restore` has finished"));
}

fn assert_hidden_until_repeated(mut scene: Scene) {
    interrupt(&scene);
    scene.kill_and_restart();
    assert_hidden(&scene);
    scene.restore("t").success();
    scene.assert_exact("t");
    scene.assert_exact("t~1");
    wait_for_folders(&scene, 2);
}

fn wait_for_folders(scene: &Scene, n_folders: usize) {
    until("the folders of the first run are gone", || {
        let entries = scene.servers.log_dir(0).join("logs").read_dir().ok()?.flatten();
        (entries.filter(|it| it.file_name().to_string_lossy().starts_with('t')).count()
            == n_folders)
            .then_some(())
    });
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn no_interface_of_a_standalone_server_reaches_a_staged_topic() {
    assert_hidden_until_repeated(Scene::standalone(&[]));
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn no_interface_of_a_cluster_reaches_a_staged_topic() {
    assert_hidden_until_repeated(Scene::cluster());
}

#[test]
fn a_backup_does_not_prune_the_source_of_a_restore() {
    let scene = Scene::standalone(&[]);
    interrupt(&scene);
    let dir = scene.servers.log_dir(0).display().to_string();
    let runs = [
        scene.run("backup log --prune"),
        scene.source.run_bare(&format!("--dir {dir} backup log --prune")),
    ];
    assert_eq!(scene.source.run("read --topic t").stdout.lines().count(), 202, "PRUNED");
    assert!(runs.iter().all(|run| run.stderr.contains("being restored")), "{}", runs[0].stderr);
    assert_rejected(
        &scene.source.run_bare(&format!("--dir {dir} read --log t --output json")),
        "topic_restoring",
    );
}

#[test]
fn a_backup_through_kafkas_protocol_prunes_a_topic_only_once_its_restore_is_cancelled() {
    let scene = Scene::standalone(&[]);
    let words = format!("backup log --prune --kafka {}", scene.servers.kafka[0]);
    let back_up = || scene.source.run_bare(&words);
    let n_copied = || scene.source.run("read --topic t").stdout.lines().count();
    interrupt_after(&scene, back_up);
    let run = back_up();
    assert_eq!(n_copied(), 202, "PRUNED");
    assert!(run.stderr.contains("being restored"), "{}", run.stderr);
    scene.run("topics delete t --yes").success();
    back_up().success();
    assert_eq!(n_copied(), 0);
}

#[test]
fn deleting_a_staged_topic_cancels_its_restore() {
    let scene = Scene::standalone(&[]);
    interrupt(&scene);
    scene.run("topics delete t --yes").success();
    wait_for_folders(&scene, 0);
    scene.run("topics create t").success();
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn the_command_sends_again_what_a_crashed_server_has_lost() {
    let mut scene = Scene::standalone(&[]);
    scene.source.run("topics create t").success();
    let logs = LogSet::open(&scene.source.log(), Default::default()).expect("opened");
    let log = logs.get(&"t".parse().expect("a name")).expect("a log");
    // Each segment becomes a chunk.
    for value in ["early"; 199].into_iter().chain(["final"]) {
        log.append(&Append::new(&[NewRecord::new(value.as_bytes())])).expect("appended");
        log.seal().expect("sealed");
    }
    drop((log, logs));
    let command = scene.source.start(&format!(
        "topics restore t --from log --retry-for 1m --server {}",
        scene.servers.grpc[0]
    ));
    let store = until("the second chunk has arrived", || {
        let folders = scene.servers.log_dir(0).join("logs").read_dir().ok()?.flatten();
        folders
            .map(|folder| folder.path().join("0.store"))
            .find(|store| count_in(store, "early") > 1)
    });
    signal(&command, Signal::STOP);
    scene.servers.end(0, Signal::KILL);
    // On a busy machine, the command may have sent all chunks by now.
    if count_in(&store, "final") == 0 {
        for path in [store.with_extension("index"), store] {
            fs::write(path, "").expect("emptied, as by a power cut");
        }
    }
    scene.servers.start_one(0);
    signal(&command, Signal::CONT);
    assert!(
        RunOutput::of(command.wait_with_output().expect("its end"))
            .success()
            .contains(" 200 records")
    );
    scene.assert_exact("t");
}

fn count_in(file: &Path, text: &str) -> usize {
    String::from_utf8_lossy(&fs::read(file).unwrap_or_default()).matches(text).count()
}

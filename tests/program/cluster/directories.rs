//! The directories of nodes: one that has lost files doesn't vote, and an idle one isn't written.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use proglog::log::{LogConfig, NewRecord, Verdict, verify};
use proglog::testing::cluster::{Node, Seeds};
use proglog::testing::log::member::{Boundary, EntryId, MemberLog, NewEntry, Payload, Vote};
use proglog::testing::service::ClusterChange;

use crate::nodes::{Nodes, config, listen};
use crate::waiting::{PATIENCE, until};

fn files(dir: &Path) -> Vec<PathBuf> {
    let paths = dir.read_dir().expect("a directory").map(|entry| entry.expect("a name").path());
    paths.flat_map(|path| if path.is_dir() { files(&path) } else { vec![path] }).collect()
}

/// The stores, the oldest first.
fn stores(dir: &Path) -> Vec<PathBuf> {
    let mut stores = files(dir);
    let is_store = |path: &PathBuf| path.extension().is_some_and(|extension| extension == "store");
    stores.retain(|path| is_store(path) && path.parent() == Some(dir));
    stores.sort_by_key(|path| path.file_stem()?.to_str()?.parse::<u64>().ok());
    stores
}

/// Without the check, the two followers would elect the one that lags, and hand out acknowledged offsets again.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_has_lost_its_wal_or_its_checkpoint_does_not_start_and_is_replaced() {
    let mut nodes = Nodes::bootstrap(&["a", "b", "c"]).await;
    let leader = nodes.leader().await;
    let hurt = (leader + 1) % 3;
    let lagging = (leader + 2) % 3;
    // Each fills a segment.
    let [old, newer, newest] = ["1", "2", "3"].map(|digit| digit.repeat(40 << 10));
    nodes.append(leader, &[&old]).await;
    nodes.append(leader, &[&newer]).await;
    // It writes a checkpoint. What follows is only in its WAL.
    nodes.values(hurt).await;
    nodes.stop(hurt).await;
    nodes.start(hurt).await;
    nodes.stop(lagging).await;
    let offset = nodes.append(leader, &[&newest]).await;
    nodes.kill(hurt);
    nodes.kill(leader);
    nodes.wait_for_ends(0..3).await;

    let dir = nodes.dir(hurt);
    let wal = stores(&dir.join("wal"));
    for store in [&wal[0], &dir.join("raft/checkpoint")] {
        let lost = [store.clone(), store.with_extension("index")].into_iter();
        let lost = Vec::from_iter(lost.filter_map(|path| Some((fs::read(&path).ok()?, path))));
        lost.iter().for_each(|(_, path)| fs::remove_file(path).expect("a file"));
        let (listener, address) = listen().await;
        let config = config(&nodes.peers[hurt].name, dir.clone(), &address, Seeds::Join(vec![]));
        let Err(error) = Node::start(listener, config, None).await else {
            panic!("it votes without {}", store.display());
        };
        assert_eq!(error.code(), "member_damaged", "{error}");
        assert_eq!(verify(&dir, &|_| {}).expect("a report").verdict(), Verdict::Damaged);
        lost.iter().for_each(|(bytes, path)| fs::write(path, bytes).expect("a file"));
    }

    // What the error advises.
    nodes.start(lagging).await;
    nodes.start(leader).await;
    fs::rename(&dir, dir.with_extension("damaged")).expect("a move");
    nodes.start(hurt).await;
    let replace = ClusterChange::Replace(nodes.peers[hurt].name.clone());
    until("it has the vote", async || nodes.log(leader).change_cluster(replace.clone()).await.ok())
        .await;
    for number in 0..3 {
        let values = nodes.values(number).await;
        assert!(values.get(offset.0 as usize) == Some(&newest), "an acknowledged record is lost");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_old_folder_raft_is_noticed_by_the_term_of_newer_records() {
    let dir = tempfile::tempdir().expect("a directory");
    let dir = dir.path().join("a");
    let log = MemberLog::create(&dir, LogConfig::default(), (1, 7), &Boundary::default());
    let log = log.expect("a new node");
    log.save_vote(Vote { term: 2, node: Some(2), committed: true }).expect("a vote");
    let old = files(&dir.join("raft")).into_iter();
    let old: Vec<_> = old.map(|path| (fs::read(&path).expect("a file"), path)).collect();
    log.save_vote(Vote { term: 3, node: Some(3), committed: true }).expect("a vote");
    let records = [NewRecord::new(b"x")];
    let payload = Payload::Batch(&records);
    log.append(&[NewEntry { id: EntryId { index: 0, term: 3 }, payload }]).expect("an entry");
    drop(log);
    old.iter().for_each(|(bytes, path)| fs::write(path, bytes).expect("a file"));

    assert_eq!(verify(&dir, &|_| {}).expect("a report").verdict(), Verdict::Damaged);
    let (listener, address) = listen().await;
    let started = Node::start(listener, config("a", dir, &address, Seeds::Join(vec![])), None);
    let started =
        tokio::time::timeout(PATIENCE, started).await.expect("it doesn't wait for others");
    assert!(started.is_err_and(|error| error.to_string().contains("raft/vote is older")));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn an_idle_cluster_leaves_its_disks_alone() {
    /// Nodes save what has changed each second.
    const TWO_SAVES: Duration = Duration::from_millis(2500);
    let nodes = Nodes::bootstrap(&["a", "b", "c"]).await;
    nodes.append(0, &["a record"]).await;
    let times = || -> BTreeMap<PathBuf, Option<SystemTime>> {
        let all = (0..3).flat_map(|number| files(&nodes.dir(number)));
        all.map(|path| (path.clone(), path.metadata().and_then(|file| file.modified()).ok()))
            .collect()
    };
    until("no file is written", async || {
        let before = times();
        tokio::time::sleep(TWO_SAVES).await;
        (times() == before).then_some(())
    })
    .await;
}

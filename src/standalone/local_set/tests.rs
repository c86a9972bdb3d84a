//! Changes of a topic on a simulated disk, where the process ends or the power fails before each call in turn.

#[allow(clippy::duplicate_mod, reason = "the server is shared with the tests of a bucket")]
mod producers;
#[path = "../../../tests/support/restore_source.rs"]
mod restore_source;
mod restores;
mod swaps;
mod transaction_disks;
mod transaction_upkeep;
mod transactions;

use std::path::Path;
use std::sync::Arc;

use self::memory_disk::{End, MemoryDisk};
use self::random::Random;
use super::{LocalLogSet, LocalLogSetConfig};
use crate::log::fs::FileSystem;
use crate::log::system::simulated::{disk_call, memory_disk, random};
use crate::log::{
    CursorUpdate, Log, LogConfig, LogName, LogSet, LogSettings, Offset, SettingsChange,
    TopicAction, TopicChange,
};
use crate::service::LogRegistry;
use crate::wire::v1;

const DIR: &str = "/data";

/// The number of a topic's logs, and the `retain_bytes` of each.
type Shape = (usize, u64);

/// The topic before each of the [`changes`], and after the last one.
const SHAPES: [Shape; 6] = [(0, 0), (2, 1), (4, 2), (4, 3), (0, 0), (2, 4)];

fn retaining(n_bytes: u64) -> LogSettings {
    LogSettings { retain_bytes: Some(n_bytes), ..LogSettings::default() }
}

fn changes() -> [TopicChange; 5] {
    let to = |n_bytes| SettingsChange::to(retaining(n_bytes));
    let actions = [
        TopicAction::Create { n_partitions: 2, settings: retaining(1) },
        TopicAction::Configure { n_partitions: Some(4), settings: to(2) },
        TopicAction::Configure { n_partitions: None, settings: to(3) },
        TopicAction::Delete,
        TopicAction::Create { n_partitions: 2, settings: retaining(4) },
    ];
    actions.map(|action| TopicChange::new(&LogName::new("t").unwrap(), action))
}

fn config() -> LogConfig {
    LogConfig { segment_bytes: 1024, ..LogConfig::default() }
}

fn open(disk: &MemoryDisk) -> LogSet {
    LogSet::open_on(Arc::new(disk.clone()), Path::new(DIR), config()).unwrap()
}

/// Checks that a start finds one of the `allowed` shapes, with a usable directory for each log and no other one.
/// Returns that shape.
fn assert_whole(disk: &MemoryDisk, allowed: &[Shape], what: &str) -> Shape {
    let logs = open(disk);
    let catalog = logs.list().unwrap();
    let named = Vec::from_iter(catalog.logs().filter(|log| !log.name.is_default()));
    let found = Vec::from_iter(named.iter().map(|log| (log.name.partition_number(), log.settings)));
    let has_shape = |&&(n_logs, n_bytes): &&Shape| {
        found == Vec::from_iter((0..n_logs as u32).map(|number| (number, retaining(n_bytes))))
    };
    let shape = allowed.iter().find(has_shape);
    let shape = *shape.unwrap_or_else(|| panic!("HALF A TOPIC {what}: {found:?}"));
    for log in &named {
        logs.get(&log.name).and_then(|log| log.close()).expect(what);
    }
    let entries = disk.list(&Path::new(DIR).join("logs")).unwrap_or_default();
    let n_directories = entries.iter().filter(|entry| entry.is_dir).count();
    assert_eq!(n_directories, named.len(), "LEFT OVER {what}: {entries:?}");
    shape
}

/// `work` makes the changes on a disk that ends after so many calls, and returns the number that were acknowledged.
fn assert_whole_after_each_call(work: impl Fn(&MemoryDisk, u64) -> usize) {
    let random = &mut Random::new(1);
    for n_calls in 0.. {
        let disk = MemoryDisk::new(true).with_file_ids();
        let n_done = work(&disk, n_calls);
        let is_complete = !disk.has_ended();
        let allowed = &SHAPES[n_done..SHAPES.len().min(n_done + 2)];
        let restarted = disk.after(End::Killed, random);
        let shown = assert_whole(&restarted, allowed, &format!("a kill at call {n_calls}"));
        for _ in 0..2 {
            let what = format!("a power cut at call {n_calls}");
            assert_whole(&disk.after(End::PowerCut, random), allowed, &what);
            // What a start has shown is durable, even if the killed process had not synced it.
            let what = format!("a kill at call {n_calls}, a start and a power cut");
            assert_whole(&restarted.after(End::PowerCut, random), &[shown], &what);
        }
        if is_complete {
            return assert_eq!(n_done, changes().len());
        }
    }
}

#[test]
fn a_crash_of_a_command_leaves_a_topic_whole_or_absent() {
    assert_whole_after_each_call(|disk, n_calls| {
        let logs = open(disk);
        disk.end_after(n_calls);
        changes().iter().take_while(|change| logs.change_topic(change).is_ok()).count()
    });
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_crash_of_a_server_leaves_a_topic_whole_or_absent() {
    assert_whole_on_a_server(0);
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_crash_of_a_server_that_appends_to_its_catalog_leaves_a_topic_whole_or_absent() {
    assert_whole_on_a_server(2);
}

/// Two of these cursors make the catalog large enough for a tail.
fn assert_whole_on_a_server(n_long_cursors: usize) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    assert_whole_after_each_call(|disk, n_calls| {
        let log = Log::open_on(Arc::new(disk.clone()), Path::new(DIR), config()).unwrap();
        let logs = LocalLogSet::start(log, LocalLogSetConfig::default(), None).unwrap();
        for number in 0..n_long_cursors {
            let update = CursorUpdate::new(number.to_string(), Offset(0));
            let update = CursorUpdate { note: Some("x".repeat(4000)), ..update };
            runtime.block_on(logs.set_cursors(vec![(LogName::default(), None, update)])).unwrap();
        }
        disk.end_after(n_calls);
        let service = logs.logs();
        let succeeds = |change: &&TopicChange| {
            runtime.block_on(service.change_topic((*change).clone())).is_ok()
        };
        let n_done = changes().iter().take_while(succeeds).count();
        assert!(runtime.block_on(logs.close()).is_ok() || disk.has_ended());
        n_done
    });
}

#[tokio::test]
async fn the_summary_of_one_log_says_why_its_packs_cannot_be_read() {
    let dir = tempfile::tempdir().unwrap();
    let name = LogName::new("kv").unwrap();
    let id = LogSet::open(dir.path(), config()).unwrap().create(&name, retaining(1)).unwrap();
    let folder = dir.path().join(format!("logs/kv@{id}"));
    std::fs::remove_dir_all(&folder).unwrap();
    std::fs::write(&folder, "").unwrap();
    let log = Log::open(dir.path(), config()).unwrap();
    let set = LocalLogSet::start(log, LocalLogSetConfig::default(), None).unwrap();
    let registry = LogRegistry::default();
    set.offer(&registry);
    let summary = registry.set().unwrap().describe(&name, None).await.unwrap();
    let received = v1::LogSummary::from(summary).parse().unwrap();
    assert!(received.packs_error.unwrap().contains("Not a directory"));
}

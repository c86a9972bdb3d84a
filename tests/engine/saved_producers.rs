//! A saved producer table recognizes retries that no scan reaches, and counts only while it fits its log.

use std::fs;
use std::path::PathBuf;
use std::sync::Arc;

use proglog::log::{
    Append, CommitPolicy, Consent, Log, LogConfig, LogName, LogSettings, Offset, PackOptions,
    SyncPolicy, repair,
};
use proglog::testing::log::fs::{FileSystem, OsFileSystem};
use proglog::testing::private_methods::*;
use proglog::testing::service::{
    Batch, LocalLogSetConfig, LogHandle, NewRecord, Producer, ServiceError,
};
use proglog::testing::standalone::LocalLogSet;
use tokio::runtime::Runtime;

use crate::disk::{Disk, Fault};
use crate::power_cuts::for_each_outcome;
use crate::support::{LogDir, append, damage, seed, small_segments, verify};

/// A scan reaches two records.
const DEDUP_BYTES: u64 = 600;

const DEFAULT: &str = "@default";

/// What has become of a batch.
#[derive(Debug, PartialEq, Eq)]
enum Sent {
    Appended(u64),
    Duplicate(u64),
    Rejected(&'static str),
}

struct Server(LocalLogSet);

fn name(text: &str) -> LogName {
    LogName::new(text).expect("a name")
}

fn value(key: u64) -> Vec<u8> {
    format!("{key:200}").into_bytes()
}

fn keyed(key: &str) -> Batch {
    let mut record = NewRecord::new(b"x".to_vec());
    record.key = Some(key.as_bytes().to_vec().into());
    Batch::of(record)
}

fn file(dir: &LogDir) -> PathBuf {
    dir.file("producers")
}

impl Server {
    async fn start(dir: &LogDir) -> Server {
        let server = Server::start_on(Arc::new(OsFileSystem), dir, SyncPolicy::Never).await;
        server.expect("a start")
    }

    /// Creates the logs `a` and `b`, of which only one is open at a time.
    async fn start_on(fs: Arc<dyn FileSystem>, dir: &LogDir, sync: SyncPolicy) -> Option<Server> {
        let log = Log::open_on(fs, &dir.path(), LogConfig { sync, ..small_segments() }).ok()?;
        let mut config = LocalLogSetConfig::default();
        config.dedup_bytes = DEDUP_BYTES;
        config.max_open_logs = 1;
        let logs = LocalLogSet::start(log, config, None).ok()?;
        for log in ["a", "b"] {
            // It may exist already.
            let _ = logs.create(&name(log), LogSettings::default()).await;
        }
        Some(Server(logs))
    }

    async fn log(&self, log: &str) -> Result<LogHandle, ServiceError> {
        self.0.get(&name(log), None).await
    }

    async fn send_to(&self, log: &str, key: u64, not_before: Option<u64>) -> Sent {
        let producer = Producer::key("", &key.to_le_bytes()).expect("a key");
        let producer = producer.not_before(not_before.map(Offset));
        let batch = Batch::of(NewRecord::new(value(key)));
        let send = async { self.log(log).await?.submit_as(batch, producer).await?.receipt().await };
        match send.await {
            Ok(receipt) if receipt.is_duplicate => Sent::Duplicate(receipt.appended.first_offset.0),
            Ok(receipt) => Sent::Appended(receipt.appended.first_offset.0),
            Err(error) => Sent::Rejected(error.code()),
        }
    }

    async fn send(&self, key: u64) -> Sent {
        self.send_to(DEFAULT, key, None).await
    }

    /// Sends a record with a key as the producer `p`. Returns its offset, or the code of the error.
    async fn send_keyed(
        &self,
        sequence: u64,
        key: &str,
        not_before: Option<Offset>,
    ) -> Result<Offset, &'static str> {
        let producer = Producer::new("", b"p", 0, sequence).expect("a producer");
        let producer = producer.not_before(not_before);
        let log = self.log(DEFAULT).await.expect("a log");
        let send = async { log.submit_as(keyed(key), producer).await?.receipt().await };
        send.await.map(|receipt| receipt.appended.first_offset).map_err(|error| error.code())
    }

    /// Appends records without a producer.
    async fn fill(&self, n_records: u64) {
        let log = self.log(DEFAULT).await.expect("a log");
        for _ in 0..n_records {
            log.append(Batch::of(NewRecord::new(value(999)))).await.expect("appended");
        }
    }

    async fn stop(self) {
        self.0.close().await.expect("closed");
    }
}

/// A directory whose default log has the keys from 0 on, each at its offset, and a table that ends with them.
async fn with_keys(n_keys: u64) -> LogDir {
    let dir = LogDir::quick();
    let server = Server::start(&dir).await;
    for key in 0..n_keys {
        assert_eq!(server.send(key).await, Sent::Appended(key));
    }
    server.stop().await;
    assert!(file(&dir).exists());
    dir
}

#[tokio::test]
async fn a_retry_is_recognized_behind_other_traffic_and_restarts() {
    let dir = with_keys(1).await;
    assert_eq!(verify(&dir.path()).findings, []);
    for _ in 0..3 {
        // The writer of a directory keeps no table, so the server has to scan this record.
        append(&Log::open(&dir.path(), small_segments()).expect("a log"), &[b"x"]).expect("stored");
        let server = Server::start(&dir).await;
        server.fill(10).await;
        server.stop().await;
    }
    assert_eq!(Server::start(&dir).await.send(0).await, Sent::Duplicate(0));
}

#[tokio::test]
async fn a_log_without_producers_gets_no_file() {
    let dir = LogDir::quick();
    let server = Server::start(&dir).await;
    server.fill(10).await;
    server.stop().await;
    assert!(!file(&dir).exists());
}

#[tokio::test]
async fn a_table_outlives_the_open_files_of_its_log() {
    let dir = LogDir::quick();
    let server = Server::start(&dir).await;
    for key in 0..5 {
        assert_eq!(server.send_to("a", key, None).await, Sent::Appended(key));
    }
    server.send_to("b", 0, None).await;
    // With the file gone, only memory has the first key.
    let logs = fs::read_dir(dir.file("logs")).expect("a folder").map(|it| it.expect("an entry"));
    let a = logs.into_iter().find(|log| log.file_name().to_string_lossy().starts_with("a@"));
    fs::remove_file(a.expect("its directory").path().join("producers")).expect("removed");
    assert_eq!(server.send_to("a", 0, None).await, Sent::Duplicate(0));
}

#[tokio::test]
async fn a_table_is_saved_before_its_records_are_removed() {
    let dir = with_keys(1).await;
    let server = Server::start(&dir).await;
    assert_eq!(server.send(1).await, Sent::Appended(1));
    let log = server.log(DEFAULT).await.expect("a log");
    assert_eq!(log.truncate_before(Offset(2)).await.expect("emptied"), Offset(2));
    let killed = LogDir::copy_of(&dir.path());
    assert_eq!(Server::start(&killed).await.send(1).await, Sent::Duplicate(1));
}

#[tokio::test]
async fn the_library_saves_the_table_before_it_removes_records() {
    let dir = with_keys(1).await;
    let log = Log::open(&dir.path(), small_segments()).expect("a log");
    for _ in 0..20 {
        append(&log, &[&value(999)]).expect("stored");
    }
    assert!(log.truncate_before(Offset(20)).expect("truncated") > Offset(1));
    let killed = LogDir::copy_of(&dir.path());
    assert_eq!(Server::start(&killed).await.send(0).await, Sent::Duplicate(0));
}

#[tokio::test]
async fn a_table_does_not_count_after_a_restore() {
    let newer = with_keys(3).await;
    // The restored log is shorter than the table, as long, or longer.
    for n_others in [0, 2, 3] {
        let restored = with_keys(1).await;
        fs::copy(file(&newer), file(&restored)).expect("copied");
        let log = Log::open(&restored.path(), small_segments()).expect("a log");
        for _ in 0..n_others {
            append(&log, &[b"other"]).expect("stored");
        }
        drop(log);
        let server = Server::start(&restored).await;
        assert_eq!(server.send(2).await, Sent::Appended(1 + n_others), "NOT STORED");
    }
}

#[tokio::test]
async fn a_table_does_not_count_for_a_new_log_in_its_directory() {
    let dir = with_keys(2).await;
    for name in ["0.store", "0.index"] {
        fs::remove_file(dir.file(name)).expect("removed");
    }
    let config = LogConfig { initial_offset: Offset(2), ..small_segments() };
    drop(Log::open(&dir.path(), config).expect("a log"));
    assert_eq!(Server::start(&dir).await.send(1).await, Sent::Appended(2), "NOT STORED");
}

#[tokio::test]
async fn a_table_does_not_count_after_a_repair() {
    let dir = with_keys(3).await;
    damage(&dir, 1);
    repair(&dir.path(), Consent::AcceptLoss).expect("repaired");
    assert_eq!(Server::start(&dir).await.send(1).await, Sent::Appended(3), "NOT STORED");
}

#[tokio::test]
async fn a_tail_truncation_removes_the_table() {
    let dir = with_keys(3).await;
    let config = LogConfig { commit: CommitPolicy::Explicit, ..small_segments() };
    Log::open(&dir.path(), config).expect("a log").truncate_after(Offset(1)).expect("truncated");
    assert!(!file(&dir).exists());
}

#[tokio::test]
async fn a_table_does_not_count_across_a_gap() {
    let dir = with_keys(1).await;
    let old_table = fs::read(file(&dir)).expect("a table");
    let server = Server::start(&dir).await;
    assert_eq!(server.send(1).await, Sent::Appended(1));
    server.fill(1).await;
    server.stop().await;
    let trim = |dir: &LogDir| {
        let log = Log::open(&dir.path(), small_segments()).expect("a log");
        log.seal().and_then(|()| log.truncate_before(Offset(3))).expect("emptied");
    };
    let hurt = |dir: &LogDir| drop(damage(dir, 1));
    for make_gap in [&trim as &dyn Fn(&LogDir), &hurt] {
        let copy = LogDir::copy_of(&dir.path());
        make_gap(&copy);
        fs::write(file(&copy), &old_table).expect("written");
        let retry = Server::start(&copy).await.send_to(DEFAULT, 1, Some(1)).await;
        assert_eq!(retry, Sent::Rejected("producer_unknown"), "TWICE");
    }
}

/// Appends records of the producer `p` with these keys, and one without a producer. Then compacts the log.
async fn compacted_after(dir: &LogDir, keys: &[&str], superseding_key: &str) {
    let server = Server::start(dir).await;
    for (sequence, key) in (0..).zip(keys) {
        server.send_keyed(sequence, key, None).await.expect("appended");
    }
    let log = server.log(DEFAULT).await.expect("a log");
    log.append(keyed(superseding_key)).await.expect("appended");
    drop(log);
    server.stop().await;
    let log = Log::open(&dir.path(), small_segments()).expect("a log");
    let mut options = PackOptions::default();
    options.compact = true;
    assert_eq!(log.seal().and_then(|()| log.pack(&options)).expect("a pass").n_removed, 1);
}

#[tokio::test]
async fn a_table_does_not_count_across_compacted_records() {
    let dir = with_keys(1).await;
    let old_table = fs::read(file(&dir)).expect("a table");
    compacted_after(&dir, &["removed"], "removed").await;
    fs::write(file(&dir), old_table).expect("written");
    let retry = Server::start(&dir).await.send_keyed(0, "removed", Some(Offset(1))).await;
    assert_eq!(retry, Err("producer_unknown"), "TWICE");
}

#[tokio::test]
async fn a_pass_saves_the_table_whose_records_it_removes() {
    // The saved table is behind the log, or missing.
    for has_file in [true, false] {
        let dir = LogDir::quick();
        let server = Server::start(&dir).await;
        server.send_keyed(0, "order", None).await.expect("appended");
        server.stop().await;
        if !has_file {
            fs::remove_file(file(&dir)).expect("removed");
        }
        let log = Log::open(&dir.path(), small_segments()).expect("a log");
        let newer = proglog::log::NewRecord { key: Some(b"order"), ..Default::default() };
        log.append(&Append::new(&[newer])).expect("appended");
        let mut options = PackOptions::default();
        options.compact = true;
        assert_eq!(log.seal().and_then(|()| log.pack(&options)).expect("a pass").n_removed, 1);
        drop(log);
        assert_eq!(
            Server::start(&dir).await.send_keyed(0, "order", None).await,
            Ok(Offset(0)),
            "TWICE"
        );
    }
}

#[tokio::test]
async fn a_producer_goes_on_after_its_last_batch_was_compacted() {
    let dir = LogDir::quick();
    compacted_after(&dir, &["kept", "removed"], "removed").await;
    fs::remove_file(file(&dir)).expect("removed");
    let next = Server::start(&dir).await.send_keyed(2, "next", None).await;
    assert_eq!(next, Ok(Offset(3)), "NOT STORED");
}

#[tokio::test]
async fn a_damaged_table_is_replaced_by_a_scan() {
    let dir = with_keys(5).await;
    fs::write(file(&dir), b"torn").expect("written");
    let server = Server::start(&dir).await;
    assert_eq!(server.send(4).await, Sent::Duplicate(4));
    assert_eq!(server.send_to(DEFAULT, 0, Some(0)).await, Sent::Rejected("producer_unknown"));
}

const N_KEYS: u64 = 7;

/// Sends the keys to the default log until the power is cut, and returns how many were acknowledged.
async fn send_until_cut(disk: &Disk, dir: &LogDir, sync: SyncPolicy) -> u64 {
    let Some(server) = Server::start_on(Arc::new(disk.clone()), dir, sync).await else { return 0 };
    let mut n_acknowledged = 0;
    while n_acknowledged < N_KEYS
        && server.send(n_acknowledged).await == Sent::Appended(n_acknowledged)
        && disk.hit().is_none()
    {
        n_acknowledged += 1;
    }
    let _ = server.0.close().await;
    n_acknowledged
}

/// Sends all keys again, and checks that each is stored once. Returns whether a saved table has recognized the first.
async fn retry_all(dir: &LogDir, n_durable: u64, what: &str) -> bool {
    let server = Server::start(dir).await;
    let log = server.log(DEFAULT).await.expect("a log");
    let n_kept = log.info().next.0;
    assert!(n_kept >= n_durable, "LOST at {what}");
    let mut is_recalled = false;
    for key in 0..N_KEYS {
        match server.send_to(DEFAULT, key, Some(key)).await {
            Sent::Appended(at) if at == key && key >= n_kept => {}
            Sent::Duplicate(at) if at == key && key < n_kept => is_recalled |= key + 3 < n_kept,
            // The cut has torn the table, and a scan doesn't reach the key.
            Sent::Rejected("producer_unknown") if key + 2 < n_kept => {}
            sent => panic!("TWICE or NOT STORED at {what}: key {key} of {n_kept}: {sent:?}"),
        }
        assert_eq!(log.read(Offset(key)).await.expect("a record").value, value(key), "{what}");
    }
    server.stop().await;
    is_recalled
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn no_power_cut_lets_a_saved_table_double_or_swallow_a_retry() {
    let runtime = Runtime::new().expect("a runtime");
    let seed = seed();
    for sync in [SyncPolicy::Always, SyncPolicy::Never] {
        let n_recalled = std::cell::Cell::new(0);
        for at in 0.. {
            let dir = LogDir::quick();
            let disk = Disk::with_fault(at, Fault::PowerCut);
            let n_acknowledged = runtime.block_on(send_until_cut(&disk, &dir, sync));
            let Some(left) = disk.content_at_power_cut() else { break };
            if n_acknowledged == 0 {
                continue;
            }
            let n_durable = if sync == SyncPolicy::Always { n_acknowledged } else { 0 };
            for_each_outcome(&left, &dir, seed.wrapping_add(at), |after, outcome| {
                let what = format!("{sync:?}, {:?} {at}, {outcome}", disk.hit());
                let is_recalled = runtime.block_on(retry_all(after, n_durable, &what));
                n_recalled.set(n_recalled.get() + u64::from(is_recalled));
            });
        }
        assert!(n_recalled.get() > 0, "no saved table was ever loaded with {sync:?}");
    }
}

//! Each pair of the packer, retention, the disk watermarks and holds, as `service/packer.rs` lists them.
//!
//! A pass is held when it syncs its temporary file. The watermarks see a disk of [`DISK_BYTES`].

use std::fs;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::time::Duration;

use proglog::log::{CursorUpdate, Expected, Header, Log, LogConfig, LogName, LogSettings, Offset};
use proglog::testing::private_methods::*;
use proglog::testing::service::{
    Batch, DiskUse, DiskWatch, LocalLogSetConfig, LogHandle, NewRecord, ScanLimits, ServiceError,
    Watermarks,
};
use proglog::testing::standalone::LocalLogSet;

use crate::disk::Disk;
use crate::disk_call::Call;
use crate::gate::Gate;
use crate::support::LogDir;
use crate::waiting;

const DISK_BYTES: u64 = 2 << 20;
const TABLE: &str = "table";
const LIMITS: ScanLimits =
    ScanLimits { end: None, max_records: 1000, max_bytes: 1 << 20, skips_corrupt: false };

struct Server {
    /// Holds the passes until it is opened.
    gate: Arc<Gate>,
    logs: LocalLogSet,
    /// What other programs take of the disk.
    other_bytes: Arc<AtomicU64>,
    n_measurements: Arc<AtomicU64>,
    dir: LogDir,
}

impl Drop for Server {
    fn drop(&mut self) {
        self.gate.open();
    }
}

fn name(text: &str) -> LogName {
    LogName::new(text).expect("a name")
}

fn bytes_in(dir: &Path) -> u64 {
    let size = |entry: fs::DirEntry| match entry.metadata() {
        Ok(found) if found.is_dir() => bytes_in(&entry.path()),
        // Active segments preallocate space, which would make the sizes hard to predict.
        Ok(_) if entry.path().extension().is_some_and(|it| it == "index") => 0,
        Ok(_) => {
            fs::read(entry.path()).unwrap_or_default().iter().filter(|it| **it != 0).count() as u64
        }
        Err(_) => 0,
    };
    fs::read_dir(dir).into_iter().flatten().flatten().map(size).sum()
}

async fn until(what: &str, condition: impl AsyncFn() -> bool) {
    waiting::until(what, async || condition().await.then_some(())).await;
}

fn compacted() -> LogSettings {
    let mut settings = LogSettings::default();
    settings.compact = true;
    settings
}

fn limited() -> LogSettings {
    let mut settings = LogSettings::default();
    settings.retain_bytes = Some(1);
    settings.segment_bytes = Some(1024);
    settings
}

impl Server {
    /// Starts a server whose log `table` has a record of 1,000 bytes for each of these keys. That makes a pass due.
    async fn start(
        settings: LogSettings,
        keys: impl Iterator<Item = u64>,
        delay: Duration,
    ) -> Server {
        let dir = LogDir::quick();
        let disk = Disk::default();
        let gate = disk.hold_thread("proglog-pass", Call::Sync);
        let log = Log::open_on(Arc::new(disk), &dir.path(), LogConfig::default()).expect("a log");
        let mut config = LocalLogSetConfig::default();
        config.packing.delay = delay;
        let logs = LocalLogSet::start(log, config, None).expect("a start");
        let server =
            Server { gate, logs, other_bytes: Arc::default(), n_measurements: Arc::default(), dir };
        server.watch_disk();
        server.logs.create(&name(TABLE), settings).await.expect("a log");
        server.append(TABLE, keys).await.expect("appended");
        server
    }

    fn watch_disk(&self) {
        let path = self.dir.path();
        let other_bytes = Arc::clone(&self.other_bytes);
        let n_measurements = Arc::clone(&self.n_measurements);
        let gauge = Box::new(move || {
            n_measurements.fetch_add(1, SeqCst);
            let used_bytes = DISK_BYTES.min(bytes_in(&path) + other_bytes.load(SeqCst));
            Ok(DiskUse {
                used_bytes,
                available_bytes: DISK_BYTES - used_bytes,
                size_bytes: DISK_BYTES,
            })
        });
        let watermarks = Watermarks::new(95, 90).ok();
        let watch = DiskWatch { gauge, watermarks, pause: Duration::from_millis(50) };
        self.logs.watch_disk(watch).expect("a thread");
    }

    /// Lets other programs take so much that the disk is `percent` full, and waits until the server has seen that.
    async fn fill_disk(&self, percent: u64) {
        self.other_bytes.store(DISK_BYTES * percent / 100 - bytes_in(&self.dir.path()), SeqCst);
        self.wait_for_measurement().await;
    }

    async fn wait_for_measurement(&self) {
        let before = self.n_measurements.load(SeqCst);
        // One check may measure twice.
        until("the disk is measured", async || self.n_measurements.load(SeqCst) > before + 2).await;
    }

    /// Waits until retention has checked `table`, by waiting until it has trimmed another log twice.
    async fn wait_for_retention(&self) {
        self.logs.create(&name("witness"), limited()).await.expect("a log");
        for _ in 0..2 {
            self.append("witness", 0..1).await.expect("appended");
            self.append("witness", 0..1).await.expect("appended");
            until("retention has run", async || self.offsets("witness").await.len() == 1).await;
        }
    }

    async fn log(&self, log: &str) -> LogHandle {
        self.logs.get(&name(log), None).await.expect("a log")
    }

    async fn append(&self, log: &str, keys: impl Iterator<Item = u64>) -> Result<(), ServiceError> {
        let record = |key: u64| {
            let mut record = NewRecord::new(vec![b'v'; 1000]);
            record.key = Some(key.to_string().into_bytes().into());
            record
        };
        let batch = Batch { records: keys.map(record).collect(), expected_offset: None };
        self.log(log).await.append(batch).await.map(drop)
    }

    async fn offsets(&self, log: &str) -> Vec<u64> {
        let log = self.log(log).await;
        loop {
            // Retention may remove the first record between the two calls.
            if let Ok(chunk) = log.scan(log.info().lowest, LIMITS).await {
                return chunk.records.iter().map(|record| record.offset.0).collect();
            }
        }
    }

    async fn wait_for_offsets(&self, offsets: &[u64]) {
        until(&format!("{offsets:?} are left"), async || self.offsets(TABLE).await == offsets)
            .await;
    }

    fn damage_first_record(&self) {
        let folders = fs::read_dir(self.dir.path().join("logs")).expect("a folder").flatten();
        let store =
            folders.map(|it| it.path().join("0.store")).find(|it| it.exists()).expect("a store");
        let file = fs::OpenOptions::new().write(true).open(store).expect("a file");
        file.write_all_at(b"damage", 500).expect("written");
    }

    async fn accepts_appends(&self) -> bool {
        self.log(TABLE).await.info().refusal.is_none()
    }

    async fn hold(&self, offset: u64) {
        let mut update = CursorUpdate::new("worker", Offset(offset));
        update.hold = Some(true);
        self.logs.set_cursors(vec![(name(TABLE), None, update)]).await.expect("a hold");
    }

    async fn release(&self) {
        let name = name(TABLE);
        let deleted = self.logs.delete_cursor(&name, None, "worker".to_owned(), Expected::Any);
        deleted.await.expect("deleted");
    }
}

#[tokio::test]
async fn the_seal_of_the_packer_gives_retention_nothing_to_remove() {
    let mut settings = compacted();
    settings.retain_bytes = Some(8000);
    settings.segment_bytes = Some(1024);
    settings.compact_max_lag = Some(Duration::from_millis(1));
    let server = Server::start(settings, (0..20).map(|n| n % 4), Duration::ZERO).await;
    // These records exceed the limit, too, for as long as they wait for the packer.
    server.append(TABLE, [0; 20].into_iter()).await.expect("appended");
    server.hold(20).await;
    server.wait_for_retention().await;
    assert_eq!(server.offsets(TABLE).await.len(), 40, "LOST");
    server.release().await;
    server.gate.open();
    server.wait_for_offsets(&[17, 18, 19, 39]).await;
}

/// A compacted log with a limit of 20 records, whose first segment has the keys from 100 to 104.
async fn limited_table() -> Server {
    let mut settings = compacted();
    settings.retain_bytes = Some(20_000);
    settings.segment_bytes = Some(1024);
    Server::start(settings, 100..105, Duration::MAX).await
}

#[tokio::test]
async fn a_log_above_its_limit_is_compacted_without_the_delay_even_behind_damage() {
    let server = limited_table().await;
    server.damage_first_record();
    server.gate.open();
    let log = server.log(TABLE).await;
    let size = || bytes_in(&server.dir.path());
    for _ in 0..2 {
        server.append(TABLE, (0..100).map(|n| n % 2)).await.expect("appended");
        until("the log fits its limit", async || size() < 20_000).await;
    }
    assert_eq!(log.info().lowest, Offset(0), "LOST");
    // New keys still count, and displace the damaged segment.
    for first in (200..280).step_by(10) {
        server.append(TABLE, first..first + 10).await.expect("appended");
    }
    until("the limit applies", async || log.info().lowest >= Offset(5)).await;
}

#[tokio::test]
async fn delete_markers_that_damage_keeps_from_being_purged_displace_no_key() {
    let server = limited_table().await;
    server.damage_first_record();
    server.gate.open();
    let log = server.log(TABLE).await;
    let marker = |number: u64| {
        let mut record = NewRecord::new(Vec::new());
        record.key = Some(format!("{:01000}", number % 50).into_bytes().into());
        record.headers.push(Header { name: "proglog-null-value".to_owned(), value: Vec::new() });
        record
    };
    for _ in 0..2 {
        let batch = Batch { records: (0..100).map(marker).collect(), expected_offset: None };
        log.append(batch).await.expect("appended");
    }
    until("a pass has ended", async || bytes_in(&server.dir.path()) < 80_000).await;
    server.wait_for_retention().await;
    assert_eq!(log.info().lowest, Offset(0), "LOST");
}

#[tokio::test]
async fn a_pass_brings_back_nothing_that_was_removed_while_it_ran() {
    let mut settings = compacted();
    settings.compact_max_lag = Some(Duration::from_millis(1));
    let server = Server::start(settings, 0..4, Duration::ZERO).await;
    assert!(server.gate.wait_for(1));
    server.append(TABLE, [7, 7].into_iter()).await.expect("appended");
    assert_eq!(server.log(TABLE).await.truncate_before(Offset(4)).await.expect("done"), Offset(4));
    server.gate.open();
    server.wait_for_offsets(&[5]).await;
}

#[tokio::test]
async fn the_temporary_file_of_a_pass_does_not_stop_appends() {
    let server = Server::start(compacted(), 0..200, Duration::ZERO).await;
    assert!(server.gate.wait_for(1));
    // The file has a tenth of the disk.
    server.fill_disk(100).await;
    assert!(server.accepts_appends().await);
    server.gate.open();
    until("the pass is over", async || bytes_in(&server.dir.path()) < DISK_BYTES / 8).await;
    server.wait_for_measurement().await;
    server.append(TABLE, 0..1).await.expect("appended");
}

#[tokio::test]
async fn a_disk_that_is_full_of_old_values_frees_itself_without_the_delay() {
    let server = Server::start(compacted(), (0..200).map(|n| n % 2), Duration::MAX).await;
    server.gate.open();
    server.fill_disk(96).await;
    server.wait_for_offsets(&[198, 199]).await;
    until("appends resume", async || server.accepts_appends().await).await;
}

#[tokio::test]
async fn a_pass_obeys_a_new_hold_and_compacts_the_rest_after_it() {
    let server = Server::start(compacted(), [1; 6].into_iter(), Duration::ZERO).await;
    assert!(server.gate.wait_for(1));
    server.hold(3).await;
    server.gate.open();
    until("a pass has ended", async || server.offsets(TABLE).await.len() < 6).await;
    assert_eq!(server.offsets(TABLE).await, [2, 3, 4, 5], "HELD records are gone");
    server.hold(6).await;
    server.wait_for_offsets(&[5]).await;
}

#[tokio::test]
async fn a_full_disk_does_not_override_a_hold_and_frees_itself_after_it() {
    let server = Server::start(compacted(), [1; 200].into_iter(), Duration::MAX).await;
    server.gate.open();
    server.hold(10).await;
    server.fill_disk(96).await;
    server.wait_for_offsets(&Vec::from_iter(9..200)).await;
    // A measurement right after the swap still subtracts the temporary file, and so may find too much free space.
    server.wait_for_measurement().await;
    until("appends are rejected", async || !server.accepts_appends().await).await;
    server.release().await;
    server.wait_for_offsets(&[199]).await;
    until("appends resume", async || server.accepts_appends().await).await;
}

#[tokio::test]
async fn retention_obeys_a_hold_and_continues_on_a_full_disk() {
    let mut settings = limited();
    // A limit of age makes retention check the log every second.
    settings.retain_age = Some(Duration::from_millis(1));
    let server = Server::start(settings, 0..1, Duration::ZERO).await;
    server.hold(1).await;
    server.append(TABLE, 0..200).await.expect("appended");
    server.wait_for_retention().await;
    server.fill_disk(96).await;
    assert!(!server.accepts_appends().await);
    assert_eq!(server.offsets(TABLE).await, Vec::from_iter(1..201), "HELD records are gone");
    server.release().await;
    server.wait_for_offsets(&[]).await;
    until("appends resume", async || server.accepts_appends().await).await;
}

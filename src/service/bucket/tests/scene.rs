//! A server with a bucket. The values of its records are numbers, and three records fill a pack.

use std::ops::{Deref, Range};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use tokio::time;

use super::DIR;
use super::memory_disk::{End, MemoryDisk};
use super::producers::{LIMITS, Server, batch, name};
use super::random::Random;
use crate::bucket::memory::{Fault, MemoryBucket};
use crate::bucket::{Bucket, Restore, Scope, verify};
use crate::locks::Mutex;
use crate::log::copies::bucket::{BucketCopy, Manifest, Root};
use crate::log::{CursorUpdate, LogError, LogSettings, Offset, SettingsChange};
use crate::service::bucket::served::Goal;
use crate::service::bucket::writer::BucketWriter;
use crate::service::{
    BucketAction, BucketSettings, BucketStatus, LocalLogSetConfig, ServedBucket, ServiceError,
};

pub(super) const DEFAULT: &str = "@default";
pub(super) const HOUR: Duration = Duration::from_secs(3600);
pub(super) const HOUR_US: u64 = 3600 * 1_000_000;
pub(super) const FAIL: Fault = Fault::Fail(Duration::ZERO);

/// A server with the logs `a` and `b`, and its bucket.
pub(super) struct Scene {
    server: Server,
    pub(super) memory: MemoryBucket,
    pub(super) served: Arc<ServedBucket>,
}

/// The settings of a server that evicts nothing.
pub(super) fn backing_up() -> BucketSettings {
    BucketSettings { interval: HOUR, pack_bytes: 4096, ..BucketSettings::default() }
}

/// The settings of a server that evicts all that it may.
pub(super) fn evicting() -> BucketSettings {
    BucketSettings { local_age: Some(Duration::ZERO), ..backing_up() }
}

/// The settings of a server whose cycles end after one turn of one log.
pub(super) fn stepping() -> BucketSettings {
    BucketSettings { interval: Duration::ZERO, ..backing_up() }
}

/// A value that fills a segment.
pub(super) fn large(number: u64) -> String {
    format!("{number:<1024}")
}

pub(super) fn numbers(range: Range<u64>) -> Vec<u64> {
    range.collect()
}

pub(super) fn new_disk() -> MemoryDisk {
    MemoryDisk::new(true).with_file_ids()
}

/// The values that a consumer gets, from the log start offset on.
pub(super) async fn try_read(server: &Server, log: &str) -> Result<Vec<u64>, ServiceError> {
    let log = server.log(log).await;
    let mut values = Vec::new();
    let mut from = log.info().lowest;
    while from < log.info().next {
        let chunk = log.scan(from, LIMITS).await?;
        assert!(chunk.next > from, "a scan from {from} doesn't advance");
        let texts = chunk.records.iter().map(|record| str::from_utf8(&record.value).unwrap());
        values.extend(texts.map(|text| text.trim().parse::<u64>().unwrap()));
        from = chunk.next;
    }
    Ok(values)
}

impl Deref for Scene {
    type Target = Server;

    fn deref(&self) -> &Server {
        &self.server
    }
}

impl Scene {
    pub(super) async fn new(settings: BucketSettings) -> Scene {
        Scene::of(Server::new().await, &MemoryBucket::default(), settings)
    }

    /// A server that has evicted all six records of the log `a`, in two packs.
    pub(super) async fn evicted() -> Scene {
        let scene = Scene::new(evicting()).await;
        scene.fill("a", 0..6).await;
        scene.flush().await;
        assert_eq!(scene.starts("a").await, (0, 6));
        scene
    }

    pub(super) fn of(server: Server, memory: &MemoryBucket, settings: BucketSettings) -> Scene {
        Scene::with_client(server, memory, ServedBucket::new(memory.client(), settings))
    }

    fn with_client(server: Server, memory: &MemoryBucket, served: Arc<ServedBucket>) -> Scene {
        server.set.set_bucket(Arc::clone(&served));
        Scene { server, memory: memory.clone(), served }
    }

    /// The next server on this disk, after a kill.
    pub(super) fn restart(&self, settings: BucketSettings) -> Scene {
        Scene::of(self.after(End::Killed, 0), &self.memory, settings)
    }

    /// Like [`Scene::restart`], with a bucket at another URL.
    pub(super) fn restart_at(&self, memory: &MemoryBucket) -> Scene {
        let mut client = memory.client();
        Arc::get_mut(&mut client).unwrap().url = "s3://memory/other".to_owned();
        let served = ServedBucket::new(client, self.served.settings);
        Scene::with_client(self.after(End::Killed, 0), memory, served)
    }

    /// A second server, on a copy of the disk.
    pub(super) fn copy(&self, settings: BucketSettings) -> Scene {
        self.on(self.disk.copy(&mut Random::new(0)).with_file_ids(), settings)
    }

    /// A server with the same bucket, on another disk.
    pub(super) fn on(&self, disk: MemoryDisk, settings: BucketSettings) -> Scene {
        Scene::of(Server::on(disk, LocalLogSetConfig::default()), &self.memory, settings)
    }

    pub(super) async fn fill(&self, log: &str, values: Range<u64>) {
        for value in values {
            self.append(log, &large(value)).await;
        }
    }

    /// Appends records whose timestamps are `base_us` plus ten times their values.
    pub(super) async fn fill_at(&self, log: &str, values: Range<u64>, base_us: u64) {
        for value in values {
            let mut batch = batch(&large(value));
            batch.records[0].timestamp_us = Some(base_us + 10 * value);
            self.log(log).await.submit(batch).await.unwrap().await.unwrap();
        }
    }

    pub(super) async fn configure(&self, log: &str, settings: LogSettings) {
        self.logs.configure(&name(log), None, SettingsChange::to(settings)).await.unwrap();
    }

    /// Sets the cursor that [`Server::cursor`] returns.
    pub(super) async fn set_cursor(&self, log: &str, offset: u64, holds: bool) {
        let update = CursorUpdate::new("g".to_owned(), Offset(offset));
        let update = CursorUpdate { hold: Some(holds), ..update };
        self.logs.set_cursors(vec![(name(log), None, update)]).await.unwrap();
    }

    /// Returns the new log start offset.
    pub(super) async fn truncate(&self, log: &str, before: u64) -> u64 {
        self.log(log).await.truncate_before(Offset(before)).await.expect("NOT TRUNCATED").0
    }

    pub(super) async fn read(&self, log: &str) -> Vec<u64> {
        try_read(self, log).await.expect("UNREADABLE")
    }

    /// The log start offset, and the first local offset.
    pub(super) async fn starts(&self, log: &str) -> (u64, u64) {
        let summary = self.logs.describe(&name(log), None).await.unwrap();
        assert_eq!(summary.lowest, self.log(log).await.info().lowest);
        (summary.lowest.0, summary.first_local.0)
    }

    pub(super) fn writer(&self) -> BucketWriter<'_> {
        BucketWriter::new(&self.logs, &self.served, 0)
    }

    /// The status of the writer, which has to exist.
    pub(super) async fn status(&self) -> BucketStatus {
        self.logs.backend.ask_bucket(BucketAction::Status).await.unwrap()
    }

    /// Lets a new writer reach a goal, and returns its status.
    pub(super) async fn attempt(&self, goal: Goal) -> BucketStatus {
        let mut writer = self.writer();
        let cycled = writer.run(Some(goal)).await;
        let status = self.status().await;
        assert!(cycled.is_ok() || !status.problems.is_empty(), "{cycled:?} isn't reported");
        status
    }

    pub(super) async fn reach(&self, goal: Goal) {
        let status = self.attempt(goal).await;
        assert!(!status.fenced, "LOCKED OUT: {status:?}");
        assert!(status.problems.is_empty(), "NOT BACKED UP: {status:?}");
    }

    pub(super) async fn back_up(&self) {
        self.reach(Goal::Backup).await;
    }

    pub(super) async fn flush(&self) {
        self.reach(Goal::Flush).await;
    }

    /// Lets a new writer fail, because its replacement of the root meets this fault.
    pub(super) async fn fail_at_root(&self, goal: Goal, fault: Fault) {
        self.memory
            .set_faults(move |method, name| ((method, name) == ("PUT", "root")).then_some(fault));
        assert!(!self.attempt(goal).await.problems.is_empty());
        self.memory.set_faults(|_, _| None);
    }

    /// Collects the requests from now on, each as its method and the object's name.
    pub(super) fn watch_requests(&self) -> Arc<Mutex<Vec<String>>> {
        let requests = Arc::<Mutex<Vec<String>>>::default();
        let noted = Arc::clone(&requests);
        self.memory.set_faults(move |method, name| {
            noted.lock().push(format!("{method} {name}"));
            None
        });
        requests
    }

    pub(super) fn client(&self) -> Arc<Bucket> {
        self.memory.client()
    }

    pub(super) async fn root(&self) -> Root {
        self.client().root().await.unwrap().unwrap().root
    }

    /// Makes the root as version 0.1.3 wrote it, which gave an unfinished cut's manifest the previous cut's time.
    pub(super) async fn downgrade_root(&self) {
        let mut current = self.root().await.current;
        current.cut_us = self.client().manifest(current.id).await.unwrap().cut_us;
        current.saved_us = 0;
        self.memory.edit("root", |_| Root { current, saved: Vec::new() }.encode().ok());
    }

    /// The common beginning of the names of a log's packs.
    pub(super) fn folder_of(&self, log: &str) -> String {
        format!("logs/{}/", self.catalog().get(&name(log)).unwrap().id)
    }

    /// The names of all of a log's packs in the bucket.
    pub(super) fn packs(&self, log: &str) -> Vec<String> {
        let folder = self.folder_of(log);
        self.memory.names().into_iter().filter(|name| name.starts_with(&folder)).collect()
    }

    /// The newest state's manifest, whose objects have to be sound.
    pub(super) async fn manifest(&self) -> Manifest {
        let verified = verify(&self.client(), None, &|_| {}).await.unwrap();
        assert!(verified.damage.is_empty(), "DAMAGED: {:?}", verified.damage);
        verified.manifest
    }

    /// What the newest state has of a log.
    pub(super) async fn stored(&self, log: &str) -> BucketCopy {
        self.manifest().await.logs[&self.catalog().get(&name(log)).unwrap().id].copy.clone()
    }

    pub(super) async fn prepare(
        &self,
        scope: Scope,
        at_us: Option<u64>,
    ) -> Result<Restore, LogError> {
        Restore::prepare(self.client(), scope, at_us, Path::new(DIR)).await
    }

    /// A server on a restored directory, after a power cut.
    pub(super) async fn restore_with(&self, scope: Scope, at_us: Option<u64>) -> Scene {
        let disk = new_disk();
        let restore = self.prepare(scope, at_us).await.expect("NOT RESTORED");
        run_restore(&restore, &disk).await.expect("NOT RESTORED");
        let disk = disk.after(End::PowerCut, &mut Random::new(0)).with_file_ids();
        self.on(disk, BucketSettings { interval: HOUR, ..self.served.settings })
    }

    pub(super) async fn restore(&self) -> Scene {
        self.restore_with(Scope::All, None).await
    }
}

pub(super) async fn run_restore(restore: &Restore, disk: &MemoryDisk) -> Result<(), LogError> {
    restore.run(Arc::new(disk.clone()), Path::new(DIR), false, &|_| {}).await
}

/// Checks that a flush writes, deletes and evicts nothing.
pub(super) async fn assert_fenced(scene: &Scene) {
    let starts = scene.starts("a").await;
    let requests = scene.watch_requests();
    assert!(scene.attempt(Goal::Flush).await.fenced, "NOT FENCED");
    assert_eq!(*requests.lock(), ["GET root"]);
    assert_eq!(scene.starts("a").await, starts);
}

/// Moves the clock of the runtime, which the writer and the faults of the bucket go by.
pub(super) async fn let_an_hour_pass() {
    time::pause();
    time::advance(HOUR).await;
    time::resume();
}

//! A standalone server on a simulated disk, and transactional producers for it.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::SeqCst;
use std::time::{Duration, Instant};

use super::disk_call::Call;
use super::memory_disk::{End, MemoryDisk};
use super::random::Random;
use super::{DIR, config};
use crate::log::{
    Catalog, Log, LogConfig, LogName, LogSettings, Numbers, Offset, PendingCursor, ProducerEpoch,
    SyncPolicy, TransactionOutcome,
};
use crate::service::{
    Batch, IdLock, LocalLogSetConfig, LogHandle, LogRef, Logs, NewRecord, Producer, Receipt,
    ScanLimits, ServiceError,
};
use crate::standalone::LocalLogSet;

pub(super) const TIMEOUT: Duration = Duration::from_secs(600);
pub(super) const LIMITS: ScanLimits =
    ScanLimits { end: None, max_records: 1000, max_bytes: 1 << 20, skips_corrupt: false };

/// A server with the logs `a` and `b`, which syncs appends only if it has to.
pub(super) struct Server {
    pub(super) disk: MemoryDisk,
    pub(super) set: LocalLogSet,
    pub(super) logs: Logs,
}

/// One instance of a transactional producer.
#[derive(Clone, Copy)]
pub(super) struct Client<'a> {
    server: &'a Server,
    id: &'a str,
    pub(super) producer: ProducerEpoch,
}

pub(super) fn name(text: &str) -> LogName {
    LogName::new(text).unwrap()
}

/// A batch of one record with the key `k`.
pub(super) fn batch(value: &str) -> Batch {
    let record = NewRecord { key: Some("k".into()), ..NewRecord::new(value.to_owned()) };
    Batch { records: vec![record], expected_offset: None }
}

pub(super) async fn until(what: &str, condition: impl AsyncFn() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(60);
    while !condition().await {
        assert!(Instant::now() < deadline, "timed out waiting until {what}");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

pub(super) fn has(path: &Path, part: &str) -> bool {
    path.to_string_lossy().contains(part)
}

/// Fills the disk. Removing a file of the ballast makes room until the catalog is synced.
pub(super) fn fill_disk(server: &Server) {
    let has_room = AtomicBool::new(false);
    server.disk.intercept(move |call, path| {
        match call {
            Call::Remove if has(path, "ballast") => has_room.store(true, SeqCst),
            Call::Sync if has(path, "catalog") => has_room.store(false, SeqCst),
            _ if call.needs_room() && !has_room.load(SeqCst) => {
                return Err(rustix::io::Errno::NOSPC.into());
            }
            _ => {}
        }
        Ok(())
    });
}

impl Server {
    pub(super) async fn new() -> Server {
        Server::with(LocalLogSetConfig::default()).await
    }

    pub(super) async fn with(limits: LocalLogSetConfig) -> Server {
        let server = Server::on(MemoryDisk::new(true).with_file_ids(), limits);
        for log in ["a", "b"] {
            server.set.create(&name(log), LogSettings::default()).await.unwrap();
        }
        server
    }

    pub(super) fn on(disk: MemoryDisk, limits: LocalLogSetConfig) -> Server {
        let config = LogConfig { sync: SyncPolicy::Never, ..config() };
        let log = Log::open_on(Arc::new(disk.clone()), Path::new(DIR), config).unwrap();
        let set = LocalLogSet::start(log, limits, None).unwrap();
        Server { disk, logs: set.logs().clone(), set }
    }

    /// The next server on this disk. `seed` chooses what a power cut loses.
    pub(super) fn after(&self, end: End, seed: u64) -> Server {
        let disk = self.disk.after(end, &mut Random::new(seed)).with_file_ids();
        Server::on(disk, LocalLogSetConfig::default())
    }

    pub(super) fn catalog(&self) -> Arc<Catalog> {
        self.logs.backend.cached_catalog().unwrap()
    }

    pub(super) fn numbers(&self, log: &str) -> Numbers {
        self.catalog().get(&name(log)).unwrap().numbers.clone()
    }

    fn log_ref(&self, log: &str) -> LogRef {
        (name(log), self.catalog().get(&name(log)).unwrap().id)
    }

    pub(super) async fn log(&self, log: &str) -> LogHandle {
        self.logs.get(&name(log), None).await.unwrap()
    }

    /// Appends a record outside of any transaction.
    pub(super) async fn append(&self, log: &str, value: &str) {
        self.log(log).await.submit(batch(value)).await.unwrap().await.unwrap();
    }

    /// The stable offset and the end.
    pub(super) async fn offsets(&self, log: &str) -> (u64, u64) {
        let log = self.log(log).await;
        (log.info().next.0, log.append_offset().0)
    }

    /// The values that a reader gets, without trailing spaces.
    pub(super) async fn values(&self, log: &str) -> Vec<String> {
        let log = self.log(log).await;
        let records = log.scan(log.info().lowest, LIMITS).await.unwrap().records;
        Vec::from_iter(
            records.iter().map(|it| str::from_utf8(&it.value).unwrap().trim().to_owned()),
        )
    }

    /// The offset of the group `g`.
    pub(super) fn cursor(&self, log: &str) -> Option<u64> {
        self.catalog().get(&name(log)).unwrap().cursor("g").map(|cursor| cursor.offset.0)
    }

    pub(super) async fn init<'a>(&'a self, id: &'a str) -> Client<'a> {
        self.init_with(id, TIMEOUT).await
    }

    pub(super) async fn init_with<'a>(&'a self, id: &'a str, timeout: Duration) -> Client<'a> {
        let lock = self.logs.lock_transaction(id).await.unwrap();
        self.client(id, lock.init(timeout.as_millis() as i32, None).await.unwrap())
    }

    pub(super) const fn client<'a>(&'a self, id: &'a str, producer: ProducerEpoch) -> Client<'a> {
        Client { server: self, id, producer }
    }
}

impl Client<'_> {
    async fn lock(&self) -> IdLock {
        self.server.logs.lock_transaction(self.id).await.unwrap()
    }

    pub(super) async fn join(&self, logs: &[&str]) -> Result<(), ServiceError> {
        let logs = logs.iter().map(|log| self.server.log_ref(log)).collect();
        self.lock().await.join(self.producer, logs).await
    }

    /// The sender of a batch in the open transaction.
    pub(super) async fn sender(&self, log: &str, sequence: u64) -> Producer {
        let (name, id) = self.server.log_ref(log);
        let number = self.lock().await.number_in(self.producer, &name, id).unwrap();
        let ProducerEpoch { id, epoch } = self.producer;
        let sender = Producer::new("", &id.to_be_bytes(), epoch.into(), sequence).unwrap();
        sender.starting_anywhere().in_transaction(number)
    }

    pub(super) async fn send_as(
        &self,
        sender: Producer,
        log: &str,
        batch: Batch,
    ) -> Result<Receipt, ServiceError> {
        self.server.log(log).await.submit_as(batch, sender).await?.receipt().await
    }

    /// Lets the log join, and appends a record.
    pub(super) async fn send(&self, log: &str, sequence: u64, value: &str) {
        self.join(&[log]).await.unwrap();
        self.send_as(self.sender(log, sequence).await, log, batch(value)).await.unwrap();
    }

    /// Sets the offset of the group `g` in the transaction.
    pub(super) async fn set_cursor(&self, log: &str, offset: u64) {
        self.join(&[]).await.unwrap();
        let (name, id) = self.server.log_ref(log);
        let cursors =
            vec![(name, PendingCursor { id, offset: Offset(offset), note: String::new() })];
        self.lock().await.set_cursors(self.producer, "g".to_owned(), cursors, false).await.unwrap();
    }

    pub(super) async fn commit(&self) -> Result<(), ServiceError> {
        self.lock().await.end(self.producer, TransactionOutcome::Commit).await
    }

    pub(super) async fn abort(&self) -> Result<(), ServiceError> {
        self.lock().await.end(self.producer, TransactionOutcome::Abort).await
    }
}

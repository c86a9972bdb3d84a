//! A stand-in for a log that is still being opened, so that a server can listen while its log is recovered.

use std::ops::Range;
use std::sync::OnceLock;

use tokio::sync::watch;

use crate::log::{Durability, Frames, LogConfig, Offset};
use crate::service::{
    Batch, Chunk, ClusterChange, ClusterInfo, CommitLog, LogDetails, LogInfo, PendingAppend,
    Producer, ProgressNote, Record, ScanLimits, ServiceError,
};

/// A log that is still being opened. Calls fail with [`ServiceError::Starting`] until [`open`](StartingLog::open)
/// installs the log, which gets all calls from then on.
#[derive(Debug)]
pub struct StartingLog<L> {
    log: OnceLock<L>,
    is_open: watch::Sender<bool>,
    progress: ProgressNote,
    durability: Durability,
    max_record_bytes: u64,
    is_replicated: bool,
}

impl<L: CommitLog> StartingLog<L> {
    /// Stands in for a log that is opened with `config`. An [`observer`](crate::service::observer) in that configuration
    /// updates `progress`.
    #[must_use]
    pub fn new(config: &LogConfig, progress: ProgressNote) -> StartingLog<L> {
        StartingLog {
            log: OnceLock::new(),
            is_open: watch::Sender::new(false),
            progress,
            durability: config.sync.durability(),
            max_record_bytes: config.max_record_bytes,
            is_replicated: false,
        }
    }

    /// Sets whether the log is replicated.
    #[must_use]
    pub fn replicated(self, is_replicated: bool) -> StartingLog<L> {
        StartingLog { is_replicated, ..self }
    }

    /// Installs the opened log; from now on all calls go to it.
    ///
    /// # Errors
    /// A log is installed already. The error holds `log`.
    pub fn open(&self, log: L) -> Result<(), L> {
        self.log.set(log)?;
        self.is_open.send_replace(true);
        Ok(())
    }

    /// Returns the log, once it is open.
    pub fn get(&self) -> Option<&L> {
        self.log.get()
    }

    fn log(&self) -> Result<&L, ServiceError> {
        self.log.get().ok_or_else(|| self.progress.refusal())
    }

    async fn wait_for_log(&self) -> &L {
        loop {
            if let Some(log) = self.log.get() {
                return log;
            }
            // This fails only if the sender is dropped, which `self` keeps.
            let _ = self.is_open.subscribe().wait_for(|is_open| *is_open).await;
        }
    }
}

impl<L: CommitLog> CommitLog for StartingLog<L> {
    async fn submit(&self, batch: Batch) -> Result<PendingAppend, ServiceError> {
        self.log()?.submit(batch).await
    }

    async fn submit_as(
        &self,
        batch: Batch,
        producer: Producer,
    ) -> Result<PendingAppend, ServiceError> {
        self.log()?.submit_as(batch, producer).await
    }

    async fn read(&self, offset: Offset) -> Result<Record, ServiceError> {
        self.log()?.read(offset).await
    }

    async fn scan(&self, from: Offset, limits: ScanLimits) -> Result<Chunk, ServiceError> {
        self.log()?.scan(from, limits).await
    }

    async fn frames(&self, range: Range<Offset>) -> Result<Frames, ServiceError> {
        self.log()?.frames(range).await
    }

    async fn wait_for(&self, offset: Offset) -> Result<(), ServiceError> {
        self.log()?.wait_for(offset).await
    }

    async fn offset_at_time(&self, timestamp_us: u64) -> Result<Offset, ServiceError> {
        self.log()?.offset_at_time(timestamp_us).await
    }

    async fn truncate_before(&self, offset: Offset) -> Result<Offset, ServiceError> {
        self.log()?.truncate_before(offset).await
    }

    fn unready(&self) -> Option<ServiceError> {
        self.log().map_or_else(Some, CommitLog::unready)
    }

    async fn refused(&self) -> ServiceError {
        match self.log() {
            Ok(log) => log.refused().await,
            Err(refusal) => refusal,
        }
    }

    async fn ready(&self) {
        self.wait_for_log().await.ready().await;
    }

    async fn opened(&self) {
        self.wait_for_log().await.opened().await;
    }

    fn starting(&self) -> Option<ServiceError> {
        self.log().err()
    }

    async fn latest_info(&self) -> Result<LogInfo, ServiceError> {
        self.log()?.latest_info().await
    }

    async fn info_or_refusal(&self) -> Result<LogInfo, ServiceError> {
        self.log()?.info_or_refusal().await
    }

    fn cluster(&self) -> Option<ClusterInfo> {
        self.log().ok()?.cluster()
    }

    fn is_replicated(&self) -> bool {
        self.is_replicated
    }

    async fn change_cluster(&self, change: ClusterChange) -> Result<(), String> {
        self.log().map_err(|refusal| refusal.to_string())?.change_cluster(change).await
    }

    fn info(&self) -> LogInfo {
        self.log().map_or_else(
            |refusal| LogInfo {
                lowest: Offset(0),
                next: Offset(0),
                committed: Offset(0),
                durability: self.durability,
                max_record_bytes: self.max_record_bytes,
                refusal: Some(refusal),
                disk: None,
            },
            CommitLog::info,
        )
    }

    async fn details(&self) -> Result<LogDetails, ServiceError> {
        self.log()?.details().await
    }
}

#[cfg(test)]
mod tests {
    use tempfile::TempDir;

    use super::*;
    use crate::log::{Log, RecoveryProgress};
    use crate::service::{LocalLog, LocalLogConfig, NewRecord};

    fn starting() -> (StartingLog<LocalLog>, ProgressNote) {
        let note = ProgressNote::default();
        (StartingLog::new(&LogConfig::default(), note.clone()), note)
    }

    fn local(dir: &TempDir) -> LocalLog {
        let log = Log::open(dir.path(), LogConfig::default()).expect("a log");
        LocalLog::start(log, &LocalLogConfig::default()).expect("a storage thread")
    }

    fn batch() -> Batch {
        Batch { records: vec![NewRecord::new("value")], expected_offset: None }
    }

    #[tokio::test]
    async fn until_it_is_open_everything_is_rejected_with_the_progress() {
        let (log, note) = starting();
        note.set(RecoveryProgress { n_examined: 1, n_segments: 3, position: 10, store_bytes: 40 });
        let refusals = [
            log.append(batch()).await.err(),
            log.read(Offset(0)).await.err(),
            log.wait_for(Offset(0)).await.err(),
            log.truncate_before(Offset(0)).await.err(),
            log.details().await.err(),
            log.info().refusal,
            log.unready(),
            log.starting(),
            Some(log.refused().await),
        ];
        for refusal in refusals.map(|refusal| refusal.expect("an error")) {
            assert_eq!(refusal.code(), "starting");
            assert!(refusal.to_string().contains("segment 2 of 3, 10 of 40 bytes"), "{refusal}");
        }
        note.wait("b doesn't respond".to_owned());
        let refusal = log.unready().expect("an error");
        assert_eq!(refusal.code(), "starting");
        assert_eq!(refusal.to_string(), "this node waits for its cluster: b doesn't respond");
    }

    #[tokio::test]
    async fn waiters_continue_once_it_is_open() {
        let dir = tempfile::tempdir().expect("a directory");
        let (log, _) = starting();
        let ready = log.ready();
        tokio::pin!(ready);
        assert!(futures_util::poll!(&mut ready).is_pending());
        log.open(local(&dir)).expect("the first");
        ready.await;
        assert!(log.starting().is_none());
        let appended = log.append(batch()).await.expect("an append");
        assert_eq!(log.read(appended.first_offset).await.expect("a record").value, "value");
        log.get().expect("a log").close().await.expect("a close");
    }
}

//! A stand-in for a log that is still being opened, so that a server can listen while its log is recovered.

use std::ops::Range;

use tokio::sync::SetOnce;

use crate::log::{Durability, Frames, LogConfig, Offset};
use crate::service::{
    Batch, Chunk, ClusterChange, ClusterInfo, CommitLog, LogDetails, LogInfo, PendingAppend,
    Producer, ProgressNote, Record, ScanLimits, ServiceError,
};

/// A log that is still being opened. Calls fail with [`ServiceError::Starting`] until [`open`](StartingLog::open)
/// installs the log, which gets all calls from then on.
#[derive(Debug)]
pub struct StartingLog<L> {
    log: SetOnce<L>,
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
            log: SetOnce::new(),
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
        self.log.set(log).map_err(|error| error.0)
    }

    /// Returns the log, once it is open.
    pub fn get(&self) -> Option<&L> {
        self.log.get()
    }

    fn log(&self) -> Result<&L, ServiceError> {
        self.log.get().ok_or_else(|| self.progress.refusal())
    }
}

/// Forwards calls that fail until the log is open.
macro_rules! forward {
    ($($call:ident($($argument:ident: $kind:ty),*) -> $output:ty;)*) => {
        $(async fn $call(&self, $($argument: $kind),*) -> Result<$output, ServiceError> {
            self.log()?.$call($($argument),*).await
        })*
    };
}

impl<L: CommitLog> CommitLog for StartingLog<L> {
    forward! {
        submit(batch: Batch) -> PendingAppend;
        submit_as(batch: Batch, producer: Producer) -> PendingAppend;
        read(offset: Offset) -> Record;
        scan(from: Offset, limits: ScanLimits) -> Chunk;
        frames(range: Range<Offset>) -> Frames;
        saved_producers() -> Vec<u8>;
        outcomes() -> Vec<u8>;
        wait_for(offset: Offset) -> ();
        offset_at_time(timestamp_us: u64) -> Offset;
        truncate_before(offset: Offset) -> Offset;
        latest_info() -> LogInfo;
        info_or_refusal() -> LogInfo;
        details() -> LogDetails;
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
        self.log.wait().await.ready().await;
    }

    async fn opened(&self) {
        self.log.wait().await.opened().await;
    }

    fn starting(&self) -> Option<ServiceError> {
        self.log().err()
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

    fn append_offset(&self) -> Offset {
        self.log.get().map_or(Offset(0), CommitLog::append_offset)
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
}

#[cfg(test)]
mod tests {
    use tempfile::TempDir;

    use super::*;
    use crate::log::{Log, LogName, RecoveryProgress};
    use crate::service::{LocalLog, LocalLogConfig, LocalLogSet, LogRegistry, NewRecord};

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

    /// `serve` starts this way, and not with a `StartingLog`.
    #[tokio::test]
    async fn a_starting_registry_rejects_with_the_progress_until_it_gets_its_logs() {
        let note = ProgressNote::default();
        let logs = LogRegistry::starting(note.clone(), true);
        note.set(RecoveryProgress { n_examined: 1, n_segments: 3, position: 10, store_bytes: 40 });
        let default = LogName::default();
        for refusal in [logs.get(&default, None).await.err(), logs.set().err(), logs.unready()] {
            let refusal = refusal.expect("an error");
            assert_eq!(refusal.code(), "starting");
            assert!(refusal.to_string().contains("segment 2 of 3, 10 of 40 bytes"), "{refusal}");
        }
        assert!(logs.is_replicated() && logs.cluster().is_none());
        let mut opened = std::pin::pin!(logs.opened());
        assert!(futures_util::poll!(&mut opened).is_pending());

        let dir = tempfile::tempdir().expect("a directory");
        let log = Log::open(dir.path(), LogConfig::default()).expect("a log");
        let set = LocalLogSet::start(log, <_>::default(), None).expect("storage threads");
        set.offer(&logs);
        opened.await;
        assert!(logs.get(&default, None).await.is_ok() && logs.set().is_ok());
        assert!(logs.unready().is_none());
        set.close().await.expect("a close");
    }
}

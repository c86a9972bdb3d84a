//! Follows the server's own topic `_schemas`, for decoding and for the schema registry.
//!
//! Each read continues where the last one has ended, and publishes a [`Snapshot`] of what the topic has then. It starts
//! over if the snapshot could otherwise differ from that of a server which has just started.

use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use tokio::time::Instant;

use crate::decoding::{Contents, DEFAULT_TOPIC, MAX_CONTENTS_BYTES, SchemaIndex};
use crate::error::StableCode;
use crate::locks::Mutex;
use crate::log::{Catalog, CatalogError, LogId, LogName};
use crate::service::blocking::spawn_blocking;
use crate::service::{Chunk, LogHandle, LogRegistry, Offset, Record, ScanLimits, ServiceError};

/// How much of the topic is read at a time.
const SCAN_BYTES: usize = 1 << 20;

/// How long a registry uses a snapshot with damage before it reads the whole topic again.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);

/// The schemas of a server, which all requests share.
#[derive(Debug)]
pub(crate) struct Schemas {
    pub(crate) logs: Arc<LogRegistry>,
    pub(crate) topic: LogName,
    /// What has been read. This may end in the middle of a change, so requests use `latest`.
    reader: Arc<tokio::sync::Mutex<Snapshot>>,
    latest: ArcSwap<Snapshot>,
}

/// What the topic has below the offset `next`.
#[derive(Clone, Debug, Default)]
pub(crate) struct Snapshot {
    pub(crate) contents: Contents,
    /// `None` if there is no topic.
    pub(crate) log: Option<LogId>,
    pub(crate) next: Offset,
    /// Why schemas may be missing, and what to do.
    pub(crate) problem: Option<String>,
    /// With damage: when to start over.
    retry_at: Option<Instant>,
    /// The log's start, and how far its delete markers had been purged, when reading began.
    lowest: Offset,
    purged_to: Offset,
    /// This index goes on to later offsets. Its lock is held while a schema is compiled, so only threads that may block
    /// take it.
    pub(super) index: Arc<Mutex<SchemaIndex>>,
}

impl Schemas {
    pub(crate) fn new(logs: Arc<LogRegistry>) -> Schemas {
        let topic = LogName::new(DEFAULT_TOPIC).expect("the name is valid");
        Schemas { logs, topic, reader: Arc::default(), latest: ArcSwap::default() }
    }

    /// The result of the last read. Never waits.
    pub(crate) fn latest(&self) -> Arc<Snapshot> {
        self.latest.load_full()
    }

    /// Reads all that was acknowledged before the call. In a cluster, that needs a leader.
    pub(crate) async fn read_confirmed(self: &Arc<Self>) -> Result<Arc<Snapshot>, ServiceError> {
        self.logs.set()?.current_catalog().await?;
        self.read_local().await
    }

    /// Reads all that this server's copy of the topic has.
    pub(crate) async fn read_local(self: &Arc<Self>) -> Result<Arc<Snapshot>, ServiceError> {
        let latest = self.latest();
        let is_current = match self.log().await? {
            Some(log) => self.may_continue(&latest, &log) && latest.next == log.info().next,
            None => latest.log.is_none(),
        };
        if is_current {
            return Ok(latest);
        }
        let mut reader = Arc::clone(&self.reader).lock_owned().await;
        let schemas = Arc::clone(self);
        // A task runs to its end, even if its request is cancelled meanwhile.
        let read = tokio::spawn(async move {
            match schemas.log().await? {
                Some(log) => {
                    if !schemas.may_continue(&reader, &log) {
                        *reader = Snapshot::at_start(&log).await?;
                    }
                    reader.read(&log).await?;
                }
                None => *reader = Snapshot::default(),
            }
            let snapshot = Arc::new(Snapshot::clone(&reader));
            schemas.latest.store(Arc::clone(&snapshot));
            Ok::<_, ServiceError>(snapshot)
        });
        read.await.map_err(ServiceError::internal)?
    }

    fn may_continue(&self, snapshot: &Snapshot, log: &LogHandle) -> bool {
        let is_retry_due = snapshot.retry_at.is_some_and(|time| Instant::now() >= time);
        snapshot.log == Some(log.id)
            && snapshot.lowest == log.info().lowest
            && !(is_retry_due && self.logs.health_state.has_registry)
    }

    /// The first partition of the topic, if there is one.
    async fn log(&self) -> Result<Option<LogHandle>, ServiceError> {
        let logs = self.logs.set()?;
        let is_stale = |catalog: &Catalog| {
            // A node's newest catalog lacks a topic for a moment while that is replaced.
            catalog.get(&self.topic).is_err() && self.latest.load().log.is_some()
        };
        let catalog = match logs.backend.cached_catalog() {
            Some(catalog) if !is_stale(&catalog) => catalog,
            _ => logs.current_catalog().await?,
        };
        match catalog.get(&self.topic) {
            Ok(entry) => Ok(Some(logs.get(&self.topic, Some(entry.id)).await?)),
            Err(CatalogError::NoSuchLog { .. }) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }
}

impl Snapshot {
    /// An empty snapshot at the start of a log.
    async fn at_start(log: &LogHandle) -> Result<Snapshot, ServiceError> {
        let purged_to = log.pack_status().await?.purged_to;
        let info = log.info();
        let mut snapshot = Snapshot {
            log: Some(log.id),
            next: info.lowest,
            lowest: info.lowest,
            purged_to,
            ..Snapshot::default()
        };
        if let Some(damage) = info.refusal.filter(|error| error.code == StableCode::Damaged) {
            snapshot.note_damage(&damage.to_string());
        } else if log.first_lost().is_some() {
            snapshot.note_damage("its first segment is lost");
        }
        Ok(snapshot)
    }

    async fn read(&mut self, log: &LogHandle) -> Result<(), ServiceError> {
        let mut end = log.info().next;
        while self.next < end {
            let limits = ScanLimits {
                end: Some(end),
                max_records: usize::MAX,
                max_bytes: SCAN_BYTES,
                skips_corrupt: true,
            };
            let chunk = log.scan(self.next, limits).await?;
            let packs = log.pack_status().await?;

            // A delete marker that is gone before it was read would leave its value here forever. The markers that were
            // gone when reading began have no values left in the log.
            if packs.purged_to > self.next.max(self.purged_to) {
                *self = Snapshot::at_start(log).await?;
                continue;
            }
            // Compaction may have removed a record for a successor beyond the end.
            end = end.max(packs.compacted_to.min(log.info().next));
            self.apply(chunk).await?;
        }
        Ok(())
    }

    async fn apply(&mut self, chunk: Chunk) -> Result<(), ServiceError> {
        let Chunk { records, missing, next } = chunk;
        if next <= self.next {
            let message = format!("reading {DEFAULT_TOPIC} makes no progress at offset {next}");
            return Err(ServiceError::internal(message));
        }
        let index = Arc::clone(&self.index);
        let apply = move || {
            let mut index = index.lock();
            for Record { offset, key, value, .. } in &records {
                index.apply(offset.0, key.as_deref().unwrap_or_default(), value);
            }
            index.contents()
        };
        self.contents = spawn_blocking(apply).await.map_err(ServiceError::internal)?;
        self.next = next;

        // An operator has accepted the loss of the records that a repair has discarded.
        if let Some(damaged) = missing.iter().find(|missing| !missing.is_lost) {
            self.note_damage(&damaged.reason);
        } else if self.contents.has_overflowed {
            let limit = MAX_CONTENTS_BYTES >> 20;
            self.problem.get_or_insert(format!(
                "the schemas in the topic {DEFAULT_TOPIC} take more than {limit} MiB; delete some of them for good \
                 with the registry that wrote them, and compact the topic"
            ));
        }
        Ok(())
    }

    fn note_damage(&mut self, reason: &str) {
        self.problem.get_or_insert(format!(
            "the topic {DEFAULT_TOPIC} is damaged: {reason}; restore it from a backup, or stop the server and run \
             `proglog verify --topic {DEFAULT_TOPIC}`, which says what to do"
        ));
        self.retry_at = Some(Instant::now() + RETRY_INTERVAL);
    }
}

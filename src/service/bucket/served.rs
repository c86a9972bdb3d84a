//! The bucket of a running server: its settings, and the state that the writer, readers and the packer share.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use tokio::sync::{mpsc, oneshot};

use crate::bucket::{Bucket, ManifestCache, PieceCache};
use crate::locks::Mutex;
use crate::log::{Catalog, LogEntry, LogError, LogSettings};
use crate::service::error::ServiceError;
use crate::text::bucket_status::BucketStatus;
use crate::text::time::now_us;

/// How a server uses its bucket.
#[derive(Clone, Copy, Debug)]
pub(crate) struct BucketSettings {
    /// The time between two cycles.
    pub(crate) interval: Duration,
    /// How long the root saves older manifests.
    pub(crate) keep: Duration,
    pub(crate) cache_bytes: u64,
    /// The age from which records are evicted. Without one, none is.
    pub(crate) local_age: Option<Duration>,
    /// The disk usage from which records are evicted whatever their age.
    pub(crate) pressure_percent: u8,
    /// The most frames in a pack and in an increment, and the size at which an evicting server seals a segment.
    pub(crate) pack_bytes: u64,
}

impl Default for BucketSettings {
    fn default() -> BucketSettings {
        BucketSettings {
            interval: Duration::from_secs(60),
            keep: Duration::from_secs(3 * 24 * 3600),
            cache_bytes: 128 << 20,
            local_age: None,
            pressure_percent: 80,
            pack_bytes: 64 << 20,
        }
    }
}

/// What an operator can ask of the writer. Each request ends with the status.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BucketAction {
    Status,
    /// Packs all logs, commits, sweeps and evicts.
    Flush,
    /// Makes a fenced server the writer again.
    TakeOver,
    /// Accepts that the server has another bucket than before, or none.
    Confirm,
}

/// What the writer's cycles have to achieve.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Goal {
    /// The bucket gets what has changed.
    Backup,
    Flush,
    TakeOver,
}

/// A request to the writer's task.
pub(super) type Request = (Goal, oneshot::Sender<Result<(), ServiceError>>);

/// The bucket of a running server.
#[derive(Debug)]
pub(crate) struct ServedBucket {
    pub(crate) bucket: Arc<Bucket>,
    pub(crate) settings: BucketSettings,
    pub(crate) manifests: Arc<ManifestCache>,
    pub(super) pieces: Arc<PieceCache>,
    /// `None` unless this server leads.
    pub(super) progress: Mutex<Option<BucketProgress>>,
    /// Held during a cycle, which would overwrite any other change of the catalog's state of the bucket.
    pub(super) cycling: tokio::sync::Mutex<()>,
    /// Set once the writer's task runs.
    pub(super) requests: OnceLock<mpsc::Sender<Request>>,
    is_compaction_paused: AtomicBool,
    n_truncations: AtomicU64,
    pub(in crate::service) removals: RemovalWatch,
}

/// What the writer knows about the backup.
#[derive(Debug, Default)]
pub(super) struct BucketProgress {
    /// The status without its age.
    pub(super) status: BucketStatus,
    /// The last time at which the bucket was known to have everything, in Unix microseconds. A new writer knows none
    /// until it has read its manifest.
    pub(super) current_at_us: Option<u64>,
    /// Whether anything is known to have changed since then.
    pub(super) has_changes: bool,
}

impl ServedBucket {
    pub(crate) fn new(bucket: Arc<Bucket>, settings: BucketSettings) -> Arc<ServedBucket> {
        Arc::new(ServedBucket {
            manifests: ManifestCache::new(Arc::clone(&bucket)),
            pieces: PieceCache::new(Arc::clone(&bucket), settings.cache_bytes),
            bucket,
            settings,
            progress: Mutex::default(),
            cycling: tokio::sync::Mutex::default(),
            requests: OnceLock::new(),
            is_compaction_paused: AtomicBool::new(false),
            n_truncations: AtomicU64::new(0),
            removals: RemovalWatch::default(),
        })
    }

    /// Whether the packer should begin no compaction now. It would remove records whose successors the unfinished cut
    /// lacks, and the cut would have to begin again.
    pub(crate) fn is_compaction_paused(&self) -> bool {
        self.is_compaction_paused.load(Ordering::SeqCst)
    }

    pub(super) fn pause_compaction(&self, is_paused: bool) {
        self.is_compaction_paused.store(is_paused, Ordering::SeqCst);
    }

    /// Tells the writer that an operator may have truncated a log, so that it saves the state from before that.
    pub(crate) fn note_truncation(&self) {
        self.n_truncations.fetch_add(1, Ordering::SeqCst);
    }

    pub(super) fn n_truncations(&self) -> u64 {
        self.n_truncations.load(Ordering::SeqCst)
    }

    /// The writer's status; `None` unless this server leads.
    pub(super) fn status(&self) -> Option<BucketStatus> {
        let progress = self.progress.lock();
        let BucketProgress { status, current_at_us, has_changes } = progress.as_ref()?;
        let age_seconds = match current_at_us {
            None => BucketStatus::UNKNOWN_AGE,
            Some(time_us) if *has_changes => now_us().saturating_sub(*time_us) / 1_000_000,
            Some(_) => 0,
        };
        Some(BucketStatus { age_seconds, ..status.clone() })
    }

    /// Lets the writer run cycles until it has reached a goal, or fails.
    pub(super) async fn reach(&self, goal: Goal) -> Result<(), ServiceError> {
        let (sender, reached) = oneshot::channel();
        let requests = self.requests.get().ok_or(LogError::NoLeader)?;
        requests.send((goal, sender)).await.map_err(|_| ServiceError::closed())?;
        reached.await.unwrap_or_else(|_| Err(ServiceError::closed()))
    }
}

/// Kafka Streams deletes the records of these topics all the time, once it has processed them.
const REPARTITION_SUFFIX: &str = "-repartition";

/// Notices the changes of the catalog that let records go, so that the bucket saves the state before them.
///
/// Comparing two cuts isn't enough, since a mistyped limit may empty a log and be corrected between them. So retention
/// and compaction show the watch each catalog by which they remove records.
#[derive(Debug, Default)]
pub(in crate::service) struct RemovalWatch {
    last: Mutex<Option<Arc<Catalog>>>,
    n_changes: AtomicU64,
}

impl RemovalWatch {
    pub(in crate::service) fn note(&self, catalog: &Arc<Catalog>) {
        let mut last = self.last.lock();
        let Some(old) = last.replace(Arc::clone(catalog)) else { return };
        let is_changed = |new: &LogEntry| {
            old.find(&new.name, Some(new.id)).is_ok_and(|old| lets_records_go(old, new))
        };
        if !Arc::ptr_eq(&old, catalog) && catalog.logs().any(is_changed) {
            self.n_changes.fetch_add(1, Ordering::SeqCst);
        }
    }

    /// The number of such changes so far, including those of the `current` catalog if that can be read.
    pub(super) fn count(&self, current: Option<Arc<Catalog>>) -> u64 {
        if let Some(catalog) = current {
            self.note(&catalog);
        }
        self.n_changes.load(Ordering::SeqCst)
    }
}

fn lets_records_go(old: &LogEntry, new: &LogEntry) -> bool {
    may_keep_less(&old.settings, &new.settings)
        || new.deleted_to > old.deleted_to && !new.name.topic().ends_with(REPARTITION_SUFFIX)
}

fn may_keep_less(old: &LogSettings, new: &LogSettings) -> bool {
    // Without compaction, the server's own retention applies.
    old.compact != new.compact
        || may_be_lower(old.retain_age, new.retain_age, Duration::MAX)
        || may_be_lower(old.retain_bytes, new.retain_bytes, u64::MAX)
        || may_be_lower(old.retain_deletes, new.retain_deletes, Duration::MAX)
        || new.compact_min_lag < old.compact_min_lag
}

/// `None` stands for the server's limit, which may be any.
fn may_be_lower<T: Copy + Default + Ord>(old: Option<T>, new: Option<T>, unlimited: T) -> bool {
    old != new && new.unwrap_or_default() < old.unwrap_or(unlimited)
}

//! The logs that a server offers. Every protocol resolves a name to a [`LogHandle`] here, once for each request.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::SetOnce;

use crate::decoding::DEFAULT_TOPIC;
use crate::locks::Mutex;
use crate::log::{CatalogError, LogId, LogName, LogSummary};
use crate::service::audit::Summary;
use crate::service::health::HealthState;
use crate::service::{
    Append, ClusterInfo, LogHandle, LogInfo, Logs, NewRecord, Offset, PendingAppend, ProgressNote,
    Records, ServiceError,
};
use crate::text::time::micros_ago;

/// The default and the largest number of logs in a page.
const MAX_PAGE_LOGS: u64 = 1000;

/// The minimum time between two warnings about the same topic.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// The logs of a server. It listens while they are still being opened; until then, calls fail with `starting`.
#[derive(Debug, Default)]
pub struct LogRegistry {
    opened: SetOnce<Opened>,
    progress: ProgressNote,
    is_replicated: bool,
    /// The start of the current interval, and the topics that have had their warning of expired records in it.
    warned_of_expiry: Mutex<Option<(Instant, BTreeSet<LogName>)>>,
    /// The frequent removals by clients of all interfaces.
    pub(crate) summary: Summary,
    pub(crate) health_state: Arc<HealthState>,
}

#[derive(Debug)]
struct Opened {
    default: LogHandle,
    set: Logs,
}

/// An append that its log has accepted.
pub(crate) struct Queued {
    pub(crate) pending: PendingAppend,
    /// The number of its records that retention may remove at once.
    pub(crate) n_expired: u64,
}

pub(crate) enum SubmitError<E> {
    /// The caller's own check has rejected the records.
    Invalid(E),
    Service(ServiceError),
}

impl<E> From<ServiceError> for SubmitError<E> {
    fn from(error: ServiceError) -> Self {
        SubmitError::Service(error)
    }
}

impl LogRegistry {
    /// A registry whose logs are being opened.
    #[must_use]
    pub fn starting(progress: ProgressNote, is_replicated: bool) -> LogRegistry {
        LogRegistry { progress, is_replicated, ..LogRegistry::default() }
    }

    pub(crate) fn with_health(self, health_state: Arc<HealthState>) -> LogRegistry {
        LogRegistry { health_state, ..self }
    }

    /// Offers the logs of the default log's server. Only the first call counts.
    pub fn open(&self, default: LogHandle) {
        let set = Logs { backend: Arc::clone(&default.backend) };
        let _ = self.opened.set(Opened { default, set });
    }

    fn now(&self) -> Result<&Opened, ServiceError> {
        self.opened.get().ok_or_else(|| self.progress.refusal())
    }

    pub(crate) fn default_log(&self) -> Result<&LogHandle, ServiceError> {
        Ok(&self.now()?.default)
    }

    /// All logs, with their cursors.
    pub(crate) fn set(&self) -> Result<&Logs, ServiceError> {
        Ok(&self.now()?.set)
    }

    /// The log of this name, which has to have `id` if one is given.
    pub(crate) async fn get(
        &self,
        name: &LogName,
        id: Option<LogId>,
    ) -> Result<LogHandle, ServiceError> {
        match id.filter(|id| *id != LogId::default()) {
            None if name.is_default() => self.default_log().cloned(),
            Some(_) if name.is_default() => {
                Err(CatalogError::LogReplaced { name: name.to_string() }.into())
            }
            _ => self.set()?.get(name, id).await,
        }
    }

    /// Submits a client's append, without waiting until it is stored.
    ///
    /// `checked` is the result of checking the records. Its rejection is returned only if no earlier attempt has stored
    /// them, because the topic's settings may have changed since that attempt.
    pub(crate) async fn submit<E>(
        &self,
        name: &LogName,
        log: &LogHandle,
        append: Append,
        checked: Result<(), E>,
    ) -> Result<Queued, SubmitError<E>> {
        // A second registry would overwrite versions.
        if self.health_state.has_registry && name.topic() == DEFAULT_TOPIC {
            let name = DEFAULT_TOPIC.to_owned();
            return Err(SubmitError::Service(CatalogError::TopicReserved { name }.into()));
        }

        if let Err(rejection) = checked {
            // Boxing this future keeps that of every other append small.
            let stored = Box::pin(log.find_stored(append)).await?;
            let receipt = stored.ok_or(SubmitError::Invalid(rejection))?;
            return Ok(Queued { pending: PendingAppend::done(receipt), n_expired: 0 });
        }

        let records: &[NewRecord] = match &append.records {
            Records::Separate(batch) => &batch.records,
            Records::Storable(records) => &[NewRecord {
                timestamp_us: Some(records.first_timestamp_us()),
                ..NewRecord::default()
            }],
        };
        let n_expired = self.count_expired(self.set()?, name, log, records).await;
        Ok(Queued { pending: log.submit_append(append).await?, n_expired })
    }

    /// Counts the records of a batch that retention would remove as soon as they are appended, because their own times
    /// are too old, and warns of them.
    async fn count_expired(
        &self,
        logs: &Logs,
        name: &LogName,
        log: &LogHandle,
        records: &[NewRecord],
    ) -> u64 {
        // Most records have no time of their own, and they shouldn't pay for a look at the catalog.
        let has_time = records.first().is_some_and(|first| first.timestamp_us.is_some());
        let Some(age) = has_time.then(|| retain_age(logs, name)).flatten() else { return 0 };
        let oldest_us = micros_ago(age);
        let n_records = NewRecord::count_before(records, oldest_us);
        if n_records == 0 || log.time_rules().is_append_time {
            return 0;
        }
        // If the log has a newer record, the batch gets that record's time. The box keeps every append's future small.
        if Box::pin(newest_time(log)).await >= Some(oldest_us) {
            return 0;
        }
        if self.try_claim_warning(name.topic_name()) {
            tracing::warn!(
                log = name.as_str(),
                "a client appends records whose timestamps are older than the retention, which may remove them at \
                 once: give them the present time, or raise the retention"
            );
        }
        n_records
    }

    fn try_claim_warning(&self, topic: LogName) -> bool {
        let mut warned = self.warned_of_expiry.lock();
        warned.take_if(|(since, _)| since.elapsed() >= WARNING_INTERVAL);
        warned.get_or_insert_with(|| (Instant::now(), BTreeSet::new())).1.insert(topic)
    }

    /// A page of the logs that `is_visible` accepts, and the name after which the next page begins.
    pub(crate) async fn page(
        &self,
        after: Option<LogName>,
        limit: Option<u64>,
        is_visible: impl Fn(&LogName) -> bool + Send + 'static,
    ) -> Result<(Vec<LogSummary>, Option<LogName>), ServiceError> {
        let limit = limit.unwrap_or(MAX_PAGE_LOGS).min(MAX_PAGE_LOGS) as usize;
        let mut logs = self.set()?.list(after, limit + 1, is_visible).await?;
        let has_more = logs.len() > limit;
        logs.truncate(limit);
        let next_after = logs.last().filter(|_| has_more).map(|last| last.name.clone());
        Ok((logs, next_after))
    }

    /// Why clients should fail over.
    pub(crate) fn unready(&self) -> Option<ServiceError> {
        self.set().map_or_else(Some, |set| set.backend.unready())
    }

    /// Waits until the logs are open.
    pub(crate) async fn opened(&self) -> &Logs {
        &self.opened.wait().await.set
    }

    pub(crate) fn cluster(&self) -> Option<ClusterInfo> {
        self.set().ok()?.backend.cluster()
    }

    /// Whether the logs are replicated. That is known before [`LogRegistry::cluster`] is.
    pub(crate) const fn is_replicated(&self) -> bool {
        self.is_replicated
    }
}

/// The time of the newest record in this server's copy of a log. Unlike a lookup by time, this waits for no quorum.
async fn newest_time(log: &LogHandle) -> Option<u64> {
    let LogInfo { lowest, next, .. } = log.info();
    let newest = Offset(log.append_offset().0.checked_sub(1)?);
    if newest < lowest {
        return None;
    }
    if newest < next
        && let Ok(record) = log.read(newest).await
    {
        return record.timestamp_us;
    }
    // The newest record may be undecided or aborted, or the log may end with a gap, as a Kafka topic's copy does.
    log.details().await.ok()?.ends.last_timestamp_us
}

/// The age at which this server removes the records of a log.
fn retain_age(logs: &Logs, name: &LogName) -> Option<Duration> {
    let catalog = logs.backend.cached_catalog()?;
    logs.backend.default_retention().with(&catalog.get(name).ok()?.settings).max_age
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::{Log, RecoveryProgress};
    use crate::testing::standalone::LocalLogSet;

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
        note.wait("b doesn't respond".to_owned());
        let refusal = logs.unready().expect("an error");
        assert_eq!(refusal.to_string(), "this node waits for its cluster: b doesn't respond");
        assert!(logs.is_replicated() && logs.cluster().is_none());
        let mut opened = std::pin::pin!(logs.opened());
        assert!(futures_util::poll!(&mut opened).is_pending());

        let dir = tempfile::tempdir().expect("a directory");
        let log = Log::open_default(dir.path()).expect("a log");
        let set = LocalLogSet::start(log, <_>::default(), None).expect("storage threads");
        set.offer(&logs);
        opened.await;
        assert!(logs.get(&default, None).await.is_ok() && logs.set().is_ok());
        assert!(logs.unready().is_none());
        set.close().await.expect("a close");
    }
}

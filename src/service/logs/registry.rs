//! The logs that a server offers. Every protocol resolves a name to a [`LogHandle`] here, once for each request.

use std::fmt;
use std::sync::Arc;

use tokio::sync::SetOnce;

use super::expiry::ExpiryCheck;
use super::reads::LocalCopy;
use crate::decoding::DEFAULT_TOPIC;
use crate::log::{CatalogError, CursorStatus, CursorUpdate, LogError, LogId, LogName, LogSummary};
use crate::service::audit::{Actor, Event, Summary};
use crate::service::vitals::Vitals;
use crate::service::{
    Append, ClusterInfo, CommitLog, LogHandle, Logs, NewRecord, PendingAppend, ProgressNote,
    Records, ServiceError,
};

/// The default and the largest number of logs in a page.
const MAX_PAGE_LOGS: u64 = 1000;

/// The logs of a server. It listens while they are still being opened; until then, calls fail with `starting`.
#[derive(Debug, Default)]
pub(crate) struct LogRegistry {
    opened: SetOnce<Opened>,
    progress: ProgressNote,
    is_replicated: bool,
    expiry: ExpiryCheck,
    /// The frequent removals by clients of all interfaces.
    pub(crate) summary: Summary,
    pub(crate) vitals: Arc<Vitals>,
}

struct Opened {
    default: LogHandle,
    /// `None` if there is only the default log.
    set: Option<Logs>,
}

impl fmt::Debug for Opened {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Opened")
    }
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
    pub(crate) fn starting(progress: ProgressNote, is_replicated: bool) -> LogRegistry {
        LogRegistry { progress, is_replicated, ..LogRegistry::default() }
    }

    pub(crate) fn with_vitals(self, vitals: Arc<Vitals>) -> LogRegistry {
        LogRegistry { vitals, ..self }
    }

    /// Sets cursors for a client, and leaves a trace if that releases a hold or moves a group.
    pub(crate) async fn set_cursors(
        &self,
        actor: &Actor,
        updates: Vec<(LogName, Option<LogId>, CursorUpdate)>,
    ) -> Result<Vec<CursorStatus>, ServiceError> {
        let logs = self.set()?;
        let mut events = Vec::new();
        if let Some(catalog) = logs.backend.cached_catalog() {
            for (log, _, update) in &updates {
                events.extend(Event::of_cursor_update(&catalog, log, update));
            }
        }
        let cursors = logs.set_cursors(updates).await?;
        for event in events {
            self.summary.add(actor, event, 1);
        }
        Ok(cursors)
    }

    /// Offers one log. Only the first call of this or of [`LogRegistry::open_all`] counts.
    pub(crate) fn open_log(&self, log: Arc<impl CommitLog>) {
        let _ =
            self.opened.set(Opened { default: LogHandle::new(LogId::default(), log), set: None });
    }

    /// Offers a default log, and the named logs beside it.
    pub(crate) fn open_all(&self, default: Arc<impl CommitLog + LocalCopy>, set: Logs) {
        let default = LogHandle::of_copy(LogId::default(), default);
        let _ = self.opened.set(Opened { default, set: Some(set) });
    }

    fn now(&self) -> Result<&Opened, ServiceError> {
        let opened = self.opened.get().ok_or_else(|| self.progress.refusal())?;
        opened.default.starting().map_or(Ok(opened), Err)
    }

    pub(crate) fn default_log(&self) -> Result<&LogHandle, ServiceError> {
        Ok(&self.now()?.default)
    }

    /// Named logs and cursors, if the server has them.
    pub(crate) fn set(&self) -> Result<&Logs, ServiceError> {
        Ok(self.now()?.set.as_ref().ok_or(LogError::UpgradeNeeded)?)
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
                Err(LogError::from(CatalogError::LogReplaced { name: name.to_string() }).into())
            }
            _ => self.set()?.handle(name, id).await,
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
        if self.vitals.has_registry && name.topic() == DEFAULT_TOPIC {
            let name = DEFAULT_TOPIC.to_owned();
            let reserved = LogError::from(CatalogError::TopicReserved { name });
            return Err(SubmitError::Service(reserved.into()));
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
        let n_expired = match self.set().ok() {
            Some(set) => self.expiry.count(set, (name, log), records).await,
            None => 0,
        };
        Ok(Queued { pending: log.submit_append(append).await?, n_expired })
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

    /// Why clients should fail over. A named log's trouble is no reason: the others still work.
    pub(crate) fn unready(&self) -> Option<ServiceError> {
        self.default_log().map_or_else(Some, |log| log.unready())
    }

    /// Waits until the logs are open, and returns the default one.
    pub(crate) async fn opened(&self) -> &LogHandle {
        let default = &self.opened.wait().await.default;
        default.opened().await;
        default
    }

    pub(crate) fn cluster(&self) -> Option<ClusterInfo> {
        self.default_log().ok()?.cluster()
    }

    /// Whether the logs are replicated. That is known before [`LogRegistry::cluster`] is.
    pub(crate) fn is_replicated(&self) -> bool {
        self.is_replicated || self.opened.get().is_some_and(|opened| opened.default.is_replicated())
    }
}

//! Runs a request: reads the topic to its confirmed end, lets a handler decide, and appends its records at that end.
//!
//! If another change was first, or the answer to the append is lost, this reads on and decides again.

use std::cell::OnceCell;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, timeout_at};

use super::call::{Call, Outcome};
use super::error::{ApiError, Result, STORE_FAILED, TIMED_OUT};
use super::ids::{ForeignIds, IdsByForm};
use super::index_warnings::IndexWarnings;
use super::request::RegistryRequest;
use super::routes::Route;
use crate::error::StableCode;
use crate::locks::Mutex;
use crate::log::{LogError, LogId, LogSettings, TopicAction, TopicChange};
use crate::service::blocking::spawn_blocking;
use crate::service::{Append, Batch, Offset, Records, ScanLimits, Schemas, ServiceError, Snapshot};
use crate::telemetry::RegistryStats;

/// How long a request is retried, and the pause before each retry.
const RETRY_TIME: Duration = Duration::from_secs(10);
const RETRY_PAUSE: Duration = Duration::from_millis(5);

/// How often an idle server reads what is new.
const FOLLOW_INTERVAL: Duration = Duration::from_secs(1);

/// How many handlers run at a time, for requests with a body and for others. Each may parse schemas, which takes much
/// memory. They are counted apart, so that slow checks don't hold up consumers.
const MAX_CHECKS: usize = 2;
const MAX_QUERIES: usize = 4;

#[derive(Debug)]
pub(crate) struct SchemaRegistry {
    schemas: Arc<Schemas>,
    ids_by_form: Mutex<IdsByForm>,
    index_warnings: IndexWarnings,
    checks: Arc<Semaphore>,
    queries: Arc<Semaphore>,
    /// The changes of one server take turns, since only one of those on the same snapshot could succeed.
    turn: tokio::sync::Mutex<()>,
}

/// A change whose answer is lost, and where it was to be appended.
struct Unanswered {
    log: LogId,
    offset: Offset,
    outcome: Outcome,
}

/// What a request keeps between its attempts.
struct Attempts<'a> {
    route: &'static Route,
    request: Arc<RegistryRequest>,
    deadline: Instant,
    turn: Option<tokio::sync::MutexGuard<'a, ()>>,
    unanswered: Option<Unanswered>,
    /// The fallback of the last outcome.
    fallback: Option<String>,
}

impl SchemaRegistry {
    pub(crate) fn new(schemas: Arc<Schemas>) -> SchemaRegistry {
        SchemaRegistry {
            schemas,
            ids_by_form: Mutex::default(),
            index_warnings: IndexWarnings::default(),
            checks: Arc::new(Semaphore::new(MAX_CHECKS)),
            queries: Arc::new(Semaphore::new(MAX_QUERIES)),
            turn: tokio::sync::Mutex::default(),
        }
    }

    /// Reads the topic in the background, so that the first request finds it read, and the metrics are current.
    pub(crate) async fn follow(self: Arc<Self>) -> Infallible {
        self.schemas.logs.opened().await;
        let mut last = Arc::<Snapshot>::default();
        loop {
            // Requests report a failure.
            if let Ok(snapshot) = self.schemas.read_local().await
                && !Arc::ptr_eq(&snapshot, &last)
            {
                if let (Some(problem), None) = (&snapshot.problem, &last.problem) {
                    tracing::warn!("the schema registry rejects changes, since {problem}");
                }
                let n_ignored = snapshot.contents.n_ignored;
                if n_ignored > last.contents.n_ignored {
                    tracing::warn!(
                        "the schema registry ignores {n_ignored} of the schemas in _schemas: they are unreadable, or \
                         Redpanda has written them for other offsets; if schemas are missing, copy the topic again \
                         with `proglog backup --kafka`, which keeps the offsets"
                    );
                }
                last = Arc::clone(&snapshot);
                let registry = Arc::clone(&self);
                let parse_new = move || {
                    registry.index_warnings.check_new(&snapshot);
                    registry.foreign_ids(&snapshot).update();
                };
                let _ = spawn_blocking(parse_new).await;
            }
            sleep(FOLLOW_INTERVAL).await;
        }
    }

    pub(crate) fn stats(&self) -> RegistryStats {
        let snapshot = self.schemas.latest();
        RegistryStats {
            n_subjects: snapshot.contents.n_subjects(),
            n_versions: snapshot.contents.n_versions(),
            is_incomplete: snapshot.problem.is_some(),
        }
    }

    /// Returns the body of the response.
    pub(crate) async fn handle(
        self: &Arc<Self>,
        route: &'static Route,
        request: RegistryRequest,
    ) -> Result<String> {
        let request = Arc::new(request);
        if route.resolves_id() {
            let local = self.schemas.read_local().await.unwrap_or_else(|_| self.schemas.latest());
            if let Ok(outcome) = self.decide(route, &request, &local, false).await {
                return Ok(outcome.body);
            }
        }

        let deadline = Instant::now() + RETRY_TIME;
        let mut attempts =
            Attempts { route, request, deadline, turn: None, unanswered: None, fallback: None };
        let error = loop {
            let cause = match self.attempt(&mut attempts).await {
                Ok(Some(body)) => return Ok(body),
                Ok(None) => "Other changes were in the way".to_owned(),
                Err(error) if error.is_transient => {
                    sleep(RETRY_PAUSE).await;
                    error.message
                }
                Err(error) => break error,
            };
            if Instant::now() >= deadline {
                let message = format!("The request has timed out, so try it again. {cause}");
                break ApiError::new(TIMED_OUT, message);
            }
        };

        if let Some(body) = attempts.fallback {
            self.index_warnings.warn(&attempts.request.subject());
            return Ok(body);
        }
        Err(if attempts.unanswered.is_some() { unknown_outcome() } else { error })
    }

    /// `None` if the request has to be decided again.
    async fn attempt<'a>(
        self: &'a Arc<Self>,
        attempts: &mut Attempts<'a>,
    ) -> Result<Option<String>> {
        let snapshot = self.schemas.read_confirmed().await?;
        let request = Arc::clone(&attempts.request);
        if let Some(earlier) = &attempts.unanswered
            && self.is_stored(earlier, &snapshot).await?
        {
            earlier.outcome.event.iter().for_each(|event| request.actor.log(event));
            return Ok(Some(earlier.outcome.body.clone()));
        }
        // Once another record has its offset, the earlier attempt can't be stored any more.
        attempts.unanswered.take_if(|earlier| earlier.offset < snapshot.next);
        attempts.fallback = None;
        let outcome = self.decide(attempts.route, &request, &snapshot, true).await?;
        attempts.fallback.clone_from(&outcome.fallback);
        if outcome.records.is_empty() {
            return Ok(Some(outcome.body));
        }

        if attempts.turn.is_none() {
            attempts.turn = self.turn.try_lock().ok();
        }
        if attempts.turn.is_none() {
            attempts.turn = timeout_at(attempts.deadline, self.turn.lock()).await.ok();
            return Ok(None);
        }
        let Some(log) = snapshot.log else { return self.create_topic().await.map(|()| None) };
        self.check_topic()?;
        let batch =
            Batch { records: outcome.records.clone(), expected_offset: Some(snapshot.next) };
        let appended = request.actor.record(outcome.event.clone(), self.append(log, batch)).await;
        // A registration has no event. It is safe to repeat, since it finds itself.
        if outcome.event.is_some()
            && matches!(appended, Err(ServiceError { code: StableCode::AnswerLost, .. }))
        {
            attempts.unanswered = Some(Unanswered { log, offset: snapshot.next, outcome });
            return Err(ServiceError::answer_lost().into());
        }
        appended?;
        if outcome.event.is_some() {
            // A follower would otherwise know the id of a deleted schema for another moment.
            let _ = self.schemas.read_confirmed().await;
        }
        Ok(Some(outcome.body))
    }

    /// Runs the handler on a thread that may block.
    async fn decide(
        self: &Arc<Self>,
        route: &'static Route,
        request: &Arc<RegistryRequest>,
        snapshot: &Arc<Snapshot>,
        is_confirmed: bool,
    ) -> Result<Outcome> {
        let permits = if request.body.is_empty() { &self.queries } else { &self.checks };
        let permit = Arc::clone(permits).acquire_owned().await;

        let registry = Arc::clone(self);
        let request = Arc::clone(request);
        let snapshot = Arc::clone(snapshot);
        let decide = move || {
            let _permit = permit;
            let call = Call {
                request: &request,
                contents: &snapshot.contents,
                problem: snapshot.problem.as_deref(),
                is_confirmed,
                schemas_topic: &registry.schemas.topic,
                foreign_ids: registry.foreign_ids(&snapshot),
                index_warnings: &registry.index_warnings,
                users: OnceCell::new(),
            };

            let outcome = (route.handler)(&call);
            // Both a change and a rejection may be wrong without the missing records.
            match &outcome {
                Ok(outcome) if outcome.records.is_empty() => {}
                Err(error) if error.status() == 403 => {}
                _ => call.require_complete()?,
            }
            outcome
        };
        spawn_blocking(decide).await.map_err(ServiceError::internal)?
    }

    fn foreign_ids<'a>(&'a self, snapshot: &'a Snapshot) -> ForeignIds<'a> {
        ForeignIds { known: &self.ids_by_form, snapshot }
    }

    async fn append(&self, log: LogId, batch: Batch) -> std::result::Result<(), ServiceError> {
        let log = self.schemas.logs.get(&self.schemas.topic, Some(log)).await?;
        log.submit_append(Append::new(Records::Separate(batch), None)).await?.await.map(drop)
    }

    /// Whether a change was made although its answer is lost. Deciding it again could make it twice, and so delete two
    /// versions in place of the latest.
    async fn is_stored(&self, change: &Unanswered, snapshot: &Snapshot) -> Result<bool> {
        let sent = &change.outcome.records;
        let end = Offset(change.offset.0 + sent.len() as u64);
        if snapshot.log != Some(change.log) {
            return Err(unknown_outcome());
        }
        if snapshot.next < end {
            return Ok(false);
        }
        let log = self.schemas.logs.get(&self.schemas.topic, Some(change.log)).await?;
        let limits = ScanLimits {
            end: Some(end),
            max_records: sent.len(),
            max_bytes: usize::MAX,
            skips_corrupt: false,
        };
        let stored = log.scan(change.offset, limits).await?.records;
        if stored.len() < sent.len() {
            // Compaction has removed the evidence.
            return Err(unknown_outcome());
        }
        Ok(stored.iter().zip(sent).all(|(it, sent)| it.key == sent.key && it.value == sent.value))
    }

    async fn create_topic(&self) -> Result<()> {
        let settings = LogSettings { compact: true, ..LogSettings::default() };
        let action = TopicAction::Create { n_partitions: 1, settings };
        let change = TopicChange::new(&self.schemas.topic, action);
        Ok(self.schemas.logs.set()?.change_topic(change).await?)
    }

    /// Fails if the topic could lose a change, or if other readers would expect it elsewhere.
    fn check_topic(&self) -> Result<()> {
        let backend = &self.schemas.logs.set()?.backend;
        let catalog = backend.cached_catalog().unwrap_or_default();
        let logs = catalog.topic(&self.schemas.topic);
        let problem = match &logs.map_err(|error| ServiceError::from(LogError::from(error)))?[..] {
            [_, other, ..] => format!(
                "has more than one partition: check that only the first has records, and delete the others, as with \
                 `proglog logs delete {} --yes`",
                other.name
            ),
            [log] if !backend.default_retention().with(&log.settings).keeps_all() => {
                "loses records to retention: run `proglog topics set _schemas --compact --retain-age unlimited \
                 --retain-bytes unlimited --yes`"
                    .to_owned()
            }
            _ => return Ok(()),
        };
        Err(ApiError::new(
            STORE_FAILED,
            format!("Nothing was changed, since the topic _schemas {problem}"),
        ))
    }
}

fn unknown_outcome() -> ApiError {
    ApiError::new(STORE_FAILED, "The change may have been made or not: check before you repeat it")
}

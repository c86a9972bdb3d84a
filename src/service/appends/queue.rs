//! The budget for batches that wait to be appended, and a queue within it.
//!
//! A batch reserves its share before it is queued, and keeps it until it has a result. So a caller that gets
//! `busy` knows that nothing of its batch was appended.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::timeout;
use tracing::Span;

use crate::locks::Mutex;
use crate::log::DEFAULT_MAX_WAITING_BYTES;
use crate::service::types::record::BatchSize;
use crate::service::{AppendAnswer, PendingAppend, ServiceError};
use crate::telemetry::SPANS;

/// The limits of the appends that wait for a server's storage threads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LocalLogConfig {
    /// Bytes of batches that may wait. Default 8 MiB, at most 4 GiB. A larger batch waits until it is alone.
    pub max_waiting_bytes: u64,
    /// The number of batches that may wait: each counts as at least that share of the bytes. Default 4,096, at least 1.
    pub max_waiting_batches: usize,
    /// The size at which a group takes no further batch. Default 1 MiB.
    pub max_group_bytes: u64,
    /// The enqueue timeout: how long an append waits for queue capacity before it fails with `busy`.
    /// Default 5 s.
    pub room_wait: Duration,
}

impl Default for LocalLogConfig {
    fn default() -> Self {
        LocalLogConfig {
            max_waiting_bytes: DEFAULT_MAX_WAITING_BYTES,
            max_waiting_batches: 4096,
            max_group_bytes: 1 << 20,
            room_wait: Duration::from_secs(5),
        }
    }
}

/// A batch's place in the queue, and the channel for its result.
#[derive(Debug)]
pub(crate) struct Ticket {
    pub(crate) answer: AppendAnswer,
    /// When the caller submitted the batch, if appends are measured.
    pub(crate) started: Option<std::time::Instant>,
    pub(crate) span: AppendSpan,
    /// The batch's share of the budget. Dropping the ticket releases it.
    _permit: OwnedSemaphorePermit,
}

/// Bounds the batches that wait, in bytes and in number.
#[derive(Debug)]
pub(crate) struct QueueBudget {
    capacity: Arc<Semaphore>,
    max_bytes: u32,
    min_batch_bytes: u32,
    enqueue_timeout: Duration,
}

impl QueueBudget {
    pub(crate) fn new(config: &LocalLogConfig) -> QueueBudget {
        let max_bytes = u32::try_from(config.max_waiting_bytes).unwrap_or(u32::MAX);
        let max_batches = u32::try_from(config.max_waiting_batches).unwrap_or(u32::MAX).max(1);
        QueueBudget {
            capacity: Arc::new(Semaphore::new(max_bytes as usize)),
            max_bytes,
            min_batch_bytes: max_bytes / max_batches,
            enqueue_timeout: config.room_wait,
        }
    }

    /// Admits a batch as soon as there is capacity.
    pub(crate) async fn admit(
        &self,
        size: BatchSize,
        started: Option<std::time::Instant>,
    ) -> Result<(Ticket, PendingAppend), ServiceError> {
        let span = AppendSpan::begin();
        // A batch larger than the whole budget takes all of it, since it would wait forever for more.
        let bytes =
            size.memory_bytes.clamp(self.min_batch_bytes.into(), self.max_bytes.into()) as u32;
        // Usually there is capacity, and then no timer has to be set.
        let permit = match Arc::clone(&self.capacity).try_acquire_many_owned(bytes) {
            Ok(permit) => permit,
            Err(_) => {
                let permit = Arc::clone(&self.capacity).acquire_many_owned(bytes);
                let permit = Box::pin(timeout(self.enqueue_timeout, permit)).await;
                permit.map_err(|_| self.busy())?.map_err(|_| ServiceError::closed())?
            }
        };
        let (answer, pending) = PendingAppend::new();
        Ok((Ticket { answer, started, span, _permit: permit }, pending))
    }

    /// Rejects further batches, including those that wait for capacity.
    pub(crate) fn close(&self) {
        self.capacity.close();
    }

    fn busy(&self) -> ServiceError {
        let free = self.capacity.available_permits() as u64;
        ServiceError::busy(u64::from(self.max_bytes).saturating_sub(free))
    }
}

/// The callers' end of a queue that one task takes from.
#[derive(Debug)]
pub(crate) struct Queue<T> {
    /// `None` once the queue is closed. The mutex is a plain one, since nothing awaits while it is locked.
    jobs: Mutex<Option<mpsc::UnboundedSender<T>>>,
    budget: QueueBudget,
}

impl<T> Queue<T> {
    pub(crate) fn new(config: &LocalLogConfig) -> (Queue<T>, mpsc::UnboundedReceiver<T>) {
        let (jobs, waiting) = mpsc::unbounded_channel();
        (Queue { jobs: Mutex::new(Some(jobs)), budget: QueueBudget::new(config) }, waiting)
    }

    /// Admits a batch as soon as there is capacity.
    pub(crate) async fn admit(
        &self,
        size: BatchSize,
        started: Option<std::time::Instant>,
    ) -> Result<(Ticket, PendingAppend), ServiceError> {
        self.budget.admit(size, started).await
    }

    pub(crate) fn send(&self, item: T) -> Result<(), ServiceError> {
        let jobs = self.jobs.lock();
        jobs.as_ref().and_then(|jobs| jobs.send(item).ok()).ok_or_else(ServiceError::closed)
    }

    /// Rejects further batches, including those that wait for capacity. Batches in the queue stay.
    pub(crate) fn close(&self) {
        self.budget.close();
        self.jobs.lock().take();
    }
}

// The spans of an append in a trace: how long it waited in the queue, and which commit wrote it.

/// The span `queue_wait` of one append. Empty, and nearly free, unless spans are recorded.
#[derive(Debug)]
pub(crate) struct AppendSpan(Option<Box<Spans>>);

#[derive(Debug)]
struct Spans {
    request: Span,
    /// Held only to be dropped when the wait is over, which ends the span.
    _queue_wait: Span,
}

impl AppendSpan {
    /// Begins the wait, within the span of the current request.
    pub(crate) fn begin() -> AppendSpan {
        let queue_wait = tracing::info_span!(target: SPANS, "queue_wait");
        if queue_wait.is_disabled() {
            return AppendSpan(None);
        }
        AppendSpan(Some(Box::new(Spans { request: Span::current(), _queue_wait: queue_wait })))
    }

    /// Ends the wait of a whole group, and begins the span of its commit. That span is a child of the first request,
    /// and linked to the others.
    pub(crate) fn commit<'a>(group: impl Iterator<Item = &'a mut AppendSpan>) -> Span {
        let mut commit = Span::none();
        for Spans { request, .. } in group.filter_map(|span| span.0.take()).map(|spans| *spans) {
            if commit.is_disabled() {
                commit = tracing::info_span!(target: SPANS, parent: &request, "commit");
            } else {
                commit.follows_from(&request);
            }
        }
        commit
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::StableCode;
    use crate::service::{Batch, NewRecord};

    struct Job {
        batch: Batch,
        _ticket: Ticket,
    }

    impl Queue<Job> {
        async fn push(&self, batch: Batch) -> Result<PendingAppend, ServiceError> {
            let (ticket, pending) = self.admit(batch.size(), None).await?;
            self.send(Job { batch, _ticket: ticket }).map(|()| pending)
        }
    }

    fn queue(room_wait: Duration) -> (Queue<Job>, mpsc::UnboundedReceiver<Job>) {
        let config = LocalLogConfig {
            max_waiting_bytes: 1000,
            max_waiting_batches: 2,
            room_wait,
            max_group_bytes: 0,
        };
        Queue::new(&config)
    }

    fn batch(bytes: usize) -> Batch {
        Batch::of(NewRecord::new(vec![b'x'; bytes]))
    }

    #[tokio::test]
    async fn a_queue_at_its_byte_limit_is_busy_until_a_job_is_done() {
        let (queue, mut waiting) = queue(Duration::from_millis(20));
        queue.push(batch(900)).await.expect("fits");
        let error = queue.push(batch(900)).await.expect_err("no capacity");
        assert_eq!(error.number("waiting_bytes"), Some(964), "{error:?}");
        drop(waiting.recv().await.expect("a job"));
        queue.push(batch(900)).await.expect("capacity again");
    }

    #[tokio::test]
    async fn a_queue_at_its_batch_limit_is_busy() {
        let (queue, _waiting) = queue(Duration::from_millis(20));
        queue.push(batch(1)).await.expect("first");
        queue.push(batch(1)).await.expect("second");
        let error = queue.push(batch(1)).await.expect_err("no slot");
        assert!(error.code == StableCode::Busy, "{error:?}");
    }

    #[tokio::test]
    async fn a_batch_greater_than_the_queue_passes_alone() {
        let (queue, mut waiting) = queue(Duration::from_millis(20));
        queue.push(batch(5000)).await.expect("takes all of it");
        assert!(queue.push(batch(1)).await.is_err());
        assert_eq!(waiting.recv().await.expect("a job").batch, batch(5000));
    }

    #[tokio::test]
    async fn a_closed_queue_keeps_what_it_took_and_rejects_the_rest() {
        let (queue, mut waiting) = queue(Duration::MAX);
        queue.push(batch(900)).await.expect("fits");
        let (blocked, ()) = tokio::join!(queue.push(batch(900)), async { queue.close() });
        assert!(
            matches!(blocked, Err(ServiceError { code: StableCode::Closed, .. })),
            "{blocked:?}"
        );
        assert!(matches!(
            queue.push(batch(1)).await,
            Err(ServiceError { code: StableCode::Closed, .. })
        ));
        assert_eq!(waiting.recv().await.expect("still there").batch, batch(900));
        assert!(waiting.recv().await.is_none());
    }
}

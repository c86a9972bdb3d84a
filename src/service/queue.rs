//! The queue of batches that wait to be appended: bounded in bytes by a semaphore, and in number by its channel.
//!
//! A batch reserves its capacity before it enters the queue, and keeps it until it has a result. So a caller that gets
//! [`ServiceError::Busy`] knows that nothing of its batch was appended.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::{Instant, timeout};

use super::append_span::AppendSpan;
use super::record::BatchSize;
use super::{AppendAnswer, Batch, PendingAppend, ServiceError};

/// A batch in the queue, and the channel for its result.
#[derive(Debug)]
pub(crate) struct Job {
    pub(crate) batch: Batch,
    pub(crate) size: BatchSize,
    pub(crate) answer: AppendAnswer,
    /// When the caller submitted the batch, if appends are measured.
    pub(crate) started: Option<std::time::Instant>,
    /// When the append times out, if the queue has an append timeout.
    pub(crate) deadline: Option<Instant>,
    pub(crate) span: AppendSpan,
    /// The batch's share of the queue's capacity. Dropping the job releases it.
    _permit: OwnedSemaphorePermit,
}

/// The limits of a queue.
#[derive(Clone, Copy, Debug)]
pub(crate) struct QueueLimits {
    pub(crate) max_waiting_bytes: u32,
    pub(crate) max_waiting_batches: usize,
    /// How long a caller waits for capacity before it gets [`ServiceError::Busy`].
    pub(crate) enqueue_timeout: Duration,
    /// Sets [`Job::deadline`]. The consumer enforces that, not the queue.
    pub(crate) append_timeout: Option<Duration>,
}

/// The capacity for one batch: a slot of the channel, and bytes of the semaphore.
type Permits = (mpsc::OwnedPermit<Job>, OwnedSemaphorePermit);

/// The callers' end of the queue.
#[derive(Debug)]
pub(crate) struct Queue {
    /// `None` once the queue is closed. The mutex is a plain one, since nothing awaits while it is locked.
    jobs: Mutex<Option<mpsc::Sender<Job>>>,
    capacity: Arc<Semaphore>,
    limits: QueueLimits,
}

impl Queue {
    /// Creates a queue and the end that the storage thread takes jobs from.
    pub(crate) fn new(limits: QueueLimits) -> (Queue, mpsc::Receiver<Job>) {
        let (jobs, waiting) = mpsc::channel(limits.max_waiting_batches);
        let capacity = Arc::new(Semaphore::new(limits.max_waiting_bytes as usize));
        (Queue { jobs: Mutex::new(Some(jobs)), capacity, limits }, waiting)
    }

    /// Enqueues a batch as soon as there is capacity.
    pub(crate) async fn push(
        &self,
        batch: Batch,
        started: Option<std::time::Instant>,
    ) -> Result<PendingAppend, ServiceError> {
        let span = AppendSpan::begin();
        let deadline = self.limits.append_timeout.map(|wait| Instant::now() + wait);
        // The storage thread runs until the last sender is dropped, so a job sent through this one is written.
        let jobs = self.jobs.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let jobs = jobs.ok_or(ServiceError::Closed)?;
        let size = batch.size();
        let bytes = self.permits_for(&size);
        let (slot, permit) = match self.try_reserve(&jobs, bytes) {
            Some(taken) => taken,
            None => {
                let wait = timeout(self.limits.enqueue_timeout, self.reserve(jobs, bytes));
                wait.await.map_err(|_| self.busy())??
            }
        };
        let (answer, pending) = PendingAppend::new();
        slot.send(Job { batch, size, answer, started, deadline, span, _permit: permit });
        Ok(pending)
    }

    /// Rejects further batches, including those that wait for capacity. Batches in the queue stay.
    pub(crate) fn close(&self) {
        self.capacity.close();
        self.jobs.lock().unwrap_or_else(PoisonError::into_inner).take();
    }

    /// The bytes of capacity that a batch takes. One larger than the whole queue takes all of it, since it would wait
    /// forever for more.
    fn permits_for(&self, size: &BatchSize) -> u32 {
        let bytes = u32::try_from(size.memory_bytes).unwrap_or(u32::MAX);
        bytes.min(self.limits.max_waiting_bytes)
    }

    /// Reserves capacity without waiting. Usually there is some, and then no timer has to be set.
    fn try_reserve(&self, jobs: &mpsc::Sender<Job>, bytes: u32) -> Option<Permits> {
        let permit = Arc::clone(&self.capacity).try_acquire_many_owned(bytes).ok()?;
        let slot = jobs.clone().try_reserve_owned().ok()?;
        Some((slot, permit))
    }

    async fn reserve(&self, jobs: mpsc::Sender<Job>, bytes: u32) -> Result<Permits, ServiceError> {
        let permit = Arc::clone(&self.capacity).acquire_many_owned(bytes).await;
        let permit = permit.map_err(|_| ServiceError::Closed)?;
        let slot = jobs.reserve_owned().await.map_err(|_| ServiceError::Closed)?;
        Ok((slot, permit))
    }

    fn busy(&self) -> ServiceError {
        let free = self.capacity.available_permits() as u64;
        ServiceError::Busy {
            waiting_bytes: u64::from(self.limits.max_waiting_bytes).saturating_sub(free),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::service::NewRecord;

    fn limits() -> QueueLimits {
        QueueLimits {
            max_waiting_bytes: 1000,
            max_waiting_batches: 2,
            enqueue_timeout: Duration::from_millis(20),
            append_timeout: None,
        }
    }

    fn batch(bytes: usize) -> Batch {
        Batch::of(NewRecord::new(vec![b'x'; bytes]))
    }

    #[tokio::test]
    async fn a_queue_at_its_byte_limit_is_busy_until_a_job_is_done() {
        let (queue, mut waiting) = Queue::new(limits());
        queue.push(batch(900), None).await.expect("fits");
        let error = queue.push(batch(900), None).await.expect_err("no capacity");
        assert!(matches!(error, ServiceError::Busy { waiting_bytes: 964 }), "{error:?}");
        drop(waiting.recv().await.expect("a job"));
        queue.push(batch(900), None).await.expect("capacity again");
    }

    #[tokio::test]
    async fn a_queue_at_its_batch_limit_is_busy() {
        let (queue, _waiting) = Queue::new(limits());
        queue.push(batch(1), None).await.expect("first");
        queue.push(batch(1), None).await.expect("second");
        let error = queue.push(batch(1), None).await.expect_err("no slot");
        assert!(matches!(error, ServiceError::Busy { .. }), "{error:?}");
    }

    #[tokio::test]
    async fn a_batch_greater_than_the_queue_passes_alone() {
        let (queue, mut waiting) = Queue::new(limits());
        queue.push(batch(5000), None).await.expect("takes all of it");
        assert!(queue.push(batch(1), None).await.is_err());
        assert_eq!(waiting.recv().await.expect("a job").batch, batch(5000));
    }

    #[tokio::test]
    async fn a_closed_queue_keeps_what_it_took_and_rejects_the_rest() {
        let (queue, mut waiting) =
            Queue::new(QueueLimits { enqueue_timeout: Duration::MAX, ..limits() });
        queue.push(batch(900), None).await.expect("fits");
        let (blocked, ()) = tokio::join!(queue.push(batch(900), None), async { queue.close() });
        assert!(matches!(blocked, Err(ServiceError::Closed)), "{blocked:?}");
        assert!(matches!(queue.push(batch(1), None).await, Err(ServiceError::Closed)));
        assert_eq!(waiting.recv().await.expect("still there").batch, batch(900));
        assert!(waiting.recv().await.is_none());
    }
}

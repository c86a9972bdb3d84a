//! Bounds the memory of all responses together.
//!
//! A response holds the bytes that its client hasn't read yet. Those are usually few, but a record may be many
//! megabytes long. So a large response reserves memory, and releases it once it is sent. If the budget is exhausted,
//! the record is dropped, and read again when memory is free. Small responses reserve nothing and never wait.

use std::mem;
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;
use std::time::Duration;

use axum::body::Body;
use http_body_util::BodyExt;
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout_at};

use super::byte_budget::{ByteBudget, Reservation};
use crate::service::ServiceError;

/// The part of each response that needs no reservation.
const FREE_BYTES: usize = 64 << 10;

/// The minimum budget for all responses.
const MIN_BUDGET_BYTES: u64 = 24 << 20;

/// The memory for responses of one interface.
#[derive(Debug)]
pub(crate) struct ResponseBudget {
    budget: ByteBudget,
    /// Limits concurrent reads: the size of a response is known only after it was read into memory.
    readers: Semaphore,
    /// How long a response may wait for memory.
    max_wait: Duration,
}

/// Carries the reservation for a gRPC response from the method, which makes the message, to the body that tonic encodes
/// it into. An extension of the request.
#[derive(Clone, Debug, Default)]
pub(crate) struct ReservationSlot(Arc<Mutex<Reservation>>);

impl ReservationSlot {
    /// Adds the reservation for the next message.
    pub(crate) fn put(&self, reservation: Reservation) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).merge(reservation);
    }

    /// Attaches reservations to the bytes of a response's body, so that each lasts until its bytes are sent.
    pub(crate) fn attach_to(self, body: Body) -> Body {
        Body::new(body.map_frame(move |frame| {
            frame.map_data(|bytes| {
                let mut slot = self.0.lock().unwrap_or_else(PoisonError::into_inner);
                mem::take(&mut *slot).attach_to(bytes)
            })
        }))
    }
}

impl ResponseBudget {
    /// Memory for two responses with the largest record; `max_wait` is how long a response waits for it.
    pub(crate) fn new(max_record_bytes: u64, max_wait: Duration) -> ResponseBudget {
        // In base64, and with the JSON around it.
        let max_bytes = max_record_bytes.saturating_mul(3).max(MIN_BUDGET_BYTES);
        let n_readers = thread::available_parallelism().map_or(2, usize::from).saturating_mul(2);
        let (budget, readers) = (ByteBudget::new(max_bytes), Semaphore::new(n_readers));
        ResponseBudget { budget, readers, max_wait }
    }

    /// Reads the content of a response, and reserves the `n_bytes` of memory that the response takes.
    ///
    /// # Errors
    /// The error of `read`; [`ServiceError::Busy`] if there is no memory for too long.
    pub(crate) async fn read<T, F: Future<Output = Result<T, ServiceError>>>(
        &self,
        read: impl Fn() -> F,
        n_bytes: impl Fn(&T) -> usize,
    ) -> Result<(T, Reservation), ServiceError> {
        let deadline = Instant::now() + self.max_wait;
        let mut expected_bytes = 0;
        loop {
            let reservation = timeout_at(deadline, self.budget.reserve(expected_bytes)).await;
            let mut reservation = reservation.map_err(|_| self.budget.busy())?;
            // Nobody closes the semaphore.
            let _reader = self.readers.acquire().await;
            let found = read().await?;
            expected_bytes = self.reserved_for(n_bytes(&found));
            if self.budget.resize(&mut reservation, expected_bytes).is_ok() {
                return Ok((found, reservation));
            }
        }
    }

    /// The bytes that a response of `n_bytes` has to reserve.
    fn reserved_for(&self, n_bytes: usize) -> usize {
        self.budget.clamp(n_bytes.saturating_sub(FREE_BYTES) as u64)
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures_util::FutureExt;

    use super::*;

    const WAIT: Duration = Duration::from_secs(10);
    const MAX_RECORD_BYTES: u64 = 4 << 20;

    /// Reads a response of `n_bytes`.
    async fn read(budget: &ResponseBudget, n_bytes: usize) -> Result<Reservation, ServiceError> {
        let read = budget.read(|| std::future::ready(Ok(n_bytes)), |n_bytes| *n_bytes).await;
        read.map(|(_, reservation)| reservation)
    }

    #[tokio::test(start_paused = true)]
    async fn large_responses_wait_for_memory_and_small_ones_do_not() {
        let budget = ResponseBudget::new(MAX_RECORD_BYTES, WAIT);
        let first = read(&budget, 16 << 20).await.expect("memory");
        assert!(matches!(read(&budget, 16 << 20).await, Err(ServiceError::Busy { .. })));
        read(&budget, FREE_BYTES).await.expect("it reserves none");
        let sending = first.attach_to(vec![1, 2, 3]);
        let mut second = pin!(read(&budget, 16 << 20));
        assert!(second.as_mut().now_or_never().is_none(), "it waits");
        assert_eq!(*sending, [1, 2, 3]);
        drop(sending);
        second.await.expect("memory again");
    }

    #[tokio::test(start_paused = true)]
    async fn the_budget_is_that_of_the_manual() {
        let manual = include_str!("../../../docs/reliability.md");
        let (_, row) = manual.split_once("| responses of all readers").expect("the row");
        let mut numbers = row.split([' ', ',']).filter_map(|word| word.parse::<usize>().ok());
        let (free_kib, all_mib) = (numbers.next().expect("KiB"), numbers.next().expect("MiB"));
        let budget = ResponseBudget::new(MAX_RECORD_BYTES, WAIT);
        let _most = read(&budget, (free_kib << 10) + (all_mib << 20) - 1).await.expect("memory");
        assert!(read(&budget, (free_kib << 10) + 2).await.is_err());
        read(&budget, (free_kib << 10) + 1).await.expect("the last byte");
    }

    #[tokio::test(start_paused = true)]
    async fn one_that_is_larger_than_the_budget_is_served_alone() {
        let budget = ResponseBudget::new(1, WAIT);
        let all = read(&budget, 1 << 30).await.expect("alone");
        assert!(read(&budget, 1 << 20).await.is_err());
        drop(all);
        read(&budget, 1 << 20).await.expect("memory again");
    }
}

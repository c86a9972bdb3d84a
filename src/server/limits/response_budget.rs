//! Bounds the memory of all responses together.
//!
//! A response holds the bytes that its client hasn't read yet, so it reserves memory until it is sent. There are two
//! pools, so that stuck clients hold up nobody else:
//!
//! - A response takes at most half of what is free in the *shared* pool, and never waits for it. Readers put fewer
//!   records into their responses as that pool fills.
//! - A response that is too large for that, such as one long record, takes memory from the *overflow* pool. If that is
//!   exhausted, the record is dropped, and read again when memory is free. A connection has one such response at a time.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout_at};

use super::byte_budget::{ByteBudget, Reservation, attach};
use super::permits::n_permits;
use crate::server::ServerConfig;
use crate::service::{ReadPermits, ServiceError};

/// A response up to this size is sent even if there is no memory for it.
pub(crate) const MAX_SMALL_BYTES: usize = 64 << 10;

/// The least that readers may put into a response. That much counts as a buffer of its connection or call.
const MIN_ROOM_BYTES: usize = 16 << 10;

const SHARED_BYTES: u64 = 24 << 20;
const MIN_OVERFLOW_BYTES: u64 = 48 << 20;

/// The memory for responses of one interface.
#[derive(Debug)]
pub(crate) struct ResponseBudget {
    shared: ByteBudget,
    overflow: ByteBudget,
    /// Limits concurrent reads: the size of a response is known only after it was read into memory.
    readers: ReadPermits,
    /// How long a response may wait for memory.
    max_wait: Duration,
}

/// Limits a connection with concurrent responses to one in the overflow pool. Clones share the limit.
#[derive(Clone, Debug)]
pub(crate) struct OverflowLimit(Arc<Semaphore>);

impl Default for OverflowLimit {
    fn default() -> OverflowLimit {
        OverflowLimit(Arc::new(Semaphore::new(1)))
    }
}

/// The memory of one response, until this is dropped.
#[derive(Debug, Default)]
pub(crate) struct ResponseReservation {
    memory: Reservation,
    /// The permit of an [`OverflowLimit`].
    permit: Option<OwnedSemaphorePermit>,
}

impl ResponseReservation {
    pub(crate) fn is_empty(&self) -> bool {
        self.memory.n_bytes() == 0
    }

    /// Ties the reservation to `bytes`: it ends when their last clone is dropped.
    pub(crate) fn attach_to(self, bytes: impl Into<Bytes>) -> Bytes {
        if self.is_empty() { bytes.into() } else { attach(self, bytes.into()) }
    }
}

impl ResponseBudget {
    pub(crate) fn new(config: &ServerConfig) -> ResponseBudget {
        // At least two responses with the largest record, in base64 and with the JSON around it.
        let overflow_bytes = config.max_record_bytes.saturating_mul(4).max(MIN_OVERFLOW_BYTES);
        ResponseBudget {
            shared: ByteBudget::new(SHARED_BYTES),
            overflow: ByteBudget::new(overflow_bytes),
            readers: ReadPermits::new(n_permits(2)),
            max_wait: config.write_stall_timeout,
        }
    }

    /// How many bytes a reader should put into a response now, unless its only record is longer.
    pub(crate) fn room(&self) -> usize {
        (self.shared.free_bytes() / 3).max(MIN_ROOM_BYTES)
    }

    /// Reads the content of a response, and reserves the `n_bytes` of memory that the response takes. `limit` is `None`
    /// if the connection has one response at a time anyway.
    ///
    /// # Errors
    /// The error of `read`; `busy` if there is no memory for too long.
    pub(crate) async fn read<T, F: Future<Output = Result<T, ServiceError>>>(
        &self,
        limit: Option<&OverflowLimit>,
        read: impl Fn() -> F,
        n_bytes: impl Fn(&T) -> usize,
    ) -> Result<(T, ResponseReservation), ServiceError> {
        let deadline = Instant::now() + self.max_wait;
        let mut awaited = ResponseReservation::default();
        loop {
            let missing_bytes = {
                let (found, _permit) = self.readers.run(&read).await;
                let found = found?;
                let n_bytes = n_bytes(&found);
                match self.reserve_with(limit, n_bytes, awaited) {
                    Ok(reservation) => return Ok((found, reservation)),
                    Err(_) => n_bytes,
                }
            };
            let waited = timeout_at(deadline, self.wait_for_overflow(limit, missing_bytes)).await;
            awaited = waited.map_err(|_| self.overflow.busy())?;
        }
    }

    /// Reserves memory for a response that exists already. It can't wait, since no budget would count it meanwhile.
    ///
    /// # Errors
    /// `busy` if there is no memory.
    pub(crate) fn try_reserve(
        &self,
        limit: Option<&OverflowLimit>,
        n_bytes: usize,
    ) -> Result<ResponseReservation, ServiceError> {
        self.reserve_with(limit, n_bytes, ResponseReservation::default())
    }

    /// `awaited` is what the response has of the overflow pool already.
    fn reserve_with(
        &self,
        limit: Option<&OverflowLimit>,
        n_bytes: usize,
        mut awaited: ResponseReservation,
    ) -> Result<ResponseReservation, ServiceError> {
        if n_bytes <= MIN_ROOM_BYTES {
            return Ok(ResponseReservation::default());
        }
        if n_bytes <= self.shared.free_bytes() / 2
            && let Ok(memory) = self.shared.try_reserve(n_bytes)
        {
            return Ok(ResponseReservation { memory, permit: None });
        }
        if n_bytes <= MAX_SMALL_BYTES {
            return Ok(ResponseReservation::default());
        }
        if let Some(limit) = limit.filter(|_| awaited.permit.is_none()) {
            let permit = Arc::clone(&limit.0).try_acquire_owned();
            awaited.permit = Some(permit.map_err(|_| self.overflow.busy())?);
        }
        self.overflow.resize(&mut awaited.memory, n_bytes).map(|()| awaited)
    }

    async fn wait_for_overflow(
        &self,
        limit: Option<&OverflowLimit>,
        n_bytes: usize,
    ) -> ResponseReservation {
        let permit = match limit {
            Some(limit) => Arc::clone(&limit.0).acquire_owned().await.ok(),
            None => None,
        };
        ResponseReservation { memory: self.overflow.reserve(n_bytes).await, permit }
    }

    #[cfg(test)]
    pub(crate) fn reserved_bytes(&self) -> usize {
        self.shared.reserved_bytes() + self.overflow.reserved_bytes()
    }

    /// Reserves all that responses beyond [`MAX_SMALL_BYTES`] could use.
    #[cfg(test)]
    pub(crate) fn exhaust(&self) -> Vec<ResponseReservation> {
        std::iter::from_fn(|| self.try_reserve(None, MAX_SMALL_BYTES + 1).ok()).collect()
    }
}

#[cfg(test)]
mod tests {
    use std::iter;
    use std::pin::pin;

    use futures_util::FutureExt;

    use super::*;
    use crate::error::StableCode;

    const WAIT: Duration = Duration::from_secs(10);
    const RECORD_BYTES: usize = 4 << 20;

    fn budget() -> ResponseBudget {
        let config = ServerConfig::for_records_of(RECORD_BYTES as u64);
        ResponseBudget::new(&ServerConfig { write_stall_timeout: WAIT, ..config })
    }

    /// Reads a response of `n_bytes`.
    async fn read(
        budget: &ResponseBudget,
        n_bytes: usize,
    ) -> Result<ResponseReservation, ServiceError> {
        let read = budget.read(None, || std::future::ready(Ok(n_bytes)), |n_bytes| *n_bytes).await;
        read.map(|(_, reservation)| reservation)
    }

    #[tokio::test(start_paused = true)]
    async fn large_responses_wait_for_memory_and_others_pass_them() {
        let budget = budget();
        let first = read(&budget, 32 << 20).await.expect("memory");
        assert!(matches!(
            read(&budget, 32 << 20).await,
            Err(ServiceError { code: StableCode::Busy, .. })
        ));
        let sending = first.attach_to(vec![1, 2, 3]);
        let mut second = pin!(read(&budget, 32 << 20));
        assert!(second.as_mut().now_or_never().is_none(), "it waits");
        budget.try_reserve(None, RECORD_BYTES).expect("the shared pool has no queue");
        assert_eq!(*sending, [1, 2, 3]);
        drop(sending);
        second.await.expect("memory again");
    }

    #[test]
    fn stuck_readers_of_short_records_hold_up_nobody() {
        let budget = budget();
        let fill = |_| budget.try_reserve(None, budget.room()).expect("the room is free");
        let _stuck = Vec::from_iter((0..1000).map(fill));
        assert_eq!((budget.room(), budget.overflow.reserved_bytes()), (MIN_ROOM_BYTES, 0));
    }

    #[test]
    fn stuck_readers_of_long_records_leave_memory_for_shorter_ones() {
        let budget = budget();
        let stuck = Vec::from_iter(iter::from_fn(|| budget.try_reserve(None, RECORD_BYTES).ok()));
        assert_eq!(stuck.len(), 15);
        budget.try_reserve(None, RECORD_BYTES / 2).expect("memory");
    }

    #[test]
    fn a_connection_has_one_response_in_the_overflow_pool() {
        let budget = budget();
        let limit = OverflowLimit::default();
        let reserve = || budget.try_reserve(Some(&limit), RECORD_BYTES).ok();
        let mut stuck = Vec::from_iter(iter::from_fn(reserve));
        assert_eq!(budget.overflow.reserved_bytes(), RECORD_BYTES);
        budget.try_reserve(Some(&OverflowLimit::default()), RECORD_BYTES).expect("another one");
        stuck.pop();
        assert!(reserve().is_some());
    }

    #[test]
    fn the_budget_is_that_of_the_manual() {
        let manual = include_str!("../../../docs/reliability.md");
        let number = |row: &str| {
            let (_, rest) = manual.split_once(row).expect("the row");
            rest.split([' ', ',']).find_map(|word| word.parse::<usize>().ok()).expect("a number")
        };
        let budget = budget();
        assert_eq!(budget.shared.free_bytes(), number("above 16 KiB each |") << 20);
        assert_eq!(budget.overflow.free_bytes(), number("| unread responses that") << 20);
        let small_bytes = number("A response of up to") << 10;
        let _all = budget.exhaust();
        assert!(budget.try_reserve(None, small_bytes + 1).is_err());
        budget.try_reserve(None, small_bytes).expect("it needs no memory");
    }

    #[tokio::test(start_paused = true)]
    async fn one_that_is_larger_than_the_budget_is_served_alone() {
        let budget = budget();
        let all = read(&budget, 1 << 30).await.expect("alone");
        assert!(read(&budget, 16 << 20).await.is_err());
        drop(all);
        read(&budget, 16 << 20).await.expect("memory again");
    }
}

//! Bounds the memory, in bytes, that clients can make the server hold.
//!
//! A thousand clients that send slowly, or request much and read nothing, must not exhaust memory. So requests and
//! responses reserve their bytes from a budget that all clients share, and release them when they are done.
//!
//! Large reservations leave an eighth of a budget to small ones, so a few stuck clients can't take all of it.

use std::sync::Arc;

use bytes::Bytes;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};

use crate::service::ServiceError;

/// The largest reservation that counts as small.
const MAX_SMALL_BYTES: usize = 2 << 20;

/// The bytes that may be reserved at a time. Clones share them.
#[derive(Clone, Debug)]
pub(crate) struct ByteBudget {
    /// One permit for each free byte. Neither semaphore is ever closed.
    free: Arc<Semaphore>,
    /// Large reservations need these permits, too. They queue only here, where they hold up no small one.
    free_for_large: Arc<Semaphore>,
    /// Wakes the large reservations that wait for `free`. In its queue they would take all permits that are left.
    released: Arc<Notify>,
    max_bytes: usize,
}

/// Bytes reserved from a budget, and released when this is dropped. The default reserves none.
#[derive(Debug, Default)]
pub(crate) struct Reservation {
    bytes: Permits,
    large_bytes: Permits,
    /// The last field, so that it is dropped after the permits.
    signal: Option<ReleaseSignal>,
}

/// Notifies [`ByteBudget::released`] when it is dropped.
#[derive(Debug)]
struct ReleaseSignal(Arc<Notify>);

impl Drop for ReleaseSignal {
    fn drop(&mut self) {
        self.0.notify_waiters();
    }
}

impl ByteBudget {
    pub(crate) fn new(max_bytes: u64) -> ByteBudget {
        let max_bytes = usize::try_from(max_bytes).unwrap_or(usize::MAX);
        let max_bytes = max_bytes.min(Semaphore::MAX_PERMITS);
        ByteBudget {
            free: Arc::new(Semaphore::new(max_bytes)),
            free_for_large: Arc::new(Semaphore::new(max_large_bytes(max_bytes))),
            released: Arc::default(),
            max_bytes,
        }
    }

    /// Caps a size at the whole budget, so that anything larger can still be served, alone.
    pub(crate) fn clamp(&self, n_bytes: u64) -> usize {
        usize::try_from(n_bytes).unwrap_or(usize::MAX).min(self.max_bytes)
    }

    /// The permits that `n_bytes` take of `free` and of `free_for_large`.
    fn permits_for(&self, n_bytes: usize) -> (usize, usize) {
        let n_bytes = n_bytes.min(self.max_bytes).min(u32::MAX as usize);
        if n_bytes <= MAX_SMALL_BYTES {
            return (n_bytes, 0);
        }
        let n_bytes = n_bytes.min(max_large_bytes(self.max_bytes));
        (n_bytes, n_bytes)
    }

    /// Waits until `n_bytes` are free, and reserves them.
    pub(crate) async fn reserve(&self, n_bytes: usize) -> Reservation {
        let (n_bytes, n_large_bytes) = self.permits_for(n_bytes);
        // A wait that is cancelled releases permits, too.
        let mut reservation =
            Reservation { signal: self.signal(n_bytes), ..Reservation::default() };
        if n_large_bytes == 0 {
            reservation.bytes = Permits::acquire(&self.free, n_bytes).await;
            return reservation;
        }
        reservation.large_bytes = Permits::acquire(&self.free_for_large, n_large_bytes).await;
        loop {
            // Created before the attempt, so that no release is missed.
            let released = self.released.notified();
            if reservation.bytes.resize(&self.free, n_bytes) {
                return reservation;
            }
            released.await;
        }
    }

    fn signal(&self, n_bytes: usize) -> Option<ReleaseSignal> {
        (n_bytes > 0).then(|| ReleaseSignal(Arc::clone(&self.released)))
    }

    /// Reserves `n_bytes` without waiting.
    ///
    /// # Errors
    /// `busy` if too few bytes are free.
    pub(crate) fn try_reserve(&self, n_bytes: usize) -> Result<Reservation, ServiceError> {
        let mut reservation = Reservation::default();
        self.resize(&mut reservation, n_bytes).map(|()| reservation)
    }

    /// Makes a reservation larger or smaller, without waiting.
    ///
    /// # Errors
    /// `busy` if too few bytes are free; the reservation stays as it was.
    pub(crate) fn resize(
        &self,
        reservation: &mut Reservation,
        n_bytes: usize,
    ) -> Result<(), ServiceError> {
        let (n_bytes, n_large_bytes) = self.permits_for(n_bytes);
        let Reservation { bytes, large_bytes, signal } = reservation;
        let shrinks = n_bytes < bytes.count();
        let n_large_before = large_bytes.count();
        if !large_bytes.resize(&self.free_for_large, n_large_bytes) {
            return Err(self.busy());
        }
        if !bytes.resize(&self.free, n_bytes) {
            large_bytes.resize(&self.free_for_large, n_large_before);
            return Err(self.busy());
        }
        if shrinks {
            self.released.notify_waiters();
        } else if signal.is_none() {
            *signal = self.signal(n_bytes);
        }
        Ok(())
    }

    /// Like [`ByteBudget::resize`], for memory that is optional. Returns whether the reservation has all `n_bytes`. If
    /// not, it may have some of them, and the caller drops it.
    pub(crate) fn resize_exactly(&self, reservation: &mut Reservation, n_bytes: usize) -> bool {
        // A reservation that exceeds the whole budget succeeds with fewer bytes.
        self.resize(reservation, n_bytes).is_ok() && reservation.n_bytes() == n_bytes
    }

    /// Adds `n_bytes` to a reservation, up to the whole budget, without waiting.
    ///
    /// # Errors
    /// `busy` if too few bytes are free; the reservation stays as it was.
    pub(crate) fn grow(
        &self,
        reservation: &mut Reservation,
        n_bytes: usize,
    ) -> Result<(), ServiceError> {
        self.resize(reservation, reservation.n_bytes().saturating_add(n_bytes))
    }

    /// The error for a client whose bytes don't fit.
    pub(crate) fn busy(&self) -> ServiceError {
        ServiceError::busy(self.reserved_bytes() as u64)
    }

    pub(crate) fn free_bytes(&self) -> usize {
        self.free.available_permits()
    }

    pub(crate) fn reserved_bytes(&self) -> usize {
        self.max_bytes - self.free_bytes()
    }
}

const fn max_large_bytes(max_bytes: usize) -> usize {
    max_bytes - max_bytes / 8
}

impl Reservation {
    pub(crate) fn n_bytes(&self) -> usize {
        self.bytes.count()
    }

    /// Ties the reservation to `bytes`: it ends when their last clone is dropped.
    pub(crate) fn attach_to(self, bytes: Bytes) -> Bytes {
        if self.n_bytes() == 0 { bytes } else { attach(self, bytes) }
    }
}

/// Keeps `held` until the last clone of `bytes` is dropped.
pub(crate) fn attach(held: impl Send + 'static, bytes: Bytes) -> Bytes {
    Bytes::from_owner(Attached { bytes, _held: held })
}

struct Attached<T> {
    bytes: Bytes,
    _held: T,
}

impl<T> AsRef<[u8]> for Attached<T> {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

/// Up to `u32::MAX` permits of one semaphore.
#[derive(Debug, Default)]
struct Permits(Option<OwnedSemaphorePermit>);

impl Permits {
    async fn acquire(semaphore: &Arc<Semaphore>, count: usize) -> Permits {
        if count == 0 {
            return Permits(None);
        }
        Permits(Arc::clone(semaphore).acquire_many_owned(count as u32).await.ok())
    }

    fn count(&self) -> usize {
        self.0.as_ref().map_or(0, OwnedSemaphorePermit::num_permits)
    }

    /// Returns false if the semaphore has too few permits.
    fn resize(&mut self, semaphore: &Arc<Semaphore>, count: usize) -> bool {
        let n_held = self.count();
        if count <= n_held {
            drop(self.0.as_mut().and_then(|permit| permit.split(n_held - count)));
            return true;
        }
        let Ok(missing) = Arc::clone(semaphore).try_acquire_many_owned((count - n_held) as u32)
        else {
            return false;
        };
        match &mut self.0 {
            Some(permit) => permit.merge(missing),
            none => *none = Some(missing),
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    #[test]
    fn a_reservation_grows_and_shrinks_within_the_budget() {
        let budget = ByteBudget::new(10);
        let mut first = Reservation::default();
        let mut second = Reservation::default();
        budget.resize(&mut first, 4).expect("all are free");
        budget.grow(&mut first, 3).expect("6 are free");
        let rejection = budget.resize(&mut second, 4).expect_err("3 are free");
        assert_eq!(rejection.number("waiting_bytes"), Some(7), "{rejection}");
        budget.resize(&mut first, 6).expect("less than before");
        budget.resize(&mut second, 4).expect("4 are free");
        budget.grow(&mut second, 1).expect_err("none is free");
        assert_eq!((first.n_bytes(), second.n_bytes()), (6, 4));
        drop((first, second));
        assert_eq!(budget.reserved_bytes(), 0);
    }

    #[tokio::test]
    async fn large_reservations_leave_memory_for_small_ones() {
        let budget = ByteBudget::new(64 << 20);
        let stuck = budget.try_reserve(usize::MAX).expect("it is served alone");
        budget.try_reserve(MAX_SMALL_BYTES + 1).expect_err("the rest is for small ones");
        let mut large = std::pin::pin!(budget.reserve(32 << 20));
        assert!(large.as_mut().now_or_never().is_none());
        let mut small = budget.try_reserve(MAX_SMALL_BYTES).expect("it passes the queue");
        budget.grow(&mut small, 1).expect_err("it would be large");
        drop((stuck, small));
        drop(large.await);
        assert_eq!(budget.free_for_large.available_permits(), 56 << 20);
        assert_eq!(budget.reserved_bytes(), 0);
    }

    #[test]
    fn a_large_reservation_that_waits_for_small_ones_holds_up_none() {
        let budget = ByteBudget::new(8 << 20);
        for shrinks in [false, true] {
            let mut small = budget.try_reserve(MAX_SMALL_BYTES).expect("all are free");
            let mut large = std::pin::pin!(budget.reserve(7 << 20));
            assert!(large.as_mut().now_or_never().is_none());
            assert_eq!(budget.free_bytes(), 6 << 20);
            assert!(budget.reserve(MAX_SMALL_BYTES).now_or_never().is_some());
            assert!(large.as_mut().now_or_never().is_none());
            if shrinks {
                budget.resize(&mut small, 1).expect("less than before");
            } else {
                drop(small);
            }
            assert_eq!(large.now_or_never().expect("it was woken").n_bytes(), 7 << 20);
        }
    }

    #[test]
    fn attached_bytes_end_the_reservation() {
        let budget = ByteBudget::new(10);
        let mut reservation = Reservation::default();
        budget.resize(&mut reservation, 4).expect("all are free");
        let bytes = reservation.attach_to(vec![1, 2, 3].into());
        assert_eq!((&bytes[..], budget.reserved_bytes()), (&[1, 2, 3][..], 4));
        drop(bytes);
        assert_eq!(budget.reserved_bytes(), 0);
    }
}

//! Bounds the memory, in bytes, that clients can make the server hold.
//!
//! A thousand clients that send slowly, or request much and read nothing, must not exhaust memory. So requests and
//! responses reserve their bytes from a budget that all clients share, and release them when they are done.

use std::sync::Arc;

use bytes::Bytes;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::service::ServiceError;

/// The bytes that may be reserved at a time. Clones share them.
#[derive(Clone, Debug)]
pub(crate) struct ByteBudget {
    /// One permit for each free byte. It is never closed.
    free: Arc<Semaphore>,
    max_bytes: usize,
}

/// Bytes reserved from a budget, and released when this is dropped. The default reserves none.
#[derive(Debug, Default)]
pub(crate) struct Reservation(Option<OwnedSemaphorePermit>);

impl ByteBudget {
    pub(crate) fn new(max_bytes: u64) -> ByteBudget {
        let max_bytes = usize::try_from(max_bytes).unwrap_or(usize::MAX);
        let max_bytes = max_bytes.min(Semaphore::MAX_PERMITS);
        ByteBudget { free: Arc::new(Semaphore::new(max_bytes)), max_bytes }
    }

    /// Caps a size at the whole budget, so that anything larger can still be served, alone.
    pub(crate) fn clamp(&self, n_bytes: u64) -> usize {
        usize::try_from(n_bytes).unwrap_or(usize::MAX).min(self.max_bytes)
    }

    /// Waits until `n_bytes` are free, and reserves them.
    pub(crate) async fn reserve(&self, n_bytes: usize) -> Reservation {
        let n_bytes = u32::try_from(n_bytes.min(self.max_bytes)).unwrap_or(u32::MAX);
        if n_bytes == 0 {
            return Reservation::default();
        }
        Reservation(Arc::clone(&self.free).acquire_many_owned(n_bytes).await.ok())
    }

    /// Makes a reservation larger or smaller, without waiting.
    ///
    /// # Errors
    /// [`ServiceError::Busy`] if too few bytes are free; the reservation stays as it was.
    pub(crate) fn resize(
        &self,
        reservation: &mut Reservation,
        n_bytes: usize,
    ) -> Result<(), ServiceError> {
        let n_reserved = reservation.n_bytes();
        if n_bytes <= n_reserved {
            drop(reservation.0.as_mut().and_then(|permit| permit.split(n_reserved - n_bytes)));
            return Ok(());
        }
        let missing = u32::try_from(n_bytes - n_reserved).ok();
        let missing = missing.and_then(|n| Arc::clone(&self.free).try_acquire_many_owned(n).ok());
        reservation.merge(Reservation(Some(missing.ok_or_else(|| self.busy())?)));
        Ok(())
    }

    /// Adds `n_bytes` to a reservation, up to the whole budget, without waiting.
    ///
    /// # Errors
    /// [`ServiceError::Busy`] if too few bytes are free; the reservation stays as it was.
    pub(crate) fn grow(
        &self,
        reservation: &mut Reservation,
        n_bytes: usize,
    ) -> Result<(), ServiceError> {
        self.resize(reservation, reservation.n_bytes().saturating_add(n_bytes).min(self.max_bytes))
    }

    /// The error for a client whose bytes don't fit.
    pub(crate) fn busy(&self) -> ServiceError {
        ServiceError::Busy { waiting_bytes: self.reserved_bytes() as u64 }
    }

    pub(crate) fn reserved_bytes(&self) -> usize {
        self.max_bytes - self.free.available_permits()
    }
}

impl Reservation {
    fn n_bytes(&self) -> usize {
        self.0.as_ref().map_or(0, OwnedSemaphorePermit::num_permits)
    }

    /// Adds another reservation from the same budget.
    pub(crate) fn merge(&mut self, other: Reservation) {
        match (&mut self.0, other.0) {
            (_, None) => {}
            (Some(permit), Some(other)) => permit.merge(other),
            (none, other) => *none = other,
        }
    }

    /// Ties the reservation to `bytes`: it ends when their last clone is dropped.
    pub(crate) fn attach_to(self, bytes: impl Into<Bytes>) -> Bytes {
        let bytes = bytes.into();
        match self.0 {
            None => bytes,
            Some(permit) => Bytes::from_owner(ReservedBytes { bytes, _permit: permit }),
        }
    }
}

struct ReservedBytes {
    bytes: Bytes,
    _permit: OwnedSemaphorePermit,
}

impl AsRef<[u8]> for ReservedBytes {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reservation_grows_and_shrinks_within_the_budget() {
        let budget = ByteBudget::new(10);
        let (mut first, mut second) = (Reservation::default(), Reservation::default());
        budget.resize(&mut first, 4).expect("all are free");
        budget.grow(&mut first, 3).expect("6 are free");
        let refusal = budget.resize(&mut second, 4).expect_err("3 are free");
        assert!(matches!(refusal, ServiceError::Busy { waiting_bytes: 7 }), "{refusal}");
        budget.resize(&mut first, 6).expect("less than before");
        budget.resize(&mut second, 4).expect("4 are free");
        budget.grow(&mut second, 1).expect_err("none is free");
        assert_eq!((first.n_bytes(), second.n_bytes()), (6, 4));
        drop((first, second));
        assert_eq!(budget.reserved_bytes(), 0);
    }

    #[test]
    fn attached_bytes_end_the_reservation() {
        let budget = ByteBudget::new(10);
        let mut reservation = Reservation::default();
        budget.resize(&mut reservation, 4).expect("all are free");
        let bytes = reservation.attach_to(vec![1, 2, 3]);
        assert_eq!((&bytes[..], budget.reserved_bytes()), (&[1, 2, 3][..], 4));
        drop(bytes);
        assert_eq!(budget.reserved_bytes(), 0);
    }
}

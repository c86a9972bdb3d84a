//! Counts the response of a call towards the budget for responses, until its bytes are sent.
//!
//! Methods that read records reserve their memory themselves, and may wait for it. The response of any other method is
//! counted when it has been encoded, and fails if there is no memory.

use std::sync::Arc;

use axum::body::{Body, Bytes};
use http_body_util::BodyExt;
use hyper::HeaderMap;
use hyper::body::Frame;
use tonic::{Request, Status};

use super::status::status;
use crate::locks::Mutex;
use crate::server::limits::response_budget::{OverflowLimit, ResponseBudget, ResponseReservation};
use crate::service::ServiceError;

/// Carries reservations from a method, which makes messages, to the body that tonic encodes them into. An extension of
/// the request.
#[derive(Clone, Debug)]
pub(super) struct ResponseMemory(Arc<ResponseMemoryState>);

#[derive(Debug)]
struct ResponseMemoryState {
    budget: Arc<ResponseBudget>,
    limit: OverflowLimit,
    /// Whether the method changes nothing, so that a retry is safe.
    is_read_only: bool,
    /// The reservations for the next frame. `None` if the method has never made one.
    reserved: Mutex<Option<Vec<ResponseReservation>>>,
}

impl ResponseMemory {
    pub(super) fn new(budget: &Arc<ResponseBudget>, limit: &OverflowLimit, path: &str) -> Self {
        let method = path.rsplit('/').next().unwrap_or_default();
        ResponseMemory(Arc::new(ResponseMemoryState {
            budget: Arc::clone(budget),
            limit: limit.clone(),
            is_read_only: method.starts_with("List") || method.starts_with("Get"),
            reserved: Mutex::default(),
        }))
    }

    pub(super) fn of<T>(request: &Request<T>) -> Result<ResponseMemory, Status> {
        let memory = request.extensions().get::<ResponseMemory>().cloned();
        memory.ok_or_else(|| Status::internal("the call has no memory for its response"))
    }

    /// See [`ResponseBudget::room`].
    pub(super) fn room(&self) -> usize {
        self.0.budget.room()
    }

    /// Reads the content of the next message, as [`ResponseBudget::read`] does.
    pub(super) async fn read<T, F: Future<Output = Result<T, ServiceError>>>(
        &self,
        read: impl Fn() -> F,
        n_bytes: impl Fn(&T) -> usize,
    ) -> Result<T, ServiceError> {
        let (found, reservation) = self.0.budget.read(Some(&self.0.limit), read, n_bytes).await?;
        let mut reserved = self.0.reserved.lock();
        let reserved = reserved.get_or_insert_default();
        if !reservation.is_empty() {
            reserved.push(reservation);
        }
        Ok(found)
    }

    /// Attaches reservations to the bytes of a response's body.
    pub(super) fn attach_to(self, body: Body) -> Body {
        Body::new(body.map_frame(move |frame| match frame.into_data() {
            Ok(bytes) => self.count(bytes).map_or_else(|busy| self.failure(&busy), Frame::data),
            Err(trailers) => trailers,
        }))
    }

    fn count(&self, bytes: Bytes) -> Result<Bytes, ServiceError> {
        Ok(match &mut *self.0.reserved.lock() {
            Some(reserved) => reserved.drain(..).fold(bytes, |bytes, next| next.attach_to(bytes)),
            None => self.0.budget.try_reserve(Some(&self.0.limit), bytes.len())?.attach_to(bytes),
        })
    }

    /// The trailers of a response without memory. `busy` would tell the client that nothing was done.
    fn failure(&self, busy: &ServiceError) -> Frame<Bytes> {
        let error = if self.0.is_read_only { busy } else { &ServiceError::answer_lost() };
        let mut trailers = HeaderMap::new();
        // Without a status, the client still sees that the call has failed.
        let _ = status(error).add_header(&mut trailers);
        Frame::trailers(trailers)
    }
}

#[cfg(test)]
mod tests;

//! An append in flight: the caller's end, and the end through which the log sends the result.

use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::sync::oneshot;

use crate::log::Appended;
use crate::service::ServiceError;

/// The outcome of a batch that is in the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Receipt {
    /// Where the batch is.
    pub appended: Appended,
    /// Whether an earlier attempt has appended it.
    pub is_duplicate: bool,
}

/// A future that resolves to the outcome of a submitted batch. Dropping it doesn't cancel the append.
#[derive(Debug)]
pub struct PendingAppend(oneshot::Receiver<Result<Receipt, ServiceError>>);

/// Sends the result of a [`PendingAppend`]. If it is dropped without one, the caller gets `answer_lost`.
#[derive(Debug)]
pub struct AppendAnswer(oneshot::Sender<Result<Receipt, ServiceError>>);

impl PendingAppend {
    /// Creates both ends.
    #[must_use]
    pub fn new() -> (AppendAnswer, PendingAppend) {
        let (sender, pending) = oneshot::channel();
        (AppendAnswer(sender), PendingAppend(pending))
    }

    /// An append that has its outcome already.
    pub(crate) fn done(receipt: Receipt) -> PendingAppend {
        let (answer, pending) = PendingAppend::new();
        answer.give_receipt(Ok(receipt));
        pending
    }

    /// Waits for the outcome, and tells also whether the batch was a duplicate.
    ///
    /// # Errors
    /// Why the batch wasn't appended, or `answer_lost`.
    pub async fn receipt(self) -> Result<Receipt, ServiceError> {
        self.0.await.unwrap_or_else(|_| Err(ServiceError::answer_lost()))
    }
}

impl AppendAnswer {
    /// Sends the outcome to the caller, who may have stopped waiting for it.
    pub fn give(self, result: Result<Appended, ServiceError>) {
        self.give_receipt(result.map(|appended| Receipt { appended, is_duplicate: false }));
    }

    pub(crate) fn give_receipt(self, result: Result<Receipt, ServiceError>) {
        let _ = self.0.send(result);
    }
}

impl Future for PendingAppend {
    type Output = Result<Appended, ServiceError>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let sent = ready!(Pin::new(&mut self.0).poll(context));
        let result = sent.unwrap_or_else(|_| Err(ServiceError::answer_lost()));
        Poll::Ready(result.map(|receipt| receipt.appended))
    }
}

//! The appender batches single records: those that arrive while one batch is in flight form the next.
//!
//! Only one batch is in flight at a time. Concurrent batches could be reordered in the server, and after a failure it
//! would be unclear which were appended. The cost of fsync is still amortized, since the next batch grows meanwhile.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use tokio::sync::{Semaphore, mpsc, oneshot};

use super::task::{AppendTask, AppenderCommand, QueuedRecord};
use crate::client::{AppenderConfig, Client, ClientError};
use crate::service::{NewRecord, Offset};

/// Appends records in submission order. After the first failure it appends nothing more, so that the log never has a
/// gap between its records.
///
/// Dropping it doesn't discard queued records, but only [`Appender::close`] waits for them.
#[derive(Debug)]
pub struct Appender {
    commands: mpsc::Sender<AppenderCommand>,
    free_records: Arc<Semaphore>,
    free_bytes: Arc<Semaphore>,
    max_in_flight_bytes: u32,
}

/// A future that resolves to the offset of an appended record. Dropping it doesn't cancel the append.
#[derive(Debug)]
pub struct PendingOffset(oneshot::Receiver<Result<Offset, ClientError>>);

impl Appender {
    pub(super) fn start(client: Client, config: AppenderConfig) -> Appender {
        let max_records = config.max_in_flight_records.max(1);
        let max_in_flight_bytes = config.max_in_flight_bytes.max(1);
        // Each record in the channel holds a permit, so the channel never has more than this.
        let (commands, received) = mpsc::channel(max_records as usize);
        tokio::spawn(AppendTask::new(client, config, received).run());
        Appender {
            commands,
            free_records: Arc::new(Semaphore::new(max_records as usize)),
            free_bytes: Arc::new(Semaphore::new(max_in_flight_bytes as usize)),
            max_in_flight_bytes,
        }
    }

    /// Queues a record. Applies backpressure: waits while the in-flight limits are reached. The [`PendingOffset`]
    /// resolves to the result.
    ///
    /// # Errors
    /// [`ClientError::NotSent`] if the appender's task has ended, which only a panic can cause.
    pub async fn append(&self, record: NewRecord) -> Result<PendingOffset, ClientError> {
        let bytes = u32::try_from(record.content_bytes()).unwrap_or(u32::MAX);
        let bytes = bytes.clamp(1, self.max_in_flight_bytes);
        let of_records = Arc::clone(&self.free_records).acquire_owned().await;
        let of_records = of_records.map_err(|_| ended())?;
        let of_bytes = Arc::clone(&self.free_bytes).acquire_many_owned(bytes).await;
        let permits = [of_records, of_bytes.map_err(|_| ended())?];
        let (reply, pending) = oneshot::channel();
        let command = AppenderCommand::Append(QueuedRecord { record, reply, permits });
        self.commands.send(command).await.map_err(|_| ended())?;
        Ok(PendingOffset(pending))
    }

    /// Sends all queued records at once, and waits until they are appended.
    ///
    /// # Errors
    /// The first failure since the appender was created.
    pub async fn flush(&self) -> Result<(), ClientError> {
        let (reply, flushed) = oneshot::channel();
        self.commands.send(AppenderCommand::Flush(reply)).await.map_err(|_| ended())?;
        flushed.await.unwrap_or_else(|_| Err(ended()))
    }

    /// Flushes the records, and ends the appender.
    ///
    /// # Errors
    /// The first failure since the appender was created.
    pub async fn close(self) -> Result<(), ClientError> {
        self.flush().await
    }
}

impl Future for PendingOffset {
    type Output = Result<Offset, ClientError>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let reply = ready!(Pin::new(&mut self.0).poll(context));
        Poll::Ready(reply.unwrap_or_else(|_| Err(ended())))
    }
}

fn ended() -> ClientError {
    ClientError::NotSent { reason: "the appender has ended".to_owned() }
}

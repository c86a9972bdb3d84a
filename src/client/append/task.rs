//! The appender's background task: builds batches, appends them, and delivers each record's result.

use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, mpsc, oneshot};
use tokio::time::{Instant, timeout_at};

use crate::client::{AppenderConfig, Client, ClientError};
use crate::error::StableCode;
use crate::service::{Appended, Batch, NewRecord, Offset};

/// The longest time that a batch lingers. A year is as good as forever, and doesn't overflow an `Instant`.
const MAX_LINGER: Duration = Duration::from_secs(365 * 86_400);

/// A queued record, and the channel for its result.
#[derive(Debug)]
pub(super) struct QueuedRecord {
    pub(super) record: NewRecord,
    pub(super) reply: oneshot::Sender<Result<Offset, ClientError>>,
    /// The record's share of the in-flight limits on records and on bytes, held until it is acknowledged.
    pub(super) permits: [OwnedSemaphorePermit; 2],
}

/// A command to the task.
#[derive(Debug)]
pub(super) enum AppenderCommand {
    Append(QueuedRecord),
    /// Reply once all records before this command are appended.
    Flush(oneshot::Sender<Result<(), ClientError>>),
}

/// Why a batch was closed.
enum BatchEnd {
    /// The batch is full, or has lingered long enough.
    Complete,
    Flush(oneshot::Sender<Result<(), ClientError>>),
    /// The appender was dropped.
    Closed,
}

pub(super) struct AppendTask {
    client: Client,
    config: AppenderConfig,
    commands: mpsc::Receiver<AppenderCommand>,
    batch: Vec<QueuedRecord>,
    batch_bytes: u64,
    /// The first record of the next batch, which didn't fit into the last one.
    next: Option<QueuedRecord>,
    expected: Option<Offset>,
    /// The first failure. After it, nothing more is appended.
    failed: Option<ClientError>,
}

impl AppendTask {
    pub(super) fn new(
        client: Client,
        config: AppenderConfig,
        commands: mpsc::Receiver<AppenderCommand>,
    ) -> AppendTask {
        let expected = config.expected_offset;
        let config = AppenderConfig { linger: config.linger.min(MAX_LINGER), ..config };
        let batch = Vec::new();
        let next = None;
        AppendTask { client, config, commands, batch, batch_bytes: 0, next, expected, failed: None }
    }

    pub(super) async fn run(mut self) {
        loop {
            let end = self.collect_batch().await;
            let batch = std::mem::take(&mut self.batch);
            self.batch_bytes = 0;
            self.append(batch).await;
            match end {
                BatchEnd::Complete => {}
                BatchEnd::Flush(reply) => {
                    let _ = reply.send(self.failed.clone().map_or(Ok(()), Err));
                }
                BatchEnd::Closed => return,
            }
        }
    }

    /// Collects records until the batch is full, has lingered long enough, or is flushed.
    async fn collect_batch(&mut self) -> BatchEnd {
        if let Some(next) = self.next.take() {
            self.push(next);
        }
        let mut deadline = (!self.batch.is_empty()).then(|| Instant::now() + self.config.linger);
        while !self.is_full() {
            let command = match (self.commands.try_recv(), deadline) {
                (Ok(command), _) => Some(command),
                (Err(_), None) => self.commands.recv().await,
                (Err(_), Some(deadline)) => {
                    match timeout_at(deadline, self.commands.recv()).await {
                        Ok(command) => command,
                        Err(_) => return BatchEnd::Complete,
                    }
                }
            };
            match command {
                Some(AppenderCommand::Append(queued)) if self.fits(&queued) => self.push(queued),
                Some(AppenderCommand::Append(queued)) => {
                    self.next = Some(queued);
                    return BatchEnd::Complete;
                }
                Some(AppenderCommand::Flush(reply)) => return BatchEnd::Flush(reply),
                None => return BatchEnd::Closed,
            }
            deadline.get_or_insert_with(|| Instant::now() + self.config.linger);
        }
        BatchEnd::Complete
    }

    fn is_full(&self) -> bool {
        self.batch.len() >= self.config.max_batch_records.max(1)
    }

    fn fits(&self, queued: &QueuedRecord) -> bool {
        let bytes = self.batch_bytes.saturating_add(queued.record.content_bytes());
        self.batch.is_empty() || bytes <= self.config.max_batch_bytes
    }

    fn push(&mut self, queued: QueuedRecord) {
        self.batch_bytes += queued.record.content_bytes();
        self.batch.push(queued);
    }

    /// Appends a batch. If it is rejected as too large, it is bisected until only the oversized record is rejected and
    /// all records before it are appended.
    async fn append(&mut self, batch: Vec<QueuedRecord>) {
        let mut parts = vec![batch];
        while let Some(mut part) = parts.pop() {
            let records: Vec<NewRecord> = part.iter().map(|queued| queued.record.clone()).collect();
            if records.is_empty() {
                continue;
            }
            match self.send(records).await {
                Ok(appended) => acknowledge(part, &appended),
                Err(error) if part.len() > 1 && is_too_large(&error) => {
                    let back = part.split_off(part.len() / 2);
                    parts.extend([back, part]);
                }
                Err(error) => self.fail(part, error),
            }
        }
    }

    async fn send(&mut self, records: Vec<NewRecord>) -> Result<Appended, ClientError> {
        if let Some(failed) = &self.failed {
            return Err(ClientError::NotSent { reason: failed.to_string() });
        }
        let appended =
            self.client.append(Batch { records, expected_offset: self.expected }).await?;
        self.expected = self.expected.map(|_| appended.last_offset.next());
        Ok(appended)
    }

    fn fail(&mut self, part: Vec<QueuedRecord>, error: ClientError) {
        self.failed.get_or_insert_with(|| error.clone());
        for QueuedRecord { reply, permits, .. } in part {
            drop(permits);
            // Sending fails if the caller has dropped its `PendingOffset`.
            let _ = reply.send(Err(error.clone()));
        }
    }
}

fn acknowledge(part: Vec<QueuedRecord>, appended: &Appended) {
    let offsets = (appended.first_offset.0..).map(Offset);
    for (QueuedRecord { reply, permits, .. }, offset) in part.into_iter().zip(offsets) {
        drop(permits);
        let _ = reply.send(Ok(offset));
    }
}

fn is_too_large(error: &ClientError) -> bool {
    matches!(error.stable_code(), StableCode::RecordTooLarge | StableCode::BatchTooLarge)
}

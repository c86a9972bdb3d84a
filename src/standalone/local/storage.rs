//! The resources that all logs of a standalone server share: queue budget, storage threads, disk, background threads.

use std::io;

use tokio::sync::watch;
use tokio::task;

use super::group::GroupWriter;
use super::open_log::OpenLog;
use super::pool::Pool;
use crate::log::LogError;
use crate::service::appends::queue::{LocalLogConfig, QueueBudget};
use crate::service::health::DiskWaits;
use crate::service::{Background, DiskLevel, ServiceError, TemporaryBytes};

#[derive(Debug)]
pub(crate) struct Storage {
    pub(super) budget: QueueBudget,
    pub(super) pool: Pool<OpenLog>,
    pub(crate) disk: watch::Sender<DiskLevel>,
    pub(crate) temporary: TemporaryBytes,
    pub(crate) background: Background,
    pub(crate) waits: DiskWaits,
}

impl Storage {
    pub(crate) fn start(config: &LocalLogConfig) -> io::Result<Storage> {
        let writer = GroupWriter::start();
        let waits = DiskWaits::default();
        let of_writes = waits.clone();
        let write = move |open_log: &_, group, buffer: &mut _| {
            let _wait = of_writes.begin();
            writer.write(open_log, group, buffer)
        };
        Ok(Storage {
            budget: QueueBudget::new(config),
            pool: Pool::start(config.max_group_bytes, Box::new(write))?,
            disk: watch::Sender::default(),
            temporary: TemporaryBytes::default(),
            background: Background::default(),
            waits,
        })
    }

    /// Like [`blocking`], for work that a client waits for.
    pub(crate) async fn for_client<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> Result<T, LogError> + Send + 'static,
    ) -> Result<T, ServiceError> {
        let wait = self.waits.begin();
        blocking(move || (work(), wait).0).await
    }

    /// Rejects further appends, finishes those that wait, and then calls `close_logs` on a thread that may block. A
    /// second call returns at once.
    pub(crate) async fn close(
        &self,
        close_logs: impl FnOnce() -> Result<(), LogError> + Send + 'static,
    ) -> Result<(), ServiceError> {
        self.budget.close();
        let threads = self.pool.close();
        let background = self.background.take();
        if threads.is_empty() {
            return Ok(());
        }
        blocking(move || {
            // A panic of a storage thread ends the process.
            threads.into_iter().for_each(|thread| drop(thread.join()));
            let closed = close_logs();
            // Dropping a thread waits for its work, which a closed log soon ends.
            drop(background);
            closed
        })
        .await
    }
}

/// Runs work that may wait for the disk on one of the runtime's blocking threads.
pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, LogError> + Send + 'static,
) -> Result<T, ServiceError> {
    Ok(task::spawn_blocking(work).await.map_err(ServiceError::internal)??)
}

//! Logs whose behaviour a test chooses.

use std::sync::{Arc, Mutex};

use proglog::log::DEFAULT_MAX_RECORD_BYTES;
use proglog::service::{
    AppendAnswer, Appended, Batch, Chunk, CommitLog, Durability, LogDetails, LogInfo, Offset,
    PendingAppend, Record, ScanLimits, ServiceError,
};

/// A log that stores nothing. Its functions handle appends and reads, and see the limits of scans.
pub(crate) struct Fake {
    pub(crate) append: Box<dyn Fn(Batch, AppendAnswer) + Send + Sync>,
    pub(crate) on_scan: Box<dyn Fn(ScanLimits) + Send + Sync>,
    pub(crate) read: fn(Offset) -> Result<Record, ServiceError>,
    pub(crate) refusal: Option<ServiceError>,
}

impl Fake {
    /// Creates a log that gives each append this response, and has nothing to read.
    pub(crate) fn responding(response: Result<Appended, ServiceError>) -> Fake {
        Fake {
            append: Box::new(move |_, waiting| waiting.give(response.clone())),
            on_scan: Box::new(drop),
            read: |_| Err(ServiceError::Closed),
            refusal: None,
        }
    }

    /// Creates a log that acknowledges appends once its gate is open.
    pub(crate) fn gated() -> (Fake, Gate) {
        let gate = Gate::default();
        let append = {
            let gate = gate.clone();
            Box::new(move |_, waiting| gate.let_in(waiting))
        };
        (Fake { append, ..Fake::responding(APPENDED) }, gate)
    }
}

const APPENDED: Result<Appended, ServiceError> =
    Ok(Appended { first_offset: Offset(0), last_offset: Offset(0), durability: Durability::Os });

/// Holds the appends that are waiting; `None` once it is open.
#[derive(Clone)]
pub(crate) struct Gate(Arc<Mutex<Option<Vec<AppendAnswer>>>>);

impl Default for Gate {
    fn default() -> Gate {
        Gate(Arc::new(Mutex::new(Some(Vec::new()))))
    }
}

impl Gate {
    pub(crate) fn open(&self) {
        let waiting = self.0.lock().expect("no panic").take();
        waiting.into_iter().flatten().for_each(|waiting| waiting.give(APPENDED));
    }

    fn let_in(&self, response: AppendAnswer) {
        match &mut *self.0.lock().expect("no panic") {
            Some(waiting) => waiting.push(response),
            None => response.give(APPENDED),
        }
    }
}

impl CommitLog for Fake {
    async fn submit(&self, batch: Batch) -> Result<PendingAppend, ServiceError> {
        let (response, pending) = PendingAppend::new();
        (self.append)(batch, response);
        Ok(pending)
    }

    async fn read(&self, offset: Offset) -> Result<Record, ServiceError> {
        (self.read)(offset)
    }

    async fn scan(&self, from: Offset, limits: ScanLimits) -> Result<Chunk, ServiceError> {
        (self.on_scan)(limits);
        let record = (self.read)(from)?;
        Ok(Chunk { next: from.next(), records: vec![record], missing: Vec::new() })
    }

    async fn wait_for(&self, _: Offset) -> Result<(), ServiceError> {
        Err(ServiceError::Closed)
    }

    async fn offset_at_time(&self, _: u64) -> Result<Offset, ServiceError> {
        Err(ServiceError::Closed)
    }

    async fn truncate_before(&self, _: Offset) -> Result<Offset, ServiceError> {
        Err(ServiceError::Closed)
    }

    async fn refused(&self) -> ServiceError {
        match &self.refusal {
            Some(refusal) => refusal.clone(),
            None => std::future::pending().await,
        }
    }

    async fn ready(&self) {
        if self.refusal.is_some() {
            std::future::pending().await
        }
    }

    fn info(&self) -> LogInfo {
        LogInfo {
            lowest: Offset(0),
            next: Offset(1),
            committed: Offset(1),
            durability: Durability::Os,
            max_record_bytes: DEFAULT_MAX_RECORD_BYTES,
            refusal: self.refusal.clone(),
            disk: None,
        }
    }

    async fn details(&self) -> Result<LogDetails, ServiceError> {
        Ok(LogDetails::default())
    }
}

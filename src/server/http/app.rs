//! The state that all handlers of a server share.

use std::sync::Arc;

use bytes::Bytes;

use super::body::BodyLimits;
use super::origin::Origins;
use crate::server::Shutdown;
use crate::server::addresses::Addresses;
use crate::server::admission::Admission;
use crate::server::limits::filter_budget::FilterBudget;
use crate::server::limits::response_budget::ResponseBudget;
use crate::server::limits::timestamps::TimestampLimit;
use crate::server::rejection_log::RejectionLog;
use crate::service::{LogHandle, LogRegistry, Offset, Record, Schemas, ServiceError};
use crate::telemetry::Metrics;

/// The state of the application, which axum passes to each handler.
#[derive(Debug)]
pub(super) struct App {
    pub(super) logs: Arc<LogRegistry>,
    pub(super) schemas: Arc<Schemas>,
    pub(super) bodies: BodyLimits,
    pub(super) admission: Admission,
    pub(super) origins: Origins,
    pub(super) rejections: RejectionLog,
    pub(super) timestamps: TimestampLimit,
    pub(super) response_budget: Arc<ResponseBudget>,
    pub(super) filter_budget: FilterBudget,
    pub(super) shutdown: Shutdown,
    pub(super) metrics: Arc<Metrics>,
    /// Where clients reach the server.
    pub(super) addresses: Addresses,
    /// Whether health checks report only the error code, because unauthenticated callers see them.
    pub(super) has_brief_health: bool,
    pub(super) has_console: bool,
    /// The document that describes all routes.
    pub(super) openapi: Bytes,
}

impl App {
    /// Reads one record, and makes the body of a response of it, whose memory is reserved until it is sent. Returns the
    /// record's timestamp, too.
    pub(super) async fn read<F: Future<Output = Result<Bytes, ServiceError>>>(
        &self,
        log: &LogHandle,
        offset: Offset,
        write: impl Fn(Record) -> F,
    ) -> Result<(Bytes, Option<u64>), ServiceError> {
        let read = || async {
            let record = log.read(offset).await?;
            let timestamp_us = record.timestamp_us;
            Ok((write(record).await?, timestamp_us))
        };
        let ((body, timestamp_us), reservation) =
            self.response_budget.read(None, read, |(body, _)| body.len()).await?;
        Ok((reservation.attach_to(body), timestamp_us))
    }
}

//! The gRPC interface: its services, and what every call has in common.
//!
//! The services are `log.v1.Log` and `log.v1.Cluster`, described in `proto/log/v1/log.proto`; `grpc.health.v1.Health`; and both versions of
//! reflection, since some clients know only one of them.

mod access;
mod batch;
mod batch_stream;
mod call;
mod call_metrics;
mod cluster_service;
mod consume;
mod deadline;
mod early_answer;
mod health;
mod log_service;
mod long_calls;
mod messages;
mod produce;
mod reflection;
mod rejections;
mod status;

use std::sync::Arc;

use tonic::codec::CompressionEncoding::Gzip;
use tonic::service::Routes;

use self::call_metrics::CallMetrics;
use self::cluster_service::ClusterService;
use self::health::HealthService;
use self::log_service::LogService;
use self::messages::MessageLimits;
use super::addresses::Entrance;
use super::admission::Admission;
use super::answer_budget::AnswerBudget;
use super::rejection_log::RejectionLog;
use super::timestamps::TimestampLimit;
use super::{ServerConfig, Shutdown};
use crate::service::CommitLog;
use crate::telemetry::{Metrics, Protocol};
use crate::wire::v1::log_server::LogServer;

pub(super) use self::call::Calls;
pub(super) use self::long_calls::{LongCalls, N_SHORT_CALLS};

/// The length of a message without the value, key and headers of its record.
const MESSAGE_SLACK_BYTES: u64 = 64 * 1024;

/// The least limit on the length of a message, for batches of small records.
const MIN_MESSAGE_BYTES: u64 = 4 << 20;

/// Creates all services of a log, for clients that come in by `entrance`.
pub(super) fn calls<L: CommitLog>(
    log: Arc<L>,
    config: &ServerConfig,
    entrance: Entrance,
    metrics: &Metrics,
    shutdown: Shutdown,
) -> Calls<L> {
    let max_message_bytes = max_message_bytes(config.max_record_bytes);
    let limits = Arc::new(MessageLimits::new(config, max_message_bytes));
    let timestamps = TimestampLimit::new(config);
    let answers = Arc::new(AnswerBudget::new(config.max_record_bytes, config.write_stall_timeout));
    let health = HealthService::server(Arc::clone(&log), shutdown.clone());
    let cluster = ClusterService::server(Arc::clone(&log));
    let service = LogService {
        log: Arc::clone(&log),
        answers,
        limits: Arc::clone(&limits),
        timestamps,
        entrance,
        shutdown,
    };
    let methods = LogServer::new(service)
        .max_decoding_message_size(max_message_bytes)
        .max_encoding_message_size(usize::MAX)
        .accept_compressed(Gzip)
        .send_compressed(Gzip);
    Calls {
        log,
        methods,
        others: reflection::add_to(Routes::new(health).add_service(cluster))
            .prepare()
            .into_axum_router(),
        admission: Admission::by(config.protection.guard.clone()),
        limits,
        metrics: CallMetrics::by(metrics),
        rejections: Arc::new(RejectionLog::new(Protocol::Grpc)),
    }
}

fn max_message_bytes(max_record_bytes: u64) -> usize {
    let bytes = max_record_bytes.max(MIN_MESSAGE_BYTES).saturating_add(MESSAGE_SLACK_BYTES);
    usize::try_from(bytes).unwrap_or(usize::MAX)
}

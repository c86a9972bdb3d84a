//! Assembles the services of one gRPC listener.

use std::sync::Arc;

use tonic::codec::CompressionEncoding::Gzip;
use tonic::service::Routes;
use tonic_health::pb::health_server::HealthServer;
use tonic_reflection::server::Builder;

use super::call::Calls;
use super::call_metrics::CallMetrics;
use super::consume::MAX_BUFFERS_BYTES;
use super::health::HealthService;
use super::log_service::LogService;
use super::messages::{MAX_UNRESERVED_BYTES, MessageLimits};
use crate::server::addresses::GrpcEndpoint;
use crate::server::admission::Admission;
use crate::server::limits::byte_budget::ByteBudget;
use crate::server::limits::filter_budget::FilterBudget;
use crate::server::limits::response_budget::ResponseBudget;
use crate::server::limits::timestamps::TimestampLimit;
use crate::server::rejection_log::RejectionLog;
use crate::server::{ServerConfig, Shutdown};
use crate::service::LogRegistry;
use crate::telemetry::{Metrics, Protocol};
use crate::wire::v1::FILE_DESCRIPTOR_SET;
use crate::wire::v1::cluster_server::ClusterServer;
use crate::wire::v1::log_server::LogServer;
use crate::wire::v1::logs_server::LogsServer;

/// The length of a message without the value, key and headers of its record.
const MESSAGE_SLACK_BYTES: u64 = 64 * 1024;

/// The minimum limit on the length of a message, for batches of small records.
const MIN_MESSAGE_BYTES: u64 = 4 << 20;

/// Creates all services for clients that come in by `endpoint`.
pub(in crate::server) fn calls(
    logs: Arc<LogRegistry>,
    config: &ServerConfig,
    endpoint: GrpcEndpoint,
    metrics: &Metrics,
    shutdown: Shutdown,
) -> Calls {
    let max_message_bytes = max_message_bytes(config.max_record_bytes);
    let limits = Arc::new(MessageLimits::new(config, max_message_bytes));

    let health = HealthService { logs: Arc::clone(&logs), shutdown: shutdown.clone() };
    let health = HealthServer::new(health)
        .max_decoding_message_size(MAX_UNRESERVED_BYTES)
        .accept_compressed(Gzip);
    let admission = Admission::by(config.protection.guard.clone());
    let service = Arc::new(LogService {
        logs: Arc::clone(&logs),
        admission: admission.clone(),
        filter_budget: FilterBudget::new(config),
        buffer_budget: ByteBudget::new(MAX_BUFFERS_BYTES),
        limits: Arc::clone(&limits),
        timestamps: TimestampLimit::new(config),
        endpoint,
        shutdown,
    });
    let cluster = ClusterServer::from_arc(Arc::clone(&service))
        .max_decoding_message_size(MAX_UNRESERVED_BYTES)
        .accept_compressed(Gzip);
    let others = add_reflection(Routes::new(health).add_service(cluster));

    Calls {
        logs,
        methods: LogServer::from_arc(Arc::clone(&service))
            .max_decoding_message_size(max_message_bytes)
            .accept_compressed(Gzip),
        named_methods: LogsServer::from_arc(service)
            .max_decoding_message_size(max_message_bytes)
            .accept_compressed(Gzip),
        others: others.prepare().into_axum_router(),
        admission,
        limits,
        response_budget: Arc::new(ResponseBudget::new(config)),
        metrics: CallMetrics::by(metrics),
        rejections: Arc::new(RejectionLog::new(Protocol::Grpc.as_str())),
    }
}

fn max_message_bytes(max_record_bytes: u64) -> usize {
    let bytes = max_record_bytes.max(MIN_MESSAGE_BYTES).saturating_add(MESSAGE_SLACK_BYTES);
    usize::try_from(bytes).unwrap_or(usize::MAX)
}

/// Adds reflection, which describes the services to clients that lack the `.proto` file. It has two versions: grpcurl
/// and buf use v1, Python's client v1alpha.
fn add_reflection(routes: Routes) -> Routes {
    let configured = || {
        Builder::configure()
            .register_encoded_file_descriptor_set(FILE_DESCRIPTOR_SET)
            .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
            // Without these, clients show the details of an error as base64.
            .register_encoded_file_descriptor_set(tonic_types::pb::FILE_DESCRIPTOR_SET)
    };
    match (configured().build_v1(), configured().build_v1alpha()) {
        (Ok(v1), Ok(v1alpha)) => routes
            .add_service(v1.max_decoding_message_size(MAX_UNRESERVED_BYTES).accept_compressed(Gzip))
            .add_service(
                v1alpha.max_decoding_message_size(MAX_UNRESERVED_BYTES).accept_compressed(Gzip),
            ),
        (Err(error), _) | (_, Err(error)) => {
            // Never happens: the build includes valid descriptors, and a test checks that.
            tracing::error!(%error, "reflection is not available");
            routes
        }
    }
}

//! Telemetry: metrics for Prometheus, and traces.
//!
//! A leaf: it imports no other layer, so all layers but `log` can use it. Values that only other layers know are read
//! at each scrape, by closures that those layers pass in.
//!
//! Invariants
//! - Nothing is global: each of two servers in one process has its own metrics.
//! - The number of series is bounded. Clients choose no labels but the names of logs and cursors, which are capped.

mod metrics;
mod traces;

pub use metrics::{ExpositionFormat, Metrics};

pub(crate) use metrics::{
    AccessStats, BucketRequests, BucketStats, ConnectionMetrics, CursorStats, DamageStats,
    FetchMetrics, GroupStats, HealthStats, LogSetStats, NamedLogStats, PackFigures, RegistryStats,
    TransactionEnd, TransactionStats, WriterStats, standby_metrics,
};
pub use metrics::{
    Appends, CountedConnection, DiskFigures, LagFigures, LogFigures, LogMetrics, MethodMetrics,
    PeerFigures, Protocol, RaftFigures, RequestMetrics,
};
pub(crate) use traces::{HttpExport, retry_policy};
pub use traces::{SPANS, TraceContext, Traces, continue_from, note_answer, pass_on, request_span};

//! The metrics of one server, and the text formats of their exposition. A test writes `docs/reference/metrics.md`
//! from their help texts.

mod bucket;
mod collectors;
mod disk;
mod exposition;
mod health;
mod log;
mod log_set;
mod process;
mod raft;
mod registry;
mod requests;
mod schema_registry;
mod standby;
mod transactions;

pub(crate) use bucket::{BucketRequests, BucketStats, WriterStats};
pub use collectors::LogFigures;
pub use disk::DiskFigures;
pub use exposition::ExpositionFormat;
pub(crate) use health::{DamageStats, HealthStats};
pub(crate) use log::PackFigures;
pub use log::{Appends, LogMetrics};
pub(crate) use log_set::{AccessStats, CursorStats, GroupStats, LogSetStats, NamedLogStats};
pub use raft::{LagFigures, PeerFigures, RaftFigures};
pub use registry::Metrics;
pub(crate) use requests::{ConnectionMetrics, FetchMetrics};
pub use requests::{CountedConnection, MethodMetrics, Protocol, RequestMetrics};
pub(crate) use schema_registry::RegistryStats;
pub(crate) use standby::standby_metrics;
pub(crate) use transactions::{TransactionEnd, TransactionStats};

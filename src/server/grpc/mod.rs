//! The gRPC interface. Its services are `log.v1.Log`, `Logs` and `Cluster` (`proto/log/v1/log.proto`),
//! `grpc.health.v1.Health`, and both versions of reflection, since some clients support only one of them.
//!
//! - `services`: assembles them
//! - `call`: the path of every call
//! - `access`, `long_calls`, `messages`: authorization, deadlines, stream limit, memory limit
//! - `response_memory`: counts responses towards their budget
//! - `call_metrics`, `rejections`, `status`: metrics, logging and errors
//! - `target`: the log and the caller of a call
//! - `log_service`, `logs_service`, `cluster_service`, `health`: the methods
//! - `batch`, `batch_stream`, `produce`: appends
//! - `consume`: streaming reads
//! - `backups`: the catalog, outcomes and frames

mod access;
mod backups;
mod batch;
mod batch_stream;
mod call;
mod call_metrics;
mod cluster_service;
mod consume;
mod health;
mod log_service;
mod logs_service;
mod long_calls;
mod messages;
mod produce;
mod rejections;
mod response_memory;
mod restore;
mod services;
mod status;
mod target;
mod transactions;

#[cfg(any(test, feature = "fuzzing"))]
#[path = "../../../fuzz/properties/grpc.rs"]
pub(crate) mod fuzzing;

pub(super) use self::call::{Calls, GrpcClientInfo};
pub(super) use self::long_calls::{LongCalls, N_SHORT_CALLS};
pub(super) use self::services::calls;

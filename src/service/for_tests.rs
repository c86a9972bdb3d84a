//! The private items of this module that `testing` offers to the project's tests.

pub use super::appends::queue::LocalLogConfig;
pub use super::disk::{DiskUse, DiskWatch, Watermarks};
pub use super::error::ServiceError;
pub use super::handle::LogHandle;
pub use super::log_set_config::LocalLogSetConfig;
pub use super::meter::observer;
pub use super::packer::Packing;
pub use super::producer::Producer;
pub use super::registry::LogRegistry;
pub use super::types::chunk::ScanLimits;
pub use super::types::cluster::{ClusterChange, ServerInfo, ServerRole};
pub use super::types::pending::{AppendAnswer, PendingAppend, Receipt};
pub use super::types::progress::ProgressNote;
pub use crate::log::RecoveryProgress;
pub use crate::retention::Retention;

//! Plain data that all parts of the log use: offsets, errors, configuration. Nothing here touches a
//! file.

mod catalog_error;
mod config;
mod corruption;
mod entry_id;
mod error;
mod gaps;
mod log_name;
mod observer;
mod offset;
mod producer_error;
mod recovery;
mod removal_check;
mod time_limits;
mod transaction_error;

pub use catalog_error::CatalogError;
pub use config::ConfigError;
pub use config::{CommitPolicy, DEFAULT_MAX_RECORD_BYTES, Durability, LogConfig, SyncPolicy};
pub(crate) use config::{DEFAULT_MAX_WAITING_BYTES, DEFAULT_SEGMENT_BYTES, MAX_RECORD_BYTES_LIMIT};
pub use corruption::{CorruptReason, Corruption};
pub use entry_id::EntryId;
pub use error::LogError;
pub(crate) use gaps::{DEFAULT_GAP_OFFSETS, GapList};
pub(crate) use log_name::LogChoice;
pub use log_name::{LogId, LogName};
pub use observer::{Commit, Observer, ObserverHandle, RecoveryProgress};
pub(super) use observer::{SPANS, Stopwatch};
pub(crate) use offset::RelativeOffset;
pub use offset::{Offset, Position};
pub use producer_error::ProducerError;
pub use recovery::{Recovery, TornTail};
pub(crate) use removal_check::{UnsafeRemoval, check_removal};
pub(super) use time_limits::MAX_TIME_AHEAD_US;
pub(crate) use time_limits::{MAX_TIME_AHEAD, max_segment_age};
pub use transaction_error::TransactionError;

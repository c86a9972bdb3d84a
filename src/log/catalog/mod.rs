//! The catalog of a directory: its named logs, their settings, and the cursors of all logs.
//!
//! - `settings`, `cursor`, `entry`, `status`: what it says about one log
//! - `definition`: what Kafka's clients have said about a topic
//! - `retention`: what a definition means for the retention of a topic's logs
//! - `change`, `state`: all of it in memory, and the rules that turn a change into its results; pure
//! - `batch_codec`, `compression`: Kafka's codecs, and whether a log is compressed
//! - `topic`, `topic_summary`: the logs `NAME` and `NAME~N` as a whole
//! - `members`, `group_status`, `group_lag`, `group_reset`: consumer groups, their lag, and their resets
//! - `transaction`: transactional ids and their open transactions
//! - `bucket`: the server's own manifests, and the evicted records of a log
//! - `codec`, `tail`: the bytes of the whole catalog, and of the changes that a server appends
//! - `folder`, `version`, `file`: the folder `logs/`, the file as it was last seen, and lookups and durable changes
//! - `checkpoint`: the file in which a cluster node keeps it
//! - `hold`: how far a holding cursor keeps records
//! - `rollback`: what the previous release can't read
//!
//! Invariants
//! - A listed log has a directory with a segment: that is created first, and removed last.
//! - A directory is removed only if the catalog marks its id as deleted.

#[cfg_attr(
    not(feature = "program"),
    allow(dead_code, reason = "only a server meets Kafka's codecs")
)]
mod batch_codec;
#[cfg_attr(not(feature = "program"), allow(dead_code, reason = "only a server has a bucket"))]
mod bucket;
mod change;
#[cfg_attr(not(feature = "program"), allow(dead_code, reason = "only a node sends one"))]
mod checkpoint;
pub(in crate::log) mod codec;
#[cfg_attr(not(feature = "program"), allow(dead_code, reason = "only a server needs all of it"))]
mod compression;
mod cursor;
#[cfg_attr(not(feature = "program"), allow(dead_code, reason = "only a server defines topics"))]
mod definition;
mod entry;
mod file;
mod folder;
#[cfg(feature = "directory")]
mod group_lag;
#[cfg(feature = "directory")]
mod group_reset;
mod group_status;
#[cfg(feature = "directory")]
mod hold;
#[cfg_attr(
    not(feature = "program"),
    allow(dead_code, reason = "only a coordinator needs all fields")
)]
pub(in crate::log) mod members;
mod outcome_watch;
#[cfg(feature = "directory")]
mod retention;
mod rollback;
mod settings;
mod state;
mod status;
pub(in crate::log) mod tail;
#[cfg(feature = "directory")]
mod topic;
#[cfg(feature = "directory")]
mod topic_summary;
#[cfg_attr(not(feature = "program"), allow(dead_code, reason = "only servers run transactions"))]
mod transaction;
mod version;

#[cfg(any(feature = "program", feature = "fuzzing"))]
pub(crate) use batch_codec::BatchCodec;
#[cfg_attr(not(feature = "program"), allow(unused, reason = "only a server has a bucket"))]
pub(crate) use bucket::{BucketState, Eviction, ObjectId};
#[cfg(feature = "directory")]
pub(crate) use change::GroupChange;
#[cfg(feature = "program")]
pub(crate) use change::OffsetUpdate;
pub(crate) use change::{Change, Edit};
pub(crate) use checkpoint::{Checkpoint, Extent, StoredLog};
#[cfg(feature = "directory")]
pub(crate) use compression::TopicCompression;
pub use cursor::{Cursor, CursorUpdate, Expected};
pub(crate) use definition::Definition;
#[cfg(feature = "program")]
pub(crate) use definition::DefinitionChange;
#[cfg(feature = "directory")]
pub(crate) use definition::TimeRules;
pub use entry::LogEntry;
pub(crate) use file::CatalogFile;
#[cfg(feature = "program")]
pub(crate) use file::Changed;
pub(in crate::log) use folder::LogsFolder;
#[cfg(feature = "directory")]
pub(crate) use group_lag::GroupReader;
#[cfg(feature = "directory")]
pub(crate) use group_reset::{Destination, ResetPlan};
pub use group_status::{
    GroupMember, GroupPartition, GroupReset, GroupStatus, GroupSummary, PartitionReset,
    ResetOptions, ResetTo, TopicLag,
};
#[cfg(feature = "program")]
pub(crate) use hold::DEFAULT_HOLD_BYTES;
#[cfg(feature = "directory")]
pub(crate) use hold::held_before;
pub(in crate::log) use outcome_watch::{EvictionWatch, OutcomeWatch, SharedCatalog};
#[cfg(feature = "directory")]
pub(crate) use rollback::PREVIOUS_RELEASE;
pub use settings::LogSettings;
#[cfg(feature = "directory")]
pub(crate) use settings::SettingKey;
pub(crate) use settings::SettingsChange;
#[cfg(feature = "program")]
pub(crate) use settings::max_segment_bytes;
pub use state::Catalog;
pub(crate) use state::DEFAULT_MAX_LOGS;
pub use status::{CursorStatus, LogSummary};
#[cfg(feature = "program")]
pub(crate) use topic::{MAX_PARTITIONS, count_partitions};
#[cfg(feature = "directory")]
pub(crate) use topic::{TopicAction, TopicChange, describe_hole};
#[cfg(feature = "directory")]
pub use topic_summary::TopicSummary;
#[cfg_attr(not(feature = "directory"), allow(unused, reason = "only programs need all"))]
pub(crate) use transaction::{PendingCursor, ProducerEpoch, TransactionChange, TransactionState};

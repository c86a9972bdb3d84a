//! The catalog of a directory: its named logs, their settings, and the cursors of all logs.
//!
//! - `settings`, `cursor`, `entry`, `status`: what it says about one log
//! - `definition`: what Kafka's clients have said about a topic
//! - `change`, `state`: all of it in memory, and the rules that turn a change into its results; pure
//! - `topic`, `topic_summary`: the logs `NAME` and `NAME~N` as a whole
//! - `members`, `group_status`, `group_lag`: consumer groups, and their lag
//! - `transaction`: transactional ids and their open transactions
//! - `access`: the ACL rules and the users that Kafka's tools have stored
//! - `bucket`: the server's own manifests, and the evicted records of a log
//! - `codec`, `tail`: the bytes of the whole catalog, and of the changes that a server appends
//! - `folder`, `version`, `file`: the folder `logs/`, the file as it was last seen, and lookups and durable changes
//! - `ballast`: disk space that is reserved for the changes which free a full disk
//! - `checkpoint`, `cached`: the file in which a cluster node keeps it, and how readers avoid parsing that again
//! - `baseline`, `waiting`: the records that count less towards a size limit, or nothing yet
//! - `hold`: how far a holding cursor keeps records
//! - `successor`: a log that replaces a live one, and the cursors that it gets
//! - `release`, `feature`: what older releases can't read, and which of that is in use
//!
//! Invariants
//! - A listed log has a directory with a segment: that is created first, and removed last.
//! - A directory is removed only if the catalog marks its id as deleted.

pub(crate) mod access;
mod ballast;
mod baseline;
mod bucket;
mod cached;
mod change;
mod checkpoint;
pub(in crate::log) mod codec;
mod cursor;
mod definition;
mod entry;
mod feature;
mod file;
mod folder;
mod group_lag;
mod group_status;
mod hold;
pub(in crate::log) mod members;
mod outcome_watch;
mod release;
mod removal;
mod settings;
mod state;
mod status;
mod successor;
pub(in crate::log) mod tail;
mod topic;
mod topic_summary;
mod transaction;
mod version;
mod waiting;

pub(crate) use ballast::Ballast;
pub(crate) use baseline::{Baseline, Baselines};
pub(crate) use bucket::{BucketState, Eviction, ObjectId};
pub(crate) use change::{Change, Edit, GroupChange, OffsetUpdate};
pub(crate) use checkpoint::{Checkpoint, Extent, StoredLog};
pub use cursor::{Cursor, CursorUpdate, Expected};
pub(crate) use definition::{Definition, DefinitionChange, TimeRules};
pub use entry::LogEntry;
pub(crate) use feature::StoredFeature;
pub(crate) use file::{CatalogFile, Changed};
pub(super) use folder::{AS_OF_FILE, LogsFolder};
pub(crate) use group_lag::GroupReader;
pub(crate) use group_status::{
    GroupMember, GroupPartition, GroupProtocol, GroupSummary, PartitionReset, TopicLag,
};
pub use group_status::{GroupReset, GroupStatus, ResetOptions, ResetTo};
pub(crate) use hold::{DEFAULT_HOLD_BYTES, counted_for_hold, held_before};
pub(super) use outcome_watch::{EvictionWatch, OutcomeWatch};
pub(crate) use release::Release;
pub(crate) use removal::{RemovalFacts, RemovalKind, RemovalPlan};
pub use settings::LogSettings;
pub(crate) use settings::{SettingKey, SettingsChange, max_segment_bytes};
pub use state::Catalog;
pub(crate) use state::DEFAULT_MAX_LOGS;
pub(crate) use state::groups::{Destination, ResetPlan};
pub(crate) use status::SizeLimitStatus;
pub use status::{CursorStatus, LogSummary};
pub(crate) use successor::Successor;
pub(crate) use topic::TopicCompression;
pub(crate) use topic::{MAX_PARTITIONS, TopicAction, TopicChange, count_partitions, describe_hole};
#[cfg(feature = "directory")]
pub use topic_summary::TopicSummary;
pub(crate) use transaction::{PendingCursor, ProducerEpoch, TransactionChange, TransactionState};
pub(crate) use waiting::Waiting;

//! Version 1 of the HTTP interface, described in `docs/http.md`.
//!
//! - `routes`: all routes and their permissions
//! - `append`, `single`, `list`, `about`, `servers`, `time`, `truncate`: one handler each
//! - `logs`, `cursors`, `json_body`: named logs and cursors
//! - `groups`: consumer groups
//! - `topics`, `topic_append`, `topic_list`: topics; `topic_range` and `topic_merge` find and merge their records
//! - `append_body`, `body_type`, `batch`, `split`, `header_count`: parse an append
//! - `list_query`, `offset_lookup`, `tag`, `range_reader`: resolve and read a range
//! - `page`, `events`, `chunk`, `list_response`: write responses
//!
//! Invariants
//! - A streamed response holds one chunk in memory, whatever the client asks for. The next one is read only when the
//!   client has read it.
//! - A response that can't be completed is aborted, and never ends normally, so no client mistakes a part for the
//!   whole.
//! - Requests that wait for records (long polls and event streams) end as soon as a shutdown is requested.

mod about;
mod append;
mod append_body;
mod batch;
mod body_type;
mod bucket;
mod chunk;
mod cursors;
mod decode;
mod events;
mod groups;
mod header_count;
mod json_body;
mod list;
mod list_query;
mod list_response;
mod logs;
mod offset_lookup;
mod page;
mod range_reader;
mod routes;
mod servers;
mod single;
mod split;
mod tag;
mod time;
mod topic_append;
mod topic_list;
mod topic_merge;
mod topic_range;
mod topics;
mod truncate;

#[cfg(any(test, feature = "fuzzing"))]
#[path = "../../../../fuzz/properties/split.rs"]
pub(super) mod fuzzing;

pub(super) use self::about::{About, Refusal};
pub(super) use self::append::Appended;
pub(super) use self::cursors::{Cursors, SetCursor};
pub(super) use self::groups::{Groups, ResetGroup};
pub(super) use self::logs::Logs;
pub(super) use self::routes::resources;
pub(super) use self::servers::{LogServer, NodeStatus, Servers};
pub(super) use self::time::ParsedTime;
pub(super) use self::topic_append::{PartitionAppended, TopicAppended};
pub(super) use self::topics::Topics;
pub(super) use self::truncate::{
    PartitionTruncated, TopicTruncated, Truncate, TruncateTopic, Truncated,
};

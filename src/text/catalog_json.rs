//! Logs and cursors as JSON, for HTTP and the command line alike.

use serde::Serialize;

use super::settings_json::{Settings, WaitingRetention};
use super::time::display_time;
use crate::log::{Cursor, CursorStatus, LogSummary};

/// A log in a list.
#[derive(Serialize)]
#[cfg_attr(feature = "program", derive(utoipa::ToSchema))]
pub(crate) struct ListedLog {
    name: String,
    /// A log that is deleted and created again has another id.
    log_id: String,
    settings: Settings,
    /// The limits that start once compaction is turned off. Left out if there are none.
    #[serde(skip_serializing_if = "Option::is_none")]
    waiting_retention: Option<WaitingRetention>,
    /// The caller's permissions on the log: `produce`, `consume`, `admin`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "program", schema(value_type = Vec<String>, required = true))]
    permissions: Option<Vec<String>>,
    lowest_offset: u64,
    /// The stable offset, up to which records can be read.
    next_offset: u64,
    /// The offset of the next append. It is beyond `next_offset` while an open transaction holds back records.
    append_offset: u64,
    /// 0 if the log can't be read, and its offsets are unknown.
    segments: u64,
    bytes: u64,
    /// Why the log can't be read, or rejects appends; `null` if all is well.
    problem: Option<String>,
}

impl ListedLog {
    /// Only HTTP shows `permissions`.
    pub(crate) fn of(log: &LogSummary, permissions: Option<Vec<String>>) -> ListedLog {
        ListedLog {
            name: log.name.to_string(),
            log_id: log.id.to_string(),
            settings: log.settings.into(),
            waiting_retention: log.waiting_retention.map(Into::into),
            permissions,
            lowest_offset: log.lowest.0,
            next_offset: log.next.0,
            append_offset: log.append_offset.0,
            segments: log.n_segments,
            bytes: log.size_bytes,
            problem: log.problem.clone(),
        }
    }
}

/// A consumer's committed offset.
#[derive(Serialize)]
#[cfg_attr(feature = "program", derive(utoipa::ToSchema), schema(as = Cursor))]
pub(crate) struct CursorDocument {
    name: String,
    /// The next offset to read.
    offset: u64,
    /// The number of records from the cursor to the end of the log.
    lag: u64,
    note: String,
    /// Whether retention and truncation keep the records from `offset` on.
    hold: bool,
    /// Whether it is marked as an offset of the consumer group of its name.
    group: bool,
    /// When it was last set, in RFC 3339.
    updated: String,
}

impl From<CursorStatus> for CursorDocument {
    fn from(CursorStatus { cursor, lag }: CursorStatus) -> CursorDocument {
        let Cursor { name, offset, note, updated_us, hold, is_group, .. } = cursor;
        let updated = display_time(updated_us);
        CursorDocument { name, offset: offset.0, lag, note, hold, group: is_group, updated }
    }
}

//! Logs and cursors as JSON, for HTTP and the command line alike.

use std::fmt;

use serde::Serialize;

use super::settings_json::{Settings, WaitingRetention};
use super::time::display_time;
use super::words::binary_bytes;
use crate::log::{Cursor, CursorStatus, LogSummary, SizeLimitStatus};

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
    /// How many of the offsets up to `next_offset` lie in gaps, as after a promotion. Left out if it is 0.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "program", schema(required = false, nullable = false))]
    gap_offsets: Option<u64>,
    /// 0 if the log can't be read, and its offsets are unknown.
    segments: u64,
    bytes: u64,
    /// What the size limit sees. Only a server's description of one topic has it, if the log has a limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    size_limit: Option<SizeLimit>,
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
            gap_offsets: Some(log.gaps.n_offsets(log.lowest..log.next)).filter(|n| *n > 0),
            segments: log.n_segments,
            bytes: log.size_bytes,
            size_limit: log.size_limit.map(Into::into),
            problem: log.problem.clone(),
        }
    }
}

/// A log as its size limit sees it.
#[derive(Debug, Serialize)]
#[cfg_attr(feature = "program", derive(utoipa::ToSchema))]
pub(crate) struct SizeLimit {
    /// The limit that applies: the log's own, or the server's.
    bytes: u64,
    /// What the log counts towards the limit.
    counted_bytes: u64,
    /// The size of the records that wait for compression or compaction, and count nothing.
    waiting_bytes: u64,
    /// Whether the limit is from before version 0.1.5, and keeps more until it is lowered.
    old: bool,
}

impl From<SizeLimitStatus> for SizeLimit {
    fn from(status: SizeLimitStatus) -> SizeLimit {
        let SizeLimitStatus { limit_bytes, counted_bytes, waiting_bytes, is_old } = status;
        SizeLimit { bytes: limit_bytes, counted_bytes, waiting_bytes, old: is_old }
    }
}

impl fmt::Display for SizeLimit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [limit, counted, waiting] =
            [self.bytes, self.counted_bytes, self.waiting_bytes].map(binary_bytes);
        write!(f, "{counted} of {limit} counted, {waiting} waiting")?;
        if self.old {
            write!(f, "; the limit is old, and keeps more until it is lowered")?;
        }
        Ok(())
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

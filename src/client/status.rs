//! The status of a server's log.

use std::collections::HashMap;
use std::time::Duration;

use tonic::{Code, Response, Status};
use tonic_types::StatusExt;

use super::attempt::is_node_unavailable;
use crate::error::StableCode;
use crate::log::ReadStop;
use crate::service::{Checksums, Durability, Ends, Offset};
use crate::wire::status::details;
use crate::wire::v1;

/// The offsets, the size and the limits of a server's log, and whether it accepts appends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogStatus {
    /// The first offset still kept.
    pub lowest: Offset,
    /// The stable offset, up to which records can be read. It is the offset that the next append will get, unless a
    /// transaction is open.
    pub next: Offset,
    /// The offset that the next append will get.
    pub append_offset: Offset,
    /// The offset below which no record can be truncated from the tail.
    pub committed: Offset,
    /// The timestamps of the oldest and the newest record, and whether records have checksums.
    pub ends: Ends,
    /// The number of segments.
    pub n_segments: u64,
    /// Bytes of all frames and index entries.
    pub size_bytes: u64,
    /// The durability of an acknowledged append.
    pub durability: Durability,
    /// The longest record that is accepted, in bytes: value, key and headers together.
    pub max_record_bytes: u64,
    /// Why appends are rejected, if they are: the code and the message of the error.
    pub refusal: Option<(String, String)>,
    /// For each time in the request, the first offset at or after it; `next` if there is none.
    pub offsets_at: Vec<Offset>,
    /// The number of places where the log was found damaged when it was opened.
    pub n_damaged: u64,
    /// The first of the offsets that a standalone log has lost before its oldest segment.
    pub(crate) first_lost: Option<Offset>,
    /// The offset at which a read up to the last time in the request ends.
    pub(crate) end_of_span: Option<Offset>,
    /// The same for a search by own time. A server of 0.1.9 doesn't know it.
    pub(crate) end_of_search: Option<Offset>,
}

impl LogStatus {
    /// Where reading stops before the append offset, if it does.
    pub(crate) fn stop(&self) -> Option<ReadStop> {
        (self.next < self.append_offset).then_some(ReadStop::Open { offset: self.next })
    }
}

impl From<v1::GetLogResponse> for LogStatus {
    fn from(response: v1::GetLogResponse) -> LogStatus {
        let durability = response.durability();
        LogStatus {
            lowest: Offset(response.lowest_offset),
            next: Offset(response.next_offset),
            append_offset: Offset(response.append_offset.unwrap_or(response.next_offset)),
            committed: Offset(response.committed_offset),
            ends: Ends {
                checksums: Option::<Checksums>::from(response.checksums()),
                first_timestamp_us: response.first_timestamp_us,
                last_timestamp_us: response.last_timestamp_us,
            },
            n_segments: response.n_segments,
            size_bytes: response.size_bytes,
            durability: durability.into(),
            max_record_bytes: response.max_record_bytes,
            refusal: response.refusal.map(|refusal| (refusal.code, refusal.message)),
            offsets_at: response.offsets_at.into_iter().map(Offset).collect(),
            n_damaged: response.n_damaged,
            first_lost: response.first_lost_offset.map(Offset),
            end_of_span: response.ends_at.last().copied().map(Offset),
            end_of_search: response.end_of_search.map(Offset),
        }
    }
}

/// Turns the status of an unavailable node into the rejection that it names. A server that is closing, or has just
/// lost its leader, still sends its own offsets, and other nodes may have more.
pub(super) fn reject_unconfirmed(
    response: Response<v1::GetLogResponse>,
) -> Result<Response<v1::GetLogResponse>, Status> {
    let refusal = response.get_ref().refusal.as_ref();
    let Some(refusal) = refusal.filter(|refusal| is_node_unavailable(&refusal.code)) else {
        return Ok(response);
    };
    let hint = "use another node; `proglog cluster status` says what this one needs";
    let code = StableCode::named(&refusal.code);
    let mut details = details(&code, HashMap::new(), &refusal.message, hint);
    if code != StableCode::TakesNoPart {
        details.set_retry_info(Some(Duration::from_secs(1)));
    }
    Err(Status::with_error_details(Code::Unavailable, &refusal.message, details))
}

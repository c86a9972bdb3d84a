//! The status of a server's log.

use std::collections::HashMap;
use std::time::Duration;

use prost::Message;
use tonic::{Code, Response, Status};
use tonic_types::StatusExt;

use super::attempt::is_node_unavailable;
use crate::log::ReadStop;
use crate::service::{Checksums, Durability, Ends, Offset, TAKES_NO_PART};
use crate::wire::extended;
use crate::wire::status::details;

/// The offsets, the size and the limits of a server's log, and whether it accepts appends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogStatus {
    /// The first offset still kept.
    pub lowest: Offset,
    /// The stable offset, up to which records can be read. It is the offset that the next append will get, unless a
    /// transaction is open; see [`Client::append_offset`](super::Client::append_offset).
    pub next: Offset,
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
}

/// A [`LogStatus`] with the append offset, which that released struct can't get as a field.
#[derive(Clone, Debug)]
pub(crate) struct FullStatus {
    pub(crate) log: LogStatus,
    pub(crate) append_offset: Offset,
    /// The first of the offsets that a standalone log has lost before its oldest segment.
    pub(crate) first_lost: Option<Offset>,
    /// The offset at which a read up to the last time in the request ends. `None` before version 0.1.8.
    pub(crate) end_of_span: Option<Offset>,
}

impl FullStatus {
    /// Where reading stops before the append offset, if it does.
    pub(crate) fn stop(&self) -> Option<ReadStop> {
        (self.log.next < self.append_offset).then_some(ReadStop::Open { offset: self.log.next })
    }
}

impl From<extended::GetLogResponse> for FullStatus {
    fn from(response: extended::GetLogResponse) -> FullStatus {
        // A server that doesn't send it has no transactions.
        let append_offset = Offset(response.append_offset.unwrap_or(response.next_offset));
        let first_lost = response.first_lost_offset.map(Offset);
        let end_of_span = response.ends_at.last().copied().map(Offset);
        FullStatus { log: response.into(), append_offset, first_lost, end_of_span }
    }
}

impl From<crate::wire::v1::GetLogResponse> for LogStatus {
    fn from(response: crate::wire::v1::GetLogResponse) -> LogStatus {
        let decoded = extended::GetLogResponse::decode(&*response.encode_to_vec());
        decoded.expect("the same message with more fields").into()
    }
}

impl From<extended::GetLogResponse> for LogStatus {
    fn from(response: extended::GetLogResponse) -> LogStatus {
        let durability = response.durability();
        LogStatus {
            lowest: Offset(response.lowest_offset),
            next: Offset(response.next_offset),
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
        }
    }
}

/// Turns the status of an unavailable node into the rejection that it names. A node of version 0.1.0 sends its own
/// offsets with that rejection, and other nodes may have more.
pub(super) fn reject_unconfirmed(
    response: Response<extended::GetLogResponse>,
) -> Result<Response<extended::GetLogResponse>, Status> {
    let refusal = response.get_ref().refusal.as_ref();
    let Some(refusal) = refusal.filter(|refusal| is_node_unavailable(&refusal.code)) else {
        return Ok(response);
    };
    let hint = "use another node; `proglog cluster status` says what this one needs";
    let mut details = details(&refusal.code, HashMap::new(), &refusal.message, hint);
    if refusal.code != TAKES_NO_PART {
        details.set_retry_info(Some(Duration::from_secs(1)));
    }
    Err(Status::with_error_details(Code::Unavailable, &refusal.message, details))
}

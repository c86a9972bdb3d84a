//! Reads records from a peer, when this node's copy is damaged.

use std::ops::Range;
use std::time::Duration;

use tokio::time::timeout;
use tonic::{Code, Status};

use crate::cluster::member::local_member::Member;
use crate::cluster::member::snapshot_copy::frames_request;
use crate::cluster::peers::channels::ChannelKind;
use crate::log::{Frames, LogError, LogId, Offset, Outcomes, PackStatus, RecordOutcome};
use crate::service::{Chunk, Record, ScanLimits};
use crate::wire::channel::Channel;
use crate::wire::peers::peers_client::PeersClient;
use crate::wire::peers::{FramesRequest, RecordRequest};

/// How long a peer may take to read a record.
const RPC_TIMEOUT: Duration = Duration::from_secs(3);

/// The most offsets that one request for frames covers. A block of a pack has fewer records.
const MAX_OFFSETS: u64 = 1 << 16;

/// The details of a response that reports a lost record. The code `DataLoss` alone doesn't count as that report.
const RECORD_LOST: &[u8] = b"record lost";

/// The ids of the other members.
pub(crate) fn peers(member: &Member) -> Vec<u64> {
    member.others().map(|other| other.id).collect()
}

/// A peer's copy of the record at `offset`, as a chunk, which is empty if the record is aborted. `None` if no peer can
/// read it.
pub(crate) async fn read_from_peer(member: &Member, log: LogId, offset: Offset) -> Option<Chunk> {
    for peer in peers(member) {
        let Ok(mut client) = member.client(peer, ChannelKind::Clients) else { continue };
        let route = Some(member.links.route(peer));
        let request = RecordRequest { route, offset: offset.0, log: log.0 };
        let records = match timeout(RPC_TIMEOUT, client.get_record(request)).await {
            Ok(Ok(record)) => vec![Record::from(record.into_inner())],
            Ok(Err(status)) if status.code() == Code::Aborted => Vec::new(),
            _ => continue,
        };
        return Some(Chunk { next: offset.next(), records, missing: Vec::new() });
    }
    None
}

/// A peer's first records of a log, of which this node has the stable offsets `rest`, the packs `own` and
/// these `outcomes`. `None` if no peer has frames that fit those packs.
pub(crate) async fn scan_from_peer(
    member: &Member,
    log: LogId,
    rest: Range<Offset>,
    (own, outcomes): (&PackStatus, &Outcomes),
    limits: ScanLimits,
) -> Option<Chunk> {
    let start = rest.start;
    // The outcomes lack the aborts of records that were removed meanwhile.
    if start < outcomes.complete_from() {
        return None;
    }

    let end = limits.end.unwrap_or(rest.end).min(rest.end).min(start.plus(MAX_OFFSETS));
    let mut readable_at = None;
    for peer in peers(member) {
        let Ok(mut client) = member.client(peer, ChannelKind::Entries) else { continue };
        let route = Some(member.links.route(peer));
        let request = FramesRequest { route, ..frames_request(log, start..end) };
        let Ok(Ok(response)) = timeout(RPC_TIMEOUT, client.get_frames(request)).await else {
            continue;
        };

        let frames = Frames::from(response.into_inner());
        if frames.next > start
            && frames.may_patch(start, own, rest.end)
            && let Some(chunk) = first_chunk(&frames, outcomes, limits)
        {
            return Some(chunk);
        }
        readable_at = Some(peer);
    }

    *member.links.damage.better_peer.lock() = readable_at;
    None
}

pub(crate) async fn fetch_frames(
    member: &Member,
    peer: u64,
    request: FramesRequest,
) -> Result<crate::wire::peers::Frames, Status> {
    let call = move |mut client: PeersClient<Channel>, route| async move {
        client.get_frames(FramesRequest { route, ..request }).await
    };
    member.fetch_from(peer, call).await
}

/// The response of a node that has lost the record that it was asked for.
pub(crate) fn record_lost(error: &LogError) -> Status {
    Status::with_details(Code::DataLoss, error.to_string(), RECORD_LOST.into())
}

/// Whether a peer's failure says that it doesn't have a record, and won't get it. A learner that hasn't got that far
/// could only copy it from another node.
pub(crate) fn lacks_record(member: &Member, peer: u64, failure: &Status) -> bool {
    let is_learner =
        || member.consensus.status().members.iter().any(|it| it.id == peer && !it.is_voter);
    match failure.code() {
        Code::DataLoss => failure.details() == RECORD_LOST,
        Code::OutOfRange | Code::NotFound => is_learner(),
        _ => false,
    }
}

/// Skips aborted records. `None` if a frame within the limits has no record, or an undecided one.
fn first_chunk(frames: &Frames, outcomes: &Outcomes, limits: ScanLimits) -> Option<Chunk> {
    let mut chunk = Chunk { next: frames.next, ..Chunk::default() };
    let mut n_bytes = 0;
    for record in frames.records() {
        let record = record?;
        match outcomes.record_outcome(record.transaction()) {
            RecordOutcome::Committed => {}
            RecordOutcome::Aborted => continue,
            RecordOutcome::Undecided => return None,
        }
        let record = Record::from(record.to_record());
        n_bytes += record.memory_bytes();
        let is_full = chunk.records.len() >= limits.max_records || n_bytes > limits.max_bytes;
        if is_full && !chunk.records.is_empty() {
            chunk.next = record.offset;
            break;
        }
        chunk.records.push(record);
    }
    Some(chunk)
}

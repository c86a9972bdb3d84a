//! Fetches the records, the producer tables and the outcomes of a snapshot from the peers, and serves those requests.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{sleep, timeout};
use tonic::{Response, Status};

use super::local_member::Member;
use crate::cluster::peers::channels::Lane;
use crate::cluster::peers::peer_table::MAX_SILENCE;
use crate::cluster::runtime::machine::spawn_blocking;
use crate::log::{Frames, LogError, LogId, Offset, Outcomes};
use crate::wire::channel::Channel;
use crate::wire::peers::peers_client::PeersClient;
use crate::wire::peers::{self, FramesRequest, OutcomesRequest, Route};

/// How long a peer may take to send some megabytes.
const FETCH_TIMEOUT: Duration = Duration::from_secs(60);

/// How often a fetch checks that its peer is still available.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

const PEER_UNAVAILABLE: &str = "the peer is unavailable";

/// Where a snapshot comes from.
#[derive(Clone, Copy, Debug)]
pub(super) struct Source {
    /// The peer that is asked first: the leader, until another one has to step in.
    pub(super) peer: u64,
    /// The index after the snapshot.
    pub(super) next_index: u64,
    /// Whether the snapshot's catalog has the mark for compressed batches, without which no log may get one.
    pub(super) accepts_batches: bool,
    /// Whether the log that is being copied takes batches of lz4 and snappy whole.
    pub(super) accepts_fast_codecs: bool,
}

impl Source {
    fn request(self, id: LogId, range: Range<Offset>) -> FramesRequest {
        FramesRequest {
            log: id.0,
            start: range.start.0,
            end: range.end.0,
            snapshot_next_index: Some(self.next_index),
            accepts_batches: self.accepts_batches,
            accepts_fast_codecs: self.accepts_fast_codecs,
            ..FramesRequest::default()
        }
    }
}

impl From<Frames> for peers::Frames {
    fn from(frames: Frames) -> peers::Frames {
        peers::Frames {
            frames: frames.bytes.into(),
            next_offset: frames.next.0,
            lowest_offset: None,
            previous_tag: frames.previous_tag,
            compacted_to: frames.compacted_to.0,
            purged_to: frames.purged_to.0,
            // A node rolls plain segments by its own size.
            starts_pack: frames.starts_segment && frames.compacted_to > Offset(0),
            lost_to: frames.lost_to.0,
            compressed: frames.is_compressed || frames.needs_compression,
            counted_bytes: frames.count,
            has_batches: frames.has_batches,
            ends_segment: frames.ends_segment,
            producers: Default::default(),
            unconfirmed_tag: None,
        }
    }
}

impl From<peers::Frames> for Frames {
    fn from(frames: peers::Frames) -> Frames {
        Frames {
            bytes: frames.frames.into(),
            next: Offset(frames.next_offset),
            starts_segment: frames.starts_pack,
            previous_tag: frames.previous_tag,
            compacted_to: Offset(frames.compacted_to),
            purged_to: Offset(frames.purged_to),
            lost_to: Offset(frames.lost_to),
            is_compressed: frames.compressed,
            count: frames.counted_bytes,
            has_batches: frames.has_batches,
            ends_segment: frames.ends_segment,
            ..Frames::default()
        }
    }
}

impl Member {
    /// The response to a peer that asks for records which the cluster has removed since the peer's snapshot.
    pub(crate) fn removed_frames(&self, request: &FramesRequest) -> Option<peers::Frames> {
        // Otherwise this node may lack the log because it lags.
        if self.consensus.visible().borrow().next_index < request.snapshot_next_index? {
            return None;
        }
        let log = self.consensus.replica().log(LogId(request.log));
        let lowest = log.map_or(u64::MAX, |log| log.extent().first_local.0);
        (lowest > request.start)
            .then(|| peers::Frames { lowest_offset: Some(lowest), ..peers::Frames::default() })
    }

    /// The response to [`Member::fetch_producers`]. It doesn't depend on which records the log still has.
    pub(crate) async fn serve_producers(
        &self,
        request: &FramesRequest,
    ) -> Result<peers::Frames, Status> {
        if Some(self.consensus.visible().borrow().next_index) < request.snapshot_next_index {
            return Err(Status::unavailable("it hasn't applied the entries of the snapshot yet"));
        }
        let replica = Arc::clone(self.consensus.replica());
        let id = LogId(request.log);
        let table = blocking(move || replica.export_producers(id)).await?;
        Ok(peers::Frames { producers: table.into(), ..peers::Frames::default() })
    }

    /// The first frames of a range. A peer that steps in for the source stays the source: peers purge at different
    /// times, so a copy that alternates between them may never end.
    pub(super) async fn fetch(
        &self,
        source: &mut Source,
        id: LogId,
        range: Range<Offset>,
    ) -> Result<peers::Frames, Status> {
        self.fetch_frames(source, source.request(id, range)).await
    }

    /// The producer table of a log that has reached `end`.
    pub(super) async fn fetch_producers(
        &self,
        source: &mut Source,
        id: LogId,
        end: Offset,
    ) -> Result<Vec<u8>, Status> {
        let request = FramesRequest { with_producers: true, ..source.request(id, end..end) };
        Ok(self.fetch_frames(source, request).await?.producers.into())
    }

    /// A log's outcomes, from a peer that has applied the snapshot. `None` if the cluster has deleted the log.
    pub(super) async fn fetch_outcomes(
        &self,
        source: &mut Source,
        id: LogId,
    ) -> Result<Option<Outcomes>, Status> {
        let snapshot_next_index = source.next_index;
        let call = move |mut client: PeersClient<Channel>, route| async move {
            client.get_outcomes(OutcomesRequest { route, log: id.0, snapshot_next_index }).await
        };
        let Some(bytes) = self.fetch_from_any(source, call).await?.outcomes else {
            return Ok(None);
        };
        let unreadable = || Status::data_loss("a peer's outcomes can't be read");
        Outcomes::decode(&bytes).ok_or_else(unreadable).map(Some)
    }

    async fn fetch_frames(
        &self,
        source: &mut Source,
        request: FramesRequest,
    ) -> Result<peers::Frames, Status> {
        let call = move |mut client: PeersClient<Channel>, route| async move {
            client.get_frames(FramesRequest { route, ..request }).await
        };
        self.fetch_from_any(source, call).await
    }

    async fn fetch_from_any<T, F: Future<Output = Result<Response<T>, Status>>>(
        &self,
        source: &mut Source,
        call: impl Fn(PeersClient<Channel>, Option<Route>) -> F + Copy,
    ) -> Result<T, Status> {
        let first = source.peer;
        let from_first = self.fetch_from(first, call).await;
        if from_first.is_err() {
            for peer in self.links.peer_table.ids().into_iter().filter(|id| *id != first) {
                if let Ok(fetched) = self.fetch_from(peer, call).await {
                    source.peer = peer;
                    return Ok(fetched);
                }
            }
        }
        from_first
    }

    /// Makes one call that may return some megabytes.
    pub(crate) async fn fetch_from<T, F: Future<Output = Result<Response<T>, Status>>>(
        &self,
        peer: u64,
        call: impl FnOnce(PeersClient<Channel>, Option<Route>) -> F,
    ) -> Result<T, Status> {
        let response = call(self.client(peer, Lane::Entries)?, Some(self.links.route(peer)));
        let response = tokio::select! {
            biased;
            // Without that peer the quorum needs this node, so the copy must not wait for the timeout.
            () = self.wait_until_unavailable(peer) => return Err(Status::unavailable(PEER_UNAVAILABLE)),
            response = timeout(FETCH_TIMEOUT, response) => response,
        };
        let late = |_| Status::deadline_exceeded(format!("no response within {FETCH_TIMEOUT:?}"));
        Ok(response.map_err(late)??.into_inner())
    }

    async fn wait_until_unavailable(&self, peer: u64) {
        while self.links.peer_table.is_available(peer, MAX_SILENCE) {
            sleep(CHECK_INTERVAL).await;
        }
    }
}

pub(super) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, LogError> + Send + 'static,
) -> Result<T, Status> {
    let done = spawn_blocking(work).await.unwrap_or(Err(LogError::Panicked));
    done.map_err(|error| Status::unavailable(error.to_string()))
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::super::local_member::tests::leaderless;
    use super::*;

    #[tokio::test]
    async fn a_fetch_ends_when_its_peer_reports_a_stalled_disk() {
        let dir = tempfile::tempdir().expect("a directory");
        let member = leaderless(dir.path()).await;
        let silent = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
        let peer = peers::NodeInfo {
            id: 9,
            peer_address: silent.local_addr().expect("an address").to_string(),
            highest_protocol: 12,
            ..peers::NodeInfo::default()
        };
        member.links.peer_table.note_gossip(peer.clone());
        let source = &mut Source {
            peer: peer.id,
            next_index: 1,
            accepts_batches: false,
            accepts_fast_codecs: false,
        };
        let mut fetch = Box::pin(member.fetch(source, LogId::default(), Offset(0)..Offset(1)));
        assert!((&mut fetch).now_or_never().is_none(), "it waits for an available peer");
        let unavailable_reason = "its disk hasn't finished a write for 3 s".to_owned();
        member.links.peer_table.note_gossip(peers::NodeInfo { unavailable_reason, ..peer });
        assert_eq!(fetch.await.expect_err("no frames").message(), PEER_UNAVAILABLE);
    }
}

//! Receives a snapshot: copies the records that this node lacks from its peers, and only then installs it. Until then
//! the node serves and votes as before.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::{sleep, timeout};
use tonic::Status;

use super::disk::{Claimant, Space};
use super::local_member::Member;
use crate::cluster::peers::channels::Lane;
use crate::cluster::peers::peer_table::MAX_SILENCE;
use crate::cluster::runtime::machine::spawn_blocking;
use crate::log::replica::{Checkpoint, LogCopy};
use crate::log::{LogError, LogId, Offset};
use crate::wire::peers::{self, FramesRequest};

/// How long a peer may take to send some megabytes.
const FRAMES_TIMEOUT: Duration = Duration::from_secs(60);

/// How often a fetch checks that its peer is still available.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

const PEER_UNAVAILABLE: &str = "the peer is unavailable";

/// The pause after a failed copy, since the leader retries at once.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, LogError> + Send + 'static,
) -> Result<T, Status> {
    let done = spawn_blocking(work).await.unwrap_or(Err(LogError::Panicked));
    done.map_err(|error| Status::unavailable(error.to_string()))
}

impl Member {
    /// Responds to a leader's snapshot. The work continues if the call is dropped, and a failed copy is kept for the
    /// next snapshot.
    pub(crate) async fn receive_snapshot(
        &self,
        vote: Option<peers::RaftVote>,
        snapshot: Checkpoint,
    ) -> Result<peers::RaftVote, Status> {
        let busy = Arc::clone(&self.receiving.is_busy).try_lock_owned();
        let busy =
            busy.map_err(|_| Status::unavailable("it still receives an earlier snapshot"))?;
        let (member, snapshot) = (self.clone(), Arc::new(snapshot));
        let received = tokio::spawn(async move {
            let (_busy, replica) = (busy, Arc::clone(member.consensus.replica()));
            if snapshot.next_index() > member.consensus.visible().borrow().next_index
                && let Err(status) =
                    member.copy_all(&snapshot, vote.map_or(0, |vote| vote.id)).await
            {
                tracing::warn!(
                    "copying a snapshot failed, and will be retried: {}",
                    status.message()
                );
                sleep(RETRY_PAUSE).await;
                return Err(status);
            }
            let vote = member.consensus.install_snapshot(vote, snapshot).await?;
            member.receiving.n_copied.store(0, Ordering::Relaxed);
            // openraft ignores a snapshot whose entry is committed here by now.
            blocking(move || replica.discard_copies()).await.map(|()| vote)
        });
        received.await.map_err(|error| Status::internal(error.to_string()))?
    }

    /// Copies all logs that can be copied. One may have been trimmed or deleted since the snapshot.
    async fn copy_all(&self, snapshot: &Arc<Checkpoint>, leader: u64) -> Result<(), Status> {
        let (replica, mut copied) = (self.consensus.replica(), Ok(()));
        self.receiving.n_copied.store(0, Ordering::Relaxed);
        for (&id, log) in &snapshot.logs {
            if replica.lacks(id, log.extent).is_empty() {
                continue;
            }
            let (replica, snapshot) = (Arc::clone(replica), Arc::clone(snapshot));
            let own_next = replica.log(id).map_or(Offset(0), |log| log.extent().next);
            let copy = blocking(move || replica.copy(&snapshot, id)).await?;
            self.note_copied(own_next..copy.missing().start);
            copied = copied.and(self.copy_log(id, copy, leader).await);
        }
        copied
    }

    async fn copy_log(&self, id: LogId, mut copy: LogCopy, leader: u64) -> Result<(), Status> {
        let mut fetched = self.fetch(id, copy.missing(), leader).await;
        while let Ok(Some(peers::Frames { frames, next_offset })) = fetched {
            let Range { start, end } = copy.missing();
            let written = blocking(move || copy.append(&frames).map(|()| copy));
            // The next frames arrive while these are written.
            let (written, next) =
                tokio::join!(written, self.fetch(id, Offset(next_offset)..end, leader));
            (copy, fetched) = (written?, next);
            self.note_copied(start..Offset(next_offset));
        }
        blocking(move || copy.close()).await.and(fetched.map(drop))
    }

    fn note_copied(&self, offsets: Range<Offset>) {
        let n_records = offsets.end.0.saturating_sub(offsets.start.0);
        self.receiving.n_copied.fetch_add(n_records, Ordering::Relaxed);
    }

    /// The first frames of a range, from the leader or else from any peer. `None` if the range is empty.
    async fn fetch(
        &self,
        id: LogId,
        range: Range<Offset>,
        leader: u64,
    ) -> Result<Option<peers::Frames>, Status> {
        if range.is_empty() {
            return Ok(None);
        }
        let others = self.links.peer_table.ids().into_iter().filter(|peer| *peer != leader);
        let mut first_failure = None;
        for peer in [leader].into_iter().chain(others) {
            match self.fetch_from(peer, id, &range).await {
                Ok(fetched) => {
                    let space = Space { n_bytes: fetched.frames.len() as u64, n_inodes: 0 };
                    let reserved = self.disk.reserve(space, Claimant::Follower).await;
                    reserved
                        .map_err(|rejection| Status::resource_exhausted(rejection.to_string()))?;
                    return Ok(Some(fetched));
                }
                Err(failure) => drop(first_failure.get_or_insert(failure)),
            }
        }
        Err(first_failure.unwrap_or_else(|| Status::unavailable("there is no peer")))
    }

    async fn fetch_from(
        &self,
        peer: u64,
        id: LogId,
        range: &Range<Offset>,
    ) -> Result<peers::Frames, Status> {
        let (route, mut client) = (Some(self.links.route(peer)), self.client(peer, Lane::Entries)?);
        let request = FramesRequest { route, log: id.0, start: range.start.0, end: range.end.0 };
        let response = tokio::select! {
            biased;
            // Without that peer the quorum needs this node, so the copy must not wait for the timeout.
            () = self.wait_until_unavailable(peer) => return Err(Status::unavailable(PEER_UNAVAILABLE)),
            response = timeout(FRAMES_TIMEOUT, client.get_frames(request)) => response,
        };
        let late = |_| Status::deadline_exceeded(format!("no frames within {FRAMES_TIMEOUT:?}"));
        Ok(response.map_err(late)??.into_inner())
    }

    async fn wait_until_unavailable(&self, peer: u64) {
        while self.links.peer_table.is_available(peer, MAX_SILENCE) {
            sleep(CHECK_INTERVAL).await;
        }
    }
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
            lowest_protocol: 1,
            highest_protocol: 2,
            ..peers::NodeInfo::default()
        };
        member.links.peer_table.note_gossip(peer.clone());
        let mut fetch = Box::pin(member.fetch(LogId::default(), Offset(0)..Offset(1), peer.id));
        assert!((&mut fetch).now_or_never().is_none(), "it waits for an available peer");
        let unavailable_reason = "its disk hasn't finished a write for 3 s".to_owned();
        member.links.peer_table.note_gossip(peers::NodeInfo { unavailable_reason, ..peer });
        assert_eq!(fetch.await.expect_err("no frames").message(), PEER_UNAVAILABLE);
    }
}

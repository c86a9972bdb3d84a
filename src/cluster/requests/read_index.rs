//! Linearizable reads by read index: waits until this node has applied everything that was committed when a read began.
//!
//! A committed record never changes, so a local one is read at once. Only responses that depend on the log's end need a
//! read index. Waiting reads share one request, which is sent after all of them arrived.

use std::time::Duration;

use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep, timeout, timeout_at};

use crate::cluster::member::local_member::Member;
use crate::cluster::member::outcome::no_leader;
use crate::cluster::peers::channels::ChannelKind;
use crate::log::LogError;
use crate::service::ServiceError;

/// How long a read waits for a leader and a quorum.
const WAIT: Duration = Duration::from_secs(10);

/// The timeout of one request. The retry may go to a new leader.
const RPC_TIMEOUT: Duration = Duration::from_secs(2);

const RETRY_PAUSE: Duration = Duration::from_millis(20);

struct WaitingRead {
    deadline: Instant,
    confirmed: oneshot::Sender<()>,
}

/// The queue of reads that wait for a read index.
pub(crate) struct ReadIndex {
    member: Member,
    readers: mpsc::UnboundedSender<WaitingRead>,
}

impl ReadIndex {
    pub(crate) fn new(member: Member) -> ReadIndex {
        let (sender, readers) = mpsc::unbounded_channel();
        tokio::spawn(serve_readers(member.clone(), readers));
        ReadIndex { member, readers: sender }
    }

    /// Returns once this node has applied everything that was committed before the call.
    ///
    /// # Errors
    /// There is no leader, or this node doesn't catch up in time.
    pub(crate) async fn wait(&self) -> Result<(), ServiceError> {
        // Every append to a named log comes here, and is spared a timer and two wake-ups.
        if self.member.consensus.has_applied_all() {
            return Ok(());
        }
        let deadline = Instant::now() + WAIT;
        let (reader, confirmed) = oneshot::channel();
        let reader = WaitingRead { deadline, confirmed: reader };
        self.readers.send(reader).map_err(|_| ServiceError::closed())?;
        if let Ok(Ok(())) = timeout_at(deadline, confirmed).await {
            return Ok(());
        }
        Err(match self.member.consensus.leader() {
            Some(_) => ServiceError::from(LogError::CatchingUp),
            None => no_leader(),
        })
    }
}

async fn serve_readers(member: Member, mut readers: mpsc::UnboundedReceiver<WaitingRead>) {
    while let Some(first) = readers.recv().await {
        let mut waiting = vec![first];
        while let Ok(reader) = readers.try_recv() {
            waiting.push(reader);
        }
        let last = waiting.iter().map(|reader| reader.deadline).max();
        if timeout_at(last.unwrap_or_else(Instant::now), catch_up(&member)).await.is_ok() {
            for reader in waiting {
                let _ = reader.confirmed.send(());
            }
        }
    }
}

/// Gets a read index from the leader, with retries, and waits until it is applied here.
async fn catch_up(member: &Member) {
    let index = loop {
        if let Ok(Some(index)) = timeout(RPC_TIMEOUT, request_read_index(member)).await {
            break index;
        }
        sleep(RETRY_PAUSE).await;
    };
    let mut visible = member.consensus.visible();
    // This fails only if the sender is dropped, which the member keeps.
    let _ = visible.wait_for(|visible| visible.next_index > index).await;
}

async fn request_read_index(member: &Member) -> Option<u64> {
    let leader = member.consensus.wait_for_leader().await;
    if leader == member.id() {
        return member.consensus.read_index().await.ok();
    }
    let mut client = member.client(leader, ChannelKind::Clients).ok()?;
    let response = client.get_read_index(member.links.route(leader)).await;
    response.ok().map(|response| response.into_inner().index)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::member::local_member::tests::leaderless;

    #[tokio::test]
    async fn who_comes_later_waits_no_longer() {
        let dir = tempfile::tempdir().expect("a directory");
        let reads = ReadIndex::new(leaderless(dir.path()).await);
        tokio::time::pause();
        let read = async |after: u64| {
            sleep(Duration::from_secs(after)).await;
            let begun = Instant::now();
            let rejected = reads.wait().await.expect_err("there is no leader");
            assert_eq!(rejected.code(), "no_leader");
            begun.elapsed()
        };
        for waited in <[Duration; 3]>::from(tokio::join!(read(0), read(1), read(9))) {
            assert!(waited < WAIT + Duration::from_secs(1), "{waited:?}");
        }
    }
}

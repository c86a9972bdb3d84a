//! Limits concurrent reads, whose size is known only once they are in memory.
//!
//! Invariant: no read waits for another machine while it holds a reader's permit.
//!
//! A read finds out only on its way that it needs another machine, and may have gathered records by then. If it merely
//! gave its permit back, nothing would bound their memory. So it is dropped, and begun again once the wait is over.

use std::cell::RefCell;
use std::future::{pending, poll_fn};
use std::pin::pin;
use std::task::Poll;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use tokio::sync::{Semaphore, SemaphorePermit};

use crate::bucket::PendingDownload;
use crate::service::ServiceError;
use tokio::time::{Instant, timeout_at};

type Confirmed = Result<(), ServiceError>;

tokio::task_local! {
    /// The read that the current task runs under a permit. Many layers lie between the permit and the wait.
    static READ: RefCell<Read>;
}

/// What a read keeps from one attempt to the next.
#[derive(Default)]
struct Read {
    /// What the current attempt has stopped for.
    need: Option<Need>,
    /// The result of its read barrier. One is enough, since it covers all logs and began after the read did.
    barrier: Option<Confirmed>,
    may_ask_peers: bool,
    /// When it stops waiting for the bucket.
    download_deadline: Option<Instant>,
}

enum Need {
    Barrier(BoxFuture<'static, Confirmed>),
    PeerCopy,
    Download(PendingDownload, Instant),
}

/// The permits of one interface.
#[derive(Debug)]
pub(crate) struct ReadPermits {
    readers: Semaphore,
    /// For reads that fetch damaged records from peers. Those records take memory, too, so they can't go without.
    peer_copies: Semaphore,
}

impl ReadPermits {
    pub(crate) fn new(n_permits: usize) -> ReadPermits {
        ReadPermits { readers: Semaphore::new(n_permits), peer_copies: Semaphore::new(n_permits) }
    }

    /// Runs a read, which may be dropped and called again. Keep the permit until the result's memory is reserved.
    pub(crate) async fn run<F: Future>(
        &self,
        read: impl Fn() -> F,
    ) -> (F::Output, Option<SemaphorePermit<'_>>) {
        let attempts = async {
            let mut permits = &self.readers;
            loop {
                // Nobody closes the semaphores.
                let permit = permits.acquire().await.ok();
                let need = match attempt(&read).await {
                    Ok(output) => return (output, permit),
                    Err(need) => need,
                };
                drop(permit);

                match need {
                    Need::Barrier(barrier) => {
                        let confirmed = barrier.await;
                        READ.with(|read| read.borrow_mut().barrier = Some(confirmed));
                    }
                    Need::Download(arrival, deadline) => {
                        drop(timeout_at(deadline, arrival.wait()).await)
                    }
                    Need::PeerCopy => {
                        permits = &self.peer_copies;
                        READ.with(|read| read.borrow_mut().may_ask_peers = true);
                    }
                }
            }
        };
        READ.scope(RefCell::default(), attempts).await
    }
}

/// Runs a read until it ends, or needs another machine.
async fn attempt<F: Future>(read: &impl Fn() -> F) -> Result<F::Output, Need> {
    let mut read = pin!(read());
    poll_fn(|context| match read.as_mut().poll(context) {
        Poll::Ready(output) => Poll::Ready(Ok(output)),
        Poll::Pending => {
            let need = READ.with(|read| read.borrow_mut().need.take());
            need.map_or(Poll::Pending, |need| Poll::Ready(Err(need)))
        }
    })
    .await
}

/// Never returns: [`attempt`] drops the caller.
async fn stop_for<T>(need: Need) -> T {
    READ.with(|read| read.borrow_mut().need = Some(need));
    pending().await
}

/// Waits for a read barrier, without the caller's permit if it has one.
pub(crate) async fn wait_for_barrier(
    barrier: impl Future<Output = Confirmed> + Send + 'static,
) -> Confirmed {
    let mut barrier = match READ.try_with(|read| read.borrow().barrier.clone()) {
        Err(_) => return barrier.await,
        Ok(Some(confirmed)) => return confirmed,
        Ok(None) => barrier.boxed(),
    };
    // The only node of a cluster waits for nobody.
    match barrier.as_mut().now_or_never() {
        Some(confirmed) => confirmed,
        None => stop_for(Need::Barrier(barrier)).await,
    }
}

/// Waits for a download from the bucket, without the caller's permit if it has one. Returns `false` if the read's first
/// `deadline` has passed.
pub(super) async fn wait_for_download(arrival: PendingDownload, deadline: Instant) -> bool {
    match READ.try_with(|read| *read.borrow_mut().download_deadline.get_or_insert(deadline)) {
        Ok(deadline) if Instant::now() < deadline => {
            stop_for(Need::Download(arrival, deadline)).await
        }
        Ok(_) => false,
        Err(_) => Instant::now() < deadline && timeout_at(deadline, arrival.wait()).await.is_ok(),
    }
}

/// Returns once the caller may wait for a peer's copy of a record: it has no reader's permit then.
pub(crate) async fn allow_peer_copy() {
    if READ.try_with(|read| read.borrow().may_ask_peers) == Ok(false) {
        stop_for(Need::PeerCopy).await
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use tokio::sync::Notify;

    use super::*;

    #[tokio::test]
    async fn a_read_that_waits_for_a_barrier_holds_neither_a_permit_nor_its_records() {
        let permits = ReadPermits::new(1);
        let records = Arc::new(());
        let leader = Arc::new(Notify::new());
        let read = || async {
            let _gathered = Arc::clone(&records);
            for _log in 0..2 {
                let leader = Arc::clone(&leader);
                let barrier = async move {
                    leader.notified().await;
                    Ok(())
                };
                wait_for_barrier(barrier).await.expect("it is confirmed");
            }
        };
        let mut waiting = pin!(permits.run(read));
        assert!(waiting.as_mut().now_or_never().is_none());
        assert_eq!(Arc::strong_count(&records), 1);
        assert!(permits.run(|| async {}).now_or_never().is_some(), "another read is held up");
        leader.notify_one();
        assert!(waiting.now_or_never().is_some(), "one barrier is enough");
    }

    #[tokio::test]
    async fn reads_from_peers_hold_up_only_each_other() {
        let permits = ReadPermits::new(1);
        let hanging = || async {
            allow_peer_copy().await;
            pending::<()>().await;
        };
        let mut hanging = pin!(permits.run(hanging));
        assert!(hanging.as_mut().now_or_never().is_none());
        assert!(permits.run(|| async {}).now_or_never().is_some(), "a local read is held up");
        assert!(permits.run(allow_peer_copy).now_or_never().is_none(), "copies have no limit");
    }
}

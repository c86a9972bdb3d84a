//! Links that are slow or long, and pauses below the election timeout.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use proglog::log::Offset;
use proglog::testing::cluster::{Node, NodeConfig, Seeds, Timing};
use rustix::process::Signal;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, sleep_until};

use crate::nodes::{Nodes, batch, config, listen, noise};
use crate::servers::Servers;
use crate::waiting::until;

/// A link with a large buffer.
struct Link {
    bytes_per_second: u32,
    delay_ms: AtomicU64,
    n_carried: AtomicU64,
}

impl Link {
    fn new(bytes_per_second: u32) -> Arc<Link> {
        Arc::new(Link { bytes_per_second, delay_ms: 0.into(), n_carried: 0.into() })
    }

    /// Returns an address that leads to `target` over this link.
    async fn to(self: &Arc<Link>, target: String) -> String {
        let (listener, address) = listen().await;
        let link = Arc::clone(self);
        tokio::spawn(async move {
            while let Ok((near, _)) = listener.accept().await {
                let Ok(far) = TcpStream::connect(&target).await else { continue };
                let [(near_in, near_out), (far_in, far_out)] = [near, far].map(|end| {
                    end.set_nodelay(true).expect("a socket");
                    end.into_split()
                });
                tokio::spawn(Arc::clone(&link).carry(near_in, far_out));
                tokio::spawn(Arc::clone(&link).carry(far_in, near_out));
            }
        });
        address
    }

    async fn carry(self: Arc<Link>, mut from: OwnedReadHalf, mut to: OwnedWriteHalf) {
        let (sender, mut buffered) = mpsc::unbounded_channel::<(Instant, Vec<u8>)>();
        tokio::spawn(async move {
            while let Some((due, bytes)) = buffered.recv().await {
                sleep_until(due).await;
                if to.write_all(&bytes).await.is_err() {
                    return;
                }
            }
        });
        let mut bytes = vec![0; 16 << 10];
        let mut sent = Instant::now();
        while let Ok(n_bytes @ 1..) = from.read(&mut bytes).await {
            self.n_carried.fetch_add(n_bytes as u64, Ordering::Relaxed);
            sent = sent.max(Instant::now())
                + Duration::from_secs(n_bytes as u64) / self.bytes_per_second;
            let delay = Duration::from_millis(self.delay_ms.load(Ordering::Relaxed));
            let _ = sender.send((sent + delay, bytes[..n_bytes].to_vec()));
        }
    }
}

/// A cluster of one, and `N` nodes that it reaches over `link`.
async fn near_and_far<const N: usize>(link: &Arc<Link>, dir: &Path) -> (Nodes, [Node; N]) {
    let nodes =
        Nodes::bootstrap_with(&["a"], |config| NodeConfig { timing: Timing::default(), ..config })
            .await;
    let mut all_far = Vec::new();
    for name in &["b", "c"][..N] {
        let (listener, address) = listen().await;
        let seeds = Seeds::Join(vec![nodes.peers[0].address.clone()]);
        let config = config(name, dir.join(name), &link.to(address).await, seeds);
        let config = NodeConfig { timing: Timing::default(), wants_vote: true, ..config };
        let far = Node::start(listener, config, None).await.expect("a node that joins");
        until("it votes", async || far.log().unready().is_none().then_some(())).await;
        all_far.push(far);
    }
    (nodes, all_far.try_into().ok().expect("all of them"))
}

/// The two followers could elect another leader, which would be no faster.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn a_transfer_that_outlasts_a_ping_is_not_cancelled() {
    let link = Link::new(70_000);
    let dir = tempfile::tempdir().expect("a directory");
    let (nodes, [far, _other]) = near_and_far(&link, dir.path()).await;
    nodes.log(0).append(batch(&[&noise(1_000_000)])).await.expect("an append of 14 s");
    far.log().read(Offset(0)).await.expect("the record");
    assert!(link.n_carried.load(Ordering::Relaxed) < 2_900_000, "it was sent once to each");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn a_round_trip_of_260_ms_works_and_a_longer_one_is_named() {
    let link = Link::new(u32::MAX);
    let dir = tempfile::tempdir().expect("a directory");
    let (nodes, [far]) = near_and_far(&link, dir.path()).await;
    let term = nodes.metric(0, "proglog_raft_term");
    link.delay_ms.store(130, Ordering::Relaxed);
    let begun = Instant::now();
    // Only heartbeats keep the leader in office.
    while begun.elapsed() < 4 * Timing::default().election {
        far.log().latest_info().await.expect("a read index");
    }
    assert_eq!(nodes.metric(0, "proglog_raft_term"), term);
    link.delay_ms.store(300, Ordering::Relaxed);
    until("the status names it", async || {
        let mut problems =
            nodes.log(0).cluster()?.servers.into_iter().filter_map(|node| node.problem);
        problems.find(|problem| problem.contains("--election-timeout"))
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn a_pause_below_the_election_timeout_causes_no_election() {
    let servers = Servers::start_with(&["--election-timeout=4s"]).await;
    servers.append(&["before"]).await;
    let leader = servers.leader().await;
    let term = async || {
        let metrics = servers.wait_for_status(leader, "/metrics", 200).await;
        metrics
            .lines()
            .find(|line| line.starts_with("proglog_raft_term "))
            .expect("a term")
            .to_owned()
    };
    let before = term().await;
    servers.signal(leader, Signal::STOP);
    // The length of the pause is the input: longer than the leader's lease.
    sleep(Duration::from_millis(3800)).await;
    servers.signal(leader, Signal::CONT);
    servers.append(&["after"]).await;
    assert_eq!(term().await, before);
}

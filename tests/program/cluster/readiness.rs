//! When clients should ask another node.

use proglog::log::Offset;
use tokio::time::timeout;

use crate::nodes::Nodes;
use crate::waiting::PATIENCE;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn a_follower_that_is_left_alone_is_not_ready_but_reads() {
    let mut nodes = Nodes::bootstrap(&["a", "b", "c"]).await;
    nodes.append(0, &["x"]).await;
    let leader = nodes.leader().await;
    let other = (leader + 1) % 3;
    let left = (leader + 2) % 3;
    let log = nodes.log(left);
    timeout(PATIENCE, log.ready()).await.expect("it is ready");
    log.read(Offset(0)).await.expect("a record");
    let follower = nodes.log(left);
    let next = tokio::spawn(async move { follower.wait_for(Offset(1)).await });
    nodes.kill(leader);
    nodes.kill(other);
    let reason = timeout(PATIENCE, log.refused()).await.expect("it notices");
    assert_eq!(reason.code(), "no_leader");
    let ended = timeout(PATIENCE, next).await.expect("who waits learns of it").expect("a task");
    assert_eq!(ended.expect_err("others may have the record").code(), "no_leader");
    assert_eq!(log.read(Offset(0)).await.expect("a record").value, "x");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn a_node_that_comes_back_is_ready_once_it_has_everything() {
    let mut nodes = Nodes::bootstrap(&["a", "b", "c"]).await;
    let leader = nodes.leader().await;
    let late = (leader + 1) % 3;
    nodes.kill(late);
    let value = "x".repeat(10_000);
    for _ in 0..40 {
        nodes.append(leader, &[&value[..]; 50]).await;
    }
    nodes.start(late).await;
    let log = nodes.log(late);
    assert!(log.unready().is_some(), "it can't have everything yet");
    timeout(PATIENCE, log.ready()).await.expect("it is ready");
    assert_eq!(log.info().next, Offset(2000));
}

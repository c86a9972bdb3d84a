//! The storage threads with stand-ins for logs: groups, their order and limits, and the end of the process on a panic.

use std::env;
use std::process::Command;
use std::sync::mpsc::{Receiver, Sender, channel};

use super::*;
use crate::service::appends::queue::QueueBudget;
use crate::service::{Batch, LocalLogConfig, NewRecord, Records};

/// A log that reports the values of each group, and then waits for permission to finish it.
struct GatedLog {
    groups: Sender<Vec<Vec<u8>>>,
    gate: Mutex<Receiver<()>>,
}

fn gated() -> (Arc<GatedLog>, Receiver<Vec<Vec<u8>>>, Sender<()>) {
    let (groups, written) = channel();
    let (open, gate) = channel();
    (Arc::new(GatedLog { groups, gate: Mutex::new(gate) }), written, open)
}

fn pool(max_group_bytes: u64) -> Pool<GatedLog> {
    let write = |log: &Arc<GatedLog>, group: Vec<Job>, _: &mut WriteBuffer| {
        let _ = log.groups.send(
            group
                .iter()
                .map(|job| job.append.clone().into_batch().records[0].value.to_vec())
                .collect(),
        );
        let _ = log.gate.lock().recv();
    };
    Pool::start(max_group_bytes, Box::new(write)).expect("a thread")
}

async fn push(pool: &Pool<GatedLog>, log: &Arc<GatedLog>, value: Vec<u8>) {
    let budget = QueueBudget::new(&LocalLogConfig::default());
    let append = Append::new(Records::Separate(Batch::of(NewRecord::new(value))), None);
    let (ticket, _) = budget.admit(append.size, None).await.expect("capacity");
    pool.push(log, Job { append, ticket }).expect("it is open");
}

#[tokio::test]
async fn what_waits_while_a_group_is_written_forms_bounded_groups_in_order() {
    let pool = pool(10 * 65);
    let (log, written, open) = gated();
    push(&pool, &log, vec![0]).await;
    assert_eq!(written.recv().expect("the first group starts alone"), [[0]]);
    for number in 1..=15 {
        push(&pool, &log, vec![number]).await;
    }
    let threads = pool.close();
    assert_eq!(threads.len(), 1, "one log needs one thread");
    drop((open, log));
    let groups: Vec<_> = written.iter().map(|group| group.concat()).collect();
    assert_eq!(groups, [Vec::from_iter(1..=10), Vec::from_iter(11..=15)]);
}

#[tokio::test]
async fn a_stalled_log_delays_no_other() {
    let pool = pool(1 << 20);
    let (stalled, started, _open) = gated();
    let (other, written, _) = gated();
    push(&pool, &stalled, vec![0]).await;
    started.recv().expect("it is being written");
    push(&pool, &other, vec![1]).await;
    assert_eq!(written.recv().expect("a group"), [[1]]);
}

const PANIC_IN_CHILD: &str = "PROGLOG_TEST_PANIC_IN_STORAGE";

#[test]
fn a_panic_in_the_storage_thread_ends_the_process() {
    if env::var_os(PANIC_IN_CHILD).is_some() {
        let storage = spawn_storage(|| panic!("on purpose")).expect("a thread");
        let _ = storage.join();
        return;
    }
    let name = "standalone::local::pool::tests::a_panic_in_the_storage_thread_ends_the_process";
    let child = Command::new(env::current_exe().expect("this test"))
        .args(["--exact", name, "--nocapture"])
        .env(PANIC_IN_CHILD, "1")
        .output()
        .expect("runs");
    assert_eq!(child.status.code(), None, "it is aborted, it does not exit: {:?}", child.status);
    let stderr = String::from_utf8_lossy(&child.stderr);
    assert!(stderr.contains("on purpose"), "{stderr}");
    assert!(stderr.contains("the storage thread failed"), "{stderr}");
}

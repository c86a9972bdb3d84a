//! The storage thread with a stand-in for the log: groups, their order and limits, and the end of the process on a
//! panic.

use std::env;
use std::process::Command;
use std::sync::mpsc as std_mpsc;
use std::time::Duration;

use super::*;
use crate::log::{Durability, Offset};
use crate::service::queue::{Queue, QueueLimits};
use crate::service::{Batch, NewRecord};

fn queue() -> (Queue, mpsc::Receiver<Job>) {
    Queue::new(QueueLimits {
        max_waiting_bytes: 1 << 20,
        max_waiting_batches: 100,
        enqueue_timeout: Duration::MAX,
        append_timeout: None,
    })
}

fn batch(value: &[u8]) -> Batch {
    Batch::of(NewRecord::new(value.to_vec()))
}

/// A stand-in for the log. It assigns consecutive offsets, and keeps the values of each group.
#[derive(Default)]
struct MemoryLog {
    next: u64,
    groups: Vec<Vec<Vec<u8>>>,
}

impl MemoryLog {
    fn write(&mut self, batches: &[Append<'_>]) -> Vec<Result<Appended, LogError>> {
        let values = batches.iter().flat_map(|b| b.records).map(|r| r.value.to_vec());
        self.groups.push(values.collect());
        batches.iter().map(|batch| Ok(self.append(batch.records.len() as u64))).collect()
    }

    fn append(&mut self, n_records: u64) -> Appended {
        let first_offset = Offset(self.next);
        self.next += n_records;
        Appended { first_offset, last_offset: Offset(self.next - 1), durability: Durability::Fsync }
    }
}

#[tokio::test]
async fn what_waits_while_a_group_is_written_becomes_one_group() {
    let (queue, waiting) = queue();
    let (started, first_started) = std_mpsc::channel();
    let (proceed, may_proceed) = std_mpsc::channel::<()>();
    let writer = thread::spawn(move || {
        let mut memory = MemoryLog::default();
        run(
            waiting,
            1 << 20,
            &Acknowledger::default(),
            |batches| {
                started.send(()).expect("the test listens");
                may_proceed.recv().expect("the test responds");
                memory.write(batches)
            },
            || (),
        );
        memory.groups
    });
    let mut results = vec![queue.push(batch(b"0"), None).await.expect("capacity")];
    first_started.recv().expect("the first group starts alone");
    for n in 1..64 {
        results.push(queue.push(batch(n.to_string().as_bytes()), None).await.expect("capacity"));
    }
    proceed.send(()).expect("first group");
    proceed.send(()).expect("second group");
    queue.close();
    for (n, result) in results.into_iter().enumerate() {
        let appended = result.await.expect("appended");
        assert_eq!(appended.first_offset, Offset(n as u64));
    }
    let groups = writer.join().expect("the writer ends when the queue is closed");
    assert_eq!(groups.iter().map(Vec::len).collect::<Vec<_>>(), [1, 63]);
    let order: Vec<_> = (0..64).map(|n| n.to_string().into_bytes()).collect();
    assert_eq!(groups.concat(), order);
}

#[tokio::test]
async fn a_group_is_bounded_in_bytes() {
    let (queue, waiting) = queue();
    for _ in 0..4 {
        queue.push(batch(&[b'x'; 100]), None).await.expect("capacity");
    }
    queue.close();
    let mut memory = MemoryLog::default();
    let sizes = thread::spawn(move || {
        run(waiting, 300, &Acknowledger::default(), |batches| memory.write(batches), || ());
        memory.groups.iter().map(Vec::len).collect::<Vec<_>>()
    });
    assert_eq!(sizes.join().expect("no panic"), [2, 2]);
}

#[tokio::test]
async fn each_batch_of_a_group_gets_its_own_result() {
    let (queue, waiting) = queue();
    let rejected = queue.push(batch(b"rejected"), None).await.expect("capacity");
    let taken = queue.push(batch(b"taken"), None).await.expect("capacity");
    queue.close();
    thread::spawn(move || {
        let mut memory = MemoryLog::default();
        run(
            waiting,
            1 << 20,
            &Acknowledger::default(),
            |batches| {
                let too_large = LogError::RecordTooLarge { bytes: 7, max: 5 };
                let mut results = vec![Err(too_large)];
                results.extend(memory.write(&batches[1..]));
                results
            },
            || (),
        );
    });
    let rejected = rejected.await;
    assert!(matches!(rejected, Err(ServiceError::RecordTooLarge { bytes: 7, max: 5 })));
    assert_eq!(taken.await.expect("appended").first_offset, Offset(0));
}

const PANIC_IN_CHILD: &str = "PROGLOG_TEST_PANIC_IN_STORAGE";

#[test]
fn a_panic_in_the_storage_thread_ends_the_process() {
    if env::var_os(PANIC_IN_CHILD).is_some() {
        let storage = spawn_storage(|| panic!("on purpose")).expect("a thread");
        let _ = storage.join();
        return;
    }
    let name = "service::writer::tests::a_panic_in_the_storage_thread_ends_the_process";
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

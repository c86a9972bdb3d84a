//! Groups that a caller has gathered, while other threads append single batches, and panics while
//! writing.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread;
use std::time::Duration;

use super::*;
use crate::log::{Commit, Log, LogConfig, NewRecord, Observer, ObserverHandle, Offset, Recovery};

#[test]
fn groups_and_single_batches_of_other_threads_each_get_their_own_offsets() {
    const N_ROUNDS: u64 = 100;
    let dir = tempfile::tempdir().expect("a directory");
    let config = LogConfig { segment_bytes: 4096, max_waiting_bytes: 1, ..LogConfig::default() };
    let log = Log::open(dir.path(), config).expect("a log");
    let records = [NewRecord::new(b"first"), NewRecord::new(b"second")];
    let batch = Append::new(&records);
    let check = |result: &AppendResult| {
        let first = result.as_ref().expect("an append").first_offset;
        assert_eq!(log.read(first).expect("its first record").value, b"first");
        assert_eq!(log.read(first.next()).expect("its second record").value, b"second");
    };
    thread::scope(|scope| {
        for _ in 0..2 {
            scope.spawn(|| (0..N_ROUNDS).for_each(|_| check(&log.append(&batch))));
            scope.spawn(|| {
                for _ in 0..N_ROUNDS {
                    log.append_group(&[batch; 3]).iter().for_each(check);
                }
            });
        }
    });
    assert_eq!(log.next_offset(), Offset(2 * N_ROUNDS * (1 + 3) * 2));
}

/// Panics when a commit is reported.
struct Panicking(AtomicBool);

impl Observer for Panicking {
    fn opened(&self, _: &Recovery, _: Duration) {}

    fn committed(&self, _: &Commit) {
        assert!(!self.0.load(Ordering::SeqCst), "a planned panic");
    }

    fn synced(&self, _: Duration) {}
}

#[test]
fn after_a_panic_while_writing_the_log_rejects_appends() {
    let records = [NewRecord::new(b"value")];
    let batch = Append::new(&records);
    let single = |log: &Log| drop(log.append(&batch));
    let group = |log: &Log| drop(log.append_group(&[batch]));
    for append in [&single as &dyn Fn(&Log), &group] {
        let dir = tempfile::tempdir().expect("a directory");
        let observer = Arc::new(Panicking(AtomicBool::new(false)));
        let handle = ObserverHandle::new(Arc::clone(&observer) as Arc<dyn Observer>);
        let config = LogConfig { observer: Some(handle), ..LogConfig::default() };
        let log = Log::open(dir.path(), config).expect("a log");
        append(&log);
        observer.0.store(true, Ordering::SeqCst);
        catch_unwind(AssertUnwindSafe(|| append(&log))).expect_err("the planned panic");
        for result in log.append_group(&[batch]).into_iter().chain([log.append(&batch)]) {
            let Err(LogError::Failed { cause }) = result else { panic!("{result:?}") };
            assert!(matches!(*cause, LogError::Panicked), "{cause:?}");
        }
    }
}

#[test]
fn exactly_one_waiter_combines_and_then_all_get_their_results() {
    for _ in 0..200 {
        let waiters = Waiters::default();
        let n_combiners = AtomicUsize::new(0);
        thread::scope(|scope| {
            for _ in 0..8 {
                scope.spawn(|| {
                    while waiters.wait() == Wakeup::Combine {
                        n_combiners.fetch_add(1, Ordering::Relaxed);
                        waiters.finish(Err(LogError::Closed));
                    }
                    assert!(matches!(waiters.result_of(0), Err(LogError::Closed)));
                });
            }
            waiters.choose_combiner();
        });
        assert_eq!(n_combiners.into_inner(), 1);
    }
}

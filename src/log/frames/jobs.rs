//! Runs jobs on helper threads, and returns them in the order in which they were pushed.
//!
//! While the next job isn't done, its owner doesn't just wait, but runs a later one.
//!
//! Invariants
//! - The number of jobs is bounded, and passing one on allocates nothing.
//! - The process has fewer helper threads than CPUs.

use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{self, Receiver, SyncSender};
use std::sync::{Arc, LazyLock};
use std::thread;

use crate::locks::Mutex;

/// More threads would mostly wait for the one that takes their results.
const MAX_HELPERS: usize = 3;

/// With fewer, each short delay of one thread would put another one to sleep.
const JOBS_PER_THREAD: usize = 3;

/// The number of helper threads that the process may still start.
static N_FREE: LazyLock<AtomicUsize> =
    LazyLock::new(|| AtomicUsize::new(thread::available_parallelism().map_or(1, usize::from) - 1));

/// The right to run one helper thread.
struct Permit;

impl Permit {
    fn take() -> Option<Permit> {
        let taken = N_FREE.try_update(Ordering::AcqRel, Ordering::Acquire, |n| n.checked_sub(1));
        taken.ok().map(|_| Permit)
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        N_FREE.fetch_add(1, Ordering::AcqRel);
    }
}

/// Jobs of type `J`, each of which holds its own input and output. The threads end soon after this is dropped.
#[derive(Debug)]
pub(in crate::log) struct Jobs<J> {
    run: fn(&mut J),
    capacity: usize,
    /// The numbers of the jobs that were pushed and not yet popped.
    numbers: Range<u64>,
    queue: SyncSender<(u64, J)>,
    unclaimed: Arc<Mutex<Receiver<(u64, J)>>>,
    done: Receiver<(u64, J)>,
    /// Jobs that were done before their turn.
    early: Vec<(u64, J)>,
}

impl<J: Send + 'static> Jobs<J> {
    /// Starts threads that call `run` for each job. Returns `None` if no CPU is free for one.
    pub(in crate::log) fn start(run: fn(&mut J)) -> Option<Jobs<J>> {
        let permits = Vec::from_iter((0..MAX_HELPERS).map_while(|_| Permit::take()));
        if permits.is_empty() {
            return None;
        }
        let capacity = JOBS_PER_THREAD * (1 + permits.len());
        let (queue, unclaimed) = mpsc::sync_channel(capacity);
        let (finish, done) = mpsc::sync_channel(capacity);
        let unclaimed = Arc::new(Mutex::new(unclaimed));
        for permit in permits {
            let unclaimed = Arc::clone(&unclaimed);
            let finish = finish.clone();
            // If no thread can be spawned, `pop` runs all jobs.
            let _ = thread::Builder::new().name("proglog-scan".to_owned()).spawn(move || {
                let _permit = permit;
                while help(run, &unclaimed, &finish).is_some() {}
            });
        }
        let early = Vec::with_capacity(capacity);
        Some(Jobs { run, capacity, numbers: 0..0, queue, unclaimed, done, early })
    }

    /// The most jobs that may be pushed and not yet popped.
    pub(in crate::log) const fn capacity(&self) -> usize {
        self.capacity
    }

    pub(in crate::log) fn push(&mut self, job: J) {
        if self.queue.try_send((self.numbers.end, job)).is_ok() {
            self.numbers.end += 1;
        }
    }

    /// Returns the oldest job once it has run; `None` if there is none.
    pub(in crate::log) fn pop(&mut self) -> Option<J> {
        let wanted = self.numbers.next()?;
        loop {
            if let Some(at) = self.early.iter().position(|(number, _)| *number == wanted) {
                return Some(self.early.swap_remove(at).1);
            }
            let done = self.done.try_recv().ok().or_else(|| self.run_unclaimed());
            let done = done.or_else(|| self.done.recv().ok())?;
            self.early.push(done);
        }
    }

    fn run_unclaimed(&self) -> Option<(u64, J)> {
        // A helper that holds the lock is about to take a job.
        let (number, mut job) = self.unclaimed.try_lock()?.try_recv().ok()?;
        (self.run)(&mut job);
        Some((number, job))
    }
}

/// Waits for a job, and runs it. Returns `None` once the owner is gone.
fn help<J>(
    run: fn(&mut J),
    unclaimed: &Mutex<Receiver<(u64, J)>>,
    finish: &SyncSender<(u64, J)>,
) -> Option<()> {
    let (number, mut job) = unclaimed.lock().recv().ok()?;
    // A job that panics goes back unfinished, or its owner would wait for ever.
    let _ = catch_unwind(AssertUnwindSafe(|| run(&mut job)));
    finish.send((number, job)).ok()
}

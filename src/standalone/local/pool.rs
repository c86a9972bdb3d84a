//! The storage threads, which do the server's group commit: one of them appends all waiting batches of a log as one
//! group, so that one sync serves many requests. Logs take turns, and a thread is started only when none is idle.
//!
//! Programs that embed the log and append from many threads use the log's own group commit instead.
//!
//! A group doesn't linger for more batches: those that arrive during its sync form the next one. The threads don't use
//! `SCHED_BATCH`, since another busy process would then delay each sync by a time slice.
//!
//! Invariants
//! - The batches of a log are appended in the order in which they were pushed, by one thread at a time.
//! - Each caller gets a result, unless the process ends. A panic of a thread aborts it: the log's state in memory
//!   can't be trusted then, and callers must not hang.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::{fmt, io, mem, process};

use crate::locks::{Condvar, Mutex};
use crate::log::WriteBuffer;
use crate::service::{Append, ServiceError, Ticket};

/// The most threads. They mostly wait for syncs, which a disk serves best many at a time.
const MAX_THREADS: usize = 16;

/// The most batches in one group, however small they are.
const MAX_GROUP_BATCHES: usize = 4096;

/// An append that waits for a storage thread.
#[derive(Debug)]
pub(super) struct Job {
    pub(super) append: Append,
    pub(super) ticket: Ticket,
}

/// Appends a group to a log, and delivers its results.
type WriteGroup<L> = Box<dyn Fn(&Arc<L>, Vec<Job>, &mut WriteBuffer) + Send + Sync>;

/// The threads that write logs of type `L`. When it is dropped, they finish the batches that wait, and end.
pub(super) struct Pool<L>(Arc<SharedPool<L>>);

struct SharedPool<L> {
    state: Mutex<PoolState<L>>,
    has_work: Condvar,
    max_group_bytes: u64,
    write: WriteGroup<L>,
}

struct PoolState<L> {
    /// The batches of each log that is ready or being written, by its address.
    queues: BTreeMap<usize, VecDeque<Job>>,
    /// The logs that wait for a thread.
    ready: VecDeque<Arc<L>>,
    threads: Vec<JoinHandle<()>>,
    n_idle: usize,
    is_closed: bool,
}

impl<L: Send + Sync + 'static> Pool<L> {
    /// Starts the first thread.
    pub(super) fn start(max_group_bytes: u64, write: WriteGroup<L>) -> io::Result<Pool<L>> {
        let queues = BTreeMap::new();
        let ready = VecDeque::new();
        let threads = Vec::new();
        let state = Mutex::new(PoolState { queues, ready, threads, n_idle: 0, is_closed: false });
        let pool = Pool(Arc::new(SharedPool {
            state,
            has_work: Condvar::default(),
            max_group_bytes,
            write,
        }));
        pool.add_thread(&mut pool.0.state.lock())?;
        Ok(pool)
    }

    fn add_thread(&self, state: &mut PoolState<L>) -> io::Result<()> {
        let shared = Arc::clone(&self.0);
        state.threads.push(spawn_storage(move || shared.run())?);
        state.n_idle += 1;
        Ok(())
    }

    pub(super) fn push(&self, log: &Arc<L>, job: Job) -> Result<(), ServiceError> {
        let mut state = self.0.state.lock();
        if state.is_closed {
            return Err(ServiceError::closed());
        }
        if let Some(queue) = state.queues.get_mut(&Arc::as_ptr(log).addr()) {
            queue.push_back(job);
            return Ok(());
        }
        state.queues.insert(Arc::as_ptr(log).addr(), VecDeque::from([job]));
        state.ready.push_back(Arc::clone(log));
        if state.ready.len() > state.n_idle && state.threads.len() < MAX_THREADS {
            // If the system gives none, the log waits for a thread that exists.
            let _ = self.add_thread(&mut state);
        }
        drop(state);
        self.0.has_work.notify_one();
        Ok(())
    }
}

impl<L> Pool<L> {
    /// Rejects further batches, and returns the threads, which end when no batch waits.
    pub(super) fn close(&self) -> Vec<JoinHandle<()>> {
        let mut state = self.0.state.lock();
        state.is_closed = true;
        self.0.has_work.notify_all();
        mem::take(&mut state.threads)
    }
}

impl<L> Drop for Pool<L> {
    fn drop(&mut self) {
        self.close();
    }
}

impl<L> fmt::Debug for Pool<L> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Pool")
    }
}

impl<L> SharedPool<L> {
    fn run(&self) {
        let mut state = self.state.lock();
        let mut buffer = WriteBuffer::default();
        loop {
            let is_idle = |state: &mut PoolState<L>| state.ready.is_empty() && !state.is_closed;
            state = self.has_work.wait_while(state, is_idle);
            let Some(log) = state.ready.pop_front() else { return };
            let key = Arc::as_ptr(&log).addr();
            let group = take_group(state.queues.entry(key).or_default(), self.max_group_bytes);
            state.n_idle -= 1;
            drop(state);
            (self.write)(&log, group, &mut buffer);
            state = self.state.lock();
            state.n_idle += 1;
            if state.queues.get(&key).is_some_and(|queue| !queue.is_empty()) {
                state.ready.push_back(log);
            } else {
                state.queues.remove(&key);
            }
        }
    }
}

/// Takes the batches that wait now, up to the limits of a group, and at least one.
fn take_group(queue: &mut VecDeque<Job>, max_bytes: u64) -> Vec<Job> {
    let mut bytes = 0;
    let last = queue.iter().take(MAX_GROUP_BATCHES).position(|job| {
        bytes += job.append.size.memory_bytes;
        bytes >= max_bytes
    });
    match last.map_or(MAX_GROUP_BATCHES, |last| last + 1) {
        n_batches if n_batches >= queue.len() => mem::take(queue).into(),
        n_batches => queue.drain(..n_batches).collect(),
    }
}

/// Starts a storage thread. A panic in it ends the process.
fn spawn_storage(body: impl FnOnce() + Send + 'static) -> io::Result<JoinHandle<()>> {
    thread::Builder::new().name("proglog-storage".to_owned()).spawn(move || {
        let _guard = AbortOnPanic;
        body();
    })
}

struct AbortOnPanic;

impl Drop for AbortOnPanic {
    fn drop(&mut self) {
        if thread::panicking() {
            // The process has to end even if nobody reads standard error.
            let _ = thread::Builder::new().spawn(|| {
                thread::sleep(std::time::Duration::from_secs(1));
                process::abort();
            });
            eprintln!(
                "proglog: the storage thread failed, so the process ends; acknowledged records are safe: start it again"
            );
            process::abort();
        }
    }
}

#[cfg(test)]
mod tests;

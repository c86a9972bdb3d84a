//! Group commit: appends of many threads share one write and one sync.
//!
//! No dedicated thread writes. Instead the callers take turns as the *combiner*, which is known as flat combining. A
//! thread that finds no combiner becomes it, and writes its own batch straight from the caller's bytes. Threads that
//! arrive meanwhile queue copies of their batches and become waiters. When the combiner is done, it makes one of them
//! the next combiner, which writes the whole queue.
//!
//! [`GroupCommit::append`] is for programs whose threads append one batch each.
//! A caller that has gathered batches itself takes [`GroupCommit::writer`], and writes them without the queue.
//!
//! Invariants
//! - While there is no combiner, the queue is empty.
//! - The queue is bounded in bytes, for backpressure. A thread whose batch doesn't fit blocks.
//! - After a panic while writing, the log rejects appends: what the disk holds is unknown.

use std::mem;
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};

use super::batch::{Append, Origin, WaitingBatch};
use super::group::{self, WriteGroup};
use super::writer::{Appended, Writer};
use crate::log::system::threading::{self, Condvar, Mutex, MutexGuard, Word};
use crate::log::types::{LogError, ObserverHandle};

/// The [`Writer`] of a log, and the queue of the threads that append with it.
#[derive(Debug)]
pub(in crate::log) struct GroupCommit {
    writer: Mutex<Writer>,
    queue: Mutex<Queue>,
    /// Signalled when a combiner has drained the queue, for threads whose batch didn't fit into it.
    has_capacity: Condvar,
    max_waiting_bytes: u64,
}

#[derive(Debug, Default)]
struct Queue {
    has_combiner: bool,
    batches: Vec<WaitingBatch>,
    n_bytes: u64,
    /// The threads that wait for `batches` to be written.
    waiters: Arc<Waiters>,
    /// Threads that are blocked because the queue is full.
    n_blocked: usize,
}

impl GroupCommit {
    pub(in crate::log) fn new(writer: Writer, max_waiting_bytes: u64) -> Self {
        GroupCommit {
            writer: Mutex::new(writer),
            queue: Mutex::default(),
            has_capacity: Condvar::default(),
            max_waiting_bytes,
        }
    }

    /// Locks the writer, once the group that is being written is done.
    pub(in crate::log) fn writer(&self) -> MutexGuard<'_, Writer> {
        self.writer.lock_or_recover(|writer| _ = writer.latch(LogError::Panicked))
    }

    /// Appends one batch, which may share its write and sync with batches of other threads. If there is no combiner,
    /// the batch isn't copied.
    pub(in crate::log) fn append(&self, batch: &Append<'_>) -> AppendResult {
        if self.try_become_combiner() {
            return self.write_own(batch);
        }
        // The batch is copied before the queue is locked. If the combiner is done by then, the copy isn't needed.
        match self.join(batch.to_waiting()) {
            Some(ticket) => self.wait_for_result(&ticket),
            None => self.write_own(batch),
        }
    }

    /// Syncs all records that were written before the call, if there are any. Appends continue meanwhile. After a
    /// failure the log rejects appends.
    pub(in crate::log) fn sync(&self, observer: Option<&ObserverHandle>) -> Result<(), LogError> {
        // The writer is locked only before the sync, and to note its result.
        let Some(task) = self.writer().sync_task() else { return Ok(()) };
        let synced = task.run(observer);
        let mut writer = self.writer();
        match synced {
            Ok(()) => writer.note_synced(&task),
            Err(failure) => Err(writer.latch(failure)),
        }
    }

    /// Makes this thread the combiner unless there is one.
    fn try_become_combiner(&self) -> bool {
        !mem::replace(&mut self.queue.lock().has_combiner, true)
    }

    /// Writes the batch of a thread that has just become the combiner.
    fn write_own(&self, batch: &Append<'_>) -> AppendResult {
        let combiner = Combiner { of: self, waiters: None };
        let result = group::append_alone(&mut self.writer(), batch);
        combiner.pass_on();
        result
    }

    /// Queues a batch, once it fits. `None` if the combiner is done by then: this thread is the combiner now, and
    /// writes the batch itself.
    fn join(&self, batch: WaitingBatch) -> Option<Ticket> {
        let n_bytes = batch.memory_bytes();
        let mut queue = self.queue.lock();
        while queue.has_combiner
            && queue.n_bytes > 0
            && queue.n_bytes + n_bytes > self.max_waiting_bytes
        {
            queue.n_blocked += 1;
            queue = self.has_capacity.wait(queue);
            queue.n_blocked -= 1;
        }
        if !mem::replace(&mut queue.has_combiner, true) {
            return None;
        }
        let ticket = Ticket { waiters: Arc::clone(&queue.waiters), number: queue.batches.len() };
        queue.n_bytes += n_bytes;
        queue.batches.push(batch);
        Some(ticket)
    }

    /// Waits until a combiner, which may be this thread, has written this thread's batch.
    fn wait_for_result(&self, ticket: &Ticket) -> AppendResult {
        while ticket.waiters.wait() == Wakeup::Combine {
            let mut combiner = Combiner { of: self, waiters: None };
            combiner.write_queue();
            combiner.pass_on();
        }
        ticket.waiters.result_of(ticket.number)
    }

    /// Takes all batches out of the queue, and the threads that wait for them.
    fn take_all(&self, queue: &mut Queue) -> (Vec<WaitingBatch>, Arc<Waiters>) {
        queue.n_bytes = 0;
        if queue.n_blocked > 0 {
            self.has_capacity.notify_all();
        }
        let next_batches = Vec::with_capacity(queue.batches.len());
        (mem::replace(&mut queue.batches, next_batches), mem::take(&mut queue.waiters))
    }
}

/// A waiter's claim to the result of batch `number` in the group of `waiters`.
#[derive(Debug)]
struct Ticket {
    waiters: Arc<Waiters>,
    number: usize,
}

/// The role of the combiner, until it is passed on. Only a panic drops it. Then all waiters get an error, since they
/// would otherwise wait forever.
struct Combiner<'a> {
    of: &'a GroupCommit,
    /// The threads whose batches are being written.
    waiters: Option<Arc<Waiters>>,
}

impl Combiner<'_> {
    /// Writes all batches in the queue as one group.
    fn write_queue(&mut self) {
        let (batches, waiters) = self.of.take_all(&mut self.of.queue.lock());
        self.waiters = Some(Arc::clone(&waiters));
        let results = {
            let mut writer = self.of.writer();
            let mut group = WriteGroup::new(&mut writer);
            for batch in &batches {
                group.add(batch.records(), batch.expected_offset, batch.term, Origin::default());
            }
            group.finish()
        };
        self.waiters = None;
        waiters.finish(Ok(results));
    }

    /// Makes a waiter the combiner. If there is none, the next thread that appends becomes it.
    fn pass_on(self) {
        let mut queue = self.of.queue.lock();
        if queue.batches.is_empty() {
            queue.has_combiner = false;
            if queue.n_blocked > 0 {
                self.of.has_capacity.notify_all();
            }
        } else {
            let waiters = Arc::clone(&queue.waiters);
            drop(queue);
            waiters.choose_combiner();
        }
        mem::forget(self);
    }
}

impl Drop for Combiner<'_> {
    fn drop(&mut self) {
        let (_, waiting) = {
            let mut queue = self.of.queue.lock();
            queue.has_combiner = false;
            self.of.take_all(&mut queue)
        };
        for waiters in self.waiters.take().into_iter().chain([waiting]) {
            waiters.finish(Err(LogError::Panicked));
        }
    }
}

// Waiters: threads whose batches are queued, until a combiner has written them.
//
// All waiters sleep on one futex, so that one call wakes them. Waking each thread separately, or through a mutex that
// all then contend for, dominates a durable append when many threads share a sync.

/// The result of appending one batch.
pub(super) type AppendResult = Result<Appended, LogError>;

/// All waiters sleep.
const WAITING: u32 = 0;
/// The next waiter to wake becomes the combiner.
const COMBINER_WANTED: u32 = 1;
/// The results are ready, and all waiters wake.
const DONE: u32 = 2;

/// The threads whose batches are written as one group: where they sleep, and their results.
#[derive(Debug, Default)]
pub(super) struct Waiters {
    state: Word,
    /// The result of each batch, in the order of the queue, or the error that all of them get.
    results: OnceLock<Result<Vec<AppendResult>, LogError>>,
}

/// Why a waiter woke.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Wakeup {
    /// This waiter, and no other, is the new combiner.
    Combine,
    /// The group has been written, or has failed.
    Done,
}

impl Waiters {
    /// Sleeps until the group is done, or this thread becomes the combiner.
    pub(super) fn wait(&self) -> Wakeup {
        loop {
            match self.state.value.load(Ordering::Acquire) {
                DONE => return Wakeup::Done,
                COMBINER_WANTED => {
                    let chosen = self.state.value.compare_exchange(
                        COMBINER_WANTED,
                        WAITING,
                        Ordering::AcqRel,
                        Ordering::Acquire,
                    );
                    if chosen.is_ok() {
                        return Wakeup::Combine;
                    }
                }
                _ => threading::wait_while(&self.state, WAITING),
            }
        }
    }

    /// Makes one waiter the combiner: one that sleeps, or the first that is about to.
    fn choose_combiner(&self) {
        self.state.value.store(COMBINER_WANTED, Ordering::Release);
        threading::wake(&self.state, 1);
    }

    /// Stores the results and wakes all waiters. Called once, by the combiner that wrote the group.
    pub(super) fn finish(&self, results: Result<Vec<AppendResult>, LogError>) {
        let _ = self.results.set(results);
        self.state.value.store(DONE, Ordering::Release);
        threading::wake(&self.state, i32::MAX as u32);
    }

    /// The result of batch `number` of the group, after [`Waiters::wait`] has returned `Done`.
    pub(super) fn result_of(&self, number: usize) -> AppendResult {
        match self.results.get() {
            Some(Ok(results)) => results[number].clone(),
            Some(Err(failure)) => Err(failure.clone()),
            None => Err(LogError::Panicked),
        }
    }
}

#[cfg(all(test, not(feature = "shuttle")))]
mod tests;

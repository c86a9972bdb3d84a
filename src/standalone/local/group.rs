//! Appends one group to a log: decides the batches of producers, writes the others, and delivers the results.
//!
//! Invariant: no result is delivered before the group's sync, since a duplicate or a rejection may rest on a batch of
//! the same group.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use tokio::runtime::Handle;
use tokio::sync::mpsc;

use super::open_log::OpenLog;
use super::pool::Job;
use crate::locks::Mutex;
use crate::log::producers::LoadedTable;
use crate::log::{Appended, Durability, Log, LogError, Offset, SyncPolicy, WriteBuffer};
use crate::service::appends::queue::AppendSpan;
use crate::service::meter::{AppendStats, Meter};
use crate::service::{Decision, NewRecord, Receipt, Records, ServiceError, TopicRules};
use crate::text::time::now_us;

/// The jobs of a group, their outcomes, and what counts them.
type Results = (Vec<Job>, Vec<Result<Receipt, ServiceError>>, Meter);

/// Writes groups, for all storage threads.
#[derive(Debug)]
pub(super) struct GroupWriter {
    /// A task that delivers results: waking each caller from a storage thread takes a system call, which would delay
    /// the next group. `None` without a runtime.
    task: Option<mpsc::UnboundedSender<Results>>,
    load: SyncLoad,
}

/// The decision about a batch, made before the write.
enum BatchPlan {
    /// The batch is new, and has this number in the group.
    Added(usize),
    /// The batch duplicates the group's batch of this number.
    Repeats(usize),
    /// The batch duplicates a batch of an earlier group.
    Stored(Appended),
    Rejected(ServiceError),
}

/// A group after its write.
struct Written {
    /// One for each job.
    plans: Vec<BatchPlan>,
    /// One for each batch that was added to the group.
    results: Vec<Result<Appended, LogError>>,
    /// Why batches that the log had accepted weren't stored.
    failure: Option<LogError>,
}

impl GroupWriter {
    pub(super) fn start() -> GroupWriter {
        // The channel is bounded by the queue budget: the jobs in it still hold their share.
        let (sender, mut results) = mpsc::unbounded_channel();
        let task = Handle::try_current().ok().map(|runtime| {
            runtime.spawn(async move {
                while let Some(results) = results.recv().await {
                    deliver(results);
                }
            });
            sender
        });
        GroupWriter { task, load: SyncLoad::default() }
    }

    pub(super) fn write(
        &self,
        open_log: &Arc<OpenLog>,
        mut jobs: Vec<Job>,
        buffer: &mut WriteBuffer,
    ) {
        let _writing = match open_log.gate.enter(&open_log.name) {
            Ok(writing) => writing,
            Err(rejection) => {
                let results = vec![Err(rejection.into()); jobs.len()];
                return self.send((jobs, results, Meter::default()));
            }
        };

        let commit = AppendSpan::commit(jobs.iter_mut().map(|job| &mut job.ticket.span));
        let mut unanswered = Some((jobs, commit));
        let opened = open_log.with_log(|log| {
            open_log.check_cursors(log)?;
            let Some((jobs, commit)) = unanswered.take() else { return Ok(()) };
            let mut write = || commit.in_scope(|| append(log, open_log, &jobs, buffer));
            let syncs = log.config().sync == SyncPolicy::Always
                || jobs.iter().any(|job| {
                    job.append.producer.is_some_and(|(claim, _)| claim.transaction != 0)
                });
            let results = if syncs { self.load.count(write) } else { write() };
            drop(commit);
            open_log.producers.save_if_first(log);

            debug_assert!(
                results.iter().flatten().all(|receipt| is_as_durable_as_told(log, receipt)),
                "a power cut would take acknowledged records"
            );
            tracing::debug!(batches = jobs.len(), "appended a group");
            self.send((jobs, results, open_log.meter.clone()));

            open_log.publish(log);
            if open_log.producers.save_if_due(log) {
                // The sync may have failed.
                open_log.publish(log);
            }
            Ok(())
        });

        if let (Err(error), Some((jobs, _))) = (opened, unanswered) {
            let results = vec![Err(error.into()); jobs.len()];
            self.send((jobs, results, Meter::default()));
        }
    }

    fn send(&self, results: Results) {
        match &self.task {
            // Sending fails if the runtime is shutting down and has dropped the task.
            Some(task) => task.send(results).unwrap_or_else(|unsent| deliver(unsent.0)),
            None => deliver(results),
        }
    }
}

fn append(
    log: &Log,
    open_log: &OpenLog,
    jobs: &[Job],
    buffer: &mut WriteBuffer,
) -> Vec<Result<Receipt, ServiceError>> {
    let rules = TopicRules {
        requires_keys: open_log.requires_keys.load(Ordering::Relaxed),
        times: open_log.time_rules(),
        stores_batches: true,
    };
    let Written { plans, results, failure } = open_log
        .producers
        .with_table(log, |table| decide_and_write(log, table, rules, jobs, buffer));
    if failure.is_some() {
        // The table lists batches that were never stored.
        open_log.producers.forget();
    }
    let receipt = |appended, is_duplicate| Ok(Receipt { appended, is_duplicate });
    let outcome = |plan| match plan {
        BatchPlan::Added(number) => receipt(results[number].clone()?, false),
        BatchPlan::Repeats(number) => receipt(results[number].clone()?, true),
        BatchPlan::Stored(appended) => receipt(appended, true),
        BatchPlan::Rejected(error) => Err(failure.clone().map_or(error, ServiceError::from)),
    };
    plans.into_iter().map(outcome).collect()
}

fn decide_and_write(
    log: &Log,
    producers: &mut LoadedTable,
    rules: TopicRules,
    jobs: &[Job],
    buffer: &mut WriteBuffer,
) -> Written {
    let mut plans = Vec::with_capacity(jobs.len());
    let mut staged = Vec::with_capacity(jobs.len());
    let mut next = log.append_offset();
    let mut n_bytes = 0;

    let results = log.append_with(buffer, |group| {
        let outcomes = log.outcomes();
        let mut plan = |job: &Job| -> Result<BatchPlan, ServiceError> {
            group.failure().cloned().map_or(Ok(()), Err)?;
            let append = loop {
                match job.append.decide(
                    &producers.table,
                    outcomes.numbers(),
                    next,
                    rules,
                    now_us,
                )? {
                    Decision::Store(append) => break append,
                    Decision::Duplicate(first) => return Ok(duplicate(log, job, first, &staged)),
                    Decision::NeedsRebuild => producers.rebuild(log)?,
                }
            };

            group.record_limit = append.record_limit;
            let added = match &append.records {
                Records::Separate(batch) => {
                    let records = batch.records.iter().map(NewRecord::borrowed);
                    group.add(records, batch.expected_offset, 0, append.origin(rules))
                }
                Records::Storable(records) => group.add_storable(records, append.origin(rules)),
            };

            if let Some(added) = added {
                if let Some((claim, content)) = append.producer {
                    producers.table.note(claim.stamp, content, added.first_offset);
                }
                next = added.last_offset.next();
                // A frame adds no more to a record than its memory does.
                n_bytes += append.size.memory_bytes + append.added_bytes();
            }
            staged.push(added.map(|added| added.first_offset));
            Ok(BatchPlan::Added(staged.len() - 1))
        };
        plans.extend(jobs.iter().map(|job| plan(job).unwrap_or_else(BatchPlan::Rejected)));
    });

    let mut of_staged = results.iter().zip(&staged).filter(|(_, staged)| staged.is_some());
    let failure = of_staged.find_map(|(result, _)| result.as_ref().err().cloned());
    producers.advance(next, n_bytes);
    Written { plans, results, failure }
}

/// A log that was opened with damage doesn't know how much of it is durable.
fn is_as_durable_as_told(log: &Log, Receipt { appended, .. }: &Receipt) -> bool {
    appended.durability != Durability::Fsync
        || appended.last_offset < log.durable_offset()
        || matches!(log.refusal(), Some(LogError::Damaged { .. }))
}

/// The plan for a batch whose first attempt begins at `first_offset`.
fn duplicate(log: &Log, job: &Job, first_offset: Offset, staged: &[Option<Offset>]) -> BatchPlan {
    if let Some(number) = staged.iter().position(|staged| *staged == Some(first_offset)) {
        return BatchPlan::Repeats(number);
    }
    let last_offset = first_offset.plus(job.append.records.count() - 1);
    BatchPlan::Stored(Appended {
        first_offset,
        last_offset,
        durability: log.config().sync.durability(),
    })
}

fn deliver((jobs, results, meter): Results) {
    let is_new =
        |result: &Result<Receipt, _>| result.as_ref().is_ok_and(|receipt| !receipt.is_duplicate);
    let appended = jobs.iter().zip(&results).filter(|(_, result)| is_new(result));
    meter.appended(appended.map(|(job, _)| AppendStats {
        n_records: job.append.records.count(),
        content_bytes: job.append.size.content_bytes,
        started: job.ticket.started,
    }));
    for (job, result) in jobs.into_iter().zip(results) {
        job.ticket.answer.give_receipt(result);
    }
}

/// From so many logs that are being synced at a time, one sync for all is faster.
const MANY_LOGS: usize = 8;

/// By how many the groups that meet many logs have to outnumber the others. A short burst says nothing.
const MIN_EXCESS: u32 = 2000;

/// Notices when the syncs of many logs limit a standalone server, and says once that a WAL would share them.
#[derive(Debug, Default)]
pub(super) struct SyncLoad(Mutex<SyncLoadState>);

#[derive(Debug, Default)]
struct SyncLoadState {
    n_syncing: usize,
    excess: u32,
    has_told: bool,
}

impl SyncLoad {
    /// Counts a group while `write` writes and syncs it.
    pub(super) fn count<T>(&self, write: impl FnOnce() -> T) -> T {
        let is_due = self.0.lock().begin();
        if is_due {
            tracing::warn!(
                "appends wait for the syncs of many logs, one for each; a single node with a WAL shares one sync \
                 among all logs: see \"One node with a WAL\" in docs/cluster.md"
            );
        }
        let written = write();
        self.0.lock().n_syncing -= 1;
        written
    }
}

impl SyncLoadState {
    /// Returns whether the notice is due.
    fn begin(&mut self) -> bool {
        self.n_syncing += 1;
        let step = if self.n_syncing >= MANY_LOGS { 1 } else { -1 };
        self.excess = self.excess.saturating_add_signed(step);
        let is_due = self.excess >= MIN_EXCESS && !self.has_told;
        self.has_told |= is_due;
        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Begins groups while `n_others` logs are being synced, and counts the notices.
    fn n_notices(state: &mut SyncLoadState, n_groups: u32, n_others: usize) -> usize {
        let is_due = |_: &u32| {
            state.n_syncing = n_others;
            state.begin()
        };
        (0..n_groups).filter(is_due).count()
    }

    #[test]
    fn only_lasting_syncs_of_many_logs_are_reported_and_only_once() {
        let state = &mut SyncLoadState::default();
        for _ in 0..3 {
            assert_eq!(n_notices(state, MIN_EXCESS - 1, MANY_LOGS), 0);
            assert_eq!(n_notices(state, MIN_EXCESS, MANY_LOGS - 2), 0);
        }
        assert_eq!(n_notices(state, 3 * MIN_EXCESS, MANY_LOGS - 1), 1);
    }
}

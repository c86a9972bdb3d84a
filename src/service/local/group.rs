//! Appends one group to a log: decides the batches of producers, writes the others, and delivers the results.
//!
//! Invariant: no result is delivered before the group's sync, since a duplicate or a rejection may rest on a batch of
//! the same group.

use std::sync::Arc;

use tokio::runtime::Handle;
use tokio::sync::mpsc;

use super::slot::Slot;
use super::sync_load::SyncLoad;
use crate::log::producers::{Decision, LoadedTable, LogProducers};
use crate::log::{
    Appended, Log, LogError, Offset, Origin, ProducerError, SyncPolicy, TransactionError,
    WriteBuffer,
};
use crate::service::appends::append_span::AppendSpan;
use crate::service::appends::queue::Job;
use crate::service::meter::{AppendStats, Meter};
use crate::service::{NewRecord, Receipt, ServiceError};

/// The jobs of a group, their outcomes, and what counts them.
type Results = (Vec<Job>, Vec<Result<Receipt, LogError>>, Meter);

/// Writes groups, for all storage threads.
#[derive(Debug)]
pub(super) struct GroupWriter {
    /// A task that delivers results: waking each caller from a storage thread takes a system call, which would delay
    /// the next group. `None` without a runtime.
    task: Option<mpsc::UnboundedSender<Results>>,
    load: SyncLoad,
}

/// The decision about a batch, made before the write.
enum Plan {
    /// The batch is new, and has this number in the group.
    Added(usize),
    /// The batch duplicates the group's batch of this number.
    Repeats(usize),
    /// The batch duplicates a batch of an earlier group.
    Stored(Appended),
    Rejected(LogError),
}

/// A group after its write.
struct Written {
    /// One for each job.
    plans: Vec<Plan>,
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

    pub(super) fn write(&self, slot: &Arc<Slot>, mut jobs: Vec<Job>, buffer: &mut WriteBuffer) {
        let commit = AppendSpan::commit(jobs.iter_mut().map(|job| &mut job.span));
        let mut unanswered = Some((jobs, commit));
        let opened = slot.with_log(|log| {
            let Some((jobs, commit)) = unanswered.take() else { return Ok(()) };
            let mut write = || commit.in_scope(|| append(log, &slot.producers, &jobs, buffer));
            let syncs = log.config().sync == SyncPolicy::Always
                || jobs.iter().any(|job| transaction_of(job) != 0);
            let results = if syncs { self.load.count(write) } else { write() };
            drop(commit);
            tracing::debug!(batches = jobs.len(), "appended a group");
            self.send((jobs, results, slot.meter.clone()));
            slot.publish(log);
            if slot.producers.save_if_due(log) {
                // The sync may have failed.
                slot.publish(log);
            }
            Ok(())
        });
        if let (Err(error), Some((jobs, _))) = (opened, unanswered) {
            let results = vec![Err(error); jobs.len()];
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
    producers: &LogProducers,
    jobs: &[Job],
    buffer: &mut WriteBuffer,
) -> Vec<Result<Receipt, LogError>> {
    let Written { plans, results, failure } =
        producers.with_table(log, |producers| decide_and_write(log, producers, jobs, buffer));
    if failure.is_some() {
        // The table lists batches that were never stored.
        producers.forget();
    }
    let receipt = |is_duplicate| move |appended| Receipt { appended, is_duplicate };
    let outcome = |plan| match plan {
        Plan::Added(number) => results[number].clone().map(receipt(false)),
        Plan::Repeats(number) => results[number].clone().map(receipt(true)),
        Plan::Stored(appended) => Ok(receipt(true)(appended)),
        Plan::Rejected(error) => Err(failure.clone().unwrap_or(error)),
    };
    plans.into_iter().map(outcome).collect()
}

fn decide_and_write(
    log: &Log,
    producers: &mut LoadedTable,
    jobs: &[Job],
    buffer: &mut WriteBuffer,
) -> Written {
    let mut plans = Vec::with_capacity(jobs.len());
    let mut staged = Vec::with_capacity(jobs.len());
    let mut next = log.next_offset();
    let mut records = Vec::new();
    let mut n_bytes = 0;
    let results = log.append_with(buffer, |group| {
        for job in jobs {
            let decision = match group.failure() {
                Some(failure) => Err(failure.clone()),
                None => decide(log, producers, job, next),
            };
            plans.push(match decision {
                Ok(Decision::Append) => {
                    records.clear();
                    records.extend(job.batch.records.iter().map(NewRecord::borrowed));
                    let origin = Origin {
                        producer: job.producer.map(|(claim, _)| claim.stamp),
                        transaction: transaction_of(job),
                        keeps_times: job.options.keeps_times,
                    };
                    let expected = job.batch.expected_offset;
                    group.record_limit = job.options.record_limit;
                    let added = match &job.options.compressed {
                        Some(compressed) => group.add_compressed(compressed, origin),
                        None => group.add(records.iter(), expected, 0, origin),
                    };
                    if let (Some(added), Some((claim, content))) = (added, job.producer) {
                        producers.table.note(claim.stamp, content, added.first_offset);
                    }
                    next = added.map_or(next, |added| added.last_offset.next());
                    // A frame adds no more to a record than its memory does.
                    let max_bytes = job.size.memory_bytes + job.options.added_bytes(&job.batch);
                    n_bytes += added.map_or(0, |_| max_bytes);
                    staged.push(added.map(|added| added.first_offset));
                    Plan::Added(staged.len() - 1)
                }
                Ok(Decision::Duplicate(first)) => duplicate(log, job, first, &staged),
                Err(error) => Plan::Rejected(error),
            });
        }
    });
    let mut of_staged = results.iter().zip(&staged).filter(|(_, staged)| staged.is_some());
    let failure = of_staged.find_map(|(result, _)| result.as_ref().err().cloned());
    producers.advance(next, n_bytes);
    Written { plans, results, failure }
}

fn decide(
    log: &Log,
    producers: &mut LoadedTable,
    job: &Job,
    next: Offset,
) -> Result<Decision, LogError> {
    let Some((claim, content)) = &job.producer else { return Ok(Decision::Append) };
    let joined_at = match claim.transaction {
        0 => Offset(0),
        number => log.outcomes().numbers().joined_at(number).ok_or(TransactionError::NotOpen)?,
    };
    loop {
        match producers.table.decide(claim, *content, next)? {
            // That batch belongs to an earlier transaction, which may have been aborted.
            Some(Decision::Duplicate(first)) if first < joined_at => {
                return Err(ProducerError::SequenceReused { first_offset: first }.into());
            }
            Some(decision) => return Ok(decision),
            None => producers.rebuild(log)?,
        }
    }
}

/// The number of the batch's transaction; 0 if it has none.
fn transaction_of(job: &Job) -> u64 {
    job.producer.map_or(0, |(claim, _)| claim.transaction)
}

/// The plan for a batch whose first attempt begins at `first_offset`.
fn duplicate(log: &Log, job: &Job, first_offset: Offset, staged: &[Option<Offset>]) -> Plan {
    if let Some(number) = staged.iter().position(|staged| *staged == Some(first_offset)) {
        return Plan::Repeats(number);
    }
    let last_offset = first_offset.plus(job.options.n_records(&job.batch) - 1);
    Plan::Stored(Appended { first_offset, last_offset, durability: log.config().sync.durability() })
}

fn deliver((jobs, results, meter): Results) {
    let is_new =
        |result: &Result<Receipt, _>| result.as_ref().is_ok_and(|receipt| !receipt.is_duplicate);
    let appended = jobs.iter().zip(&results).filter(|(_, result)| is_new(result));
    meter.appended(appended.map(|(job, _)| AppendStats {
        n_records: job.options.n_records(&job.batch),
        content_bytes: job.size.content_bytes,
        started: job.started,
    }));
    for (job, result) in jobs.into_iter().zip(results) {
        job.answer.give_receipt(result.map_err(ServiceError::from));
    }
}

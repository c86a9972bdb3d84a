//! The storage thread, which does the server's group commit: it appends all waiting batches as one group, so that one
//! sync serves many requests.
//!
//! Programs that embed the log and append from many threads use the log's own group commit instead.
//!
//! A group doesn't linger for more batches: those that arrive during its sync form the next one. The thread doesn't use
//! `SCHED_BATCH`, since another busy process would then delay each sync by a time slice.
//!
//! Invariants
//! - Batches are appended in the order in which the queue accepted them.
//! - Each caller gets a result, unless the process ends. A panic of this thread aborts it: the log's state in memory
//!   can't be trusted then, and callers must not hang.

use std::io;
use std::process;
use std::thread::{self, JoinHandle};

use tokio::runtime::Handle;
use tokio::sync::mpsc;

use super::ServiceError;
use super::append_span::AppendSpan;
use super::meter::{AppendStats, Meter};
use super::queue::Job;
use crate::log::{self, Append, Appended, LogError};

/// The most batches in one group, however small they are.
const MAX_GROUP_BATCHES: usize = 4096;

/// Starts the storage thread. A panic in it ends the process.
pub(super) fn spawn_storage<T: Send + 'static>(
    body: impl FnOnce() -> T + Send + 'static,
) -> io::Result<JoinHandle<T>> {
    thread::Builder::new().name("proglog-storage".to_owned()).spawn(move || {
        let _guard = AbortOnPanic;
        body()
    })
}

struct AbortOnPanic;

impl Drop for AbortOnPanic {
    fn drop(&mut self) {
        if thread::panicking() {
            eprintln!(
                "proglog: the storage thread failed, so the process ends; acknowledged records are safe: start it again"
            );
            process::abort();
        }
    }
}

/// Appends the waiting batches, group by group, until every sender of the queue is dropped.
///
/// `write` appends the batches of one group and returns one result for each, in order. `publish` is called after each
/// group.
pub(super) fn run(
    mut waiting: mpsc::Receiver<Job>,
    max_group_bytes: u64,
    acknowledger: &Acknowledger,
    mut write: impl FnMut(&[Append<'_>]) -> Vec<Result<Appended, LogError>>,
    mut publish: impl FnMut(),
) {
    while let Some(first) = waiting.blocking_recv() {
        let mut group = take_group(first, &mut waiting, max_group_bytes);
        let commit = AppendSpan::commit(group.iter_mut().map(|job| &mut job.span));
        let results = commit.in_scope(|| write_group(&group, &mut write));
        drop(commit);
        assert_eq!(results.len(), group.len(), "a group gets one result for each batch");
        tracing::debug!(batches = group.len(), "appended a group");
        let results =
            group.into_iter().zip(results.into_iter().map(|a| a.map_err(ServiceError::from)));
        acknowledger.deliver(results.collect());
        publish();
    }
}

/// The jobs of a group, each with its outcome.
type Results = Vec<(Job, Result<Appended, ServiceError>)>;

/// Delivers the results of a group to its callers. Where there is a runtime, one of its tasks does that: waking a
/// caller from the storage thread takes a system call, and many of them would delay the next group.
#[derive(Debug, Default)]
pub(super) struct Acknowledger {
    task: Option<mpsc::UnboundedSender<Results>>,
    meter: Meter,
}

impl Acknowledger {
    /// Starts a task on the current runtime. Without one, the storage thread delivers the results itself.
    pub(super) fn start(meter: Meter) -> Acknowledger {
        let Ok(runtime) = Handle::try_current() else { return Acknowledger { task: None, meter } };
        // The channel is bounded by the queue: the jobs in it still hold their capacity there.
        let (sender, mut results) = mpsc::unbounded_channel();
        let task_meter = meter.clone();
        runtime.spawn(async move {
            while let Some(results) = results.recv().await {
                deliver_all(results, &task_meter);
            }
        });
        Acknowledger { task: Some(sender), meter }
    }

    fn deliver(&self, results: Results) {
        let deliver = |results| deliver_all(results, &self.meter);
        match &self.task {
            // Sending fails if the runtime is shutting down and has dropped the task.
            Some(sender) => sender.send(results).unwrap_or_else(|unsent| deliver(unsent.0)),
            None => deliver(results),
        }
    }
}

fn deliver_all(results: Results, meter: &Meter) {
    let acknowledged = results.iter().filter(|(_, result)| result.is_ok());
    meter.appended(acknowledged.map(|(job, _)| AppendStats {
        n_records: job.batch.records.len() as u64,
        content_bytes: job.size.content_bytes,
        started: job.started,
    }));
    for (job, result) in results {
        job.answer.give(result);
    }
}

/// Takes the batches that wait now, after `first`, up to the limits of a group.
fn take_group(first: Job, waiting: &mut mpsc::Receiver<Job>, max_bytes: u64) -> Vec<Job> {
    let mut bytes = first.size.memory_bytes;
    let mut group = vec![first];
    while bytes < max_bytes && group.len() < MAX_GROUP_BATCHES {
        let Ok(job) = waiting.try_recv() else { break };
        bytes += job.size.memory_bytes;
        group.push(job);
    }
    group
}

fn write_group(
    group: &[Job],
    write: &mut impl FnMut(&[Append<'_>]) -> Vec<Result<Appended, LogError>>,
) -> Vec<Result<Appended, LogError>> {
    let records: Vec<log::NewRecord<'_>> =
        group.iter().flat_map(|job| &job.batch.records).map(super::NewRecord::borrowed).collect();
    let mut rest = records.as_slice();
    let batches: Vec<Append<'_>> = group
        .iter()
        .map(|job| {
            let (records, following) = rest.split_at(job.batch.records.len());
            rest = following;
            Append { records, expected_offset: job.batch.expected_offset, term: 0 }
        })
        .collect();
    write(&batches)
}

#[cfg(test)]
mod tests;

//! The storage thread: appends all batches that wait as one group, so that one sync serves many requests.
//!
//! This is how a server shares syncs. Programs that embed the log and append from many threads have the log's own
//! group commit for that.
//!
//! A group doesn't wait for more batches, neither for some time nor until all ready tasks have run: measurements showed
//! that this gains nothing. `SCHED_BATCH` for this thread gains a few percent, but a busy neighbour on the machine then
//! delays each sync by a time slice.
//!
//! Invariants
//! - Batches are appended in the order in which the queue accepted them.
//! - Each caller gets an answer, unless the process ends. A panic of this thread ends it: the log's state in memory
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
/// `write` appends the batches of one group and returns one answer for each, in order. `publish` is called after
/// each group.
pub(super) fn run(
    mut waiting: mpsc::Receiver<Job>,
    max_group_bytes: u64,
    answerer: &Answerer,
    mut write: impl FnMut(&[Append<'_>]) -> Vec<Result<Appended, LogError>>,
    mut publish: impl FnMut(),
) {
    while let Some(first) = waiting.blocking_recv() {
        let mut group = take_group(first, &mut waiting, max_group_bytes);
        let commit = AppendSpan::commit(group.iter_mut().map(|job| &mut job.span));
        let answers = commit.in_scope(|| write_group(&group, &mut write));
        drop(commit);
        assert_eq!(answers.len(), group.len(), "a group gets one answer for each batch");
        tracing::debug!(batches = group.len(), "appended a group");
        let answers =
            group.into_iter().zip(answers.into_iter().map(|a| a.map_err(ServiceError::from)));
        answerer.give(answers.collect());
        publish();
    }
}

/// The jobs of a group, each with its outcome.
type Answers = Vec<(Job, Result<Appended, ServiceError>)>;

/// Answers the callers of a group. Where there is a runtime, one of its tasks does that: waking a caller from the
/// storage thread takes a system call, and many of them would hold up the next group.
#[derive(Debug, Default)]
pub(super) struct Answerer {
    task: Option<mpsc::UnboundedSender<Answers>>,
    meter: Meter,
}

impl Answerer {
    /// Starts a task on the current runtime. Outside of any, the storage thread will answer by itself.
    pub(super) fn start(meter: Meter) -> Answerer {
        let Ok(runtime) = Handle::try_current() else { return Answerer { task: None, meter } };
        // The channel is bounded by the queue: the jobs in it still hold their room there.
        let (sender, mut answers) = mpsc::unbounded_channel();
        let task_meter = meter.clone();
        runtime.spawn(async move {
            while let Some(answers) = answers.recv().await {
                give_all(answers, &task_meter);
            }
        });
        Answerer { task: Some(sender), meter }
    }

    fn give(&self, answers: Answers) {
        let give = |answers| give_all(answers, &self.meter);
        match &self.task {
            // Sending fails if the runtime is shutting down and has dropped the task.
            Some(sender) => sender.send(answers).unwrap_or_else(|unsent| give(unsent.0)),
            None => give(answers),
        }
    }
}

fn give_all(answers: Answers, meter: &Meter) {
    let acknowledged = answers.iter().filter(|(_, answer)| answer.is_ok());
    meter.appended(acknowledged.map(|(job, _)| AppendStats {
        n_records: job.batch.records.len() as u64,
        content_bytes: job.size.content_bytes,
        started: job.started,
    }));
    for (job, answer) in answers {
        job.answer.give(answer);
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

//! `topics restore --replace`: swaps live topics for ones that have both the backup's records and their own.
//!
//! 1. Compare each live topic with the backup, and leave out those that lack none of its records.
//! 2. Stage the new logs beside the live ones, and send them the records of both.
//! 3. Copy what has arrived meanwhile, until a pass is short.
//! 4. Ask for the swap. If there are new records, the server pauses the appends: copy those, and ask again.
//!
//! The server swaps only if each live log ends where its copy does. So no timing here can lose a record.

mod limits;
mod live;
mod merging;
mod report;
mod schemas;
mod topic;

use std::io::Write;
use std::thread;
use std::time::{Duration, Instant};

use indicatif::ProgressBar;

use self::topic::Topic;
use super::RestoreArgs;
use super::directory::{SourceDir, restored};
use super::hints::{add_hint, explain_server};
use super::plan::{LeftOut, Plan};
use super::report::Report;
use super::transfer::{Destination, Transfer};
use crate::cli::commands::restore::removed;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::place::Place;
use crate::cli::system::blocking_client::BlockingClient;
use crate::log::copies::restore::source::SourceLog;
use crate::log::copies::restore::{MAX_PAUSE, RestoredLog, Swap};
use crate::service::UPGRADE_NEEDED;

/// A pass that is this short leaves so few records that the next one fits into a pause.
const SHORT_PASS: Duration = Duration::from_secs(1);

/// Each attempt may pause the producers, so they get time to recover between two.
const N_ATTEMPTS: u32 = 3;
const BETWEEN_ATTEMPTS: Duration = Duration::from_secs(5);

/// Whether a topic exists, or has consumers. Otherwise an ordinary restore does the same, also on an older server.
pub(super) fn is_needed(server: &BlockingClient, sources: &[SourceLog]) -> Result<bool, Failure> {
    match server.call(server.client.check_restore(&restored(sources), true)) {
        Ok(checked) => Ok(!checked.existing_topics.is_empty()),
        Err(failure) if failure.code == "group_active" || failure.code == UPGRADE_NEEDED => {
            Ok(true)
        }
        Err(failure) => Err(explain_server(failure)),
    }
}

pub(super) fn run(
    server: &BlockingClient,
    backup: &SourceDir,
    sources: Vec<SourceLog>,
    args: &RestoreArgs,
    context: &Context,
    out: &mut impl Write,
) -> anyhow::Result<()> {
    let groups = server.call(server.client.list_groups())?;
    let mut topics = Vec::new();
    for logs in sources.chunk_by(|one, next| one.entry.name.topic() == next.entry.name.topic()) {
        topics.push(Topic::compare(server, backup, logs.to_vec(), &groups, args)?);
    }
    let mut run = Run { server, backup, topics, unchanged: Vec::new() };
    run.drop_complete_topics()?;

    let mut left_out = Vec::new();
    let mut removed = Vec::new();
    if !run.topics.is_empty() {
        let mut plan = Plan::check(server, &run.planned(), args)?;
        left_out = run.leave_out_expired(&plan)?;
        for topic in &run.topics {
            removed.extend(plan.find_removed(backup, &topic.sources)?);
            topic.check_keys(args.accept_loss)?;
        }
        removed::check(&removed, args.accept_loss)?;
        run.replace(&mut plan, context)?;
        report::warn(&run.topics, plan.loses_records());
    }

    let report = Report {
        logs: &[],
        deleted: &backup.deleted,
        removed: &removed,
        left_out: &left_out,
        is_dry_run: args.dry_run,
        existing_topics: &[],
    };
    let place = Place::Server(server.client.address().to_owned());
    Ok(report::print(&report, &run.topics, &run.unchanged, &place, context, out)?)
}

/// The topics that are replaced together.
struct Run<'a> {
    server: &'a BlockingClient,
    backup: &'a SourceDir,
    topics: Vec<Topic<'a>>,
    /// The requested topics that stay as they are.
    unchanged: Vec<Topic<'a>>,
}

impl<'a> Run<'a> {
    /// Drops the topics that have all the backup's records, so that repeating the command changes nothing.
    fn drop_complete_topics(&mut self) -> Result<(), Failure> {
        for mut topic in std::mem::take(&mut self.topics) {
            if topic.lacks_records()? {
                self.topics.push(topic);
            } else {
                self.unchanged.push(topic);
            }
        }
        Ok(())
    }

    fn planned(&self) -> Vec<RestoredLog> {
        self.topics.iter().flat_map(Topic::planned).collect()
    }

    fn leave_out_expired(&mut self, plan: &Plan<'_>) -> Result<Vec<LeftOut>, Failure> {
        let mut left_out = Vec::new();
        for topic in &mut self.topics {
            left_out.extend(plan.leave_out_expired(self.backup, &mut topic.sources)?);
        }
        if !left_out.is_empty() {
            self.drop_complete_topics()?;
        }
        Ok(left_out)
    }

    /// Stages, fills and swaps the logs. A failure drops them again.
    fn replace(&mut self, plan: &mut Plan<'a>, context: &Context) -> Result<(), Failure> {
        if self.topics.is_empty() {
            return Ok(());
        }
        let planned = self.planned();
        plan.check_room(&planned, self.topics.iter().map(Topic::stored_bytes).sum())?;
        let Transfer { destination, logs, .. } = Transfer::begin(plan, planned)?;
        let mut logs = logs.into_iter();
        self.topics.iter_mut().for_each(|topic| topic.adopt(&mut logs, plan));

        let bar = destination.progress(context, self.topics.iter().map(Topic::n_offsets).sum());
        let replaced = self.fill_and_swap(destination, &bar);
        bar.finish_and_clear();
        match destination {
            Destination::Server(_) => replaced.map_err(|failure| self.give_up(failure)),
            Destination::DryRun { .. } => replaced,
        }
    }

    fn fill_and_swap(
        &mut self,
        destination: Destination<'_>,
        bar: &ProgressBar,
    ) -> Result<(), Failure> {
        self.topics.iter_mut().try_for_each(|topic| topic.copy_start(destination, bar))?;
        if matches!(destination, Destination::DryRun { .. }) {
            return self.copy(destination, bar).map(drop);
        }
        let mut n_attempts = 1;
        loop {
            match self.attempt(destination, bar) {
                Err(failure) if n_attempts < N_ATTEMPTS && may_pass(&failure) => {}
                result => return result,
            }
            n_attempts += 1;
            thread::sleep(BETWEEN_ATTEMPTS);
        }
    }

    /// Catches up with the live topics, and asks for the swap until it succeeds or one pause is over.
    fn attempt(&mut self, destination: Destination<'_>, bar: &ProgressBar) -> Result<(), Failure> {
        let mut previous = Duration::MAX;
        loop {
            let time = self.copy(destination, bar)?;
            if time < SHORT_PASS || time >= previous {
                break;
            }
            previous = time;
        }

        let mut swapped = self.swap(true);
        let pause_end = Instant::now() + MAX_PAUSE;
        while swapped.as_ref().is_err_and(|it| it.code == "topic_busy")
            && Instant::now() < pause_end
        {
            self.copy(destination, bar)?;
            swapped = self.swap(false);
        }
        swapped
    }

    /// Copies the live records that are committed now, and returns how long that has taken.
    fn copy(
        &mut self,
        destination: Destination<'_>,
        bar: &ProgressBar,
    ) -> Result<Duration, Failure> {
        let begun = Instant::now();
        self.topics.iter_mut().try_for_each(|topic| topic.copy(destination, bar))?;
        Ok(begun.elapsed())
    }

    fn swap(&self, may_pause: bool) -> Result<(), Failure> {
        let swap = Swap {
            successors: self.topics.iter().flat_map(Topic::successors).collect(),
            live: self.topics.iter().flat_map(Topic::copied).collect(),
            may_pause,
        };
        self.server.call(self.server.client.replace_topics(&swap)).map_err(explain_server)
    }

    /// Drops the staged logs, and says what that leaves. If a swap has succeeded unnoticed, nothing is staged any more.
    fn give_up(&self, failure: Failure) -> Failure {
        let firsts = self.topics.iter().map(|topic| &topic.logs[0].log.entry);
        let topics = Vec::from_iter(firsts.map(|log| (log.name.clone(), Some(log.id))));
        let cancelled = self.server.call(self.server.client.cancel_restore(&topics));
        let failure = match &*failure.code {
            "topic_exists" => failure.hint("somebody has cancelled the restore, or finished another one"),
            "transaction_open" => failure.hint(
                "stop the producers whose transactions `proglog transactions list` shows, or abort those",
            ),
            _ => failure,
        };
        let state = match cancelled {
            Ok(()) => "the topic has lost no record, and you can repeat this command",
            Err(_) => {
                "the topic has lost no record; repeat this command, or free the space of its unfinished copy with \
                 `proglog topics restore --cancel NAME`"
            }
        };
        add_hint(failure, state)
    }
}

/// Whether a later attempt may succeed although this one has failed.
fn may_pass(failure: &Failure) -> bool {
    ["topic_busy", "transaction_open"].contains(&&*failure.code)
}

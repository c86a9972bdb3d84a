//! Swaps live topics for ones that have both the backup's records and their own.
//!
//! 1. Compare each live topic with the backup, and leave out those that lack none of its records.
//! 2. Stage the new logs beside the live ones, and send them the records of both.
//! 3. Copy what has arrived meanwhile, until a pass is short.
//! 4. Ask for the swap. If there are new records, the server pauses the appends: copy those, and ask again.
//!
//! The server swaps only if each live log ends where its copy does. So no timing here can lose a record.

mod live;
mod missing_schemas;
mod schemas;
mod topic;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use super::directory::SourceDir;
use super::error::RestoreError;
use super::options::Options;
use super::plan::{LeftOut, RestorePlan};
use super::server::Server;
use super::transfer::{Destination, Transfer};
use crate::backup::observer::Observer;
use crate::error::StableCode;
use crate::log::copies::restore::source::SourceLog;
use crate::log::copies::restore::{MAX_PAUSE, RestoredLog, Swap};
use crate::log::{GroupSummary, LogId, LogName};
use crate::wire::v1::CheckRestoreResponse;

pub(crate) use self::missing_schemas::MissingSchema;
pub(crate) use self::topic::ReplacedTopic;

/// A pass that is this short leaves so few records that the next one fits into a pause.
const SHORT_PASS: Duration = Duration::from_secs(1);

/// Each attempt may pause the producers, so they get time to recover between two.
const N_ATTEMPTS: u32 = 3;
const BETWEEN_ATTEMPTS: Duration = Duration::from_secs(5);

/// The topics that are replaced together.
pub(crate) struct Replacement<'a> {
    server: &'a dyn Server,
    backup: SourceDir<'a>,
    options: &'a Options,
    /// Whether the user knows of producers that the swap would mislead.
    has_warned: bool,
    producers: SeenProducers,
    /// `None` if no topic lacks a record.
    pub(crate) plan: Option<RestorePlan<'a>>,
    pub(crate) topics: Vec<ReplacedTopic<'a>>,
    /// The requested topics that stay as they are.
    pub(crate) unchanged: Vec<ReplacedTopic<'a>>,
    pub(crate) left_out: Vec<LeftOut>,
    /// All groups that the caller may use, as they were when the run began.
    pub(crate) groups: Vec<GroupSummary>,
}

impl<'a> Replacement<'a> {
    /// Whether a topic exists, or has consumers. Otherwise an ordinary restore does the same.
    pub(crate) fn is_needed(
        server: &dyn Server,
        logs: &[RestoredLog],
    ) -> Result<bool, RestoreError> {
        match server.check_restore(logs, true).map_err(RestoreError::Step) {
            Ok(checked) => Ok(!checked.existing_topics.is_empty()),
            Err(error) if error.is(StableCode::GroupActive) => Ok(true),
            Err(error) => Err(error),
        }
    }

    /// Compares the live topics with the backup.
    pub(crate) fn compare(
        server: &'a dyn Server,
        backup: SourceDir<'a>,
        sources: &[SourceLog],
        options: &'a Options,
    ) -> Result<Replacement<'a>, RestoreError> {
        let mut run = Replacement {
            server,
            backup,
            options,
            has_warned: false,
            producers: SeenProducers::default(),
            plan: None,
            topics: Vec::new(),
            unchanged: Vec::new(),
            left_out: Vec::new(),
            groups: server.list_groups()?,
        };
        for logs in sources.chunk_by(|one, next| one.entry.name.topic() == next.entry.name.topic())
        {
            run.topics.push(ReplacedTopic::compare(server, backup, logs.to_vec(), options)?);
        }
        run.drop_complete_topics()?;
        Ok(run)
    }

    /// The backup's topics that have been deleted, each with the id of the topic that has its name now.
    pub(crate) fn deleted_topics(&self) -> Vec<(&LogName, Option<LogId>)> {
        let deleted = self.topics.iter().chain(&self.unchanged).filter(|topic| topic.is_deleted());
        deleted.map(|topic| (&topic.name, topic.live.first().map(|log| log.entry.id))).collect()
    }

    /// The topics to which nothing but retention and compaction has happened since the backup. `checked` tells the
    /// server's own retention.
    pub(crate) fn intact_topics(
        &mut self,
        checked: &RestorePlan<'_>,
    ) -> Result<Vec<LogName>, RestoreError> {
        let unchanged = self.unchanged.iter().filter(|it| it.has_same_ids() && it.damage.is_none());
        let mut intact = Vec::from_iter(unchanged.map(|topic| topic.name.clone()));
        for topic in &mut self.topics {
            if topic.is_intact(checked)? {
                intact.push(topic.name.clone());
            }
        }
        Ok(intact)
    }

    /// Settles what is restored. This changes nothing.
    pub(crate) fn plan(&mut self) -> Result<(), RestoreError> {
        if self.topics.is_empty() {
            return Ok(());
        }
        let plan = RestorePlan::check(self.server, &self.planned(), self.options)?;
        self.leave_out_expired(&plan)?;
        for topic in &self.topics {
            topic.check_keys(self.options.accepts_loss)?;
            topic.check_lost_start(self.options.accepts_loss)?;
        }
        // Only the copy shows whether a key moves, and the server may restart before that.
        self.producers.note(&plan.checked);
        self.plan = Some(plan);
        self.check_producers(true)
    }

    /// Drops the topics that have all the backup's records, so that repeating the command changes nothing.
    fn drop_complete_topics(&mut self) -> Result<(), RestoreError> {
        for mut topic in std::mem::take(&mut self.topics) {
            if topic.lacks_records()? || topic.find_deleted_files(self.server)? {
                self.topics.push(topic);
            } else {
                topic.damage = topic.find_damage()?;
                self.unchanged.push(topic);
            }
        }
        Ok(())
    }

    /// The schemas that the backup has, and that the server lacks after this run.
    pub(crate) fn missing_schemas(&mut self) -> Result<Vec<MissingSchema>, RestoreError> {
        let mut missing = Vec::new();
        for topic in &self.topics {
            missing.extend(missing_schemas::find(&topic.schema_ids));
        }
        for topic in self.unchanged.iter_mut().filter(|it| it.damage.is_none()) {
            topic.schema_ids.read_live(&mut topic.live[0])?;
            missing.extend(missing_schemas::find(&topic.schema_ids));
        }
        Ok(missing)
    }

    fn planned(&self) -> Vec<RestoredLog> {
        self.topics.iter().flat_map(ReplacedTopic::planned).collect()
    }

    fn leave_out_expired(&mut self, plan: &RestorePlan<'_>) -> Result<(), RestoreError> {
        for topic in &mut self.topics {
            self.left_out.extend(plan.leave_out_expired(self.backup, &mut topic.sources)?);
        }
        if self.left_out.is_empty() { Ok(()) } else { self.drop_complete_topics() }
    }

    /// Stages, fills and swaps the logs. A failure drops them again.
    pub(crate) fn run(&mut self, observer: &dyn Observer) -> Result<(), RestoreError> {
        let planned = self.planned();
        let Some(plan) = &mut self.plan else { return Ok(()) };
        if planned.is_empty() {
            return Ok(());
        }
        plan.check_room(&planned, self.topics.iter().map(ReplacedTopic::stored_bytes).sum())?;
        let Transfer { destination, logs, .. } = Transfer::begin(plan, planned)?;
        let mut logs = logs.into_iter();
        self.topics.iter_mut().for_each(|topic| topic.adopt(&mut logs, plan));
        debug_assert_eq!(logs.len(), 0, "a staged log would get no records");

        observer.begin_progress(self.topics.iter().map(ReplacedTopic::n_offsets).sum());
        let replaced = self.fill_and_swap(destination, observer);
        observer.end_progress();
        match destination {
            Destination::Server(_) => replaced.map_err(|error| self.give_up(error)),
            Destination::DryRun { .. } => replaced,
        }
    }

    fn fill_and_swap(
        &mut self,
        destination: Destination<'_>,
        observer: &dyn Observer,
    ) -> Result<(), RestoreError> {
        self.topics.iter_mut().try_for_each(|topic| topic.copy_start(destination, observer))?;
        if matches!(destination, Destination::DryRun { .. }) {
            self.copy(destination, observer)?;
            self.check_producers(true)?;
            return self.topics.iter_mut().try_for_each(|topic| topic.reach_live_ends(destination));
        }
        let mut n_attempts = 1;
        loop {
            match self.attempt(destination, observer) {
                Err(error) if n_attempts < N_ATTEMPTS && may_pass(&error) => {}
                result => return result,
            }
            n_attempts += 1;
            self.server.wait(BETWEEN_ATTEMPTS);
        }
    }

    /// Catches up with the live topics, and asks for the swap until it succeeds or one pause is over.
    fn attempt(
        &mut self,
        destination: Destination<'_>,
        observer: &dyn Observer,
    ) -> Result<(), RestoreError> {
        let mut previous = Duration::MAX;
        loop {
            let time = self.copy(destination, observer)?;
            if time < SHORT_PASS || time >= previous {
                break;
            }
            previous = time;
        }

        let mut swapped = self.swap(destination, true);
        let pause_end = Instant::now() + MAX_PAUSE;
        while swapped.as_ref().is_err_and(|error| error.is(StableCode::TopicBusy))
            && Instant::now() < pause_end
        {
            self.copy(destination, observer)?;
            swapped = self.swap(destination, false);
        }
        swapped
    }

    /// Copies the live records that are committed now, and returns how long that has taken.
    fn copy(
        &mut self,
        destination: Destination<'_>,
        observer: &dyn Observer,
    ) -> Result<Duration, RestoreError> {
        let begun = Instant::now();
        self.topics.iter_mut().try_for_each(|topic| topic.copy(destination, observer))?;
        Ok(begun.elapsed())
    }

    fn swap(&mut self, destination: Destination<'_>, may_pause: bool) -> Result<(), RestoreError> {
        self.check_producers(self.options.accepts_loss)?;
        self.topics.iter_mut().try_for_each(|topic| topic.reach_live_ends(destination))?;
        let swap = Swap {
            successors: self.topics.iter().flat_map(ReplacedTopic::successors).collect(),
            live: self.topics.iter().flat_map(ReplacedTopic::copied).collect(),
            may_pause,
        };
        match self.server.replace_topics(&swap).map_err(RestoreError::Step) {
            Err(error) if error.is(StableCode::UpgradeNeeded) => Err(RestoreError::OlderNode),
            swapped => swapped,
        }
    }

    /// Repeats the first check for these logs, and fails unless the server still guards the clients.
    fn check_guards(&self, logs: &[RestoredLog]) -> Result<CheckRestoreResponse, RestoreError> {
        let checked = self.server.check_restore(logs, true).map_err(RestoreError::Step)?;
        if checked.guards_clients { Ok(checked) } else { Err(RestoreError::OlderNode) }
    }

    /// Fails if the swap would mislead a producer that may be running, or `only_warns`.
    ///
    /// This needn't be a part of the swap. A producer that isn't listed yet has appended nothing that was copied, so its
    /// first record lets the swap fail.
    fn check_producers(&mut self, only_warns: bool) -> Result<(), RestoreError> {
        if only_warns && self.has_warned {
            return Ok(());
        }
        let guarded = self.topics.iter().filter(|topic| topic.may_mislead_producers());
        let firsts = Vec::from_iter(guarded.map(|topic| topic.planned().swap_remove(0)));
        if firsts.is_empty() {
            return Ok(());
        }

        let checked = self.check_guards(&firsts)?;
        self.producers.note(&checked);
        for risk in firsts.iter().filter_map(|log| self.producers.risk(&log.entry.name, &checked)) {
            if !only_warns {
                return Err(risk);
            }
            let advice = if self.options.accepts_loss {
                "Restart them right after the swap"
            } else {
                "The swap fails unless they have stopped by then"
            };
            tracing::warn!("{risk}. {advice}");
            self.has_warned = true;
        }
        Ok(())
    }

    /// Drops the staged logs. If a swap has succeeded unnoticed, nothing is staged any more.
    fn give_up(&self, cause: RestoreError) -> RestoreError {
        let firsts = self.topics.iter().map(|topic| &topic.logs[0].sent.log.entry);
        let topics = Vec::from_iter(firsts.map(|log| (log.name.clone(), Some(log.id))));
        let is_cancelled = self.server.cancel_restore(&topics).is_ok();
        RestoreError::GivenUp { cause: Box::new(cause), is_cancelled }
    }
}

/// Whether a later attempt may succeed although this one has failed.
fn may_pass(error: &RestoreError) -> bool {
    error.is(StableCode::TopicBusy)
        || error.is(StableCode::TransactionOpen)
        || matches!(error, RestoreError::RunningProducers { .. } | RestoreError::OlderNode)
}

// The producers that a swap could mislead, as the server has listed them during a run.
//
// A server lists only the connections that have appended since it has started, or has become the leader. So after a
// restart, a producer that is missing from the list may still be running.

/// For each topic that has had producers: the last list with any.
#[derive(Default)]
struct SeenProducers(BTreeMap<String, Seen>);

struct Seen {
    /// The id of the server's list.
    list_id: u64,
    /// The ids and addresses of the producers.
    clients: Vec<String>,
}

impl SeenProducers {
    fn note(&mut self, checked: &CheckRestoreResponse) {
        for of_topic in checked.producers.chunk_by(|one, next| one.topic == next.topic) {
            let clients = of_topic.iter().map(|it| format!("{:?} at {}", it.client_id, it.address));
            let seen = Seen { list_id: checked.producers_id, clients: clients.collect() };
            // An earlier list with another id may have had further producers, so it stays.
            let kept = self.0.get(&of_topic[0].topic).is_some_and(|it| it.list_id != seen.list_id);
            if !kept {
                self.0.insert(of_topic[0].topic.clone(), seen);
            }
        }
    }

    /// What speaks against a swap of this topic. `now` is the newest response, which has been noted.
    fn risk(&self, topic: &LogName, now: &CheckRestoreResponse) -> Option<RestoreError> {
        let seen = self.0.get(topic.as_str())?;
        let clients = seen.clients.clone();
        if seen.list_id != now.producers_id {
            return Some(RestoreError::UnseenProducers { topic: topic.clone(), clients });
        }
        let is_listed = now.producers.iter().any(|it| it.topic == topic.as_str());
        is_listed.then(|| RestoreError::RunningProducers { topic: topic.clone(), clients })
    }
}

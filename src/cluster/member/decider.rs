//! Decides requests against the state that the leader's rounds will lead to, and collects their commands.
//!
//! The decider starts from the applied state. If another leader's round is committed in between, the applier skips all
//! of this decider's later rounds, so their decisions have no effect.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::mem;
use std::sync::Arc;

use super::config::NodeLimits;
use super::outcome::Outcome;
use super::request::Request;
use crate::cluster::peers::protocol::{
    COMPRESSION_PROTOCOL, DEFINITIONS_PROTOCOL, TOPICS_PROTOCOL,
};
use crate::cluster::raft::Consensus;
use crate::cluster::runtime::machine::{now_us, spawn_blocking};
use crate::log::producers::{Content, Decision, MAX_TABLES_BYTES, ProducerTable};
use crate::log::replica::{Command, Extent, Replica, Round};
use crate::log::{
    Catalog, Change, CursorStatus, Edit, GroupChange, LogError, LogId, Offset, SegmentInfo,
    TopicChange, check_batch,
};
use crate::service::{Batch, LogRef, NewRecord, Producer, kept_for_hold, time_rules};

/// The decisions of one leader, until one of its rounds fails.
pub(super) struct Decider {
    pub(super) term: u64,
    consensus: Consensus,
    replica: Arc<Replica>,
    limits: NodeLimits,
    max_record_bytes: u64,
    catalog: Catalog,
    /// The logs that requests have named. All others are as they were applied.
    tails: BTreeMap<LogId, Tail>,
    /// By how much the tails' producer tables have grown since some were last forgotten.
    producer_bytes: u64,
    round: Round<'static>,
    /// Where in the round each log's appends are gathered.
    appends: BTreeMap<LogId, usize>,
    /// For each protocol, the names of the members that were last found to lack it.
    awaited: BTreeMap<u32, Vec<String>>,
}

/// The end of a log, with all that was decided.
struct Tail {
    extent: Extent,
    /// The batches of this decider. A copy of the applier's table is added once a decision needs it.
    producers: ProducerTable,
}

impl Decider {
    /// Starts at the applied state. Its rounds get the ids from `first_round` on.
    pub(super) fn new(
        consensus: &Consensus,
        (term, first_round): (u64, u64),
        limits: NodeLimits,
        max_record_bytes: u64,
    ) -> Decider {
        let replica = consensus.replica();
        let consensus = consensus.clone();
        // This is read first: if it is still the last round later, the catalog hasn't changed.
        let round = Round { id: first_round, after: replica.last_round(), commands: Vec::new() };
        let catalog = Catalog::clone(&replica.catalog());
        Decider {
            term,
            consensus,
            replica: Arc::clone(replica),
            limits,
            max_record_bytes,
            catalog,
            tails: Default::default(),
            producer_bytes: 0,
            round,
            appends: Default::default(),
            awaited: BTreeMap::new(),
        }
    }

    /// The id of the round that is being decided.
    pub(super) const fn round_id(&self) -> u64 {
        self.round.id
    }

    /// Ends the round, which may have no commands, and returns its bytes.
    pub(super) fn finish_round(&mut self) -> Vec<u8> {
        let next = Round { id: self.round.id + 1, after: self.round.id, commands: Vec::new() };
        self.appends.clear();
        mem::replace(&mut self.round, next).encode()
    }

    /// Forgets the tails of closed logs if producers take too much memory. All rounds have to be applied.
    pub(super) fn limit_memory(&mut self) {
        if self.producer_bytes > MAX_TABLES_BYTES {
            self.tails.retain(|id, _| self.replica.is_open(*id));
            self.producer_bytes = 0;
        }
    }

    /// The outcome of a request, if its round is executed.
    pub(super) async fn decide(&mut self, request: &Request) -> Outcome {
        let decided = match request {
            _ if request.sets_packing() && !self.may_pack() => Err(LogError::UpgradeNeeded),
            Request::Append { log, batch, producer } => self.append(log, batch, *producer).await,
            Request::Change(change) => {
                self.check_cursors(change).and_then(|()| self.change(change)).map(Outcome::Changed)
            }
            Request::Topic(change) => self.change_topic(change).map(Outcome::Changed),
            Request::AsLeader { term, .. } if *term != self.term => Ok(Outcome::NotLeader),
            Request::AsLeader { change, .. } => self.change(change).map(Outcome::Changed),
            Request::Trim { log, before, segments } => self.trim(log, *before, segments),
        };
        decided.unwrap_or_else(|rejection| Outcome::Rejected(rejection.into()))
    }

    fn tail(&mut self, id: LogId) -> &mut Tail {
        self.tails.entry(id).or_insert_with(|| {
            let extent = self.replica.log(id).map(|log| log.extent()).unwrap_or_default();
            Tail { extent, producers: ProducerTable::new(extent.next) }
        })
    }

    async fn append(
        &mut self,
        (name, id): &LogRef,
        batch: &Batch,
        producer: Option<Producer>,
    ) -> Result<Outcome, LogError> {
        let settings = self.catalog.find(name, Some(*id))?.settings;
        let own_limit = settings.max_record_bytes;
        let max_record_bytes = own_limit.unwrap_or(u64::MAX).min(self.max_record_bytes);
        let next = self.tail(*id).extent.next;
        let records = batch.records.iter().map(NewRecord::borrowed);
        let producer = producer.map(|producer| (producer.claim, Content::of(records)));
        while let Some((claim, content)) = &producer {
            match self.tail(*id).producers.decide(claim, *content, next)? {
                Some(Decision::Append) => break,
                Some(Decision::Duplicate(first)) => {
                    return Ok(Outcome::Appended { first, is_duplicate: true });
                }
                None => self.rebuild(*id).await?,
            }
        }
        if settings.compact {
            NewRecord::check_keys(&batch.records)?;
        }
        // The node that took the request has applied the rules, too, but it may not know their latest change.
        let now_us = now_us();
        let records =
            match time_rules::following(&batch.records, self.catalog.time_rules(name), now_us) {
                Ok(records) => records,
                Err(too_far) => return Ok(Outcome::Rejected(too_far.into())),
            };
        let records = records.iter().map(NewRecord::borrowed);
        let size = check_batch(records.clone(), batch.expected_offset, next, max_record_bytes)?;
        let mut extent = self.tail(*id).extent;
        let stamp = producer.map(|(claim, _)| claim.stamp);
        let frames = self.frames(*id);
        // A buffer that grows record by record is copied again and again.
        frames.reserve(size.max_store_bytes() as usize);
        extent.append(frames, records, stamp, now_us);
        let tail = self.tail(*id);
        tail.extent = extent;
        if let Some((claim, content)) = producer {
            let before = tail.producers.memory_bytes();
            tail.producers.note(claim.stamp, content, next);
            self.producer_bytes += tail.producers.memory_bytes().saturating_sub(before);
        }
        Ok(Outcome::Appended { first: next, is_duplicate: false })
    }

    /// The frames that this round appends to a log. They take one write, and commute with its other commands.
    fn frames(&mut self, id: LogId) -> &mut Vec<u8> {
        let commands = &mut self.round.commands;
        let number = *self.appends.entry(id).or_insert_with(|| {
            commands.push((id, Command::Append(Cow::default())));
            commands.len() - 1
        });
        let Command::Append(frames) = &mut commands[number].1 else {
            unreachable!("it was noted as an append")
        };
        frames.to_mut()
    }

    /// Adds the applier's producers to those of a tail. That reads the log only if the applier's table is incomplete.
    async fn rebuild(&mut self, id: LogId) -> Result<(), LogError> {
        let (Some(log), Some(mut tail)) = (self.replica.log(id), self.tails.remove(&id)) else {
            return Err(LogError::NoLeader);
        };
        let consensus = self.consensus.clone();
        let read = spawn_blocking(move || {
            let rebuild = || consensus.replica().rebuild_producers(&log, &mut tail.producers);
            let read = consensus.watch_for_stall(rebuild);
            (tail, read)
        });
        // The tail is lost with a panic, and must not be read again while rounds are in flight.
        let (tail, read) = read.await.expect("reading producers doesn't panic");
        self.producer_bytes += tail.producers.memory_bytes();
        self.tails.insert(id, tail);
        read
    }

    fn change_topic(&mut self, change: &TopicChange) -> Result<Vec<CursorStatus>, LogError> {
        if change.definition.producer_codec.is_some() && !self.may_store_codec() {
            return Err(LogError::UpgradeNeeded);
        }
        let mut plan = self.catalog.plan(change, self.limits.max_logs)?;
        let is_definition = |change: &Change| matches!(change, Change::Define { .. });
        if plan.iter().any(is_definition) && !self.may_define() {
            if change.definition.is_required {
                return Err(LogError::UpgradeNeeded);
            }
            plan.retain(|change| !is_definition(change));
        }
        self.change(&Change::All(plan))
    }

    fn change(&mut self, change: &Change) -> Result<Vec<CursorStatus>, LogError> {
        if let Change::All(changes) = change {
            // The round must not get the commands of some.
            self.catalog.clone().apply(change)?;
            let results = changes.iter().map(|change| self.change(change));
            return Ok(results.collect::<Result<Vec<_>, _>>()?.concat());
        }
        if let Change::Group(name, change) = change {
            return self.change_group(name, change).map(|()| Vec::new());
        }
        let mut change = change.clone();
        if let Change::Create { max_logs, .. } = &mut change {
            *max_logs = self.limits.max_logs;
        }
        let had_definition = matches!(&change, Change::Configure { name, .. }
            if self.catalog.get(name).is_ok_and(|log| !log.definition.is_empty()));
        let cursors = self.catalog.apply(&change)?;
        let command = match change {
            Change::Create { name, id, settings, .. } => (id, Command::Create(name, settings)),
            Change::Configure { name, id, .. } => {
                let log = self.catalog.get(&name)?;
                // The new settings may have outdated some texts.
                let defined = had_definition.then(|| Command::Define(log.definition.clone()));
                self.round.commands.extend(defined.map(|command| (id, command)));
                (id, Command::Configure(log.settings))
            }
            Change::Define { name, id, .. } => {
                (id, Command::Define(self.catalog.get(&name)?.definition.clone()))
            }
            Change::Delete { id, .. } | Change::Forget(id) => {
                self.catalog.apply(&Change::Forget(id))?;
                self.tails.remove(&id);
                (id, Command::Delete)
            }
            Change::DeleteCursor { id, cursor, .. } => (id, Command::DeleteCursor(cursor)),
            Change::SetGroup(name, state) => (LogId::default(), Command::SetGroup(name, state)),
            Change::All(_) | Change::Group(..) => unreachable!("these have returned above"),
            Change::SetCursors(updates) => {
                let set = updates.into_iter().zip(cursors).map(|((_, id, _), cursor)| {
                    self.round.commands.push((id, Command::SetCursor(cursor.clone())));
                    CursorStatus::of(cursor, self.tail(id).extent.next)
                });
                return Ok(set.collect());
            }
        };
        self.round.commands.push(command);
        Ok(Vec::new())
    }

    fn change_group(&mut self, name: &str, change: &GroupChange) -> Result<(), LogError> {
        let may_mark = self.may_mark();
        if !may_mark && matches!(change, GroupChange::Reset { .. }) {
            return Err(LogError::UpgradeNeeded);
        }
        for edit in self.catalog.change_group(name, change, may_mark)? {
            let id_of = |log| self.catalog.get(&log).map(|log| log.id);
            self.round.commands.push(match edit {
                Edit::SetCursor(log, cursor) => (id_of(log)?, Command::SetCursor(cursor)),
                Edit::DeleteCursor(log, cursor) => (id_of(log)?, Command::DeleteCursor(cursor)),
                Edit::SetGroup(name, state) => (LogId::default(), Command::SetGroup(name, state)),
            });
        }
        Ok(())
    }

    /// Whether cursors may be marked as a group's. A node of protocol 2, also a learner, would stop at such a round.
    fn may_mark(&mut self) -> bool {
        let waiting = "groups can't be reset, their offsets aren't marked, and logs can't be compacted or compressed";
        self.catalog.has_group_cursors() || self.do_all_speak(TOPICS_PROTOCOL, waiting)
    }

    /// Whether logs may get settings about packing, at which such a node would stop, too.
    fn may_pack(&mut self) -> bool {
        self.catalog.logs().any(|log| log.settings.has_packing()) || self.may_mark()
    }

    /// Whether topics may get definitions, at which a node of protocol 3 would stop.
    fn may_define(&mut self) -> bool {
        let waiting =
            "topics don't remember their replication factor or the text of their settings";
        self.catalog.logs().any(|log| !log.definition.is_empty())
            || self.do_all_speak(DEFINITIONS_PROTOCOL, waiting)
    }

    /// Whether definitions may get the codec of their producers, at which a node of protocol 4 would stop.
    fn may_store_codec(&mut self) -> bool {
        let waiting = "topics aren't compressed just because their producers compress";
        self.catalog.logs().any(|log| log.definition.producer_codec.is_some())
            || self.do_all_speak(COMPRESSION_PROTOCOL, waiting)
    }

    /// Whether all members have reported this protocol. If not, a warning says what is `waiting` for them.
    fn do_all_speak(&mut self, protocol: u32, waiting: &str) -> bool {
        let consensus = &self.consensus;
        let speaks = |id| id == consensus.id() || consensus.peer_table.speaks(id, protocol);
        let awaited = consensus.status().members.into_iter().filter(|member| !speaks(member.id));
        let awaited = Vec::from_iter(awaited.map(|member| member.name));
        let before = self.awaited.entry(protocol).or_default();
        if !awaited.is_empty() && awaited != *before {
            tracing::warn!(
                nodes = awaited.join(","),
                "{waiting}, until these nodes have reported that they are upgraded"
            );
        }
        *before = awaited;
        before.is_empty()
    }

    /// Rejects cursors beyond the end of their logs.
    fn check_cursors(&mut self, change: &Change) -> Result<(), LogError> {
        let Change::SetCursors(updates) = change else { return Ok(()) };
        for (name, id, update) in updates {
            self.catalog.find(name, Some(*id))?;
            self.check_range(*id, update.offset)?;
        }
        Ok(())
    }

    fn check_range(&mut self, id: LogId, offset: Offset) -> Result<(), LogError> {
        let Extent { lowest, next, .. } = self.tail(id).extent;
        if offset > next { Err(LogError::OutOfRange { offset, lowest, next }) } else { Ok(()) }
    }

    fn trim(
        &mut self,
        (name, id): &LogRef,
        before: Offset,
        segments: &[SegmentInfo],
    ) -> Result<Outcome, LogError> {
        let hold = self.catalog.find(name, Some(*id))?.hold();
        self.check_range(*id, before)?;
        let before = kept_for_hold(name, segments, before, hold, self.limits.hold_bytes);
        let ends = segments.iter().map(|segment| segment.next_offset);
        let cut = ends.take_while(|end| *end <= before).last();
        let extent = &mut self.tail(*id).extent;
        let Some(lowest) = cut.filter(|cut| *cut > extent.lowest) else {
            return Ok(Outcome::Trimmed(extent.lowest));
        };
        extent.lowest = lowest;
        self.round.commands.push((*id, Command::Trim(lowest)));
        Ok(Outcome::Trimmed(lowest))
    }
}

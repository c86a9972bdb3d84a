//! Decides requests against the state that the leader's rounds will lead to, and collects their commands.
//!
//! The decider starts from the applied state. If another leader's round is committed in between, the applier skips all
//! of this decider's later rounds, so their decisions have no effect.

#[cfg(test)]
mod tests;

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::mem;
use std::sync::Arc;
use std::time::Instant;

use super::config::NodeLimits;
use super::outcome::Outcome;
use super::request::LeaderRequest;
use crate::cluster::raft::Consensus;
use crate::cluster::runtime::machine::{now_us, spawn_blocking};
use crate::log::access::{AccessChange, AccessOutcome};
use crate::log::copies::restore::{CopiedLog, RestoreStep, RestoredLog, VerifiedChunk};
use crate::log::node::replica::{Command, Extent, Replica, Round};
use crate::log::producers::{Charge, IDLE_TIME, MAX_TABLES_BYTES, ProducerTable};
use crate::log::{
    Catalog, Change, CursorStatus, Edit, LogError, LogId, LogName, NumberEdit, Offset,
    ProducerEpoch, RemovalFacts, RemovalKind, SegmentInfo, StoredFeature, TimeBounds, TopicChange,
    TransactionChange, TransactionOutcome, check_batch,
};
use crate::service::{Append, Decision, LogRef, NewRecord, Records, ServiceError, TopicRules};

/// The decisions of one leader, until one of its rounds fails.
pub(super) struct Decider {
    pub(super) term: u64,
    /// The id of its first round, which tells it from other deciders.
    pub(super) first_round: u64,
    consensus: Consensus,
    replica: Arc<Replica>,
    limits: NodeLimits,
    max_record_bytes: u64,
    catalog: Catalog,
    /// The logs that requests have named. All others are as they were applied.
    tails: BTreeMap<LogId, DecidedEnd>,
    /// By how much the tails' producer tables have grown since some were last forgotten.
    producer_bytes: u64,
    round: Round<'static>,
    /// Where in the round each log's appends are gathered.
    appends: BTreeMap<LogId, usize>,
    /// The bytes of the compressed stored batches in the round.
    compressed_batch_bytes: usize,
    /// The names of the members that were last found to be too old for a feature.
    awaited: Vec<String>,
}

/// The end of a log, with all that was decided.
struct DecidedEnd {
    extent: Extent,
    /// The batches of this decider. A copy of the applier's table is added once a decision needs it.
    producers: ProducerTable,
    charge: Charge,
    /// When a producer last sent a batch.
    last_use: Instant,
    /// Whether `producers` was dropped. Even a claim that looks recent may then be that of a known batch.
    is_unloaded: bool,
}

impl DecidedEnd {
    fn applied(replica: &Replica, id: LogId) -> DecidedEnd {
        let extent = replica.log(id).map(|log| log.extent()).unwrap_or_default();
        DecidedEnd {
            extent,
            producers: ProducerTable::new(extent.append_offset),
            charge: replica.producer_budget().charge(),
            last_use: Instant::now(),
            is_unloaded: false,
        }
    }

    /// Whether all that was decided for the log is applied, so that [`DecidedEnd::applied`] can take this one's place.
    fn is_applied(&self, replica: &Replica, id: LogId) -> bool {
        let applied = replica.log(id).map(|log| log.extent()).unwrap_or_default();
        applied.append_offset == self.extent.append_offset
            && applied.first_local == self.extent.first_local
    }

    /// Drops the producers if they are idle, and the applier's table has all their batches.
    fn unload_if_idle(&mut self, replica: &Replica, id: LogId, now: Instant) {
        let end = self.extent.append_offset;
        if now.duration_since(self.last_use) >= IDLE_TIME
            && replica.log(id).is_some_and(|log| log.extent().append_offset >= end)
        {
            self.is_unloaded |= self.producers.memory_bytes() > 0;
            self.producers = ProducerTable::new(end);
            self.charge.update(&self.producers);
        }
    }
}

impl Decider {
    /// Starts at the applied state. Its rounds get the ids from `first_round` on.
    pub(super) fn new(
        consensus: &Consensus,
        term: u64,
        first_round: u64,
        limits: NodeLimits,
        max_record_bytes: u64,
    ) -> Decider {
        let replica = consensus.replica();
        // This is read first: if it is still the last round later, the catalog hasn't changed.
        let round = Round { id: first_round, after: replica.last_round(), commands: Vec::new() };
        let mut catalog = Catalog::clone(&replica.catalog());
        catalog.forget_all_aborts();
        Decider {
            term,
            first_round,
            consensus: consensus.clone(),
            replica: Arc::clone(replica),
            limits,
            max_record_bytes,
            catalog,
            tails: Default::default(),
            producer_bytes: 0,
            round,
            appends: Default::default(),
            compressed_batch_bytes: 0,
            awaited: Vec::new(),
        }
    }

    /// The bytes of the compressed stored batches in the round that is being decided.
    pub(super) const fn compressed_batch_bytes(&self) -> usize {
        self.compressed_batch_bytes
    }

    /// Ends the round, which may have no commands, and returns its bytes.
    pub(super) fn finish_round(&mut self) -> Vec<u8> {
        let next = Round { id: self.round.id + 1, after: self.round.id, commands: Vec::new() };
        self.appends.clear();
        self.compressed_batch_bytes = 0;
        // Version 0.1.9 can't read bounds, so they are sent only once the mark for columns has ruled out a rollback.
        if !self.catalog.uses(StoredFeature::ColumnBlocks) {
            for (_, command) in &mut self.round.commands {
                if let Command::Append(_, bounds) = command {
                    *bounds = None;
                }
            }
        }
        mem::replace(&mut self.round, next).encode()
    }

    /// Forgets the tails of closed logs if producers take too much memory. A tail with unapplied changes is kept,
    /// since only it knows the log's end.
    pub(super) fn limit_memory(&mut self) {
        if self.producer_bytes > MAX_TABLES_BYTES {
            let replica = &self.replica;
            self.tails.retain(|id, tail| replica.is_open(*id) || !tail.is_applied(replica, *id));
            self.producer_bytes = 0;
        }
    }

    /// Drops the idle copies of producer tables, if the tables exceed their budget.
    pub(super) fn unload_idle(&mut self, now: Instant) {
        if self.replica.producer_budget().is_exceeded() {
            for (id, tail) in &mut self.tails {
                tail.unload_if_idle(&self.replica, *id, now);
            }
        }
    }

    /// The outcome of a request, if its round is executed.
    pub(super) async fn decide(&mut self, request: &LeaderRequest) -> Outcome {
        let decided = match request {
            LeaderRequest::Append { log, append } => {
                Ok(self.append(log, append).await.unwrap_or_else(Outcome::Rejected))
            }
            LeaderRequest::Change(change) => {
                self.check_cursors(change).and_then(|()| self.change(change)).map(Outcome::Changed)
            }
            LeaderRequest::Topic(change) => self.change_topic(change).map(Outcome::Changed),
            LeaderRequest::Access(change) => self.change_access(change).map(Outcome::Access),
            LeaderRequest::Restore(step) => {
                self.restore(step).map(|()| Outcome::Changed(Vec::new()))
            }
            LeaderRequest::Evict { term, .. }
            | LeaderRequest::AsLeader { term, .. }
            | LeaderRequest::Transaction { term: Some(term), .. }
                if *term != self.term =>
            {
                Ok(Outcome::NotLeader)
            }
            LeaderRequest::Transaction { id, change, .. } => {
                self.change_transaction(id, change).map(Outcome::Producer)
            }
            LeaderRequest::AsLeader { change, .. } => self.change(change).map(Outcome::Changed),
            LeaderRequest::Remove { log, kind, before, segments } => {
                self.remove(log, *kind, *before, segments)
            }
            LeaderRequest::Evict { log, before, segments, .. } => {
                let last_timestamp_us = self.tail(log.1).extent.last_timestamp_us;
                self.remove(log, RemovalKind::Eviction { last_timestamp_us }, *before, segments)
            }
        };
        decided.unwrap_or_else(|rejection| Outcome::Rejected(rejection.into()))
    }

    fn tail(&mut self, id: LogId) -> &mut DecidedEnd {
        self.tails.entry(id).or_insert_with(|| DecidedEnd::applied(&self.replica, id))
    }

    async fn append(
        &mut self,
        (name, id): &LogRef,
        append: &Append,
    ) -> Result<Outcome, ServiceError> {
        let (append, settings, rules, mut extent) = loop {
            let entry = self.catalog.find(name, Some(*id)).map_err(LogError::from)?;
            let rules = TopicRules {
                requires_keys: entry.settings.compact,
                times: self.catalog.time_rules(name),
                stores_batches: matches!(
                    &append.records,
                    Records::Storable(it) if self.catalog.uses(StoredFeature::of_batch(it.summary().kind()))
                ),
            };
            let tail =
                self.tails.entry(*id).or_insert_with(|| DecidedEnd::applied(&self.replica, *id));
            if append.producer.is_some() {
                tail.last_use = Instant::now();
                if tail.is_unloaded {
                    self.rebuild(*id).await?;
                    continue;
                }
            }
            let end = tail.extent.append_offset;
            match append.decide(&tail.producers, &entry.numbers, end, rules, now_us)? {
                Decision::Store(append) => break (append, entry.settings, rules, tail.extent),
                Decision::Duplicate(first) => {
                    return Ok(Outcome::Appended { first, is_duplicate: true });
                }
                Decision::NeedsRebuild => self.rebuild(*id).await?,
            }
        };

        let own_limit = append.record_limit.or(settings.max_record_bytes);
        let limit = own_limit.unwrap_or(u64::MAX).min(self.max_record_bytes);
        let next = extent.append_offset;
        let origin = append.origin(rules);
        match &append.records {
            Records::Separate(batch) => {
                let records = batch.records.iter().map(NewRecord::borrowed);
                let size = check_batch(records.clone(), batch.expected_offset, next, limit)?;
                let (frames, _) = self.append_command(*id);
                // A buffer that grows record by record is copied again and again.
                frames.reserve(size.for_origin(origin).max_store_bytes() as usize);
                extent.append(frames, records, origin, now_us(), limit);
            }
            Records::Storable(records) => {
                records.check_append(next, limit)?;
                let (frames, bounds) = self.append_command(*id);
                let added = extent.append_compressed(frames, records, origin);
                *bounds = Some(bounds.unwrap_or(added).union(added));
                if records.summary().codec.is_some() {
                    self.compressed_batch_bytes += records.bytes().len();
                }
            }
        }
        debug_assert_eq!(
            extent.append_offset.since(next),
            append.records.count(),
            "the response would name other offsets than the records get"
        );

        let tail = self.tail(*id);
        tail.extent = extent;
        if let Some((claim, content)) = append.producer {
            let before = tail.producers.memory_bytes();
            tail.producers.note(claim.stamp, content, next);
            tail.charge.update(&tail.producers);
            self.producer_bytes += tail.producers.memory_bytes().saturating_sub(before);
        }
        Ok(Outcome::Appended { first: next, is_duplicate: false })
    }

    /// The frames that this round appends to a log, and the bounds of the stored batches among them. The frames take
    /// one write, and commute with the round's other commands except for a join, after which they begin anew.
    fn append_command(&mut self, id: LogId) -> (&mut Vec<u8>, &mut Option<TimeBounds>) {
        let commands = &mut self.round.commands;
        let number = *self.appends.entry(id).or_insert_with(|| {
            commands.push((id, Command::Append(Cow::default(), None)));
            commands.len() - 1
        });
        let Command::Append(frames, bounds) = &mut commands[number].1 else {
            unreachable!("it was noted as an append")
        };
        (frames.to_mut(), bounds)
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
        let (mut tail, read) = read.await.expect("reading producers doesn't panic");
        tail.is_unloaded &= read.is_err();
        tail.charge.update(&tail.producers);
        self.producer_bytes += tail.producers.memory_bytes();
        self.tails.insert(id, tail);
        read
    }
}

/// Decides the changes of logs, topics, cursors and groups.
impl Decider {
    fn change_topic(&mut self, change: &TopicChange) -> Result<Vec<CursorStatus>, LogError> {
        let plan = self.catalog.plan(change, self.limits.max_logs)?;
        self.change(&Change::All(plan))
    }

    /// Decides a change, and returns the cursors that it has set. A rejected change adds no command to the round.
    fn change(&mut self, change: &Change) -> Result<Vec<CursorStatus>, LogError> {
        let edits = self.edits_of(change)?;
        let cursors = change.returned_cursors(&edits);
        let mut logs = Vec::new();
        for edit in edits {
            logs.push(self.push_edit(edit)?);
        }
        let status = |(cursor, log)| CursorStatus::of(cursor, self.tail(log).extent.append_offset);
        Ok(cursors.into_iter().zip(logs).map(status).collect())
    }

    /// The results of a change, within the leader's limits and the protocols that all members have.
    fn edits_of(&mut self, change: &Change) -> Result<Vec<Edit>, LogError> {
        Ok(match change {
            Change::Create { name, id, settings, .. } => {
                let max_logs = self.limits.max_logs;
                let create =
                    Change::Create { name: name.clone(), id: *id, settings: *settings, max_logs };
                self.catalog.edits_of(&create)?
            }
            Change::Use(feature) => {
                self.require_feature(*feature)?;
                self.catalog.edits_of(change)?
            }
            Change::Transaction(..) | Change::ForgetAborts(..) => {
                unreachable!(
                    "transactions have a request of their own, and each node forgets by itself"
                )
            }
            _ => self.catalog.edits_of(change)?,
        })
    }

    /// Adds a result to the round and to the catalog, and returns the id of its log.
    fn push_edit(&mut self, edit: Edit) -> Result<LogId, LogError> {
        let log = self.round.push_edit(&self.catalog, edit.clone())?;
        let deleted = match &edit {
            Edit::Delete(_) | Edit::Unstage(..) => vec![log],
            Edit::Replace(logs) => {
                self.catalog.replaced_by(&Vec::from_iter(logs)).iter().map(|it| it.id).collect()
            }
            _ => Vec::new(),
        };
        self.catalog.put(edit);
        for id in deleted {
            // Only a standalone server's catalog marks its deleted logs.
            self.catalog.put(Edit::Forget(id));
            self.tails.remove(&id);
        }
        Ok(log)
    }

    /// Rejects cursors beyond the end of their logs.
    fn check_cursors(&mut self, change: &Change) -> Result<(), LogError> {
        let Change::SetCursors(updates) = change else { return Ok(()) };
        for (name, id, update) in updates {
            let offset = update.offset;
            self.catalog.find(name, Some(*id))?;
            let Extent { first_local: lowest, append_offset: next, .. } = self.tail(*id).extent;
            if offset > next {
                return Err(LogError::OutOfRange { offset, lowest, next });
            }
        }
        Ok(())
    }
}

/// Decides the changes of stored rules and users.
impl Decider {
    fn change_access(&mut self, change: &AccessChange) -> Result<Vec<AccessOutcome>, LogError> {
        let evaluation = self.catalog.access().evaluate(change);
        if evaluation.edits.is_empty() {
            return Ok(evaluation.outcomes);
        }
        // Only the first change has conditions, so that nothing can hold up a revocation.
        if !self.catalog.uses(StoredFeature::Access)
            && let Err(reason) = self.check_first_access()
        {
            return Ok(change.rejected(&reason));
        }
        self.push_edit(Edit::Access(evaluation.edits))?;
        Ok(evaluation.outcomes)
    }

    /// Fails unless every member has reported that it uses stored access.
    fn check_first_access(&self) -> Result<(), String> {
        let has_flag = |id| {
            if id == self.consensus.id() {
                return self.limits.has_stored_access;
            }
            self.consensus.peer_table.gossip(id).is_some_and(|info| info.has_stored_access)
        };
        let members = self.consensus.status().members.into_iter();
        let lacking = Vec::from_iter(members.filter(|it| !has_flag(it.id)).map(|it| it.name));
        if lacking.is_empty() {
            return Ok(());
        }
        Err(format!(
            "the first stored rule or user needs --stored-access on every node, and these haven't reported it: {}",
            lacking.join(", ")
        ))
    }
}

/// Decides the changes of transactions.
///
/// Invariant: the decider's catalog has no aborts. The applier's forgets them as this node saves them, but this copy
/// is never refreshed, so they would pile up in it.
impl Decider {
    /// Returns the id's producer after the change.
    fn change_transaction(
        &mut self,
        id: &str,
        change: &TransactionChange,
    ) -> Result<Option<ProducerEpoch>, LogError> {
        let mut change = change.clone();
        if let TransactionChange::Join { logs, .. } = &mut change {
            for (name, log, end) in logs {
                self.catalog.find(name, Some(*log))?;
                *end = self.tail(*log).extent.append_offset;
            }
        }

        for edit in self.catalog.edits_of_transaction(id, &change)? {
            let log = self.push_edit(edit.clone())?;
            match edit {
                // The log's later appends have to be applied after the join, so they need a command of their own.
                Edit::Number(_, NumberEdit::Join { .. }) => drop(self.appends.remove(&log)),
                Edit::Number(
                    name,
                    NumberEdit::Close { number, outcome: TransactionOutcome::Abort },
                ) => {
                    self.catalog.apply(&Change::ForgetAborts(name, log, vec![number]))?;
                }
                _ => {}
            }
        }

        Ok(self.catalog.transaction(id).map(|state| state.producer))
    }
}

/// Decides the steps of a restore, which `log/copies/restore` explains.
impl Decider {
    fn restore(&mut self, step: &RestoreStep) -> Result<(), LogError> {
        match step {
            RestoreStep::Begin(logs) => {
                let plan =
                    self.catalog.plan_staging(&RestoredLog::entries(logs), self.limits.max_logs)?;
                self.change(&Change::All(plan)).map(drop)
            }
            RestoreStep::Append(name, id, chunk) => self.append_chunk(name, *id, chunk),
            RestoreStep::Publish(logs) => {
                self.publish(&RestoredLog::change_to_publish(logs), logs, &[])
            }
            RestoreStep::Swap(swap) => self.publish(&swap.change(), &swap.restored(), &swap.live),
            RestoreStep::Cancel(topics) => {
                self.change(&Change::All(self.catalog.plan_cancellation(topics))).map(drop)
            }
        }
    }

    fn append_chunk(
        &mut self,
        name: &LogName,
        id: LogId,
        chunk: &VerifiedChunk,
    ) -> Result<(), LogError> {
        self.catalog.find_staged(name, id)?;
        let extent = chunk.follow(self.tail(id).extent, self.max_record_bytes)?;
        self.tail(id).extent = extent;
        let frames = chunk.frames().to_vec().into();
        let command = if chunk.is_plain() {
            Command::Append(frames, None)
        } else {
            Command::AppendPack(chunk.head(), frames)
        };
        self.round.commands.push((id, command));
        Ok(())
    }

    /// Decides a change that publishes `logs`, and deletes the `live` ones.
    fn publish(
        &mut self,
        change: &Change,
        logs: &[RestoredLog],
        live: &[CopiedLog],
    ) -> Result<(), LogError> {
        let edits = self.catalog.edits_of(change)?;
        if !self.catalog.has_published(&RestoredLog::entries(logs)) {
            // The tails have every append that was decided before this, and any later one finds its log replaced.
            for log in live {
                log.check_end(self.tail(log.entry.id).extent.append_offset)?;
            }
            logs.iter()
                .try_for_each(|log| log.check_end(self.tail(log.entry.id).extent.append_offset))?;
            for RestoredLog { entry, offsets, .. } in logs {
                self.tail(entry.id).extent.first_local = offsets.start;
                self.round.commands.push((entry.id, Command::Trim(offsets.start)));
            }
        }
        // The applier executes adjacent edits in one step, so all logs appear at once.
        edits.into_iter().try_for_each(|edit| self.push_edit(edit).map(drop))
    }
}

/// Adds the commands that remove or evict a log's oldest records. Both trim the nodes' disks, and differ in whether the
/// log's start in the catalog moves along.
impl Decider {
    fn remove(
        &mut self,
        (name, id): &LogRef,
        kind: RemovalKind,
        before: Offset,
        segments: &[SegmentInfo],
    ) -> Result<Outcome, LogError> {
        let entry = self.catalog.find(name, Some(*id))?.clone();
        let extent = self.tail(*id).extent;
        let facts = RemovalFacts {
            entry: &entry,
            segments,
            first_local: extent.first_local,
            stable_offset: extent.stable_offset(entry.numbers.stable_limit()),
            append_offset: extent.append_offset,
            hold_bytes: self.limits.hold_bytes,
        };
        let plan = facts.plan(kind, before)?;
        plan.warn_if_unread();

        if let Some(deleted_to) = plan.deleted_to.filter(|offset| *offset > plan.old_start) {
            self.change(&Change::DeleteRecords(name.clone(), *id, deleted_to))?;
        }
        if let Some(change) = plan.eviction_change() {
            self.change(&change)?;
        }
        if plan.first_local > extent.first_local {
            self.tail(*id).extent.first_local = plan.first_local;
            self.round.commands.push((*id, Command::Trim(plan.first_local)));
        }
        if let Some(change) = plan.final_change(plan.start) {
            self.change(&change)?;
        }
        Ok(Outcome::Trimmed(plan.start))
    }
}

/// Keeps out of a round what a member with an older protocol would stop at.
impl Decider {
    /// Fails with `UpgradeNeeded` if the feature has a gate, and a member hasn't reported that it can read the feature.
    /// A warning then names those members.
    fn require_feature(&mut self, feature: StoredFeature) -> Result<(), LogError> {
        let Some(gate) = feature.gate() else { return Ok(()) };
        let consensus = &self.consensus;
        let speaks = |id| consensus.speaks(id, gate.since.protocol());
        let awaited = consensus.status().members.into_iter().filter(|member| !speaks(member.id));
        let awaited = Vec::from_iter(awaited.map(|member| member.name));
        if !awaited.is_empty() && awaited != self.awaited {
            tracing::warn!(
                nodes = awaited.join(","),
                "{}, until these nodes have reported that they are upgraded, and run without --compatible-with",
                gate.waiting
            );
        }
        self.awaited = awaited;
        if self.awaited.is_empty() { Ok(()) } else { Err(LogError::UpgradeNeeded) }
    }
}

//! A request that only the leader can decide, and its encoding for a node that forwards it.

use crate::log::access::AccessChange;
use crate::log::copies::restore::RestoreStep;
use crate::log::producers::Claim;
use crate::log::{
    BatchCodec, Change, CursorUpdate, DefinitionChange, Expected, GroupChange, LogId, LogName,
    Offset, ProducerStamp, RemovalKind, SegmentInfo, SettingKey, SettingsChange, TopicAction,
    TopicChange, TransactionChange,
};
use crate::service::{Append, Batch, LogRef, NewRecord, Producer, Records};
use crate::wire::peers::catalog_change::Kind;
use crate::wire::peers::{self, cursor_update};
use crate::wire::v1;

#[derive(Debug)]
pub(crate) enum LeaderRequest {
    Append {
        log: LogRef,
        append: Append,
    },
    Change(Change),
    Topic(TopicChange),
    Restore(RestoreStep),
    /// A change of rules or users.
    Access(AccessChange),
    /// A change by a Kafka coordinator, which counts only in its term. It is never forwarded.
    AsLeader {
        term: u64,
        change: Change,
    },
    /// A change of a transaction. The coordinator's counts only in its `term`, and is never forwarded. An operator's
    /// abort has no term.
    Transaction {
        term: Option<u64>,
        id: String,
        change: TransactionChange,
    },
    /// Removes a log's records before an offset, going by the leader's `segments`. This request is never forwarded.
    Remove {
        log: LogRef,
        kind: RemovalKind,
        before: Offset,
        segments: Vec<SegmentInfo>,
    },
    /// Like `Remove`, but the records stay in the bucket. It counts only in the writer's `term`.
    Evict {
        term: u64,
        log: LogRef,
        before: Offset,
        segments: Vec<SegmentInfo>,
    },
}

impl LeaderRequest {
    /// The expected offset of a conditional append, or of a chunk.
    pub(crate) fn expected_offset(&self) -> Option<Offset> {
        if let LeaderRequest::Restore(RestoreStep::Append(.., chunk)) = self {
            return Some(chunk.head().start);
        }
        let LeaderRequest::Append { append, .. } = self else { return None };
        let Records::Separate(batch) = &append.records else { return None };
        batch.expected_offset
    }

    pub(crate) fn to_message(&self) -> peers::Proposal {
        let mut message = peers::Proposal::default();
        match self {
            LeaderRequest::Append { log, append } => {
                let records = append.clone().into_batch().records;
                message.records = records.into_iter().map(Into::into).collect();
                message.record_limit = append.record_limit;
                message.expected_offset = self.expected_offset().map(|offset| offset.0);
                message.log = from_log(&log.0, log.1);
                message.producer = append.producer.map(|(claim, _)| peers::Producer {
                    id: claim.stamp.id.to_vec().into(),
                    epoch: claim.stamp.epoch.into(),
                    sequence: claim.stamp.sequence,
                    not_before: claim.not_before.map(|offset| offset.0),
                    may_start_anywhere: claim.may_start_anywhere,
                    transaction: claim.transaction,
                });
            }
            LeaderRequest::Change(change) => message.change = from_change(change),
            LeaderRequest::Topic(change) => message.topic = Some(from_topic(change)),
            LeaderRequest::Restore(step) => put_restore(step, &mut message),
            LeaderRequest::Access(change) => message.access = Some(change.encode().into()),
            LeaderRequest::Transaction {
                term: None,
                id,
                change: TransactionChange::Abort { started_us: None, new_producer_id },
            } => {
                let abort = peers::Abort { id: id.clone(), new_producer_id: *new_producer_id };
                message.abort = Some(abort);
            }
            LeaderRequest::AsLeader { .. }
            | LeaderRequest::Transaction { .. }
            | LeaderRequest::Remove { .. }
            | LeaderRequest::Evict { .. } => {}
        }
        message
    }

    /// `None` if the message is malformed.
    pub(crate) fn of_message(message: peers::Proposal) -> Option<LeaderRequest> {
        if let Some(change) = message.change {
            return to_change(change).map(LeaderRequest::Change);
        }
        if let Some(change) = message.access {
            return AccessChange::decode(&change).map(LeaderRequest::Access);
        }
        if let Some(request) = message.begin_restore {
            return Some(LeaderRequest::Restore(RestoreStep::Begin(request.parse().ok()?)));
        }
        if let Some(chunk) = message.chunk {
            return chunk.parse().ok().map(LeaderRequest::Restore);
        }
        if let Some(request) = message.publish_restore {
            return Some(LeaderRequest::Restore(RestoreStep::Publish(request.parse().ok()?)));
        }
        if let Some(request) = message.replace_topics {
            return Some(LeaderRequest::Restore(RestoreStep::Swap(request.parse().ok()?)));
        }
        if let Some(request) = message.cancel_restore {
            return Some(LeaderRequest::Restore(RestoreStep::Cancel(request.parse().ok()?)));
        }
        if let Some(change) = message.topic {
            return to_topic(&change).map(LeaderRequest::Topic);
        }
        if let Some(peers::Abort { id, new_producer_id }) = message.abort {
            let change = TransactionChange::Abort { started_us: None, new_producer_id };
            return Some(LeaderRequest::Transaction { term: None, id, change });
        }

        let producer = match message.producer {
            Some(producer) => Some(to_producer(&producer)?),
            None => None,
        };
        let batch = Batch {
            records: message.records.into_iter().map(NewRecord::from).collect(),
            expected_offset: message.expected_offset.map(Offset),
        };
        let mut append = Append::new(Records::Separate(batch), producer);
        append.record_limit = message.record_limit;
        Some(LeaderRequest::Append { log: to_log(message.log)?, append })
    }
}

fn put_restore(step: &RestoreStep, message: &mut peers::Proposal) {
    match step {
        RestoreStep::Begin(logs) => message.begin_restore = Some(v1::RestoreRequest::of(logs)),
        RestoreStep::Append(name, id, chunk) => {
            message.chunk =
                Some(v1::RestoreChunk::of(name, *id, chunk.head(), chunk.frames().to_vec()));
        }
        RestoreStep::Publish(logs) => message.publish_restore = Some(v1::RestoreRequest::of(logs)),
        RestoreStep::Swap(swap) => {
            message.replace_topics = Some(v1::ReplaceTopicsRequest::of(swap))
        }
        RestoreStep::Cancel(topics) => {
            message.cancel_restore = Some(v1::CancelRestoreRequest::of(topics));
        }
    }
}

fn to_producer(message: &peers::Producer) -> Option<Producer> {
    let peers::Producer { sequence, may_start_anywhere, transaction, .. } = *message;
    let id = message.id[..].try_into().ok()?;
    let stamp = ProducerStamp { id, epoch: message.epoch.try_into().ok()?, sequence };
    let not_before = message.not_before.map(Offset);
    Some(Producer { claim: Claim { stamp, not_before, may_start_anywhere, transaction } })
}

pub(crate) fn from_log(name: &LogName, id: LogId) -> Option<peers::LogRef> {
    (!name.is_default()).then(|| peers::LogRef { name: name.to_string(), id: id.0 })
}

pub(crate) fn to_log(log: Option<peers::LogRef>) -> Option<LogRef> {
    let Some(peers::LogRef { name, id }) = log else { return Some(LogRef::default()) };
    Some((LogName::new(&name).ok()?, LogId(id)))
}

fn from_change(change: &Change) -> Option<peers::CatalogChange> {
    let of_log = |kind: Kind, name, id, settings| peers::CatalogChange {
        kind: kind.into(),
        log: from_log(name, id),
        settings: from_settings(settings),
        ..peers::CatalogChange::default()
    };
    let of_cursors = |kind: Kind, cursors| peers::CatalogChange {
        kind: kind.into(),
        cursors,
        ..peers::CatalogChange::default()
    };

    Some(match change {
        Change::Create { name, id, settings, .. } => {
            of_log(Kind::Create, name, *id, SettingsChange::to(*settings))
        }
        Change::Configure { name, id, change } => of_log(Kind::Configure, name, *id, *change),
        Change::Delete { name, id } => of_log(Kind::Delete, name, *id, SettingsChange::default()),
        Change::SetCursors(updates) => {
            let updates = updates.iter().map(|(name, id, update)| from_update(name, *id, update));
            of_cursors(Kind::SetCursors, updates.collect())
        }
        Change::DeleteCursor { name, id, cursor, expected } => {
            let update = CursorUpdate::new(cursor, Offset(0)).expecting(*expected);
            of_cursors(Kind::DeleteCursor, vec![from_update(name, *id, &update)])
        }
        Change::Group(group, change) => from_group_change(group, change)?,
        Change::Define { .. }
        | Change::Forget(_)
        | Change::Stage(_)
        | Change::Publish(_)
        | Change::Replace { .. }
        | Change::SetGroup(..)
        | Change::UpdateGroup(..)
        | Change::All(_)
        | Change::Transaction(..)
        | Change::SetBucket(_)
        | Change::SetEviction(..)
        | Change::DeleteRecords(..)
        | Change::ForgetSwap(..)
        | Change::Use(_)
        | Change::SetBaselines(_)
        | Change::Access(_)
        | Change::ForgetAborts(..) => return None,
    })
}

/// `None` for a coordinator's changes, which are never forwarded.
fn from_group_change(group: &str, change: &GroupChange) -> Option<peers::CatalogChange> {
    let at = |name: &LogName, id, offset| from_update(name, id, &CursorUpdate::new("", offset));
    let message = |kind: Kind, cursors, force| peers::CatalogChange {
        kind: kind.into(),
        cursors,
        group: group.to_owned(),
        force,
        ..peers::CatalogChange::default()
    };
    let deletion = |logs: &[LogRef], force| {
        let cursor = |(name, id): &LogRef| at(name, *id, Offset(0));
        message(Kind::DeleteGroup, logs.iter().map(cursor).collect(), force)
    };
    match change {
        GroupChange::Reset { offsets, force } => {
            let cursors = offsets.iter().map(|(name, id, offset)| at(name, *id, *offset));
            Some(message(Kind::ResetGroup, cursors.collect(), *force))
        }
        GroupChange::Delete { logs, force } => Some(deletion(logs, *force)),
        GroupChange::DeleteUnused { logs } => {
            Some(peers::CatalogChange { allows_other_members: true, ..deletion(logs, false) })
        }
        GroupChange::Commit { .. } | GroupChange::Vacate | GroupChange::Expire { .. } => None,
    }
}

fn to_change(message: peers::CatalogChange) -> Option<Change> {
    let kind = message.kind();
    let (name, id) = to_log(message.log)?;
    let change = to_settings(&message.settings);
    let mut updates = message.cursors.into_iter().map(to_update).collect::<Option<Vec<_>>>()?;

    Some(match kind {
        // The leader has its own limit.
        Kind::Create => Change::Create { name, id, settings: change.settings(), max_logs: 0 },
        Kind::Configure => Change::Configure { name, id, change },
        Kind::Delete => Change::Delete { name, id },
        Kind::SetCursors => Change::SetCursors(updates),
        Kind::DeleteCursor => {
            let (name, id, update) = updates.pop()?;
            Change::DeleteCursor { name, id, cursor: update.name, expected: update.expected }
        }
        Kind::ResetGroup => {
            let offsets = updates.into_iter().map(|(name, id, update)| (name, id, update.offset));
            let offsets = offsets.collect();
            Change::Group(message.group, GroupChange::Reset { offsets, force: message.force })
        }
        Kind::DeleteGroup => {
            let logs = updates.into_iter().map(|(name, id, _)| (name, id)).collect();
            let change = match message.allows_other_members {
                true => GroupChange::DeleteUnused { logs },
                false => GroupChange::Delete { logs, force: message.force },
            };
            Change::Group(message.group, change)
        }
        Kind::Unspecified => return None,
    })
}

fn from_topic(change: &TopicChange) -> peers::TopicChange {
    let (kind, settings) = match change.action {
        TopicAction::Create { settings, .. } => (Kind::Create, SettingsChange::to(settings)),
        TopicAction::Configure { settings, .. } => (Kind::Configure, settings),
        TopicAction::Delete => (Kind::Delete, SettingsChange::default()),
    };
    peers::TopicChange {
        kind: kind.into(),
        topic: change.topic.to_string(),
        id: change.id.map(|id| id.0),
        settings: from_settings(settings),
        partitions: change.n_partitions(),
        definition: Some(from_definition(&change.definition)),
    }
}

fn to_topic(message: &peers::TopicChange) -> Option<TopicChange> {
    let settings = to_settings(&message.settings);
    let action = match message.kind() {
        Kind::Create => {
            TopicAction::Create { n_partitions: message.partitions?, settings: settings.settings() }
        }
        Kind::Configure => TopicAction::Configure { n_partitions: message.partitions, settings },
        Kind::Delete => TopicAction::Delete,
        _ => return None,
    };
    Some(TopicChange {
        topic: LogName::new(&message.topic).ok()?,
        id: message.id.map(LogId),
        action,
        definition: to_definition(message.definition.clone().unwrap_or_default())?,
    })
}

fn from_definition(change: &DefinitionChange) -> peers::DefinitionChange {
    let texts = change.texts.clone().into_iter();
    peers::DefinitionChange {
        replication_factor: change.n_replicas.map(u32::from),
        texts: texts.map(|(name, value)| peers::definition_change::Text { name, value }).collect(),
        is_required: change.is_required,
        producer_codec: change.producer_codec.map_or(0, |codec| codec as u32),
    }
}

fn to_definition(message: peers::DefinitionChange) -> Option<DefinitionChange> {
    Some(DefinitionChange {
        n_replicas: message.replication_factor.map(u16::try_from).transpose().ok()?,
        texts: message.texts.into_iter().map(|text| (text.name, text.value)).collect(),
        producer_codec: BatchCodec::with_number(message.producer_codec.into()),
        is_required: message.is_required,
    })
}

/// The position of a setting in the list that a node forwards. Nodes of other versions rely on these numbers.
const fn position_of(key: SettingKey) -> usize {
    match key {
        SettingKey::RetainAge => 0,
        SettingKey::RetainBytes => 1,
        SettingKey::SegmentBytes => 2,
        SettingKey::MaxRecordBytes => 3,
        SettingKey::Compact => 4,
        SettingKey::Compress => 5,
        SettingKey::CompactMinLag => 6,
        SettingKey::CompactMaxLag => 7,
        SettingKey::RetainDeletes => 8,
    }
}

fn from_settings(change: SettingsChange) -> Vec<peers::Setting> {
    let mut messages = vec![peers::Setting::default(); SettingKey::COUNT];
    for key in SettingKey::ALL {
        messages[position_of(key)] =
            peers::Setting { is_changed: change[key].is_some(), value: change[key].flatten() };
    }
    messages
}

fn to_settings(messages: &[peers::Setting]) -> SettingsChange {
    let changed = |key| messages.get(position_of(key)).filter(|setting| setting.is_changed);
    SettingsChange::from_fn(|key| changed(key).map(|setting| setting.value))
}

fn from_update(name: &LogName, id: LogId, update: &CursorUpdate) -> peers::CursorUpdate {
    peers::CursorUpdate {
        log: from_log(name, id),
        name: update.name.clone(),
        offset: update.offset.0,
        expected: match update.expected {
            Expected::Any => None,
            Expected::Absent => Some(cursor_update::Expected::Absent(peers::Done {})),
            Expected::At(offset) => Some(cursor_update::Expected::At(offset.0)),
        },
        note: update.note.clone(),
        hold: update.hold,
        is_foreign: update.is_foreign,
    }
}

fn to_update(message: peers::CursorUpdate) -> Option<(LogName, LogId, CursorUpdate)> {
    let peers::CursorUpdate { log, name, offset, expected, note, hold, is_foreign } = message;
    let expected = match expected {
        None => Expected::Any,
        Some(cursor_update::Expected::Absent(_)) => Expected::Absent,
        Some(cursor_update::Expected::At(offset)) => Expected::At(Offset(offset)),
    };
    let (log, id) = to_log(log)?;
    Some((log, id, CursorUpdate { name, offset: Offset(offset), expected, note, hold, is_foreign }))
}

#[cfg(test)]
mod tests;

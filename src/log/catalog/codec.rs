//! The bytes of the catalog's first item, as `docs/internals/format-catalog.md` specifies it.

pub(in crate::log) mod transactions;

use std::collections::BTreeSet;
use std::ops::RangeBounds;
use std::sync::Arc;

use self::transactions::{read_state, write_state};
use super::access;
use super::baseline::Baselines;
use super::bucket::{BucketState, Eviction};
use super::cursor::Cursor;
use super::definition::Definition;
use super::entry::LogEntry;
use super::feature::{Flag, StoredFeature};
use super::settings::{LogSettings, SettingKey, SettingsChange};
use super::state::Catalog;
use crate::log::format::batch_codec::BatchCodec;
use crate::log::format::item::{self, FileKind};
use crate::log::format::message::{DecodeError, MALFORMED, MessageReader, MessageWriter, sorted};
use crate::log::transactions::{read_numbers, write_numbers};
use crate::log::types::{LogError, LogId, Offset};

/// The field with a log's cursors. It lies between the fields of the log's settings.
const CURSORS_FIELD: u8 = 7;

/// The field with a log's definition, which follows its settings.
const DEFINITION_FIELD: u8 = 13;

/// The field with the numbers of a log's transactions.
const NUMBERS_FIELD: u8 = 14;

/// The field with a log's evicted records.
const EVICTION_FIELD: u8 = 15;

/// The field with the offset below which a log's records are deleted.
const DELETED_FIELD: u8 = 16;

/// The field with the number of the run that has staged a log.
const RUN_FIELD: u8 = 17;

/// The field that says whether a staged log is to replace a live topic.
const REPLACEMENT_FIELD: u8 = 18;

/// The field with the end that a log had when it replaced a live one.
const SWAP_END_FIELD: u8 = 19;

/// The field after the staged logs that says whether any has ever been a replacement.
const HAD_REPLACEMENTS_FIELD: u8 = 4;

/// The field with the catalog's id. Field 6 is left out, because it has the changes in an item of the tail.
const CLUSTER_ID_FIELD: u8 = 7;

/// The fields with which both the catalog's first item and a node's checkpoint end. Each numbers them in its own way.
pub(super) struct LastFields {
    pub(super) transactions: u8,
    pub(super) bucket: u8,
    /// The flags of the stored features. The baselines and the access table lie among them.
    pub(super) flag: fn(Flag) -> u8,
    /// This field also says that packs may have counts. The next one has the staged logs, and also says that there
    /// have been some.
    pub(super) baselines: u8,
    /// The field with the ACL rules and users, which also says that there have been some.
    pub(super) access: u8,
}

const LAST_FIELDS: LastFields =
    LastFields { transactions: 8, bucket: 9, flag: |flag| flag.catalog, baselines: 13, access: 18 };

/// The field in which a setting is stored.
const fn field_of(key: SettingKey) -> u8 {
    match key {
        SettingKey::RetainAge => 3,
        SettingKey::RetainBytes => 4,
        SettingKey::SegmentBytes => 5,
        SettingKey::MaxRecordBytes => 6,
        SettingKey::Compact => 8,
        SettingKey::Compress => 9,
        SettingKey::CompactMinLag => 10,
        SettingKey::CompactMaxLag => 11,
        SettingKey::RetainDeletes => 12,
    }
}

/// The settings whose fields are in a range, in ascending order of their fields, as they are written and read.
fn settings_in(fields: impl RangeBounds<u8>) -> impl Iterator<Item = SettingKey> {
    let mut keys = SettingKey::ALL;
    keys.sort_unstable_by_key(|key| field_of(*key));
    keys.into_iter().filter(move |key| fields.contains(&field_of(*key)))
}

pub(in crate::log) fn encode(catalog: &Catalog) -> Result<Vec<u8>, LogError> {
    item::encode(FileKind::Catalog, |message| {
        write_logs(message, catalog.logs());
        message.repeated(4, catalog.deleted(), |message, id| message.fixed_64(1, id.0));
        write_groups(message, 5, catalog);
        message.optional_number(CLUSTER_ID_FIELD, catalog.cluster_id);
        LAST_FIELDS.write(message, catalog);
    })
}

impl LastFields {
    pub(super) fn write(&self, message: &mut MessageWriter, catalog: &Catalog) {
        for (id, state) in catalog.transactions_after("") {
            message.message(self.transactions, |message| write_state(message, id, Some(state)));
        }
        if let Some(bucket) = &catalog.bucket {
            message.message(self.bucket, |message| bucket.write(message));
        }

        catalog.features.write(message, self.flag, ..self.baselines);
        if let Some(baselines) = &catalog.baselines {
            message.bytes(self.baselines, &baselines.encode());
        }
        write_staged(message, self.baselines + 1, catalog);
        catalog.features.write(message, self.flag, self.baselines..self.access);
        if catalog.features.contains(StoredFeature::Access) {
            message.message(self.access, |it| access::codec::write_table(it, &catalog.access));
        }
        catalog.features.write(message, self.flag, self.access..);
    }

    /// Adds what [`LastFields::write`] has written to the catalog.
    pub(super) fn read(
        &self,
        message: &mut MessageReader<'_>,
        mut catalog: Catalog,
    ) -> Result<Catalog, DecodeError> {
        for (id, state) in sorted(message.repeated(self.transactions, read_state)?)? {
            catalog.put_transaction(&id, Some(state.ok_or(MALFORMED)?));
        }
        catalog.bucket = message.message(self.bucket, BucketState::read)?.map(Arc::new);

        let flagged = catalog.features.read(message, self.flag, ..self.baselines)?;
        let foreign = StoredFeature::ForeignCursors;
        if catalog.features.contains(foreign) && !flagged.contains(foreign) {
            return Err(MALFORMED);
        }

        catalog.baselines = message.message(self.baselines, Baselines::read)?;
        let mut catalog = read_staged(message, self.baselines + 1, catalog)?;
        catalog.features.read(message, self.flag, self.baselines..self.access)?;
        if let Some(access) = message.message(self.access, access::codec::read_table)? {
            catalog.features.insert(StoredFeature::Access);
            catalog.access = Arc::new(access);
        }
        catalog.features.read(message, self.flag, self.access..)?;
        Ok(catalog)
    }
}

fn write_staged(message: &mut MessageWriter, field: u8, catalog: &Catalog) {
    if catalog.features.contains(StoredFeature::StagedLogs) {
        let had_replacements = catalog.features.contains(StoredFeature::Replacements);
        message.message(field, |message| {
            write_logs(message, catalog.staged_logs());
            message.number(HAD_REPLACEMENTS_FIELD, had_replacements.into());
        });
    }
}

/// Adds the staged logs in a field to the catalog.
fn read_staged(
    message: &mut MessageReader<'_>,
    field: u8,
    mut catalog: Catalog,
) -> Result<Catalog, DecodeError> {
    let staged = message.message(field, |message| {
        Ok((read_logs(message)?, message.flag(HAD_REPLACEMENTS_FIELD)?))
    })?;
    let Some((logs, had_replacements)) = staged else { return Ok(catalog) };
    let deleted = BTreeSet::from_iter(catalog.deleted());
    let is_valid = logs.is_sorted_by(|one, next| one.name < next.name)
        && logs.iter().all(|log| catalog.is_free_to_stage(log) && !deleted.contains(&log.id))
        && logs.iter().all(|log| had_replacements || !log.is_replacement);
    if !is_valid {
        return Err(MALFORMED);
    }
    catalog.features.insert(StoredFeature::StagedLogs);
    if had_replacements {
        catalog.features.insert(StoredFeature::Replacements);
    }
    logs.into_iter().for_each(|log| catalog.put_staged(log));
    Some(catalog).filter(has_distinct_ids).ok_or(MALFORMED)
}

pub(super) fn write_groups(message: &mut MessageWriter, field: u8, catalog: &Catalog) {
    for (name, state) in catalog.groups() {
        message.message(field, |message| write_group(message, name, Some(state)));
    }
}

pub(in crate::log) fn write_group(message: &mut MessageWriter, name: &str, state: Option<&[u8]>) {
    message.bytes(1, name.as_bytes());
    state.inspect(|state| message.bytes(2, state));
}

/// A group's name, and its state unless it is removed.
type Group = (String, Option<Arc<[u8]>>);

pub(in crate::log) fn read_group(message: &mut MessageReader<'_>) -> Result<Group, DecodeError> {
    let name = message.text(1)?;
    Cursor::check_name(name).map_err(|_| MALFORMED)?;
    Ok((name.to_owned(), message.bytes(2)?.map(Arc::from)))
}

/// Adds the groups in a field to the catalog.
pub(super) fn read_groups(
    message: &mut MessageReader<'_>,
    field: u8,
    mut catalog: Catalog,
) -> Result<Catalog, DecodeError> {
    for (name, state) in sorted(message.repeated(field, read_group)?)? {
        catalog.put_group(&name, Some(state.ok_or(MALFORMED)?));
    }
    Ok(catalog)
}

/// The reverse of [`read_logs`].
pub(in crate::log) fn write_logs<'a>(
    message: &mut MessageWriter,
    logs: impl IntoIterator<Item = &'a LogEntry>,
) {
    message.repeated(3, logs, write_log);
}

pub(in crate::log) fn write_log(message: &mut MessageWriter, log: &LogEntry) {
    message.fixed_64(1, log.id.0);
    message.bytes(2, log.name.as_str().as_bytes());
    write_settings_around(message, &log.settings, |message| {
        message.repeated(CURSORS_FIELD, log.cursors(), write_cursor);
    });
    if !log.definition.is_empty() {
        message.message(DEFINITION_FIELD, |it| write_definition(it, &log.definition));
    }
    if !log.numbers.is_unused() {
        message.message(NUMBERS_FIELD, |message| write_numbers(message, &log.numbers));
    }
    if log.eviction != Eviction::default() {
        message.message(EVICTION_FIELD, |message| log.eviction.write(message));
    }
    message.number(DELETED_FIELD, log.deleted_to.0);
    message.number(RUN_FIELD, log.restore_run);
    message.number(REPLACEMENT_FIELD, log.is_replacement.into());
    message.number(SWAP_END_FIELD, log.swap_end.0);
}

pub(in crate::log) fn write_definition(message: &mut MessageWriter, definition: &Definition) {
    message.number(1, definition.n_replicas.unwrap_or(0).into());
    message.repeated(2, definition.texts(), |message, (name, value)| {
        message.bytes(1, name.as_bytes());
        message.bytes(2, value.as_bytes());
    });
    message.optional_number(3, definition.producer_codec.map(|codec| codec as u64));
}

pub(in crate::log) fn read_definition(
    message: &mut MessageReader<'_>,
) -> Result<Definition, DecodeError> {
    let n_replicas = u16::try_from(message.number(1)?).map_err(|_| MALFORMED)?;
    let texts = message
        .repeated(2, |message| Ok((message.text(1)?.to_owned(), message.text(2)?.to_owned())))?;
    let mut definition = Definition::new((n_replicas > 0).then_some(n_replicas), sorted(texts)?);
    let to_codec = |number| BatchCodec::with_number(number).ok_or(DecodeError::Newer);
    definition.producer_codec = message.optional_number(3)?.map(to_codec).transpose()?;
    Ok(definition)
}

pub(in crate::log) fn write_settings(message: &mut MessageWriter, settings: &LogSettings) {
    write_settings_around(message, settings, |_| {});
}

fn write_settings_around(
    message: &mut MessageWriter,
    settings: &LogSettings,
    write_cursors: impl FnOnce(&mut MessageWriter),
) {
    for key in settings_in(..CURSORS_FIELD) {
        message.optional_number(field_of(key), settings.number(key));
    }
    write_cursors(message);
    for key in settings_in(CURSORS_FIELD..) {
        message.optional_number(field_of(key), settings.number(key));
    }
}

pub(in crate::log) fn write_cursor(message: &mut MessageWriter, cursor: &Cursor) {
    message.bytes(1, cursor.name.as_bytes());
    message.number(2, cursor.offset.0);
    message.bytes(3, cursor.note.as_bytes());
    message.fixed_64(4, cursor.updated_us);
    message.number(5, cursor.hold.into());
    message.number(6, cursor.is_group.into());
    message.number(7, cursor.is_foreign.into());
}

/// Decodes the message of the first item. Accepts only what [`encode`] can have written.
pub(in crate::log) fn decode(message: &[u8]) -> Result<Catalog, DecodeError> {
    item::decode(FileKind::Catalog, message, |message| {
        let logs = read_logs(message)?;
        let deleted = message.repeated(4, |message| message.fixed_64(1).map(LogId))?;
        let mut catalog = read_groups(message, 5, catalog_of(logs, deleted)?)?;
        catalog.cluster_id = message.optional_number(CLUSTER_ID_FIELD)?;
        LAST_FIELDS.read(message, catalog)
    })
}

pub(super) fn catalog_of(logs: Vec<LogEntry>, deleted: Vec<LogId>) -> Result<Catalog, DecodeError> {
    let is_valid = logs.is_sorted_by(|one, next| one.name < next.name)
        && deleted.is_sorted_by(|one, next| one < next)
        && logs.iter().any(|log| log.name.is_default());
    is_valid.then(|| Catalog::of(logs, deleted)).filter(has_distinct_ids).ok_or(MALFORMED)
}

/// A log that is also marked as deleted, or shares its id with one that is deleted later, would lose its directory.
pub(super) fn has_distinct_ids(catalog: &Catalog) -> bool {
    let mut seen = BTreeSet::new();
    catalog.stored_logs().map(|log| log.id).chain(catalog.deleted()).all(|id| seen.insert(id))
}

pub(in crate::log) fn read_logs(
    message: &mut MessageReader<'_>,
) -> Result<Vec<LogEntry>, DecodeError> {
    message.repeated(3, read_log)
}

pub(in crate::log) fn read_log(message: &mut MessageReader<'_>) -> Result<LogEntry, DecodeError> {
    let id = LogId(message.fixed_64(1)?);
    let name = message.log_name(2)?;
    let (settings, cursors) =
        read_settings_around(message, |message| message.repeated(CURSORS_FIELD, read_cursor))?;
    let definition = message.message(DEFINITION_FIELD, read_definition)?.unwrap_or_default();
    let numbers = message.message(NUMBERS_FIELD, read_numbers)?;
    let eviction = message.message(EVICTION_FIELD, Eviction::read)?;
    let is_valid = name.is_default() == (id == LogId::default())
        && eviction != Some(Eviction::default())
        && numbers.as_ref().is_none_or(|numbers| !numbers.is_unused())
        && cursors.is_sorted_by(|one, next| one.name < next.name);
    let mut log = LogEntry::new(name, id, settings).with_definition(definition);
    log.numbers = numbers.unwrap_or_default();
    let mut log = log.with_cursors(cursors);
    log.eviction = eviction.unwrap_or_default();
    log.deleted_to = Offset(message.number(DELETED_FIELD)?);
    log.restore_run = message.number(RUN_FIELD)?;
    log.is_replacement = message.flag(REPLACEMENT_FIELD)?;
    log.swap_end = Offset(message.number(SWAP_END_FIELD)?);
    is_valid.then_some(log).ok_or(MALFORMED)
}

pub(in crate::log) fn read_settings(
    message: &mut MessageReader<'_>,
) -> Result<LogSettings, DecodeError> {
    read_settings_around(message, |_| Ok(())).map(|(settings, ())| settings)
}

fn read_settings_around<'a, T>(
    message: &mut MessageReader<'a>,
    read_cursors: impl FnOnce(&mut MessageReader<'a>) -> Result<T, DecodeError>,
) -> Result<(LogSettings, T), DecodeError> {
    let mut stored = SettingsChange::default();
    for key in settings_in(..CURSORS_FIELD) {
        stored[key] = Some(message.optional_number(field_of(key))?);
    }
    let cursors = read_cursors(message)?;
    for key in settings_in(CURSORS_FIELD..) {
        stored[key] = Some(message.optional_number(field_of(key))?);
    }
    let settings = LogSettings::from_numbers(|key| stored[key].flatten());
    let is_valid = SettingsChange::to(settings) == stored && settings.validate().is_ok();
    is_valid.then_some((settings, cursors)).ok_or(MALFORMED)
}

pub(in crate::log) fn read_cursor(message: &mut MessageReader<'_>) -> Result<Cursor, DecodeError> {
    let name = message.text(1)?;
    Cursor::check_name(name).map_err(|_| MALFORMED)?;
    Ok(Cursor {
        name: name.to_owned(),
        offset: Offset(message.number(2)?),
        note: message.text(3)?.to_owned(),
        updated_us: message.fixed_64(4)?,
        hold: message.flag(5)?,
        is_group: message.flag(6)?,
        is_foreign: message.flag(7)?,
    })
}

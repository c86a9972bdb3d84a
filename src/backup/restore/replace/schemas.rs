//! Follows the versions in `_schemas`, and stops a replacement that would lose a schema. A registry that has lost its
//! topic numbers the versions of each subject from 1 again, so its live records could overwrite those of the backup.

use std::collections::{BTreeMap, HashMap};

use serde::Deserialize;

use super::live::LiveLog;
use crate::backup::restore::directory::SourceDir;
use crate::backup::restore::error::RestoreError;
use crate::decoding::DEFAULT_TOPIC;
use crate::log::copies::restore::live::records;
use crate::log::copies::restore::source::SourceLog;
use crate::log::{Offset, RecordRef};

/// Of all keys, only those of schemas have both fields. A reference has them, too.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Deserialize)]
pub(super) struct Version {
    pub(super) subject: String,
    pub(super) version: i32,
}

#[derive(Deserialize)]
struct Schema {
    id: u32,
    deleted: Option<bool>,
    references: Option<Vec<Version>>,
}

/// A version of which the backup has a record.
pub(super) struct BackedUp {
    /// The value of its last record.
    pub(super) value: Vec<u8>,
    /// Each reference, and the id that it had when that record was written.
    pub(super) references: Vec<(Version, Option<u32>)>,
    /// Whether it is soft-deleted at the end of the backup.
    pub(super) is_soft_deleted: bool,
}

/// This is empty for any other topic.
#[derive(Default)]
pub(super) struct SchemaIds {
    /// The id of each version so far.
    pub(super) ids: HashMap<Version, u32>,
    /// By version and id. A backup that has run since a permanent deletion has the deleted version, too.
    pub(super) backed_up: BTreeMap<(Version, u32), BackedUp>,
    /// The live records before this offset are those of the backup.
    first_new: Offset,
}

impl SchemaIds {
    pub(super) fn read(
        backup: SourceDir<'_>,
        source: &SourceLog,
        keeps_offsets: bool,
    ) -> Result<SchemaIds, RestoreError> {
        let mut all = SchemaIds::default();
        if source.restored.entry.name.as_str() != DEFAULT_TOPIC {
            return Ok(all);
        }
        let mut reader = backup.read(|dir| source.open(dir, None))?;
        let mut rest = source.offsets();
        while !rest.is_empty() {
            let chunk = reader.chunk_in(rest.clone());
            let (head, frames) = chunk.map_err(|error| backup.failed(error))?;
            for (record, _) in records(&frames) {
                all.note_backed_up(&record);
                all.apply(&record);
            }
            rest.start = head.end;
        }
        all.first_new = if keeps_offsets { source.end } else { Offset(0) };
        Ok(all)
    }

    fn note_backed_up(&mut self, record: &RecordRef<'_>) -> Option<()> {
        let version: Version = serde_json::from_slice(record.key?).ok()?;
        if record.value.is_empty() {
            // Each permanent deletion begins with a soft one, so that one doesn't show what the user wants back.
            let id = *self.ids.get(&version)?;
            self.backed_up.get_mut(&(version, id))?.is_soft_deleted = false;
            return Some(());
        }

        let Schema { id, deleted, references } = serde_json::from_slice(record.value).ok()?;
        let with_id = |used: Version| (used.clone(), self.ids.get(&used).copied());
        let backed_up = BackedUp {
            value: record.value.to_vec(),
            references: references.into_iter().flatten().map(with_id).collect(),
            is_soft_deleted: deleted == Some(true),
        };
        self.backed_up.insert((version, id), backed_up);
        Some(())
    }

    /// An id that a version has in the backup.
    pub(super) fn backed_up_id(&self, version: &Version) -> Option<u32> {
        let mut all = self.backed_up.range((version.clone(), 0)..=(version.clone(), u32::MAX));
        all.next().map(|((_, id), _)| *id)
    }

    /// Takes the ids of a live log that stays as it is.
    pub(super) fn read_live(&mut self, live: &mut LiveLog<'_>) -> Result<(), RestoreError> {
        if self.backed_up.is_empty() {
            return Ok(());
        }
        self.ids.clear();
        let mut rest = live.readable.clone();
        while !rest.is_empty() {
            let (head, frames) = live.read(rest.clone())?;
            for (record, _) in records(&frames) {
                self.apply(&record);
            }
            rest.start = head.end;
        }
        Ok(())
    }

    /// Returns the version to which a record gives another id.
    fn apply(&mut self, record: &RecordRef<'_>) -> Option<Version> {
        let version: Version = serde_json::from_slice(record.key?).ok()?;
        if record.value.is_empty() {
            self.ids.remove(&version);
            return None;
        }
        let Schema { id, .. } = serde_json::from_slice(record.value).ok()?;
        let old = self.ids.insert(version.clone(), id)?;
        (old != id).then_some(version)
    }

    /// Fails if a live record would overwrite a version with another schema.
    pub(super) fn admit(&mut self, record: &RecordRef<'_>) -> Result<(), RestoreError> {
        if self.backed_up.is_empty() || record.offset < self.first_new {
            return Ok(());
        }
        let Some(Version { subject, version }) = self.apply(record) else { return Ok(()) };
        Err(RestoreError::OtherSchema { subject, version })
    }
}

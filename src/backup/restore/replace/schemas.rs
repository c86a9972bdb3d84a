//! Stops a replacement of `_schemas` that would lose a schema. A registry that has lost its topic numbers the versions
//! of each subject from 1 again, so its live records could overwrite those of the backup.

use std::collections::HashMap;

use serde::Deserialize;

use crate::backup::restore::directory::SourceDir;
use crate::backup::restore::error::RestoreError;
use crate::decoding::DEFAULT_TOPIC;
use crate::log::copies::restore::live::records;
use crate::log::copies::restore::source::SourceLog;
use crate::log::{Offset, RecordRef};

/// Only the keys of schemas have both fields.
#[derive(Clone, PartialEq, Eq, Hash, Deserialize)]
struct Version {
    subject: String,
    version: i32,
}

#[derive(Deserialize)]
struct Schema {
    id: u32,
}

/// The id of each version so far. It is empty for any other topic.
#[derive(Default)]
pub(super) struct SchemaIds {
    ids: HashMap<Version, u32>,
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
                all.apply(&record);
            }
            rest.start = head.end;
        }
        all.first_new = if keeps_offsets { source.end } else { Offset(0) };
        Ok(all)
    }

    /// Returns the version to which a record gives another id.
    fn apply(&mut self, record: &RecordRef<'_>) -> Option<Version> {
        let version: Version = serde_json::from_slice(record.key?).ok()?;
        if record.value.is_empty() {
            self.ids.remove(&version);
            return None;
        }
        let Schema { id } = serde_json::from_slice(record.value).ok()?;
        let old = self.ids.insert(version.clone(), id)?;
        (old != id).then_some(version)
    }

    /// Fails if a live record would overwrite a version with another schema.
    pub(super) fn admit(&mut self, record: &RecordRef<'_>) -> Result<(), RestoreError> {
        if self.ids.is_empty() || record.offset < self.first_new {
            return Ok(());
        }
        let Some(Version { subject, version }) = self.apply(record) else { return Ok(()) };
        Err(RestoreError::OtherSchema { subject, version })
    }
}

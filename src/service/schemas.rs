//! Decodes records for a server's readers, with the schemas in its own topic `_schemas`. It never calls a registry.
//!
//! The topic is read when the first record with a schema's id is, and after that only as far as it has grown. That
//! happens after the records were read, so each schema that was registered before them is known.

use std::fmt;
use std::sync::Arc;

use tokio::task::spawn_blocking;

use super::schema_topic::{Schemas, Snapshot};
use crate::decoding::{Decoded, DecodedPart, Embedding, Side, Style, Subjects};
use crate::log::LogName;
use crate::service::{Record, ServiceError};
use crate::text::decoded_record::framed;

/// Decodes the records of one request.
#[derive(Clone)]
pub(crate) struct Decoder {
    pub(crate) schemas: Arc<Schemas>,
    /// The log that is read, or its topic.
    pub(crate) log: LogName,
    /// Whether the caller may consume a log now. A stream outlasts changes of the ACL.
    pub(crate) may_consume: Arc<dyn Fn(&LogName) -> bool + Send + Sync>,
    pub(crate) style: Style,
    pub(crate) embedding: Embedding,
}

/// Decodes the records that [`Decoder::prepare`] has got. Its methods may block.
pub(crate) struct PreparedDecoder {
    snapshot: Arc<Snapshot>,
    subjects: Subjects,
    /// Whether the newest schemas couldn't be read.
    is_behind: bool,
    style: Style,
    pub(crate) embedding: Embedding,
}

impl fmt::Debug for Decoder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Decoder")
    }
}

impl Decoder {
    /// Reads the schemas that these records may need. `None` if none of them names a schema.
    pub(crate) async fn prepare(
        &self,
        records: &[Record],
    ) -> Result<Option<PreparedDecoder>, ServiceError> {
        if !records.iter().any(names_a_schema) {
            return Ok(None);
        }
        // Trouble in the topic of schemas must not make other topics unreadable.
        let read = self.schemas.read_confirmed().await;
        let is_behind = read.is_err();
        let snapshot = read.unwrap_or_else(|_| self.schemas.latest());
        // Anyone who may produce can write any id into a record, and would learn that schema from the result.
        let subjects =
            Subjects::of_topic(self.log.topic(), (self.may_consume)(&self.schemas.topic));
        let Decoder { style, embedding, .. } = *self;
        Ok(Some(PreparedDecoder { snapshot, subjects, is_behind, style, embedding }))
    }

    /// The field `decoded` of one record's JSON, after a comma. It is empty if the record names no schema.
    pub(crate) async fn field_of(&self, record: &Record) -> Result<Vec<u8>, ServiceError> {
        let Some(decoder) = self.prepare(std::slice::from_ref(record)).await? else {
            return Ok(Vec::new());
        };
        let record = record.clone();
        let decode = move || {
            let mut field = Vec::new();
            decoder.decode(&record).write_field(decoder.embedding, &mut field);
            field
        };
        spawn_blocking(decode).await.map_err(ServiceError::internal)
    }
}

impl PreparedDecoder {
    pub(crate) fn decode(&self, record: &Record) -> Decoded {
        Decoded { key: self.part(record, Side::Key), value: self.part(record, Side::Value) }
    }

    fn part(&self, record: &Record, side: Side) -> DecodedPart {
        let framed = match framed(&record.borrowed(), side) {
            Ok(Some(framed)) => framed,
            Ok(None) => return DecodedPart::Plain,
            Err(error) => return DecodedPart::Failed(error),
        };
        let found = self.snapshot.index.lock().find(&framed, &self.subjects);
        // The last text doesn't tell whether the schema exists.
        let if_unknown = if self.is_behind {
            "is unknown, since the topic _schemas can't be read now"
        } else if self.snapshot.problem.is_some() {
            "is unknown, and may be in a damaged part of the topic _schemas"
        } else if self.subjects.includes_others {
            "isn't in the topic _schemas"
        } else {
            "belongs to no subject of this topic, and others need permission to consume _schemas"
        };
        DecodedPart::with_id(&framed, found, if_unknown, self.style)
    }
}

fn names_a_schema(record: &Record) -> bool {
    [Side::Key, Side::Value]
        .into_iter()
        .any(|side| !matches!(framed(&record.borrowed(), side), Ok(None)))
}

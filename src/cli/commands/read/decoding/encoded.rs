//! Recognizes the records into which a search without `--decode` can't see: those in Avro or Protobuf whose schema the
//! caller can read. Any other bytes may begin like an id by chance.

use super::topic::TopicSchemas;
use crate::decoding::{DEFAULT_TOPIC, Relation, Side};
use crate::log::{LogEntry, RecordRef};
use crate::records::filter::RecordFilter;
use crate::text::decoded_record::{framed, needs_decoded_key};

pub(in crate::cli::commands::read) struct EncodedRecords {
    pub(super) schemas: TopicSchemas,
    /// The search.
    pub(super) filter: RecordFilter,
}

impl EncodedRecords {
    /// Whether the topic of schemas is among these logs.
    pub(in crate::cli::commands::read) fn has_schemas(logs: &[LogEntry]) -> bool {
        logs.iter().any(|log| log.name.as_str() == DEFAULT_TOPIC)
    }

    /// A filter for the records that may be encoded, and meet the search's conditions on headers and the time.
    pub(in crate::cli::commands::read) fn candidates(&self) -> RecordFilter {
        RecordFilter {
            headers: self.filter.headers.clone(),
            span: self.filter.span,
            needs_schema_id: true,
            ..RecordFilter::default()
        }
    }

    /// Whether the search looks at an encoded part of a candidate.
    pub(in crate::cli::commands::read) fn hides_match(&mut self, record: &RecordRef<'_>) -> bool {
        if needs_decoded_key(&self.filter) && self.is_encoded(record, Side::Key) {
            return true;
        }
        let has_key = self.filter.key.as_deref().is_none_or(|key| record.key == Some(key));
        has_key && self.filter.has_pattern() && self.is_encoded(record, Side::Value)
    }

    fn is_encoded(&mut self, record: &RecordRef<'_>, side: Side) -> bool {
        let Ok(Some(framed)) = framed(record, side) else { return false };
        // After a failure the caller can't read the schemas.
        let Ok(Some(found)) = self.schemas.find(&framed) else { return false };
        found.is_binary() && (!framed.may_be_number || found.relation == Relation::Own)
    }
}

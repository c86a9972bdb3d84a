//! Decodes records for a server's readers, with the schemas in its own topic `_schemas`. It never calls a registry.
//!
//! The topic is read when the first record with a schema's id is, and after that only as far as it has grown. That
//! happens after the records were read, so each schema that was registered before them is known.

use std::fmt;
use std::sync::Arc;

use tokio::task::spawn_blocking;

use crate::decoding::{
    DEFAULT_TOPIC, Decoded, Embedding, Part, SchemaIndex, Side, Style, Subjects,
};
use crate::locks::Mutex;
use crate::log::{LogError, LogId, LogName};
use crate::service::{LogHandle, LogRegistry, Offset, Record, ScanLimits, ServiceError};
use crate::text::decoded_record::framed;

/// How much of the topic is read at a time.
const SCAN_BYTES: usize = 1 << 20;

/// The schemas of a server, which all readers share.
#[derive(Debug)]
pub(crate) struct Schemas {
    logs: Arc<LogRegistry>,
    /// This lock is held while a schema is compiled, so only threads that may block take it.
    index: Mutex<SchemaIndex>,
    /// The log that the index has come from, and how far that was read. Only the reader with this lock adds to it.
    read_to: Arc<tokio::sync::Mutex<Option<(LogId, Offset)>>>,
}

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
    schemas: Arc<Schemas>,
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
        let topic = LogName::new(DEFAULT_TOPIC).map_err(LogError::from)?;
        // Trouble in the topic of schemas must not make other topics unreadable.
        let is_behind = self.schemas.catch_up(&topic).await.is_err();
        // Anyone who may produce can write any id into a record, and would learn that schema from the result.
        let subjects = Subjects::of_topic(self.log.topic(), (self.may_consume)(&topic));
        let schemas = Arc::clone(&self.schemas);
        Ok(Some(PreparedDecoder {
            schemas,
            subjects,
            is_behind,
            style: self.style,
            embedding: self.embedding,
        }))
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
        spawn_blocking(decode).await.map_err(internal)
    }
}

impl PreparedDecoder {
    pub(crate) fn decode(&self, record: &Record) -> Decoded {
        Decoded { key: self.part(record, Side::Key), value: self.part(record, Side::Value) }
    }

    fn part(&self, record: &Record, side: Side) -> Part {
        let framed = match framed(&record.borrowed(), side) {
            Ok(Some(framed)) => framed,
            Ok(None) => return Part::Plain,
            Err(error) => return Part::Failed(error),
        };
        let found = self.schemas.index.lock().find(&framed, &self.subjects);
        // The last text doesn't tell whether the schema exists.
        let if_unknown = if self.is_behind {
            "is unknown, since the topic _schemas can't be read now"
        } else if self.subjects.includes_others {
            "isn't in the topic _schemas"
        } else {
            "belongs to no subject of this topic, and others need permission to consume _schemas"
        };
        Part::with_id(&framed, found, if_unknown, self.style)
    }
}

impl Schemas {
    pub(crate) fn new(logs: Arc<LogRegistry>) -> Schemas {
        Schemas { logs, index: Mutex::default(), read_to: Arc::default() }
    }

    /// The first partition of the topic, if there is one.
    async fn log(&self, topic: &LogName) -> Result<Option<LogHandle>, ServiceError> {
        match self.logs.get(topic, None).await {
            Ok(log) => Ok(Some(log)),
            Err(error) if matches!(error.code(), "no_such_log" | "upgrade_needed") => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Reads what is new in the topic.
    async fn catch_up(self: &Arc<Self>, topic: &LogName) -> Result<(), ServiceError> {
        let mut read_to = Arc::clone(&self.read_to).lock_owned().await;
        let log = self.log(topic).await?;
        let end = log.as_ref().map(|log| (log.id, log.info().next));
        let is_replaced = read_to.is_some_and(|(id, next)| {
            end.is_none_or(|(new_id, new_end)| new_id != id || new_end < next)
        });
        // Each change runs to its end with the lock, even if its request is cancelled meanwhile.
        if is_replaced {
            let schemas = Arc::clone(self);
            let clear = move || {
                *schemas.index.lock() = SchemaIndex::default();
                *read_to = None;
                read_to
            };
            read_to = spawn_blocking(clear).await.map_err(internal)?;
        }
        let (Some(log), Some((id, end))) = (log, end) else { return Ok(()) };
        loop {
            let from = read_to.map_or(Offset(0), |(_, next)| next).max(log.info().lowest);
            if from >= end {
                return Ok(());
            }
            // A damaged schema is unknown, which the records that need it say.
            let limits = ScanLimits {
                end: Some(end),
                max_records: usize::MAX,
                max_bytes: SCAN_BYTES,
                skips_corrupt: true,
            };
            let chunk = log.scan(from, limits).await?;
            if chunk.next <= from {
                return Ok(());
            }
            let schemas = Arc::clone(self);
            let apply = move || {
                let mut index = schemas.index.lock();
                for Record { offset, key, value, .. } in &chunk.records {
                    index.apply(offset.0, key.as_deref().unwrap_or_default(), value);
                }
                *read_to = Some((id, chunk.next));
                read_to
            };
            read_to = spawn_blocking(apply).await.map_err(internal)?;
        }
    }
}

fn names_a_schema(record: &Record) -> bool {
    [Side::Key, Side::Value]
        .into_iter()
        .any(|side| !matches!(framed(&record.borrowed(), side), Ok(None)))
}

fn internal(error: tokio::task::JoinError) -> ServiceError {
    ServiceError::Internal { message: error.to_string() }
}

//! Gets schemas from a registry's topic, when the first record needs them.

use std::collections::HashSet;
use std::path::PathBuf;
use std::time::Duration;

use super::notes::Misses;
use crate::cli::parsing::server_args::ServerArgs;
use crate::cli::reporting::failure::Failure;
use crate::cli::system::stop::Stop;
use crate::cli::target::{ScanRequest, Target};
use crate::decoding::{DecodedPart, FoundSchema, Framed, SchemaId, SchemaIndex, Style, Subjects};
use crate::error::StableCode;
use crate::log::{LogEntry, LogId, LogName, Offset};

/// How often the topic is read again for an id that it has lacked. In a running backup, schemas can arrive after their
/// records.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// The schemas that a command has got so far.
pub(super) struct TopicSchemas {
    source: TopicSource,
    index: SchemaIndex,
    subjects: Subjects,
    /// The ids that were looked for in the current period of `misses`.
    asked: HashSet<SchemaId>,
    misses: Misses,
    /// Continues the sentence "schema 7 ..." for an id that the source lacks.
    if_unknown: String,
}

pub(super) struct TopicSource {
    pub(super) name: LogName,
    /// Whether the user has named the topic, so that it has to exist.
    pub(super) is_required: bool,
    /// Whether there is a schema in a file, so that the command can do without permission for the topic.
    pub(super) may_be_denied: bool,
    pub(super) root: PathBuf,
    pub(super) server: ServerArgs,
    pub(super) skips_corrupt: bool,
    pub(super) target: Option<Target>,
    /// The log that was read, and how far.
    pub(super) read_to: Option<(LogId, Offset)>,
}

impl TopicSchemas {
    pub(super) fn new(source: TopicSource, subjects: Subjects) -> TopicSchemas {
        TopicSchemas {
            source,
            index: SchemaIndex::default(),
            subjects,
            asked: HashSet::new(),
            misses: Misses::per(RETRY_INTERVAL),
            if_unknown: String::new(),
        }
    }

    pub(super) fn decode(
        &mut self,
        framed: &Framed<'_>,
        style: Style,
    ) -> Result<DecodedPart, Failure> {
        let found = self.find(framed)?;
        Ok(DecodedPart::with_id(framed, found, &self.if_unknown, style))
    }

    /// The schema that a key or a value names, if the topic has it.
    pub(super) fn find(&mut self, framed: &Framed<'_>) -> Result<Option<FoundSchema>, Failure> {
        let mut found = self.index.find(framed, &self.subjects);
        if found.is_none() && self.admit_read(framed) {
            self.if_unknown = self.source.load(&mut self.index)?;
            found = self.index.find(framed, &self.subjects);
            if found.is_none() {
                self.misses.add(framed);
            }
        }
        Ok(found)
    }

    fn admit_read(&mut self, framed: &Framed<'_>) -> bool {
        if self.misses.renew() {
            self.asked.clear();
        }
        self.misses.allow(framed) && self.asked.insert(framed.id)
    }
}

impl TopicSource {
    /// Reads what is new in the topic. Returns what to say of an id that is still unknown.
    fn load(&mut self, index: &mut SchemaIndex) -> Result<String, Failure> {
        let read = self.read(index);
        let name = &self.name;
        let Err(mut failure) = read else { return Ok(format!("isn't in the topic {name}")) };
        let others = "--schemas-topic and --schema-registry name other sources";
        match failure.code {
            StableCode::NoSuchLog if !self.is_required => {
                return Ok(format!("is unknown, since there is no topic {name}; {others}"));
            }
            StableCode::PermissionDenied if self.may_be_denied => {
                return Ok(format!("is unknown, since you may not consume {name}"));
            }
            StableCode::PermissionDenied => failure = failure.hint(others),
            _ => {}
        }
        failure.message = format!("can't read the schemas in {name}: {}", failure.message);
        Err(failure)
    }

    fn read(&mut self, index: &mut SchemaIndex) -> Result<(), Failure> {
        let target = match &mut self.target {
            Some(target) => target,
            none => {
                let stop = Stop::default();
                none.insert(self.server.lasting_target(&self.root, &self.name, false, &stop)?)
            }
        };

        let log: LogEntry = target.logs(Some(&self.name))?.remove(0);
        let mut offsets = target.bounds(&log, Offset(0))?.offsets;
        match self.read_to {
            Some((id, next)) if id == log.id && next <= offsets.end => {
                offsets.start = offsets.start.max(next);
            }
            _ => *index = SchemaIndex::default(),
        }

        let skips_corrupt = self.skips_corrupt;
        let mut request = ScanRequest { offsets, filter: None, skips_corrupt, max_bytes: 0 };
        while !request.offsets.is_empty() {
            let scanned = target.scan(&log, &request, &mut |record| {
                index.apply(record.offset.0, record.key.unwrap_or_default(), record.value);
                true
            })?;
            request.offsets.start = scanned.next;
            if scanned.stop.is_some() {
                break;
            }
        }

        self.read_to = Some((log.id, request.offsets.start));
        Ok(())
    }
}

//! Gets schemas from a topic or from a registry, when the first record needs them.

use std::collections::HashSet;
use std::panic::resume_unwind;
use std::path::PathBuf;
use std::thread;
use std::time::{Duration, Instant};

use tokio::runtime::Runtime;

use crate::cli::parsing::server_args::ServerArgs;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::cli::system::blocking_client::runtime;
use crate::cli::system::stop::Stop;
use crate::cli::target::{ScanRequest, Target};
use crate::client::schema_registry::{RegistryError, SchemaRegistry};
use crate::decoding::{Definition, MAX_REFERENCES, Part, SchemaIndex, Side, Subjects, schema_id};
use crate::log::{LogEntry, LogId, LogName, Offset};

/// How often the topic is read again for an id that it has lacked. In a running backup, schemas can arrive after their
/// records.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// The bytes that a server sends at a time.
const CHUNK_BYTES: u32 = 1 << 20;

/// The schemas that a command has got so far.
pub(super) struct Schemas {
    source: Source,
    index: SchemaIndex,
    subjects: Subjects,
    /// The ids that were looked for since `asked_since`.
    asked: HashSet<u32>,
    asked_since: Instant,
    /// Continues the sentence "schema 7 ..." for an id that the source lacks.
    if_unknown: String,
}

#[allow(clippy::large_enum_variant, reason = "a command has one")]
pub(super) enum Source {
    Topic(TopicSource),
    Registry(RegistrySource),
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

pub(super) struct RegistrySource {
    client: SchemaRegistry,
    runtime: Runtime,
    /// The subjects and versions that were fetched as references.
    fetched: HashSet<(String, i32)>,
}

impl Schemas {
    pub(super) fn new(source: Source, log: &LogName) -> Schemas {
        Schemas {
            source,
            index: SchemaIndex::default(),
            subjects: Subjects::of_topic(log.topic(), true),
            asked: HashSet::new(),
            asked_since: Instant::now(),
            if_unknown: String::new(),
        }
    }

    pub(super) fn decode(&mut self, bytes: &[u8], side: Side) -> Result<Part, Failure> {
        let Some(id) = schema_id(bytes) else { return Ok(Part::Plain) };
        if !self.index.has_id(id) {
            self.look_for(id)?;
        }
        let found = self.index.find(id, &self.subjects, side);
        Ok(Part::with_id(bytes, id, found, &self.if_unknown))
    }

    fn look_for(&mut self, id: u32) -> Result<(), Failure> {
        if matches!(self.source, Source::Topic(_)) && self.asked_since.elapsed() >= RETRY_INTERVAL {
            self.asked.clear();
            self.asked_since = Instant::now();
        }
        if !self.asked.insert(id) {
            return Ok(());
        }
        let load = || match &mut self.source {
            Source::Topic(topic) => topic.load(&mut self.index),
            Source::Registry(registry) => registry.load(id, &mut self.index),
        };
        // The records of a server are printed inside a runtime, and such a thread can't wait for another runtime.
        let loaded = thread::scope(|scope| scope.spawn(load).join());
        self.if_unknown = loaded.unwrap_or_else(|panic| resume_unwind(panic))?;
        Ok(())
    }
}

impl Source {
    pub(super) fn registry(client: SchemaRegistry) -> Result<Source, Failure> {
        Ok(Source::Registry(RegistrySource {
            client,
            runtime: runtime()?,
            fetched: HashSet::new(),
        }))
    }
}

impl TopicSource {
    /// Reads what is new in the topic. Returns what to say of an id that is still unknown.
    fn load(&mut self, index: &mut SchemaIndex) -> Result<String, Failure> {
        let read = self.read(index);
        let name = &self.name;
        let Err(mut failure) = read else { return Ok(format!("isn't in the topic {name}")) };
        let others = "--schemas-topic and --schema-registry name other sources";
        match &*failure.code {
            "no_such_log" if !self.is_required => {
                return Ok(format!("is unknown, since there is no topic {name}; {others}"));
            }
            "permission_denied" if self.may_be_denied => {
                return Ok(format!("is unknown, since you may not consume {name}"));
            }
            "permission_denied" => failure = failure.hint(others),
            _ => {}
        }
        failure.message = format!("can't read the schemas in {name}: {}", failure.message);
        Err(failure)
    }

    fn read(&mut self, index: &mut SchemaIndex) -> Result<(), Failure> {
        let target = match &mut self.target {
            Some(target) => target,
            none => none.insert(self.server.lasting_target(
                &self.root,
                &self.name,
                false,
                &Stop::default(),
            )?),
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
        let mut request =
            ScanRequest { offsets, filter: None, skips_corrupt, max_bytes: CHUNK_BYTES };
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

impl RegistrySource {
    /// Fetches a schema and all that it references. Returns what to say if the id is still unknown.
    fn load(&mut self, id: u32, index: &mut SchemaIndex) -> Result<String, Failure> {
        let fetched = self.fetch(id, index);
        let registry = format!("the schema registry at {}", self.client.authority());
        let Err(error) = fetched else { return Ok(format!("isn't in {registry}")) };
        let (code, hint) = match error {
            RegistryError::Unreachable(_) => (
                "unavailable",
                "without --schema-registry, the schemas come from the topic _schemas",
            ),
            RegistryError::Denied(_) => {
                ("permission_denied", "check --schema-registry-user and its password")
            }
            RegistryError::Unexpected { .. } => {
                ("protocol", "check the URL, and the registry's log")
            }
        };
        Err(Failure::new(Exit::Failed, code, format!("{registry} {error}")).hint(hint))
    }

    fn fetch(&mut self, id: u32, index: &mut SchemaIndex) -> Result<(), RegistryError> {
        let Some(root) = self.runtime.block_on(self.client.by_id(id))? else { return Ok(()) };
        let mut wanted = references(&root);
        index.add_id(id, root);
        // The index reports a reference that is missing, or one too many.
        let max_fetched = self.fetched.len() + MAX_REFERENCES;
        while self.fetched.len() <= max_fetched
            && let Some((subject, version)) = wanted.pop()
        {
            if self.fetched.insert((subject.clone(), version))
                && let Some(found) =
                    self.runtime.block_on(self.client.by_version(&subject, version))?
            {
                wanted.extend(references(&found));
                index.add_version(&subject, version, found);
            }
        }
        Ok(())
    }
}

fn references(definition: &Definition) -> Vec<(String, i32)> {
    let references = definition.references().iter().take(MAX_REFERENCES + 1);
    references.map(|reference| (reference.subject.clone(), reference.version)).collect()
}

//! The schemas of a registry, by id and by version. A schema is compiled only when a record needs it.
//!
//! Confluent's registry, Karapace and Redpanda all keep their state in a compacted topic with one partition. A record
//! with the `keytype` SCHEMA defines one version of a subject, and a delete marker removes that version for good. A
//! soft delete only sets a flag, or has another `keytype`, so the schema stays in this index.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use serde::Deserialize;

use super::limits::{MAX_REFERENCES, MAX_SCHEMA_BYTES};
use super::record::{Found, Registered, Side};
use super::schema::{Definition, Schema};

/// The topic in which registries keep their schemas by default.
pub(crate) const DEFAULT_TOPIC: &str = "_schemas";

/// The most memory for the texts of all schemas. Each also counts with what its entries in the index take.
const MAX_INDEX_BYTES: usize = 256 << 20;
const ENTRY_BYTES: usize = 1 << 10;

/// All compiled schemas are dropped once their texts are this long together. A short text counts as the minimum.
const MAX_COMPILED_BYTES: usize = 4 << 20;
const MIN_COMPILED_BYTES: usize = 4 << 10;

/// The subjects whose schemas a reader of one topic may use.
#[derive(Clone, Debug)]
pub(crate) struct Subjects {
    /// The topic's own subjects, for its keys and its values.
    own: [String; 2],
    pub(crate) includes_others: bool,
}

impl Subjects {
    pub(crate) fn of_topic(topic: &str, includes_others: bool) -> Subjects {
        Subjects { own: [format!("{topic}-key"), format!("{topic}-value")], includes_others }
    }
}

#[derive(Debug, Default)]
pub(crate) struct SchemaIndex {
    /// Many subjects can share an id. They are listed without their context here.
    by_id: HashMap<u32, BTreeMap<String, Vec<Arc<Registered>>>>,
    by_subject: HashMap<String, BTreeMap<i32, Arc<Registered>>>,
    index_bytes: usize,
    /// By the address of a `Registered`, so this is cleared whenever one of those is dropped.
    compiled: HashMap<usize, Result<Arc<Schema>, String>>,
    compiled_bytes: usize,
}

#[derive(Deserialize)]
struct TopicKey {
    keytype: String,
    subject: String,
    version: i32,
    /// Redpanda's: the offset that the writer has expected. If it got another, a second writer was first.
    seq: Option<u64>,
}

#[derive(Deserialize)]
struct TopicValue {
    id: u32,
    #[serde(flatten)]
    definition: Definition,
}

impl SchemaIndex {
    /// Applies a record of a registry's topic. Like the registries, this ignores records that it doesn't understand.
    pub(crate) fn apply(&mut self, offset: u64, key: &[u8], value: &[u8]) {
        let Ok(TopicKey { keytype, subject, version, seq }) = serde_json::from_slice(key) else {
            return;
        };
        if keytype != "SCHEMA" {
            return;
        }
        if value.is_empty() {
            self.remove(&subject, version);
        } else if seq.is_none_or(|seq| seq == offset)
            && let Ok(TopicValue { id, definition }) = serde_json::from_slice(value)
        {
            self.remove(&subject, version);
            self.insert(Registered { id: Some(id), version: Some((subject, version)), definition });
        }
    }

    /// Adds what a registry has returned for an id.
    pub(crate) fn add_id(&mut self, id: u32, definition: Definition) {
        self.insert(Registered { id: Some(id), version: None, definition });
    }

    /// Adds what a registry has returned for a reference.
    pub(crate) fn add_version(&mut self, subject: &str, version: i32, definition: Definition) {
        self.remove(subject, version);
        let version = Some((subject.to_owned(), version));
        self.insert(Registered { id: None, version, definition });
    }

    pub(crate) fn has_id(&self, id: u32) -> bool {
        self.by_id.contains_key(&id)
    }

    fn insert(&mut self, registered: Registered) {
        if self.index_bytes > MAX_INDEX_BYTES {
            return;
        }
        self.index_bytes += memory_bytes(&registered);
        // The new schema may be the reference that another one has lacked.
        self.compiled.retain(|_, compiled| compiled.is_ok());
        let registered = Arc::new(registered);
        if let Some(id) = registered.id {
            let subject = split_context(registered.subject()).1.to_owned();
            self.by_id.entry(id).or_default().entry(subject).or_default().push(registered.clone());
        }
        if let Some((subject, version)) = registered.version.clone() {
            self.by_subject.entry(subject).or_default().insert(version, registered);
        }
    }

    fn remove(&mut self, subject: &str, version: i32) {
        let Some(versions) = self.by_subject.get_mut(subject) else { return };
        let Some(removed) = versions.remove(&version) else { return };
        if versions.is_empty() {
            self.by_subject.remove(subject);
        }
        self.index_bytes -= memory_bytes(&removed);
        self.drop_compiled();
        let Some(id) = removed.id else { return };
        let subjects = self.by_id.entry(id).or_default();
        let name = split_context(subject).1;
        if let Some(entries) = subjects.get_mut(name) {
            entries.retain(|entry| !Arc::ptr_eq(entry, &removed));
            if entries.is_empty() {
                subjects.remove(name);
            }
        }
        if subjects.is_empty() {
            self.by_id.remove(&id);
        }
    }

    fn drop_compiled(&mut self) {
        self.compiled = HashMap::new();
        self.compiled_bytes = 0;
    }

    /// The schema of an id; `None` if it is unknown, or if none of `subjects` has it.
    pub(crate) fn find(&mut self, id: u32, subjects: &Subjects, side: Side) -> Option<Found> {
        let Some(registered) = self.choose(id, subjects, side) else {
            let is_full = self.index_bytes > MAX_INDEX_BYTES;
            let cause = || format!("all schemas together exceed {} MiB", MAX_INDEX_BYTES >> 20);
            return is_full.then(|| Found::unusable(cause()));
        };
        let address = Arc::as_ptr(&registered).addr();
        let schema = match self.compiled.get(&address) {
            Some(compiled) => compiled.clone(),
            None => {
                let (compiled, text_bytes) = self.compile(&registered);
                if self.compiled_bytes > MAX_COMPILED_BYTES {
                    self.drop_compiled();
                }
                self.compiled_bytes += text_bytes.max(MIN_COMPILED_BYTES);
                self.compiled.insert(address, compiled.clone());
                compiled
            }
        };
        Some(Found::new(registered, schema))
    }

    /// Prefers the topic's own subjects. Each of Confluent's contexts has its own ids, so of other subjects only those
    /// of the default context count.
    fn choose(&self, id: u32, subjects: &Subjects, side: Side) -> Option<Arc<Registered>> {
        let known = self.by_id.get(&id)?;
        let [of_keys, of_values] = &subjects.own;
        let own = match side {
            Side::Key => known.get(of_keys).or_else(|| known.get(of_values)),
            Side::Value => known.get(of_values).or_else(|| known.get(of_keys)),
        };
        if own.is_some() || !subjects.includes_others {
            let own = own?;
            let of_default_context =
                own.iter().rfind(|it| split_context(it.subject()).0.is_empty());
            return of_default_context.or(own.last()).cloned();
        }
        known.values().flatten().find(|it| split_context(it.subject()).0.is_empty()).cloned()
    }

    /// Also returns the length of the texts that it has compiled.
    fn compile(&self, root: &Registered) -> (Result<Arc<Schema>, String>, usize) {
        let mut referenced = Referenced { text_bytes: 0, visited: Vec::new(), texts: Vec::new() };
        let compiled = self
            .gather(root, &mut referenced)
            .and_then(|()| Schema::compile(&root.definition, &referenced.texts));
        (compiled.map(Arc::new), referenced.text_bytes)
    }

    /// Collects the schemas that `user` references, depth first. Each is visited once, so a cycle ends.
    fn gather<'a>(&'a self, user: &'a Registered, all: &mut Referenced<'a>) -> Result<(), String> {
        all.text_bytes += user.definition.schema.len();
        if all.text_bytes > MAX_SCHEMA_BYTES {
            return Err(format!("it is longer than {} MiB", MAX_SCHEMA_BYTES >> 20));
        }
        let context = split_context(user.subject()).0;
        for reference in user.definition.references() {
            let subject = &reference.subject;
            let version = reference.version;
            let used = self.version(&format!("{context}{subject}"), version);
            let used = used.or_else(|| self.version(subject, version)).ok_or_else(|| {
                format!("it references version {version} of {subject}, which is missing")
            })?;
            let visit = (&*reference.name, std::ptr::from_ref(used).addr());
            if all.visited.contains(&visit) {
                continue;
            }
            if all.visited.len() >= MAX_REFERENCES {
                return Err(format!("it references more than {MAX_REFERENCES} schemas"));
            }
            all.visited.push(visit);
            self.gather(used, all)?;
            all.texts.push((&reference.name, &used.definition.schema));
        }
        Ok(())
    }

    fn version(&self, subject: &str, version: i32) -> Option<&Registered> {
        let versions = self.by_subject.get(subject)?;
        let newest = if version == -1 { versions.values().next_back() } else { None };
        versions.get(&version).or(newest).map(Arc::as_ref)
    }
}

/// The schemas that one schema references, directly or not.
struct Referenced<'a> {
    text_bytes: usize,
    /// The name and the address of each.
    visited: Vec<(&'a str, usize)>,
    /// The name and the text of each, after those that it references itself.
    texts: Vec<(&'a str, &'a str)>,
}

fn memory_bytes(registered: &Registered) -> usize {
    let references = registered.definition.references().iter();
    let reference_bytes: usize =
        references.map(|it| size_of_val(it) + it.name.len() + it.subject.len()).sum();
    ENTRY_BYTES
        + 3 * registered.subject().len()
        + registered.definition.schema.len()
        + reference_bytes
}

/// Splits `:.staging:orders-value` into the prefix of its context and the rest.
fn split_context(subject: &str) -> (&str, &str) {
    let end = subject.strip_prefix(":.").and_then(|rest| rest.find(':'));
    subject.split_at(end.map_or(0, |end| end + 3))
}

//! The schemas of a registry, by id and by version. A schema is compiled only when a record needs it.
//!
//! Confluent's registry, Karapace and Redpanda all keep their state in a compacted topic with one partition. A record
//! with the `keytype` SCHEMA defines one version of a subject, and a delete marker removes that version for good. A
//! soft delete only sets a flag, or has another `keytype`, so the schema stays in this index.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use serde::Deserialize;

use super::cache::{Cache, Texts};
use super::definition::{Definition, split_context};
use super::error::{DecodeError, Result, invalid};
use super::framing::Framed;
use super::guid::GuidFields;
use super::limits::{MAX_REFERENCES, MAX_SCHEMA_BYTES, check_json_memory};
use super::record::{Found, Registered};
use super::schema_id::SchemaId;
use super::side::Side;
use super::subjects::{Relation, Subjects};

/// The topic in which registries keep their schemas by default.
pub(crate) const DEFAULT_TOPIC: &str = "_schemas";

/// The name of a registered text, which has none of its own. No import can have it.
const ROOT_NAME: &str = "<schema>";

/// The most memory for the texts of all schemas. Each also counts with what its entries in the index take.
const MAX_INDEX_BYTES: usize = 256 << 20;
const ENTRY_BYTES: usize = 1 << 10;

/// Many subjects can share an id. They are listed without their context here.
type SubjectsOfId = BTreeMap<String, Vec<Arc<Registered>>>;
type VersionsBySubject = HashMap<String, BTreeMap<i32, Arc<Registered>>>;

#[derive(Debug, Default)]
pub(crate) struct SchemaIndex {
    by_id: HashMap<SchemaId, SubjectsOfId>,
    /// Whether `by_id` has the GUIDs of the topic's schemas. They are added when the first record has one.
    has_guids: bool,
    by_subject: VersionsBySubject,
    index_bytes: usize,
    compiled: Cache,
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
    #[serde(flatten)]
    guid: GuidFields,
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
            // The metadata become a tree of values. No registry writes so many that this fails.
            && check_json_memory(value).is_ok()
            && let Ok(TopicValue { id, definition, guid }) = serde_json::from_slice(value)
        {
            let id = Some(SchemaId::Number(id));
            let guid = Some(guid.source());
            self.insert(Registered { id, guid, subject, version: Some(version), definition });
        }
    }

    /// Adds what a registry has returned for an id. `subject` is the one that it was asked with, in the schema's context.
    pub(crate) fn add_id(&mut self, id: SchemaId, subject: String, definition: Definition) {
        self.insert(Registered { id: Some(id), guid: None, subject, version: None, definition });
    }

    /// Adds what a registry has returned for a reference.
    pub(crate) fn add_version(&mut self, subject: String, version: i32, definition: Definition) {
        self.insert(Registered {
            id: None,
            guid: None,
            subject,
            version: Some(version),
            definition,
        });
    }

    fn insert(&mut self, registered: Registered) {
        if let Some(version) = registered.version {
            self.remove(&registered.subject, version);
        }
        if self.index_bytes > MAX_INDEX_BYTES {
            return;
        }
        self.index_bytes += memory_bytes(&registered);
        // The new schema may be the reference that another one has lacked.
        self.compiled.forget_failures();
        let registered = Arc::new(registered);
        for id in self.ids(&registered) {
            list(self.by_id.entry(id).or_default(), &registered);
        }
        if let Some(version) = registered.version {
            self.by_subject
                .entry(registered.subject.clone())
                .or_default()
                .insert(version, registered);
        }
    }

    /// The ids under which a schema is listed.
    fn ids(&self, registered: &Registered) -> impl Iterator<Item = SchemaId> + use<> {
        let guid = if self.has_guids { registered.guid() } else { None };
        registered.id.into_iter().chain(guid)
    }

    fn add_guids(&mut self) {
        self.has_guids = true;
        for registered in self.by_subject.values().flat_map(BTreeMap::values) {
            if let Some(guid) = registered.guid() {
                list(self.by_id.entry(guid).or_default(), registered);
            }
        }
    }

    fn remove(&mut self, subject: &str, version: i32) {
        let Some(versions) = self.by_subject.get_mut(subject) else { return };
        let Some(removed) = versions.remove(&version) else { return };
        if versions.is_empty() {
            self.by_subject.remove(subject);
        }
        self.index_bytes -= memory_bytes(&removed);
        self.compiled = Cache::default();
        let name = split_context(subject).1;
        for id in self.ids(&removed) {
            let subjects = self.by_id.entry(id).or_default();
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
    }

    /// The schema that a key or a value names; `None` if it is unknown, or if none of `subjects` has it.
    pub(crate) fn find(&mut self, framed: &Framed<'_>, subjects: &Subjects) -> Option<Found> {
        if !self.has_guids && matches!(framed.id, SchemaId::Guid(_)) {
            self.add_guids();
        }
        let known = self.by_id.get(&framed.id);
        let Some(registered) = known.and_then(|known| choose(known, framed, subjects)) else {
            let is_full = self.index_bytes > MAX_INDEX_BYTES;
            let cause = || format!("all schemas together exceed {} MiB", MAX_INDEX_BYTES >> 20);
            let relation = Relation::Foreign;
            return is_full
                .then(|| Found { schema: Err(DecodeError::OverLimit(cause())), relation });
        };
        let relation = subjects.relation(&registered.subject, framed.side);
        if known.is_some_and(|known| differs_between_contexts(known, registered)) {
            let cause =
                "several contexts have this id for the topic's subject, with different schemas";
            return Some(Found { schema: Err(invalid(cause)), relation });
        }
        let schema = self.compiled.get(&registered.definition, || {
            let mut all = Gathered::default();
            all.add(ROOT_NAME, registered, &self.by_subject)?;
            Ok(all.texts)
        });
        Some(Found { schema: schema.map(|schema| (Arc::clone(registered), schema)), relation })
    }
}

fn list(subjects: &mut SubjectsOfId, registered: &Arc<Registered>) {
    let name = split_context(&registered.subject).1.to_owned();
    subjects.entry(name).or_default().push(Arc::clone(registered));
}

/// Prefers the topic's own subjects. Each of Confluent's contexts has its own numbers, so of other subjects only those
/// of the default context count. A key that may be a number gets only a schema that may be meant for this topic's keys.
/// Such a value gets any schema, with a caveat, since dead letters and renamed copies have those of other topics.
fn choose<'a>(
    known: &'a SubjectsOfId,
    framed: &Framed<'_>,
    subjects: &Subjects,
) -> Option<&'a Arc<Registered>> {
    let needs_subject_of_keys = framed.may_be_number && framed.side == Side::Key;
    let sides: &[Side] = match framed.side {
        Side::Key if needs_subject_of_keys => &[Side::Key],
        Side::Key => &[Side::Key, Side::Value],
        Side::Value => &[Side::Value, Side::Key],
    };
    let is_in_default_context = |it: &Registered| split_context(&it.subject).0.is_empty();
    if let Some(own) = sides.iter().find_map(|side| known.get(subjects.own(*side))) {
        return own.iter().rfind(|it| is_in_default_context(it)).or(own.last());
    }
    if !subjects.includes_others {
        return None;
    }
    known.values().flatten().find(|other| {
        (is_in_default_context(other) || matches!(framed.id, SchemaId::Guid(_)))
            && (!needs_subject_of_keys
                || subjects.relation(&other.subject, framed.side) != Relation::Foreign)
    })
}

/// Whether another context has the same subject and id for another text. As in Confluent's registry, the default context
/// goes before all others, but those have no order.
fn differs_between_contexts(known: &SubjectsOfId, chosen: &Arc<Registered>) -> bool {
    let (context, name) = split_context(&chosen.subject);
    let differs =
        |other| !Arc::ptr_eq(other, chosen) && other.definition.schema != chosen.definition.schema;
    !context.is_empty() && known[name].iter().any(differs)
}

/// A schema and those that it references, directly or not.
#[derive(Default)]
struct Gathered<'a> {
    text_bytes: usize,
    /// The name and the address of each reference.
    visited: Vec<(&'a str, usize)>,
    texts: Texts<'a>,
}

impl<'a> Gathered<'a> {
    /// Adds `user` after the schemas that it references. Each of those is visited once, so a cycle ends.
    fn add(
        &mut self,
        name: &'a str,
        user: &'a Registered,
        all: &'a VersionsBySubject,
    ) -> Result<()> {
        self.text_bytes += user.definition.schema.len();
        if self.text_bytes > MAX_SCHEMA_BYTES {
            let cause = format!("it is longer than {} MiB", MAX_SCHEMA_BYTES >> 20);
            return Err(DecodeError::OverLimit(cause));
        }
        for reference in user.definition.references() {
            let subject = reference.subject_for(&user.subject);
            let version = reference.version;
            let used = find_version(all, &subject, version).ok_or_else(|| {
                invalid(format!("it references version {version} of {subject}, which is missing"))
            })?;
            let visit = (&*reference.name, std::ptr::from_ref(used).addr());
            if self.visited.contains(&visit) {
                continue;
            }
            if self.visited.len() >= MAX_REFERENCES {
                let cause = format!("it references more than {MAX_REFERENCES} schemas");
                return Err(DecodeError::OverLimit(cause));
            }
            self.visited.push(visit);
            self.add(&reference.name, used, all)?;
        }
        self.texts.push((name, &user.definition));
        Ok(())
    }
}

fn find_version<'a>(
    all: &'a VersionsBySubject,
    subject: &str,
    version: i32,
) -> Option<&'a Registered> {
    let versions = all.get(subject)?;
    let newest = if version == -1 { versions.values().next_back() } else { None };
    versions.get(&version).or(newest).map(Arc::as_ref)
}

fn memory_bytes(registered: &Registered) -> usize {
    let references = registered.definition.all_references().iter();
    let reference_bytes: usize =
        references.map(|it| size_of_val(it) + it.name.len() + it.subject.len()).sum();
    ENTRY_BYTES
        + 3 * registered.subject.len()
        + registered.definition.schema.len()
        + registered.guid.as_ref().map_or(0, |it| it.memory_bytes())
        + reference_bytes
}

//! What a registry's topic has up to some offset: the versions of subjects, and their settings.
//!
//! Confluent's registry, Karapace and Redpanda all keep their state in a compacted topic with one partition. A record
//! with the `keytype` SCHEMA defines one version of a subject, and a delete marker removes that version for good. A
//! soft deletion only sets a flag, or has another `keytype`, so the schema stays here.
//!
//! The maps are persistent, so a clone is cheap, and a request can work on one without a lock.

use std::sync::Arc;

use rpds::{HashTrieMapSync, RedBlackTreeMapSync, RedBlackTreeSetSync};
use serde::Deserialize;
use serde_json::{Map, Value};

use super::definition::{Definition, split_context};
use super::guid::GuidFields;
use super::limits::{MAX_SCHEMA_BYTES, check_json_memory};
use super::registered::Registered;
use super::schema_id::SchemaId;

/// The most memory for all schemas and settings. Each also counts with what its entries in the maps take.
pub(crate) const MAX_CONTENTS_BYTES: usize = 256 << 20;
const ENTRY_BYTES: usize = 1 << 10;

/// Many subjects can share an id. They are listed without their context here.
pub(super) type SubjectsOfId = RedBlackTreeMapSync<String, Vec<Arc<Registered>>>;
type Versions = RedBlackTreeMapSync<i32, Arc<Registered>>;

/// What the key of a record stands for. A setting without a subject is the global one.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum RegistryKey {
    Version(String, i32),
    Config(Option<String>),
    Mode(Option<String>),
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Contents {
    pub(super) by_id: HashTrieMapSync<SchemaId, SubjectsOfId>,
    /// Whether `by_id` has the GUIDs of the topic's schemas. They are added when the first record has one.
    has_guids: bool,
    by_subject: RedBlackTreeMapSync<String, Versions>,
    by_offset: RedBlackTreeMapSync<u64, Arc<Registered>>,
    /// The JSON of each CONFIG and MODE record.
    settings: RedBlackTreeMapSync<RegistryKey, Vec<u8>>,
    /// The bytes of each key that still has a value in the topic. Registries order the fields of a key differently.
    spellings: RedBlackTreeSetSync<(RegistryKey, Vec<u8>)>,
    n_bytes: usize,
    /// Whether a record was left out for lack of memory.
    pub(crate) has_overflowed: bool,
    pub(super) n_removed: u64,
    /// The records of schemas that are unreadable, or void by their `seq`.
    pub(crate) n_ignored: u64,
}

#[derive(Deserialize)]
struct TopicKey {
    keytype: String,
    subject: Option<String>,
    version: Option<i32>,
    /// Redpanda's: the offset that the writer has expected. If it got another, a second writer was first.
    seq: Option<u64>,
}

#[derive(Deserialize)]
struct TopicValue {
    id: u32,
    deleted: Option<bool>,
    #[serde(flatten)]
    definition: Definition,
    #[serde(flatten)]
    others: Map<String, Value>,
}

impl Contents {
    /// Applies a record of a registry's topic. Like the registries, this ignores records that it doesn't understand.
    pub(super) fn apply(&mut self, offset: u64, spelling: &[u8], value: &[u8]) {
        let Ok(TopicKey { keytype, subject, version, seq }) = serde_json::from_slice(spelling)
        else {
            return;
        };
        let is_marker = value.is_empty();
        // The metadata become a tree of values. No registry writes so many that the check fails.
        let is_void = seq.is_some_and(|seq| seq != offset) || check_json_memory(value).is_err();
        let key = match (&*keytype, subject, version) {
            ("SCHEMA", Some(subject), Some(version)) => RegistryKey::Version(subject, version),
            ("CONFIG", subject, _) => RegistryKey::Config(subject),
            ("MODE", subject, _) => RegistryKey::Mode(subject),
            ("DELETE_SUBJECT", Some(subject), _) if !is_void => {
                return self.mark_deleted(&subject, value);
            }
            ("CLEAR_SUBJECT", subject, _) if !is_void && !is_marker => {
                return self.clear(subject.as_deref());
            }
            _ => return,
        };
        self.note_spelling((key.clone(), spelling.to_vec()), is_marker);
        match key {
            _ if is_void && !is_marker => self.n_ignored += u64::from(keytype == "SCHEMA"),
            RegistryKey::Version(subject, version) if is_marker => self.remove(&subject, version),
            RegistryKey::Version(subject, version) => {
                self.put_version(offset, subject, version, value)
            }
            key => self.put_setting(key, value),
        }
    }

    /// Counts the memory of a new entry, if there is room for it.
    fn reserve(&mut self, n_bytes: usize) -> bool {
        if self.n_bytes > MAX_CONTENTS_BYTES {
            self.has_overflowed = true;
            return false;
        }
        self.n_bytes += n_bytes;
        true
    }

    /// Whether another schema of any size fits.
    pub(crate) const fn has_room(&self) -> bool {
        self.n_bytes + 2 * MAX_SCHEMA_BYTES < MAX_CONTENTS_BYTES
    }

    fn note_spelling(&mut self, entry: (RegistryKey, Vec<u8>), is_marker: bool) {
        let n_bytes = size_of_val(&entry) + 2 * entry.1.len();
        if self.spellings.remove_mut(&entry) {
            self.n_bytes -= n_bytes;
        }
        if !is_marker && self.reserve(n_bytes) {
            self.spellings.insert_mut(entry);
        }
    }

    fn put_setting(&mut self, key: RegistryKey, value: &[u8]) {
        self.n_bytes -= self.settings.get(&key).map_or(0, |old| ENTRY_BYTES + old.len());
        self.settings.remove_mut(&key);
        if !value.is_empty() && self.reserve(ENTRY_BYTES + value.len()) {
            self.settings.insert_mut(key, value.to_vec());
        }
    }

    fn put_version(&mut self, offset: u64, subject: String, version: i32, value: &[u8]) {
        let Ok(TopicValue { id, deleted, definition, mut others }) = serde_json::from_slice(value)
        else {
            self.n_ignored += 1;
            return;
        };
        others.retain(|name, _| !matches!(name.as_str(), "subject" | "version"));
        let other_fields = if others.is_empty() { None } else { serde_json::to_vec(&others).ok() };
        let guid = GuidFields::deserialize(Value::Object(others)).unwrap_or_default();
        self.insert(Registered {
            id: Some(SchemaId::Number(id)),
            guid_source: Some(guid.source()),
            version: Some(version),
            offset: Some(offset),
            is_deleted: deleted == Some(true),
            other_fields,
            ..Registered::new(subject, definition)
        });
    }

    /// Soft-deletes the versions of a subject, up to the one that `value` names.
    fn mark_deleted(&mut self, subject: &str, value: &[u8]) {
        let value: Value = serde_json::from_slice(value).unwrap_or_default();
        let last = value["version"].as_i64().unwrap_or_default();
        let is_hit = |it: &&Registered| !it.is_deleted && i64::from(it.version()) <= last;
        for old in self.clone().versions(subject).filter(is_hit) {
            self.insert(Registered { is_deleted: true, ..old.clone() });
        }
    }

    /// Removes the soft-deleted versions of one subject or of all. Confluent's registry does so before an import.
    fn clear(&mut self, subject: Option<&str>) {
        let before = self.clone();
        let versions = match subject {
            Some(subject) => Vec::from_iter(before.versions(subject)),
            None => Vec::from_iter(before.since(0)),
        };
        for old in versions.into_iter().filter(|it| it.is_deleted) {
            self.remove(&old.subject, old.version());
        }
    }

    pub(super) fn insert(&mut self, registered: Registered) {
        if let Some(version) = registered.version {
            self.remove(&registered.subject, version);
        }
        if !self.reserve(memory_bytes(&registered)) {
            return;
        }
        let registered = Arc::new(registered);
        for id in self.ids(&registered) {
            self.list(id, &registered);
        }
        if let Some(offset) = registered.offset {
            self.by_offset.insert_mut(offset, Arc::clone(&registered));
        }
        if let Some(version) = registered.version {
            let versions = self.by_subject.get(&registered.subject).cloned().unwrap_or_default();
            let subject = registered.subject.clone();
            self.by_subject.insert_mut(subject, versions.insert(version, registered));
        }
    }

    fn list(&mut self, id: SchemaId, registered: &Arc<Registered>) {
        let name = split_context(&registered.subject).1;
        let subjects = self.by_id.get(&id).cloned().unwrap_or_default();
        let mut entries = subjects.get(name).cloned().unwrap_or_default();
        entries.push(Arc::clone(registered));
        self.by_id.insert_mut(id, subjects.insert(name.to_owned(), entries));
    }

    /// The ids under which a schema is listed.
    fn ids(&self, registered: &Registered) -> impl Iterator<Item = SchemaId> + use<> {
        let guid = if self.has_guids { registered.guid() } else { None };
        registered.id.into_iter().chain(guid)
    }

    pub(super) fn add_guids(&mut self) {
        if std::mem::replace(&mut self.has_guids, true) {
            return;
        }
        for registered in self.by_subject.clone().values().flat_map(Versions::values) {
            if let Some(guid) = registered.guid() {
                self.list(guid, registered);
            }
        }
    }

    fn remove(&mut self, subject: &str, version: i32) {
        let Some(versions) = self.by_subject.get_mut(subject) else { return };
        let Some(removed) = versions.get(&version).cloned() else { return };
        versions.remove_mut(&version);
        if versions.is_empty() {
            self.by_subject.remove_mut(subject);
        }
        if let Some(offset) = removed.offset {
            self.by_offset.remove_mut(&offset);
        }
        self.n_bytes -= memory_bytes(&removed);
        self.n_removed += 1;

        let name = split_context(subject).1;
        for id in self.ids(&removed) {
            let Some(subjects) = self.by_id.get_mut(&id) else { continue };
            if let Some(entries) = subjects.get_mut(name) {
                entries.retain(|entry| !Arc::ptr_eq(entry, &removed));
                if entries.is_empty() {
                    subjects.remove_mut(name);
                }
            }
            if subjects.is_empty() {
                self.by_id.remove_mut(&id);
            }
        }
    }

    /// The subjects by name. Like all lists here, this one includes what is soft-deleted.
    pub(crate) fn subjects(&self) -> impl Iterator<Item = &str> {
        self.by_subject.keys().map(String::as_str)
    }

    pub(crate) fn n_subjects(&self) -> usize {
        self.by_subject.size()
    }

    pub(crate) fn n_versions(&self) -> usize {
        self.by_offset.size()
    }

    pub(crate) fn versions<'a>(
        &'a self,
        subject: &str,
    ) -> impl DoubleEndedIterator<Item = &'a Registered> + use<'a> {
        self.by_subject.get(subject).into_iter().flat_map(Versions::values).map(Arc::as_ref)
    }

    /// Version -1 stands for the newest.
    pub(crate) fn version(&self, subject: &str, version: i32) -> Option<&Registered> {
        let versions = self.by_subject.get(subject)?;
        let newest = if version == -1 { versions.last().map(|(_, it)| it) } else { None };
        versions.get(&version).or(newest).map(Arc::as_ref)
    }

    /// The versions that have an id, in all contexts.
    pub(crate) fn with_id(&self, id: u32) -> impl Iterator<Item = &Registered> {
        let subjects = self.by_id.get(&SchemaId::Number(id));
        subjects.into_iter().flat_map(SubjectsOfId::values).flatten().map(Arc::as_ref)
    }

    /// The versions whose records are at `offset` or later.
    pub(crate) fn since(&self, offset: u64) -> impl Iterator<Item = &Registered> {
        self.by_offset.range(offset..).map(|(_, it)| it.as_ref())
    }

    pub(crate) fn setting(&self, key: &RegistryKey) -> Option<Map<String, Value>> {
        serde_json::from_slice(self.settings.get(key)?).ok()
    }

    /// The bytes of each key in the topic that stands for `key`.
    pub(crate) fn spellings(&self, key: &RegistryKey) -> Vec<Vec<u8>> {
        let later = self.spellings.range((key.clone(), Vec::new())..);
        later.take_while(|(other, _)| other == key).map(|(_, bytes)| bytes.clone()).collect()
    }
}

fn memory_bytes(registered: &Registered) -> usize {
    let references = registered.definition.all_references().iter();
    let reference_bytes: usize =
        references.map(|it| size_of_val(it) + it.name.len() + it.subject.len()).sum();
    ENTRY_BYTES
        + 3 * registered.subject.len()
        + registered.definition.schema.len()
        + registered.guid_source.as_ref().map_or(0, |it| it.memory_bytes())
        + registered.other_fields.as_ref().map_or(0, Vec::len)
        + reference_bytes
}

//! Finds the schema that a record names. A schema is compiled only when a record needs it.

use std::sync::Arc;

use super::cache::Cache;
use super::contents::{Contents, MAX_CONTENTS_BYTES, SubjectsOfId};
use super::definition::{Definition, split_context};
use super::error::{DecodeError, invalid};
use super::framing::Framed;
use super::record::FoundSchema;
use super::references::Gathered;
use super::registered::Registered;
use super::schema_id::SchemaId;
use super::side::Side;
use super::subjects::{Relation, Subjects};

/// The topic in which registries keep their schemas by default.
pub(crate) const DEFAULT_TOPIC: &str = "_schemas";

#[derive(Debug, Default)]
pub(crate) struct SchemaIndex {
    contents: Contents,
    compiled: Cache,
}

impl SchemaIndex {
    /// Applies a record of a registry's topic.
    pub(crate) fn apply(&mut self, offset: u64, key: &[u8], value: &[u8]) {
        self.change(|contents| contents.apply(offset, key, value));
    }

    /// Adds what a registry has returned for an id. `subject` is the one that it was asked with, in the schema's context.
    pub(crate) fn add_id(&mut self, id: SchemaId, subject: String, definition: Definition) {
        let registered = Registered { id: Some(id), ..Registered::new(subject, definition) };
        self.change(|contents| contents.insert(registered));
    }

    /// Adds what a registry has returned for a reference.
    pub(crate) fn add_version(&mut self, subject: String, version: i32, definition: Definition) {
        let registered =
            Registered { version: Some(version), ..Registered::new(subject, definition) };
        self.change(|contents| contents.insert(registered));
    }

    fn change(&mut self, change: impl FnOnce(&mut Contents)) {
        let n_removed = self.contents.n_removed;
        change(&mut self.contents);
        if self.contents.n_removed == n_removed {
            // A new schema may be the reference that another one has lacked.
            self.compiled.forget_failures();
        } else {
            self.compiled = Cache::default();
        }
    }

    /// A snapshot, which later records don't change.
    pub(crate) fn contents(&self) -> Contents {
        self.contents.clone()
    }

    /// The schema that a key or a value names; `None` if it is unknown, or if none of `subjects` has it.
    pub(crate) fn find(&mut self, framed: &Framed<'_>, subjects: &Subjects) -> Option<FoundSchema> {
        if matches!(framed.id, SchemaId::Guid(_)) {
            self.contents.add_guids();
        }
        let known = self.contents.by_id.get(&framed.id);
        let Some(registered) = known.and_then(|known| choose(known, framed, subjects)) else {
            let is_full = self.contents.has_overflowed;
            let cause = || format!("all schemas together exceed {} MiB", MAX_CONTENTS_BYTES >> 20);
            let relation = Relation::Foreign;
            return is_full
                .then(|| FoundSchema { schema: Err(DecodeError::OverLimit(cause())), relation });
        };
        let relation = subjects.relation(&registered.subject, framed.side);
        if known.is_some_and(|known| differs_between_contexts(known, registered)) {
            let cause =
                "several contexts have this id for the topic's subject, with different schemas";
            return Some(FoundSchema { schema: Err(invalid(cause)), relation });
        }
        let schema = self.compiled.get(&registered.definition, || {
            let Registered { subject, definition, .. } = &**registered;
            Ok(Gathered::of(&self.contents, subject, definition, Definition::references)?.texts)
        });
        Some(FoundSchema {
            schema: schema.map(|schema| (Arc::clone(registered), schema)),
            relation,
        })
    }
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

//! Finds the schemas that the backup has and the server lacks, and plans their import.
//!
//! A permanent deletion is a delete marker that follows the backup's records, so no restore undoes it. An import through
//! the registry does, and it checks that each id keeps its meaning.

use std::collections::{HashMap, HashSet};

use serde_json::{Map, Value};

use super::schemas::{BackedUp, SchemaIds, Version};

pub(crate) struct MissingSchema {
    pub(crate) subject: String,
    /// The version number that the schema has in the backup.
    pub(crate) version: i32,
    pub(crate) id: u32,
    /// The number that the import gives it.
    pub(crate) new_version: i32,
    /// Whether it has to be soft-deleted after the import. Its id works then, but it isn't the latest version.
    pub(crate) is_soft_deleted: bool,
    /// The request that imports it.
    pub(crate) body: Map<String, Value>,
    references: Vec<Version>,
}

impl MissingSchema {
    fn place(&self) -> Version {
        Version { subject: self.subject.clone(), version: self.new_version }
    }
}

/// Each schema follows its references.
pub(super) fn find(all: &SchemaIds) -> Vec<MissingSchema> {
    let mut numbers = HashMap::new();
    for (Version { subject, version }, id) in &all.ids {
        let number = numbers.entry((subject, *id)).or_insert(*version);
        *number = (*number).max(*version);
    }
    let is_missing =
        |(version, id): &(Version, u32)| !numbers.contains_key(&(&version.subject, *id));
    let lacking = Vec::from_iter(all.backed_up.iter().filter(|(key, _)| is_missing(key)));

    let mut last_numbers = renumbered_subjects(all);
    let mut missing = Vec::new();
    for ((Version { subject, version }, id), stored) in &lacking {
        let new_version = last_numbers.get_mut(subject).map(|last| {
            *last = last.saturating_add(1);
            *last
        });
        numbers.insert((subject, *id), new_version.unwrap_or(*version));
        missing.push(MissingSchema {
            subject: subject.clone(),
            version: *version,
            id: *id,
            new_version: new_version.unwrap_or(*version),
            is_soft_deleted: stored.is_soft_deleted || new_version.is_some(),
            body: Map::new(),
            references: Vec::new(),
        });
    }

    for (schema, (_, stored)) in missing.iter_mut().zip(lacking) {
        for (used, id) in &stored.references {
            // After compaction, the only record of a reference may follow that of its user.
            let id = id.or_else(|| all.backed_up_id(used));
            let moved = id.filter(|id| all.ids.get(used) != Some(id));
            let number = moved.and_then(|id| numbers.get(&(&used.subject, id)));
            let version = number.copied().unwrap_or(used.version);
            schema.references.push(Version { subject: used.subject.clone(), version });
        }
        schema.body = body(schema, stored);
    }
    in_order(missing)
}

/// The subjects that have given one number to two schemas, each with its highest number. That happens when producers
/// register again after a deletion.
fn renumbered_subjects(all: &SchemaIds) -> HashMap<&String, i32> {
    let mut ids = HashMap::new();
    let mut renumbered = HashSet::new();
    let mut last_numbers = HashMap::new();
    for (version, id) in all.backed_up.keys().map(|(version, id)| (version, id)).chain(&all.ids) {
        if ids.insert(version, id).is_some_and(|other| other != id) {
            renumbered.insert(&version.subject);
        }
        let last = last_numbers.entry(&version.subject).or_insert(0);
        *last = version.version.max(*last);
    }
    last_numbers.retain(|subject, _| renumbered.contains(subject));
    last_numbers
}

/// The value of a record is nearly a request. It keeps its rules, so that the registry rejects what it would drop.
fn body(schema: &MissingSchema, stored: &BackedUp) -> Map<String, Value> {
    const FIELDS: [&str; 6] = ["id", "schema", "schemaType", "references", "metadata", "ruleSet"];
    let mut body: Map<String, Value> = serde_json::from_slice(&stored.value).unwrap_or_default();
    body.retain(|name, _| FIELDS.contains(&name.as_str()));
    body.insert("version".to_owned(), schema.new_version.into());

    let written = body.get_mut("references").and_then(Value::as_array_mut).into_iter().flatten();
    for (written, used) in written.filter_map(Value::as_object_mut).zip(&schema.references) {
        written.insert("version".to_owned(), used.version.into());
    }
    body
}

/// Puts each schema after its references, and keeps those of a live schema live, as the registry demands.
fn in_order(mut waiting: Vec<MissingSchema>) -> Vec<MissingSchema> {
    let mut ordered = Vec::new();
    while !waiting.is_empty() {
        let places = HashSet::<Version>::from_iter(waiting.iter().map(MissingSchema::place));
        let is_ready = |it: &mut MissingSchema| !it.references.iter().any(|it| places.contains(it));
        let n_before = ordered.len();
        ordered.extend(waiting.extract_if(.., is_ready));
        if ordered.len() == n_before {
            // These form a cycle, which the registry will report.
            ordered.append(&mut waiting);
        }
    }

    let mut needed = HashSet::new();
    for schema in ordered.iter_mut().rev() {
        schema.is_soft_deleted &= !needed.contains(&schema.place());
        if !schema.is_soft_deleted {
            needed.extend(schema.references.iter().cloned());
        }
    }
    ordered
}

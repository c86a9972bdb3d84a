//! The GUID of a schema in a registry's topic.
//!
//! Confluent's registry usually doesn't store it. It is the MD5 hash of the schema's text, references, metadata and
//! rules, in that order and without separators.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use md5::{Digest, Md5};
use serde::Deserialize;
use serde_json::Value;

use super::definition::Definition;
use super::schema_id::SchemaId;

const METADATA: [&str; 3] = ["tags", "properties", "sensitive"];
const RULE_LISTS: [&str; 3] = ["migrationRules", "domainRules", "encodingRules"];
const RULE: [&str; 11] = [
    "name",
    "doc",
    "kind",
    "mode",
    "type",
    "tags",
    "params",
    "expr",
    "onSuccess",
    "onFailure",
    "disabled",
];

/// The fields of a record in the topic that matter only for the GUID.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct GuidFields {
    guid: Value,
    /// The hash in base64. It is stored if the metadata are encrypted.
    md5: Value,
    metadata: Value,
    rule_set: Value,
}

/// What is kept to find a GUID later. Few topics use GUIDs, so the hash is computed only on demand.
#[derive(Clone, Debug)]
pub(super) enum GuidSource {
    Stored([u8; 16]),
    /// The bytes that are hashed after the text and the references.
    Suffix(Vec<u8>),
}

impl GuidFields {
    pub(super) fn source(&self) -> GuidSource {
        if let Some(guid) = self.stored() {
            return GuidSource::Stored(guid);
        }
        let mut suffix = Vec::new();
        if !self.metadata.is_null() {
            suffix.push(1);
            METADATA.iter().for_each(|name| flatten(&self.metadata[name], &mut suffix));
        }
        if !self.rule_set.is_null() {
            suffix.push(1);
            for rule in
                RULE_LISTS.iter().filter_map(|name| self.rule_set[name].as_array()).flatten()
            {
                RULE.iter().for_each(|name| flatten(&rule[name], &mut suffix));
            }
            flatten(&self.rule_set["enableAt"], &mut suffix);
        }
        GuidSource::Suffix(suffix)
    }

    fn stored(&self) -> Option<[u8; 16]> {
        match self.guid.as_str() {
            Some(text) => {
                u128::from_str_radix(&text.replace('-', ""), 16).ok().map(u128::to_be_bytes)
            }
            None => STANDARD.decode(self.md5.as_str()?).ok()?.try_into().ok(),
        }
    }
}

impl GuidSource {
    pub(super) fn guid(&self, definition: &Definition) -> [u8; 16] {
        let suffix = match self {
            GuidSource::Stored(guid) => return *guid,
            GuidSource::Suffix(suffix) => suffix,
        };
        let mut hash = Md5::new_with_prefix(&definition.schema);
        for reference in definition.all_references() {
            hash.update(&reference.name);
            hash.update(&reference.subject);
            hash.update(reference.version.to_be_bytes());
        }
        hash.chain_update(suffix).finalize().into()
    }

    pub(super) const fn memory_bytes(&self) -> usize {
        match self {
            GuidSource::Stored(_) => 0,
            GuidSource::Suffix(suffix) => suffix.len(),
        }
    }
}

/// The GUID that a schema gets if it is stored without metadata and rules.
pub(crate) fn plain_guid(definition: &Definition) -> SchemaId {
    SchemaId::Guid(GuidSource::Suffix(Vec::new()).guid(definition))
}

/// Appends all strings in a value. The registry writes its maps and sets in the order in which it hashes them.
fn flatten(value: &Value, out: &mut Vec<u8>) {
    match value {
        Value::String(text) => out.extend_from_slice(text.as_bytes()),
        Value::Bool(true) => out.push(1),
        Value::Array(items) => items.iter().for_each(|item| flatten(item, out)),
        Value::Object(entries) => {
            for (name, item) in entries {
                out.extend_from_slice(name.as_bytes());
                flatten(item, out);
            }
        }
        _ => {}
    }
}

//! Finds the entries of maps, also those that a file spells out.
//!
//! `map<K, V> labels = 1` is short for `repeated LabelsEntry labels = 1`, with a nested message that has `K key = 1`,
//! `V value = 2` and the option `map_entry`. Karapace stores that long form without the option. Its bytes are the same.

use std::collections::HashSet;

use super::names::entry_name;
use crate::decoding::protobuf::{Kind, Message, MessageId, ProtoField, ProtoSchema};

/// The entries in all files of a schema.
pub(super) fn entries(schema: &ProtoSchema) -> HashSet<MessageId> {
    let mut entries = HashSet::new();
    for (file, declared) in schema.files.iter().enumerate() {
        for (index, message) in declared.messages.iter().enumerate() {
            if message.is_map_entry {
                entries.insert(MessageId { file, index });
            }
            for field in message.fields.iter().filter(|it| it.is_repeated && !it.is_group()) {
                if let Kind::Message(entry) = schema.kind(file, field)
                    && is_entry_of(schema.message(entry), message, field)
                {
                    entries.insert(entry);
                }
            }
        }
    }
    entries
}

/// Whether `entry` is what a compiler would declare if the field of `outer` were a map.
fn is_entry_of(entry: &Message, outer: &Message, field: &ProtoField) -> bool {
    let is_plain = |it: &ProtoField| !it.is_required && it.oneof.is_none();
    entry.can_be_map_entry()
        && entry.fields.iter().map(|it| &it.name).eq(["key", "value"])
        && entry.fields.iter().all(is_plain)
        && entry.full_name.rsplit_once('.') == Some((&outer.full_name, &entry_name(&field.name)))
}

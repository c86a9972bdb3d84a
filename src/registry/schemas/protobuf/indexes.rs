//! Keeps the message indexes of a schema the same for all clients, and tells whether two schemas agree on them.
//!
//! A record names a nested message by its position. Most clients count in the descriptor, where each map and group has
//! a nested message. Java's counts only the messages that the text declares. So the text of a descriptor declares an
//! empty *placeholder* where the descriptor has the message of a map or a group.

use std::collections::{HashMap, HashSet};

use prost_reflect::prost_types::field_descriptor_proto::Type;
use prost_reflect::prost_types::{DescriptorProto, FieldDescriptorProto, FileDescriptorProto};

use crate::decoding::protobuf::qualified;

/// Clients send printed texts back, so this ending of a placeholder's name must stay.
const SUFFIX: &str = "_IndexPlaceholder";

/// The name of the placeholder for a message.
pub(super) fn placeholder_name(message: &str, is_taken: impl Fn(&str) -> bool) -> String {
    let mut name = format!("{message}{SUFFIX}");
    while is_taken(&name) {
        name.push('_');
    }
    name
}

/// The name of the message that a placeholder stands for. `None` for any other message.
fn replaced_by(message: &DescriptorProto) -> Option<&str> {
    let is_empty = message.field.is_empty()
        && message.nested_type.is_empty()
        && message.enum_type.is_empty()
        && message.extension.is_empty();
    if is_empty { message.name().trim_end_matches('_').strip_suffix(SUFFIX) } else { None }
}

/// Puts each message back in the place of its placeholder, so that no comparison sees a placeholder.
/// Parsing has limited the depth of the messages.
pub(super) fn remove_placeholders(messages: &mut Vec<DescriptorProto>) {
    let mut places = HashMap::new();
    let mut kept = Vec::new();
    for (position, mut message) in std::mem::take(messages).into_iter().enumerate() {
        if let Some(name) = replaced_by(&message) {
            places.insert(name.to_owned(), position);
        } else {
            remove_placeholders(&mut message.nested_type);
            kept.push((position, message));
        }
    }
    kept.sort_by_key(|(position, message)| *places.get(message.name()).unwrap_or(position));
    messages.extend(kept.into_iter().map(|(_, message)| message));
}

/// Both indexes of each message that a parsed text declares: Java's, and that in the descriptor.
#[derive(Debug, Default)]
pub(super) struct Indexes(Vec<(String, [usize; 2])>);

impl Indexes {
    pub(super) fn of_text(file: &FileDescriptorProto) -> Indexes {
        let mut indexes = Indexes::default();
        indexes.add(file.package(), &file.message_type, file.extension.iter());
        indexes
    }

    fn add<'a>(
        &mut self,
        scope: &str,
        messages: &[DescriptorProto],
        fields: impl Iterator<Item = &'a FieldDescriptorProto>,
    ) {
        let groups = fields.filter(|field| field.r#type() == Type::Group);
        let groups = HashSet::<&str>::from_iter(groups.map(FieldDescriptorProto::type_name));
        // The parser sets this option only for `map<K, V>`. In an entry that is spelled out, it stays uninterpreted.
        let is_declared = |message: &DescriptorProto| {
            !groups.contains(message.name())
                && !message.options.as_ref().is_some_and(|options| options.map_entry())
        };

        let declared = messages.iter().enumerate().filter(|(_, message)| is_declared(message));
        for (in_text, (in_descriptor, message)) in declared.enumerate() {
            if replaced_by(message).is_none() {
                let name = qualified(scope, message.name());
                let fields = message.field.iter().chain(&message.extension);
                self.add(&name, &message.nested_type, fields);
                self.0.push((name, [in_text, in_descriptor]));
            }
        }
    }

    /// The indexes of all messages but `entries`, which no record has as its type.
    pub(super) fn form(&self, entries: &HashSet<&str>) -> Vec<u8> {
        let others = self.0.iter().filter(|(name, _)| !entries.contains(name.as_str()));
        others.flat_map(|(_, indexes)| indexes.map(usize::to_be_bytes)).flatten().collect()
    }
}
